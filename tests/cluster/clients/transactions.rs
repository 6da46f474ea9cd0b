//! Concurrent transactions, and transactions during a loss of leadership.

use ferrolite_client::{ErrorCode, Value};
use ferrolite_wire::Response;

use crate::harness::raw::{exec, is_done, query};
use crate::harness::{Cluster, RawConnection, eventually};

fn code(answer: &Response) -> Option<ErrorCode> {
    match answer {
        Response::Failure { code, .. } => Some(*code),
        _ => None,
    }
}

/// After a node loses leadership, only the request in flight has an unknown outcome. Later requests on the connection
/// are rejected, and are served again once the node regains leadership. Prepared statements and write counters are
/// preserved.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_connection_outlives_a_leadership() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let address = cluster.node(leader).address.clone();
    let mut writer = RawConnection::open_database(&address, "main").await;
    let mut within = RawConnection::open_database(&address, "main").await;
    assert!(is_done(
        &writer.exec("CREATE TABLE t(a INTEGER PRIMARY KEY)").await
    ));
    assert!(is_done(&writer.exec("INSERT INTO t VALUES (7)").await));
    assert!(is_done(&within.exec("BEGIN").await));

    let others: Vec<u64> = (1..=3).filter(|id| *id != leader).collect();
    for id in &others {
        cluster.node(*id).suspend().await;
    }
    writer.send(&exec("INSERT INTO t VALUES (8)")).await;
    let under_way = writer.next().await.unwrap();
    assert_eq!(code(&under_way), Some(ErrorCode::IOERR_LEADERSHIP_LOST));
    for _ in 0..3 {
        let later = writer.exec("INSERT INTO t VALUES (9)").await;
        assert_eq!(code(&later), Some(ErrorCode::IOERR_NOT_LEADER), "{later:?}");
    }
    for id in &others {
        cluster.node(*id).resume();
    }
    cluster.transfer(leader).await;

    // A statement of a lost transaction must not be autocommitted.
    let refused = within.exec("INSERT INTO t VALUES (10)").await;
    assert_eq!(
        code(&refused),
        Some(ErrorCode::IOERR_NOT_LEADER),
        "{refused:?}"
    );
    assert!(within.next().await.is_err(), "the connection is closed");
    let last = "SELECT last_insert_rowid(), total_changes()";
    eventually("the connection is served again", async || {
        let rows = writer.query("SELECT a FROM t WHERE a <> 8").await.ok()?;
        assert_eq!(
            rows,
            [[Value::from(7)]],
            "nothing that was refused is there"
        );
        Some(())
    })
    .await;
    assert!(is_done(&writer.exec("INSERT INTO t VALUES (11)").await));
    let told = writer.query(last).await.unwrap();
    assert_eq!(told[0][0], Value::from(11));
    assert!(matches!(told[0][1], Value::Integer(2..)), "{told:?}");
}

/// A transaction does not wait for the replication of earlier ones. Its writes are acknowledged immediately, but its
/// reads must not reveal data that may still be rolled back.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn transactions_are_pipelined() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let address = cluster.node(leader).address.clone();
    let mut first = RawConnection::open_database(&address, "main").await;
    let mut second = RawConnection::open_database(&address, "main").await;
    assert!(is_done(&first.exec("CREATE TABLE t(a)").await));
    cluster.settled().await;
    let before = cluster.status(leader).await.unwrap().last;
    for id in (1..=3).filter(|id| *id != leader) {
        cluster.node(id).suspend().await;
    }
    first.send(&exec("INSERT INTO t VALUES (1)")).await;
    eventually("the first row is on its way", async || {
        let status = cluster.status(leader).await?;
        (status.last > before).then_some(())
    })
    .await;
    for sql in [
        "BEGIN IMMEDIATE",
        "INSERT INTO t VALUES (2)",
        "UPDATE t SET a = a + 1",
    ] {
        let answer = second.exec(sql).await;
        assert!(is_done(&answer), "{sql}: {answer:?}");
    }
    let refused = Err(ErrorCode::IOERR_NOT_LEADER);
    assert_eq!(second.query("SELECT a FROM t").await, refused);
    let lost = first.next().await.unwrap();
    assert_eq!(code(&lost), Some(ErrorCode::IOERR_LEADERSHIP_LOST));
}

