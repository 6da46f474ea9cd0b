//! Scenarios that wait for an election or a timeout.

use std::rc::Rc;
use std::time::Duration;

use ferrolite_wire::ErrorCode;
use tokio::task::spawn_local;
use tokio::time::sleep;

use crate::cluster::{Cluster, TIMEOUT, simulate};
use crate::follower_reads::{assert_refused, execute, number};

const COUNT: &str = "SELECT count(*) FROM t";
const MOMENT: Duration = Duration::from_millis(20);

/// A node with a mistyped address cannot become a voter. Other membership changes continue, the node can be removed
/// immediately, and the pending promotion returns an error.
#[test]
fn a_voter_that_never_starts() {
    simulate(async {
        let cluster = Cluster::start().await;
        let leader = &cluster.machine(1).node;
        let assert_roles = |stores_data| {
            assert_eq!(leader.status().voters, [1, 2, 3]);
            assert_eq!(
                leader.status().members,
                [(1, true), (2, true), (3, true), (9, stores_data)]
            );
        };
        leader.add(9, "mistyped").await.unwrap();
        let promoted = spawn_local({
            let leader = Rc::clone(leader);
            async move { leader.promote(9).await }
        });
        sleep(MOMENT).await;
        assert_roles(true);
        leader.add(8, "other").await.unwrap();
        leader.remove(8).await.unwrap();
        leader.remove(9).await.unwrap();
        let refused = promoted.await.unwrap().unwrap_err();
        assert!(refused.to_string().contains("removed"), "{refused}");

        leader.add(9, "mistyped").await.unwrap();
        let refused = leader.promote(9).await.unwrap_err();
        assert!(refused.to_string().contains("mistyped"), "{refused}");
        leader.demote(9).await.unwrap();
        sleep(MOMENT).await;
        assert_roles(false);
    });
}

/// A standby that has just died still counts as caught up, and the only voter would depend on it.
#[test]
fn a_dead_standby_is_not_promoted() {
    simulate(async {
        let cluster = Cluster::unjoined(true, |options| options.voters = 1).await;
        let leader = &cluster.machine(1).node;
        cluster.join(2).await;
        sleep(TIMEOUT).await;
        assert_eq!(
            cluster.machine(2).node.status().applied,
            leader.status().last
        );
        cluster.power_off(2);
        let refused = leader.promote(2).await.unwrap_err();
        assert!(
            refused.to_string().contains("does not respond"),
            "{refused}"
        );
        cluster.write("CREATE TABLE t(a)").await;
    });
}

/// An isolated leader appends a write that it cannot commit. No reader sees that write, either before or after the
/// leader steps down.
#[test]
fn uncommitted_writes_are_invisible() {
    simulate(async {
        let cluster = Cluster::start().await;
        let node = &cluster.machine(1).node;
        let mut set_later = node.open("main").await.unwrap();
        execute(&mut set_later, "PRAGMA ferrolite_staleness = unlimited")
            .await
            .unwrap();
        let bounded = node
            .open_within("main", Duration::from_secs(100))
            .await
            .unwrap();
        let mut readers = [node.open_stale("main").await.unwrap(), bounded, set_later];
        let mut assert_count = async |count| {
            for reader in &mut readers {
                assert_eq!(number(reader, COUNT).await.unwrap(), count);
            }
        };
        let mut writer = node.open("main").await.unwrap();
        execute(&mut writer, "INSERT INTO t VALUES (1)")
            .await
            .unwrap();
        cluster.isolated.set(Some(1));
        let before = node.status().last;
        let write =
            spawn_local(async move { execute(&mut writer, "INSERT INTO t VALUES (2)").await });
        sleep(MOMENT).await;
        assert!(node.status().last > before && node.status().committed <= before);
        for _ in 0..100 {
            assert_count(1).await;
            sleep(TIMEOUT / 100).await;
        }
        assert!(!node.status().serves);
        assert_eq!(node.open_databases(), ["main"]);
        assert_refused(write.await.unwrap(), ErrorCode::IOERR_LEADERSHIP_LOST, "");
        cluster.write("INSERT INTO t VALUES (3), (4)").await;
        cluster.isolated.set(None);
        sleep(TIMEOUT).await;
        assert_count(3).await;
    });
}
