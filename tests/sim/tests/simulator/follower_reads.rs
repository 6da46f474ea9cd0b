//! Linearizable reads on followers, in scripted situations. All durations are in virtual time, and therefore exact.

use std::time::Duration;

use ferrolite_node::simulation::{Refused, SimSession};
use ferrolite_wire::{ErrorCode, Value};
use tokio::task::spawn_local;
use tokio::time::{Instant, sleep};

use crate::cluster::{Cluster, TIMEOUT, simulate};

const COUNT: &str = "SELECT count(*) FROM t";
const INSERT: &str = "INSERT INTO t VALUES (1)";
const LEADER: u64 = 1;
const FOLLOWER: u64 = 2;
/// Much less than the interval between heartbeats.
const PROMPTLY: Duration = Duration::from_millis(15);

async fn open(cluster: &Cluster, id: u64) -> Result<SimSession, Refused> {
    cluster.machine(id).node.open_linearizable("main").await
}

pub(crate) async fn number(session: &mut SimSession, sql: &str) -> Result<i64, Refused> {
    match session.query(sql, Vec::new()).await?.concat().as_slice() {
        [Value::Integer(number)] => Ok(*number),
        other => panic!("{sql}: {other:?}"),
    }
}

pub(crate) async fn execute(session: &mut SimSession, sql: &str) -> Result<i64, Refused> {
    session.execute(sql, Vec::new()).await
}

#[track_caller]
pub(crate) fn assert_refused<T: std::fmt::Debug>(
    result: Result<T, Refused>,
    code: ErrorCode,
    words: &str,
) {
    let refused = result.unwrap_err();
    assert_eq!(ErrorCode(refused.code), code, "{refused:?}");
    assert!(refused.message.contains(words), "{refused:?}");
}

/// Every node sees a write or a new table at once, without waiting for a heartbeat, also after the cluster was idle.
#[test]
fn every_node_is_current() {
    for read_lease in [true, false] {
        simulate(async move {
            let cluster = Cluster::with(move |options| options.read_lease = read_lease).await;
            let mut count = 0;
            for id in 1..=3 {
                let mut reader = open(&cluster, id).await.unwrap();
                for pause_ms in [0, 0, 30, 60_000] {
                    cluster.write(INSERT).await;
                    count += 1;
                    sleep(Duration::from_millis(pause_ms)).await;
                    let begun = Instant::now();
                    assert_eq!(number(&mut reader, COUNT).await, Ok(count));
                    assert!(begun.elapsed() < PROMPTLY, "{:?}", begun.elapsed());
                }
                cluster.write(&format!("CREATE TABLE new{id}(a)")).await;
                let sql = format!("SELECT count(*) FROM new{id}");
                assert_eq!(number(&mut reader, &sql).await, Ok(0));
                cluster.write(&format!("DROP TABLE new{id}")).await;
                let dropped = number(&mut reader, &sql).await;
                assert_refused(dropped, ErrorCode::ERROR, "no such table");
            }
        });
    }
}

/// A follower that is outside the write's quorum serves the read as soon as its disk has the write.
#[test]
fn a_slow_follower_catches_up() {
    simulate(async {
        let cluster = Cluster::start().await;
        let mut reader = open(&cluster, FOLLOWER).await.unwrap();
        let latency = Duration::from_millis(20);
        cluster.machine(FOLLOWER).latency.set(latency);
        for count in 1..=10 {
            cluster.write(INSERT).await;
            let begun = Instant::now();
            assert_eq!(number(&mut reader, COUNT).await, Ok(count));
            assert!(begun.elapsed() < 2 * latency, "{:?}", begun.elapsed());
        }
        cluster.machine(FOLLOWER).hangs.set(true);
        cluster.write(INSERT).await;
        let behind = number(&mut reader, COUNT).await;
        assert_refused(behind, ErrorCode::BUSY_TOO_STALE, "catching up");
    });
}