/// Applications that read and then write after a plain BEGIN succeed without retries.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn transactions_that_read_before_they_write_get_through() {
    const CLIENTS: usize = 8;
    const TRANSACTIONS: usize = 40;
    let mut cluster = Cluster::with_options(1, &["--busy-timeout-ms", "60000"]).await;
    let address = cluster.node(1).address.clone();
    let mut connection = RawConnection::open_database(&address, "main").await;
    assert!(is_done(&connection.exec("CREATE TABLE t(a INTEGER)").await));
    let mut clients = tokio::task::JoinSet::new();
    for _ in 0..CLIENTS {
        let mut connection = RawConnection::open_database(&address, "main").await;
        clients.spawn(async move {
            let mut succeeded = 0;
            for _ in 0..TRANSACTIONS {
                assert!(is_done(&connection.exec("BEGIN").await));
                let rows = connection.query("SELECT count(*) FROM t").await.unwrap();
                let insert = format!("INSERT INTO t VALUES ({:?})", rows.len());
                if is_done(&connection.exec(&insert).await) {
                    assert!(is_done(&connection.exec("COMMIT").await));
                    succeeded += 1;
                } else {
                    assert!(is_done(&connection.exec("ROLLBACK").await));
                }
            }
            succeeded
        });
    }
    let succeeded: usize = clients.join_all().await.into_iter().sum();
    // Only one of the clients' first transactions can succeed.
    assert!(
        succeeded > CLIENTS * (TRANSACTIONS - 1),
        "{succeeded} of {}",
        CLIENTS * TRANSACTIONS
    );
    let rows = connection.query("SELECT count(*) FROM t").await.unwrap();
    assert_eq!(rows, [[Value::from(i64::try_from(succeeded).unwrap())]]);
}

/// A writer that goes idle in a transaction is disconnected when others are waiting.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_silent_writer_makes_way_for_others() {
    let options = ["--idle-writer-ms", "100", "--busy-timeout-ms", "60000"];
    let mut cluster = Cluster::with_options(1, &options).await;
    let address = cluster.node(1).address.clone();
    let mut silent = RawConnection::open_database(&address, "main").await;
    let mut writer = RawConnection::open_database(&address, "main").await;
    assert!(is_done(&writer.exec("CREATE TABLE t(a)").await));
    for sql in ["BEGIN IMMEDIATE", "INSERT INTO t VALUES (1)"] {
        assert!(is_done(&silent.exec(sql).await));
    }
    assert!(is_done(&writer.exec("INSERT INTO t VALUES (2)").await));
    assert!(silent.next().await.is_err(), "the connection is closed");
    let rows = writer.query("SELECT a FROM t").await;
    assert_eq!(rows, Ok(vec![vec![Value::from(2)]]));
}

/// Other clients make progress, however many endless queries are running.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn endless_queries_do_not_hold_up_others() {
    const ENDLESS: &str =
        "WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c) SELECT count(*) FROM c";
    let mut cluster = Cluster::with_options(1, &[]).await;
    let address = cluster.node(1).address.clone();
    let mut endless = Vec::new();
    // This exceeds the number of workers on any machine.
    let count = 3 * std::thread::available_parallelism().unwrap().get();
    for _ in 0..count {
        let mut connection = RawConnection::open_database(&address, "main").await;
        connection.send(&query(ENDLESS)).await;
        endless.push(connection);
    }
    let mut connection = RawConnection::open_database(&address, "main").await;
    let long = "SELECT count(*) FROM generate_series(1, 50000)";
    let rows = connection.query(long).await;
    assert_eq!(rows, Ok(vec![vec![Value::from(50_000)]]));
    let large = "CREATE TABLE t AS SELECT value FROM generate_series(1, 20000)";
    assert!(is_done(&connection.exec(large).await));
}
