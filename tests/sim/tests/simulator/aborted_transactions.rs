//! A transaction that the node has ended runs no further statement, whatever the cause.

use std::time::Duration;

use ferrolite_node::simulation::SimSession;
use ferrolite_wire::ErrorCode;
use tokio::time::sleep;

use crate::cluster::{Cluster, TIMEOUT, simulate};
use crate::follower_reads::{assert_refused, execute, number};

const COUNT: &str = "SELECT count(*) FROM t";

#[derive(Debug, Clone, Copy)]
enum Cause {
    ReaderLogLimit,
    Election,
    Snapshot,
    Deletion,
}

async fn write_megabytes(cluster: &Cluster) {
    for _ in 0..60 {
        let insert = "INSERT INTO t VALUES (randomblob(50000))";
        cluster.write(insert).await;
        sleep(Duration::from_millis(10)).await;
    }
}

impl Cause {
    /// Takes the snapshots of the readers on a node away, and adds rows.
    async fn strike(self, cluster: &Cluster, id: u64) {
        match self {
            Self::ReaderLogLimit => write_megabytes(cluster).await,
            Self::Election => cluster.machine(1).node.transfer(Some(id)).await.unwrap(),
            Self::Snapshot => {
                cluster.isolated.set(Some(id));
                write_megabytes(cluster).await;
                cluster.isolated.set(None);
            }
            Self::Deletion => {
                let delete = "BEGIN IMMEDIATE; PRAGMA delete_database; COMMIT";
                cluster.write(delete).await;
                cluster.write("CREATE TABLE t(a)").await;
            }
        }
        sleep(TIMEOUT).await;
        cluster.write("INSERT INTO t VALUES (1)").await;
        sleep(TIMEOUT).await;
    }
}

async fn start() -> Cluster {
    let cluster = Cluster::with(|options| {
        options.log_bytes = 64 << 10;
        options.reader_log_bytes = 1 << 20;
        options.checkpoint_bytes = 16 << 10;
    });
    cluster.await
}

/// Opens a session of each consistency that the node serves.
async fn sessions(cluster: &Cluster, id: u64) -> Vec<SimSession> {
    let node = &cluster.machine(id).node;
    let mut all = vec![
        node.open_linearizable("main").await.unwrap(),
        node.open_stale("main").await.unwrap(),
        (node.open_within("main", Duration::from_millis(300)).await).unwrap(),
    ];
    if cluster.leader() == Some(id) {
        all.push(node.open("main").await.unwrap());
    }
    all
}

async fn assert_aborted(session: &mut SimSession, prepared: u32) {
    let (code, words) = (ErrorCode::BUSY_SNAPSHOT, "snapshot");
    for _ in 0..2 {
        assert_refused(number(session, "SELECT 1").await, code, words);
        assert_refused(number(session, COUNT).await, code, words);
        assert_refused(session.execute_prepared(prepared).await, code, words);
        for sql in ["DELETE FROM t", "SAVEPOINT inner", "RELEASE inner"] {
            assert_refused(execute(session, sql).await, code, words);
        }
        assert!(session.in_transaction());
    }
}

#[test]
fn statements_fail_until_the_client_ends_the_transaction() {
    // The first statement, the last one, and whether that succeeds.
    let transactions = [
        ("BEGIN", "ROLLBACK", true),
        ("BEGIN", "COMMIT", false),
        ("BEGIN", "BEGIN; SELECT * FROM t; COMMIT", true),
        ("SAVEPOINT s", "RELEASE s", false),
        ("SAVEPOINT s", "ROLLBACK TO s; RELEASE s", true),
    ];
    for (cause, id) in [
        (Cause::ReaderLogLimit, 1),
        (Cause::ReaderLogLimit, 2),
        (Cause::Election, 2),
        (Cause::Snapshot, 2),
        (Cause::Deletion, 2),
    ] {
        println!("{cause:?} on node {id}");
        simulate(async move {
            let (cluster, mut open) = (start().await, Vec::new());
            sleep(TIMEOUT).await;
            for (begin, end, succeeds) in transactions.repeat(2) {
                for mut session in sessions(&cluster, id).await {
                    let prepared = session.prepare(COUNT).await.unwrap();
                    execute(&mut session, begin).await.unwrap();
                    assert_eq!(number(&mut session, COUNT).await, Ok(0));
                    open.push((session, prepared, end, succeeds));
                }
            }
            cause.strike(&cluster, id).await;
            let half = open.len() / 2;
            for (nth, (mut session, prepared, end, succeeds)) in open.into_iter().enumerate() {
                // The others notice the loss only with their last statement.
                if nth < half {
                    assert_aborted(&mut session, prepared).await;
                }
                let ended = execute(&mut session, end).await;
                assert_eq!(ended.is_ok(), succeeds, "{end}: {ended:?}");
                assert!(!session.in_transaction(), "{end}");
                assert!(number(&mut session, COUNT).await.unwrap() > 0);
                session.execute_prepared(prepared).await.unwrap();
            }
        });
    }
}

#[test]
fn a_prepared_rollback_ends_the_transaction() {
    simulate(async {
        let cluster = start().await;
        let mut open = sessions(&cluster, 2).await;
        let mut early = Vec::new();
        for session in &mut open {
            early.push(session.prepare("ROLLBACK").await.unwrap());
            execute(session, "BEGIN; SELECT * FROM t").await.unwrap();
        }
        Cause::Election.strike(&cluster, 2).await;
        for (nth, (session, mut rollback)) in open.iter_mut().zip(early).enumerate() {
            let described = session.describe(COUNT).await;
            assert_refused(described, ErrorCode::BUSY_SNAPSHOT, "lost its snapshot");
            if nth > 0 {
                rollback = session.prepare("ROLLBACK").await.unwrap();
            }
            assert!(number(session, COUNT).await.is_err());
            session.execute_prepared(rollback).await.unwrap();
            assert_eq!(number(session, COUNT).await, Ok(1));
        }
    });
}

/// Only a snapshot can expire.
#[test]
fn a_transaction_that_has_not_read_survives_the_reader_log_limit() {
    simulate(async {
        let cluster = start().await;
        let node = &cluster.machine(1).node;
        let mut reader = node.open("main").await.unwrap();
        let mut idle = node.open("main").await.unwrap();
        execute(&mut reader, "BEGIN; SELECT * FROM t")
            .await
            .unwrap();
        execute(&mut idle, "BEGIN").await.unwrap();
        Cause::ReaderLogLimit.strike(&cluster, 1).await;
        assert!(number(&mut reader, COUNT).await.is_err());
        assert_eq!(number(&mut idle, COUNT).await, Ok(61));
    });
}

/// The transaction may have written, so the node requests that the connection be closed. Until then nothing runs.
#[test]
fn nothing_runs_after_the_leader_has_reopened_the_database() {
    for by_election in [false, true] {
        simulate(async move {
            let cluster = start().await;
            let mut open = sessions(&cluster, 1).await;
            for session in &mut open {
                execute(session, "BEGIN; SELECT * FROM t").await.unwrap();
            }
            let node = &cluster.machine(1).node;
            if by_election {
                Cause::Election.strike(&cluster, 2).await;
                cluster.machine(2).node.transfer(Some(1)).await.unwrap();
            } else {
                assert!(node.fail_engine("main"));
            }
            sleep(TIMEOUT).await;
            for session in &mut open {
                assert!(number(session, COUNT).await.unwrap_err().closes);
                for sql in [COUNT, "INSERT INTO t VALUES (1)", "COMMIT"] {
                    assert!(execute(session, sql).await.is_err(), "{sql}");
                }
            }
        });
    }
}