/// A linearizable read does not wait beyond the busy timeout for a slow checkpointer. A stale read does.
#[test]
fn a_slow_checkpointer_does_not_block_reads() {
    simulate(async {
        let cluster = Cluster::start().await;
        let follower = cluster.machine(FOLLOWER);
        follower.checkpoint_latency.set(TIMEOUT);
        let begun = Instant::now();
        let opened = open(&cluster, FOLLOWER).await;
        assert_refused(opened, ErrorCode::BUSY_TOO_STALE, "catching up");
        assert!(begun.elapsed() < TIMEOUT, "{:?}", begun.elapsed());
        let mut stale = follower.node.open_stale("main").await.unwrap();
        assert_eq!(number(&mut stale, COUNT).await, Ok(0));
    });
}

/// A statement costs one query to the leader, and so does a transaction. Concurrent reads share theirs.
#[test]
fn reads_are_batched() {
    simulate(async {
        let cluster = Cluster::start().await;
        let mut readers = Vec::new();
        for _ in 0..20 {
            readers.push(open(&cluster, FOLLOWER).await.unwrap());
        }
        cluster.queries.take();
        let reader = readers.first_mut().unwrap();
        assert_eq!(number(reader, COUNT).await, Ok(0));
        assert_eq!(cluster.queries.take(), 1);
        let transaction = format!("BEGIN; {COUNT}; {COUNT}; COMMIT");
        execute(reader, &transaction).await.unwrap();
        assert_eq!(cluster.queries.take(), 1);
        let read = |mut reader| spawn_local(async move { number(&mut reader, COUNT).await });
        for read in readers.into_iter().map(read).collect::<Vec<_>>() {
            assert_eq!(read.await.unwrap(), Ok(0));
        }
        assert_eq!(cluster.queries.take(), 2);
    });
}

/// A transaction takes its snapshot at its first read of a table, and cannot write on a follower.
#[test]
fn transactions() {
    simulate(async {
        let cluster = Cluster::start().await;
        let mut count = 0;
        for id in [FOLLOWER, LEADER] {
            let mut reader = open(&cluster, id).await.unwrap();
            for begin in ["BEGIN", "BEGIN; SELECT 1"] {
                execute(&mut reader, begin).await.unwrap();
                cluster.write(INSERT).await;
                assert_eq!(number(&mut reader, COUNT).await, Ok(count + 1), "{begin}");
                cluster.write(INSERT).await;
                sleep(Duration::from_secs(1)).await;
                assert_eq!(number(&mut reader, COUNT).await, Ok(count + 1), "{begin}");
                execute(&mut reader, "COMMIT").await.unwrap();
                count += 2;
                assert_eq!(number(&mut reader, COUNT).await, Ok(count), "{begin}");
            }
        }
        let mut reader = open(&cluster, FOLLOWER).await.unwrap();
        for sql in [INSERT, "BEGIN IMMEDIATE", "BEGIN; DELETE FROM t"] {
            let written = execute(&mut reader, sql).await;
            assert_refused(written, ErrorCode::IOERR_NOT_LEADER, "node-1");
        }
    });
}

/// An isolated node fails a read within two election timeouts, and later reads at once. It recovers with the network.
#[test]
fn an_isolated_node_refuses() {
    for id in [FOLLOWER, LEADER] {
        simulate(async move {
            let cluster = Cluster::start().await;
            let mut reader = open(&cluster, id).await.unwrap();
            assert_eq!(number(&mut reader, COUNT).await, Ok(0));
            cluster.isolated.set(Some(id));
            cluster.leader_other_than(id).await;
            cluster.write(INSERT).await;
            for limit in [Duration::from_millis(1_700), PROMPTLY] {
                let begun = Instant::now();
                let read = number(&mut reader, COUNT).await;
                assert_refused(read, ErrorCode::BUSY_TOO_STALE, "cannot reach a leader");
                assert!(begun.elapsed() < limit, "{:?}", begun.elapsed());
                sleep(Duration::from_secs(1)).await;
            }
            let node = &cluster.machine(id).node;
            let missing = node.open_linearizable("unknown").await;
            assert_refused(missing, ErrorCode::BUSY_TOO_STALE, "cannot reach a leader");
            cluster.isolated.set(None);
            sleep(TIMEOUT).await;
            assert_eq!(number(&mut reader, COUNT).await, Ok(1));
        });
    }
}

