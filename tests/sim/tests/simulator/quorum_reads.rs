//! What the confirmation of reads costs, and what it holds back. Frames take no time here, so no timer runs during a read.

use std::time::Duration;

use ferrolite_node::simulation::SimSession;
use tokio::task::{JoinSet, spawn_local};
use tokio::time::{Instant, sleep, timeout};

use crate::cluster::{Cluster, TIMEOUT, simulate};
use crate::follower_reads::{execute, number};

const COUNT: &str = "SELECT count(*) FROM t";
const STREAMED: &str = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 200) SELECT zeroblob(1000), (SELECT count(*) FROM t) FROM n";
const FAILING: &str = "SELECT * FROM missing";
const MOMENT: Duration = Duration::from_millis(2);
/// Longer than the leader holds a batch.
const BATCH_DELAY: Duration = Duration::from_millis(10);
const SLOW_DISK: Duration = Duration::from_millis(50);

async fn open(cluster: &Cluster) -> SimSession {
    cluster.machine(1).node.open("main").await.unwrap()
}

/// Returns how often a follower wakes during `work`.
async fn wakes<T>(cluster: &Cluster, work: impl Future<Output = T>) -> u64 {
    sleep(MOMENT).await;
    let follower = cluster.machine(2);
    let before = follower.node.wakes();
    work.await;
    follower.node.wakes() - before
}

#[test]
fn a_statement_needs_one_round() {
    simulate(async {
        let cluster = Cluster::start().await;
        let mut sessions = [open(&cluster).await, open(&cluster).await];
        sleep(BATCH_DELAY).await;
        // Repetition changes the route.
        for sql in [COUNT, STREAMED, FAILING] {
            for turn in 0..12 {
                let query = sessions.get_mut(turn % 2).unwrap().query(sql, Vec::new());
                assert_eq!(wakes(&cluster, query).await, 1, "{sql}");
            }
        }
        let [session, _] = &mut sessions;
        for (sql, rounds) in [
            ("BEGIN IMMEDIATE", 0),
            (COUNT, 1),
            (COUNT, 0),
            ("COMMIT", 1),
            (COUNT, 1),
            ("BEGIN", 0),
            (COUNT, 1),
            (COUNT, 0),
            (STREAMED, 0),
            ("COMMIT", 0),
            ("BEGIN CONCURRENT", 0),
            (COUNT, 1),
            (COUNT, 0),
            ("ROLLBACK", 0),
            (COUNT, 1),
        ] {
            assert_eq!(
                wakes(&cluster, session.query(sql, Vec::new())).await,
                rounds,
                "{sql}"
            );
        }
    });
}

#[test]
fn waiting_reads_share_a_round() {
    simulate(async {
        let cluster = Cluster::start().await;
        let mut sessions = Vec::new();
        for _ in 0..16 {
            sessions.push(open(&cluster).await);
        }
        let reads = async {
            let mut reads = JoinSet::new();
            for mut session in sessions {
                reads.spawn_local(async move { number(&mut session, COUNT).await.unwrap() });
            }
            reads.join_all().await
        };
        assert_eq!(wakes(&cluster, reads).await, 2);
    });
}

#[test]
fn the_round_does_not_wait_for_the_query_or_for_disks() {
    simulate(async {
        let cluster = Cluster::start().await;
        cluster.write("CREATE TABLE other(a)").await;
        let (mut writer, mut reader) = (open(&cluster).await, open(&cluster).await);
        for id in [2, 3] {
            cluster.machine(id).latency.set(SLOW_DISK);
        }
        spawn_local(async move {
            while execute(&mut writer, "INSERT INTO t VALUES (1)")
                .await
                .is_ok()
            {}
        });
        for _ in 0..10 {
            sleep(SLOW_DISK / 3).await;
            let begun = Instant::now();
            number(&mut reader, "SELECT count(*) FROM other")
                .await
                .unwrap();
            assert!(begun.elapsed() < SLOW_DISK / 10, "{:?}", begun.elapsed());
        }
        // This result waits for the commit of what it has read.
        let read = async {
            timeout(MOMENT, number(&mut reader, COUNT))
                .await
                .unwrap_err()
        };
        assert_eq!(wakes(&cluster, read).await, 1);
    });
}

