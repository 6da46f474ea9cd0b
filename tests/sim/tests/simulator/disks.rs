//! A leader that cannot write transfers leadership to a node that can, if there is one. These tests run in virtual
//! time.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use crate::cluster::{Cluster, TIMEOUT, simulate};

/// Cloud disks occasionally hang. The leader's heartbeats would otherwise prevent an election for as long as that
/// lasts.
#[test]
fn a_leader_whose_disk_hangs_hands_over() {
    simulate(async {
        let cluster = Cluster::start().await;
        let first = cluster.leader().unwrap();
        cluster.machine(first).hangs.set(true);
        // The followers store the entry and form a quorum.
        cluster.write("INSERT INTO t VALUES (1)").await;
        cluster.leader_other_than(first).await;
        cluster.write("INSERT INTO t VALUES (2)").await;
    });
}

/// The leader holds in memory what it has not stored, although the followers are a quorum without it.
#[test]
fn writers_wait_for_a_leader_whose_disk_is_far_behind() {
    const MEGABYTE: &str = "INSERT INTO t VALUES (randomblob(1000000))";
    simulate(async {
        let cluster = Cluster::start().await;
        let leader = cluster.leader().unwrap();
        cluster.machine(leader).hangs.set(true);
        let mut written = 0;
        while written < 12
            && timeout(Duration::from_millis(200), cluster.write(MEGABYTE))
                .await
                .is_ok()
        {
            written += 1;
        }
        assert_eq!(written, 8);
    });
}

/// A leader hands over if only its own disk is full. If all disks are full, another leader would not help.
#[test]
fn a_leader_whose_disk_is_full_hands_over() {
    simulate(async {
        let cluster = Cluster::start().await;
        let first = cluster.leader().unwrap();
        cluster.machine(first).fill(100_000);
        let second = cluster.leader_other_than(first).await;
        cluster.write("INSERT INTO t VALUES (1)").await;
        for id in (1..=3).filter(|id| *id != first) {
            cluster.machine(id).fill(100_000);
        }
        let term = cluster.machine(second).node.status().term;
        sleep(TIMEOUT).await;
        assert_eq!(cluster.leader(), Some(second));
        assert_eq!(cluster.machine(second).node.status().term, term);
    });
}
