//! What a leader says about a request whose response was lost.

use std::time::Duration;

use ferrolite_wire::ErrorCode;
use ferrolite_wire::outcome::{Outcome, Ticket, read_transcript};
use tokio::task::spawn_local;
use tokio::time::sleep;

use crate::cluster::{Cluster, TIMEOUT, simulate};
use crate::follower_reads::{assert_refused, execute, number};

const INSERT: &str = "INSERT INTO t VALUES (1)";

async fn resolve(cluster: &Cluster, ticket: Ticket) -> Outcome {
    for _ in 0..10 {
        let leader = cluster.machine(cluster.leader_other_than(0).await);
        if let Some(outcome) = leader
            .node
            .open("main")
            .await
            .unwrap()
            .resolve(ticket)
            .await
        {
            return outcome;
        }
    }
    panic!("the outcome does not become final");
}

async fn count(cluster: &Cluster) -> i64 {
    let leader = cluster.machine(cluster.leader_other_than(0).await);
    number(
        &mut leader.node.open("main").await.unwrap(),
        "SELECT count(*) FROM t",
    )
    .await
    .unwrap()
}

#[test]
fn a_commit_that_arrives_after_its_resolution_is_refused() {
    simulate(async {
        let cluster = Cluster::start().await;
        for (token, before, late) in [(1, &[][..], INSERT), (2, &["BEGIN", INSERT], "COMMIT")] {
            let mut session = cluster.machine(1).node.open("main").await.unwrap();
            for sql in before {
                execute(&mut session, sql).await.unwrap();
            }
            let ticket = session.ticket(token);
            assert_eq!(resolve(&cluster, ticket).await, Outcome::NotCommitted);
            assert_refused(
                session.execute_with_ticket(late, ticket).await,
                ErrorCode::IOERR_NOT_LEADER,
                "expired",
            );
            assert_eq!(count(&cluster).await, 0);
        }
    });
}

/// The fence is in memory, so the term has to replace it.
#[test]
fn a_ticket_expires_with_its_term() {
    simulate(async {
        let cluster = Cluster::start().await;
        let ticket = cluster
            .machine(1)
            .node
            .open("main")
            .await
            .unwrap()
            .ticket(1);
        assert_eq!(resolve(&cluster, ticket).await, Outcome::NotCommitted);
        cluster.power_on(1, cluster.power_off(1));
        let leader = cluster.machine(cluster.leader_other_than(0).await);
        let mut session = leader.node.open("main").await.unwrap();
        assert_refused(
            session.execute_with_ticket(INSERT, ticket).await,
            ErrorCode::IOERR_NOT_LEADER,
            "expired",
        );
    });
}

#[test]
fn the_outcome_is_true_whenever_the_leader_is_lost() {
    let mut seen = [0; 2];
    for (delay, is_isolated) in (0..5).flat_map(|it| [(it, false), (it, true)]) {
        simulate(async {
            let cluster = Cluster::start().await;
            let mut session = cluster.machine(1).node.open("main").await.unwrap();
            let ticket = session.ticket(1);
            let write = spawn_local(async move {
                sleep(Duration::from_millis(1)).await;
                session.execute_with_ticket(INSERT, ticket).await
            });
            sleep(Duration::from_millis(delay)).await;
            if is_isolated {
                cluster.isolated.set(Some(1));
                cluster.leader_other_than(1).await;
            }
            let rows = match resolve(&cluster, ticket).await {
                Outcome::Committed(transcript) => read_transcript(&transcript)
                    .unwrap()
                    .pop()
                    .unwrap()
                    .0
                    .rows_affected(),
                Outcome::NotCommitted => 0,
                Outcome::Unknown => panic!("unknown after {delay} ms"),
            };
            cluster.isolated.set(None);
            sleep(TIMEOUT).await;
            assert!(write.await.unwrap().is_err() || rows == 1);
            assert_eq!(
                count(&cluster).await,
                rows.cast_signed(),
                "{delay} ms, {is_isolated}"
            );
            *seen.get_mut(usize::from(rows == 1)).unwrap() += 1;
        });
    }
    assert!(seen.iter().all(|it| *it >= 2), "{seen:?}");
}

#[test]
fn absence_from_an_incomplete_or_another_log_proves_nothing() {
    simulate(async {
        let cluster = Cluster::with(|options| {
            (options.log_bytes, options.checkpoint_bytes) = (1 << 20, 1 << 18)
        })
        .await;
        let mut session = cluster.machine(1).node.open("main").await.unwrap();
        let (ticket, mut foreign) = (session.ticket(1), session.ticket(2));
        foreign.horizon.cluster ^= 1;
        assert_eq!(resolve(&cluster, foreign).await, Outcome::Unknown);
        session.execute_with_ticket(INSERT, ticket).await.unwrap();
        for _ in 0..100 {
            match resolve(&cluster, ticket).await {
                Outcome::Committed(_) => {
                    cluster
                        .write("INSERT INTO t VALUES (randomblob(500000))")
                        .await
                }
                outcome => return assert_eq!(outcome, Outcome::Unknown),
            }
            sleep(Duration::from_secs(1)).await;
        }
        panic!("the log is not compacted");
    });
}