/// A leader whose clock stands still does not notice that it was replaced. Only a lease lets it respond.
#[test]
fn a_stopped_clock_gives_no_old_data_by_default() {
    for has_lease in [false, true] {
        simulate(async move {
            let cluster = Cluster::with(move |options| options.read_lease |= has_lease).await;
            let mut readers = Vec::new();
            for begin in ["SELECT 1", "BEGIN", "BEGIN CONCURRENT"] {
                for sql in [COUNT, STREAMED, FAILING] {
                    let mut reader = open(&cluster).await;
                    reader.query(sql, Vec::new()).await.ok();
                    reader.query(begin, Vec::new()).await.unwrap();
                    readers.push((reader, begin, sql));
                }
            }
            cluster.machine(1).stop_clock();
            cluster.isolated.set(Some(1));
            cluster.leader_other_than(1).await;
            cluster
                .write("INSERT INTO t VALUES (1); CREATE TABLE missing(a)")
                .await;
            for (mut reader, begin, sql) in readers {
                let read = timeout(TIMEOUT, reader.query(sql, Vec::new())).await;
                assert_eq!(read.is_ok(), has_lease, "{begin}; {sql}");
            }
        });
    }
}

/// A transaction needs no further confirmation only where the true leader would not show it a later write either.
#[test]
fn a_replaced_leader_continues_only_transactions_that_have_their_snapshot() {
    const ATTACH: &str = "ATTACH 'other' AS other";
    const OTHER: &str = "SELECT count(*) FROM other.u";
    simulate(async {
        let cluster = Cluster::start().await;
        let mut other = cluster.machine(1).node.open("other").await.unwrap();
        execute(&mut other, "CREATE TABLE u(a)").await.unwrap();
        let mut cases = vec![
            (vec![ATTACH, "BEGIN", COUNT], OTHER),
            (vec!["BEGIN", COUNT, ATTACH], OTHER),
        ];
        for begin in ["BEGIN", "BEGIN CONCURRENT", "SAVEPOINT a"] {
            for first in ["SELECT 1", FAILING, COUNT] {
                cases.push((vec![begin, first], COUNT));
            }
            cases.push((vec![begin, COUNT, "ROLLBACK", begin], COUNT));
        }
        let begin = async |statements: &[&str]| {
            let mut reader = open(&cluster).await;
            for sql in statements {
                let ran = reader.query(sql, Vec::new()).await;
                assert_eq!(ran.is_ok(), *sql != FAILING, "{statements:?}");
            }
            reader
        };
        let mut readers = Vec::new();
        for (statements, sql) in &cases {
            let mut reader = begin(statements).await;
            let before = number(&mut other, "SELECT count(*) FROM u").await.unwrap();
            cluster.write("INSERT INTO t VALUES (1)").await;
            execute(&mut other, "INSERT INTO u VALUES (1)")
                .await
                .unwrap();
            let sees_write = number(&mut reader, sql).await.unwrap() > before;
            assert!(!sees_write || statements.last() != Some(&COUNT) || *sql == OTHER);
            readers.push((statements, sql, sees_write));
        }
        let mut waiting = Vec::new();
        for (statements, sql, sees_write) in readers {
            waiting.push((begin(statements).await, statements, sql, sees_write));
        }
        cluster.machine(1).stop_clock();
        cluster.isolated.set(Some(1));
        cluster.leader_other_than(1).await;
        for (mut reader, statements, sql, sees_write) in waiting {
            let is_answered = timeout(TIMEOUT, number(&mut reader, sql)).await.is_ok();
            assert!(!(is_answered && sees_write), "{statements:?}");
            assert!(is_answered || statements.last() != Some(&COUNT) || *sql == OTHER);
        }
    });
}