/// A leader reports a missing database only if it meets the staleness bound, because a successor may have created it.
#[test]
fn a_missing_database_respects_the_bound() {
    simulate(async {
        let cluster = Cluster::start().await;
        let (node, bound) = (&cluster.machine(LEADER).node, Duration::from_millis(10));
        let missing = node.open_within("unknown", bound).await;
        assert_refused(missing, ErrorCode::DQLITE_NOTFOUND, "unknown");
        cluster.isolated.set(Some(LEADER));
        sleep(5 * bound).await;
        assert!(node.status().serves);
        let missing = node.open_within("unknown", bound).await;
        assert_refused(missing, ErrorCode::BUSY, "use another node");
    });
}

/// A failover only delays reads, on the node that is elected and on the other. They see the old leader's last write.
#[test]
fn reads_survive_a_failover() {
    simulate(async {
        let cluster = Cluster::start().await;
        let mut second = open(&cluster, 2).await.unwrap();
        let mut third = open(&cluster, 3).await.unwrap();
        cluster.write(INSERT).await;
        cluster.power_off(LEADER);
        let read = tokio::join!(biased; number(&mut second, COUNT), number(&mut third, COUNT));
        assert_eq!(read, (Ok(1), Ok(1)));
    });
}

/// A database exists on every node as soon as it was written, and is gone as soon as it was deleted.
#[test]
fn databases_come_and_go() {
    simulate(async {
        let cluster = Cluster::start().await;
        for id in [FOLLOWER, LEADER] {
            let mut reader = open(&cluster, id).await.unwrap();
            let delete = "BEGIN IMMEDIATE; PRAGMA delete_database; COMMIT";
            cluster.write(delete).await;
            // On the leader, the connection that has deleted a database continues with an empty one.
            let read = number(&mut reader, COUNT).await.unwrap_err();
            let expected = [ErrorCode::DQLITE_NOTFOUND, ErrorCode::ERROR];
            assert!(expected.contains(&ErrorCode(read.code)), "{read:?}");
            cluster.write("CREATE TABLE t AS SELECT 7 AS a").await;
            let mut next = open(&cluster, id).await.unwrap();
            for session in [&mut next, &mut reader] {
                assert_eq!(number(session, "SELECT a FROM t").await, Ok(7));
            }
            let node = &cluster.machine(id).node;
            let missing = node.open_linearizable("unknown").await;
            assert_refused(missing, ErrorCode::DQLITE_NOTFOUND, "unknown");
        }
    });
}

/// A read waits for a snapshot from the leader. Only an open transaction fails.
#[test]
fn reads_continue_after_a_snapshot() {
    simulate(async {
        let cluster = Cluster::with(|options| {
            options.log_bytes = 64 << 10;
            options.checkpoint_bytes = 16 << 10;
        });
        let cluster = cluster.await;
        let mut reader = open(&cluster, FOLLOWER).await.unwrap();
        let mut in_transaction = open(&cluster, FOLLOWER).await.unwrap();
        execute(&mut in_transaction, "BEGIN").await.unwrap();
        assert_eq!(number(&mut in_transaction, COUNT).await, Ok(0));
        cluster.isolated.set(Some(FOLLOWER));
        for _ in 0..40 {
            let insert = "INSERT INTO t VALUES (randomblob(50000))";
            cluster.write(insert).await;
            sleep(Duration::from_millis(10)).await;
        }
        cluster.isolated.set(None);
        assert_eq!(number(&mut reader, COUNT).await, Ok(40));
        let lost = number(&mut in_transaction, COUNT).await;
        assert_refused(lost, ErrorCode::BUSY_SNAPSHOT, "lost its snapshot");
    });
}
