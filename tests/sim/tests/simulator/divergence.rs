//! A quorum that is restored from disk images uses terms a second time, so that different entries have the same index
//! and term. These tests run in virtual time.

use ferrolite_node::simulation::SimStatus;
use ferrolite_wal::backend::FaultBackend;
use tokio::time::sleep;

use self::Step::{Transfer, Write};
use crate::cluster::{Cluster, TIMEOUT, simulate};

const QUORUM: [u64; 2] = [1, 2];
const WITNESS: u64 = 3;

/// Each step appends one entry.
#[derive(Debug, Clone, Copy)]
enum Step {
    Write,
    /// A leadership transfer within the quorum, which begins the next term.
    Transfer,
}

/// Starts the quorum on copies of the images, and waits for its leader.
async fn restore(cluster: &Cluster, images: &[FaultBackend; 2]) -> SimStatus {
    for (id, image) in QUORUM.into_iter().zip(images) {
        cluster.power_on(id, image.fork());
    }
    let leader = cluster.leader_other_than(0).await;
    cluster.machine(leader).node.status()
}

async fn perform(cluster: &Cluster, steps: &[Step], value: &str) {
    for step in steps {
        let leader = cluster.leader().unwrap();
        match step {
            Write => {
                cluster
                    .write(&format!("INSERT INTO t VALUES ('{value}')"))
                    .await
            }
            Transfer => {
                let other = QUORUM.into_iter().find(|id| *id != leader);
                cluster.machine(leader).node.transfer(other).await.unwrap();
                cluster.leader_other_than(leader).await;
            }
        }
    }
}

/// The witness stores the `lost` history and crashes. The quorum writes the `new` one from the same index and term.
/// When the witness returns, it must stop before it changes its log.
fn assert_witness_stops(lost: &[Step], new: &[Step]) {
    simulate(async {
        let cluster = Cluster::start().await;
        let disk = cluster.power_off(WITNESS);
        let images = QUORUM.map(|id| cluster.power_off(id));

        let first = restore(&cluster, &images).await;
        perform(&cluster, lost, "lost").await;
        // The witness receives the history at once, so its disk does not record how much of it is committed.
        cluster.power_on(WITNESS, disk);
        let last = first.last + lost.len() as u64;
        let witness = cluster.machine(WITNESS);
        let caught_up = async {
            while witness.node.status().applied < last {
                sleep(TIMEOUT / 1000).await;
            }
        };
        tokio::time::timeout(TIMEOUT, caught_up).await.unwrap();
        assert_eq!(witness.node.status().last, last);
        let disk = cluster.power_off(WITNESS);
        drop(QUORUM.map(|id| cluster.power_off(id)));

        let second = restore(&cluster, &images).await;
        assert_eq!((second.last, second.term), (first.last, first.term));
        perform(&cluster, new, "new").await;
        cluster.power_on(WITNESS, disk);
        sleep(TIMEOUT).await;

        let status = cluster.machine(WITNESS).node.status();
        let reason = status.halted.expect("the witness follows the new leader");
        assert!(reason.contains("contradicts entries"), "{reason}");
        assert_eq!(status.last, last, "the witness has changed its log");
        cluster.write("INSERT INTO t VALUES ('later')").await;
    });
}

#[test]
fn logs_that_match_in_the_middle_of_a_term() {
    assert_witness_stops(&[Write; 5], &[Write, Write, Transfer]);
}

#[test]
fn logs_that_match_at_equal_entries_after_different_ones() {
    assert_witness_stops(
        &[Write, Transfer, Transfer, Write, Write],
        &[Write, Transfer, Transfer, Transfer],
    );
}

#[test]
fn logs_that_match_at_entries_of_different_kinds() {
    assert_witness_stops(&[Write, Transfer], &[Transfer, Write, Transfer]);
}

#[test]
fn a_log_that_matches_up_to_its_end() {
    assert_witness_stops(&[Write], &[Write, Write, Transfer]);
}
