//! Role management must not cut off the last member that can repair a corrupt page.

use std::time::Duration;

use ferrolite_node::simulation::database_place;
use tokio::time::sleep;

use crate::cluster::{Cluster, TIMEOUT, simulate};
use crate::follower_reads::number;

/// Longer than any role change or repair takes.
const LATER: Duration = Duration::from_secs(60);
const READ: &str = "SELECT a FROM cold";

/// Returns a cluster with one voter and the standby 2. Only their files have the table `cold`, on page 2.
async fn voter_and_standby() -> Cluster {
    let cluster = Cluster::unjoined(true, |options| {
        (options.voters, options.standbys) = (1, 1);
        options.log_bytes = 64 << 10;
        options.checkpoint_bytes = 16 << 10;
    });
    let cluster = cluster.await;
    cluster.join(2).await;
    sleep(TIMEOUT).await;
    cluster.write("CREATE TABLE cold AS SELECT 7 AS a").await;
    cluster.write("CREATE TABLE t(a)").await;
    for _ in 0..40 {
        let insert = "INSERT INTO t VALUES (randomblob(50000))";
        cluster.write(insert).await;
        sleep(Duration::from_millis(10)).await;
    }
    sleep(TIMEOUT).await;
    cluster
}

fn corrupt(cluster: &Cluster, id: u64) {
    let (directory, name) = database_place(&cluster.machine(id).disk, "main").unwrap();
    directory.flip_bit(&name, 8 * (2 * 4096 - 1));
    cluster.machine(id).node.begin_scrub();
}

fn stores_data(cluster: &Cluster) -> Vec<u64> {
    let members = cluster.machine(1).node.status().members.into_iter();
    members.filter(|it| it.1).map(|it| it.0).collect()
}

async fn assert_intact(cluster: &Cluster, ids: &[u64]) {
    for id in ids {
        let node = &cluster.machine(*id).node;
        let mut reader = node.open_stale("main").await.unwrap();
        assert_eq!(number(&mut reader, READ).await, Ok(7), "node {id}");
    }
}

/// The replacement cannot catch up, because the leader's snapshot needs the page that only the absent standby has.
#[test]
fn a_standby_is_kept_until_its_replacement_has_the_data() {
    simulate(async {
        let cluster = voter_and_standby().await;
        cluster.join(3).await;
        let disk = cluster.power_off(2);
        corrupt(&cluster, 1);
        sleep(LATER).await;
        assert_eq!(stores_data(&cluster), [1, 2, 3]);
        cluster.power_on(2, disk);
        sleep(LATER).await;
        let members = stores_data(&cluster);
        assert_eq!(members.len(), 2, "the surplus standby is demoted");
        assert_intact(&cluster, &members).await;
    });
}

/// Corruption can be found after the demotion, and the replacement can fail too.
#[test]
fn a_former_standby_repairs_a_page() {
    simulate(async {
        let cluster = voter_and_standby().await;
        cluster.join(3).await;
        let disk = cluster.power_off(2);
        sleep(LATER).await;
        assert_eq!(stores_data(&cluster), [1, 3]);
        corrupt(&cluster, 1);
        corrupt(&cluster, 3);
        cluster.power_on(2, disk);
        sleep(LATER).await;
        assert_intact(&cluster, &[1, 3]).await;
    });
}
