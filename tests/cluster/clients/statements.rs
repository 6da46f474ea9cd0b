//! Statements that fail, exceed limits, never finish, or lose their client.

use std::time::Duration;

use ferrolite_client::{ErrorCode, Value, params};
use ferrolite_wire::{Request, Response};

use crate::harness::raw::{exec, is_done, query};
use crate::harness::{Cluster, RawConnection, eventually};

/// A query that never ends.
const ENDLESS: &str =
    "WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c) SELECT count(*) FROM c";
/// A write that never ends.
const ENDLESS_WRITE: &str = "INSERT INTO t WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c) SELECT count(*) FROM c";

fn failure(answer: Response) -> (ErrorCode, String) {
    match answer {
        Response::Failure { code, message } => (code, message),
        other => panic!("a failure was expected, and came {other:?}"),
    }
}

/// A failed statement leaves no changes, and affects neither the connection nor an open transaction.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failures_leave_connection_and_transaction_intact() {
    let mut cluster = Cluster::start(1).await;
    let mut connection = RawConnection::open_database(&cluster.node(1).address, "main").await;
    assert!(is_done(
        &connection
            .exec("CREATE TABLE t(a INTEGER PRIMARY KEY, b NOT NULL)")
            .await
    ));
    let failing = [
        "INSERT INTO nowhere VALUES (1)",
        "INSERT INTO t VALUES (1, NULL)",
        "INSERT INTO t VALUES (1, 'x'), (1, 'y')",
        "INSERT INTO t VALUES (1)",
        "SELECT * FROM",
        "CREATE TABLE t(a)",
        "SELECT no_such_function()",
    ];
    for sql in failing {
        let (code, message) = failure(connection.exec(sql).await);
        assert_ne!(code, ErrorCode::INTERNAL, "{sql}: {message}");
        assert!(!message.is_empty(), "{sql}");
    }
    assert!(is_done(&connection.exec("BEGIN").await));
    assert!(is_done(
        &connection.exec("INSERT INTO t VALUES (2, 'two')").await
    ));
    for sql in failing {
        failure(connection.exec(sql).await);
    }
    assert!(is_done(
        &connection.exec("INSERT INTO t VALUES (3, 'three')").await
    ));
    assert!(is_done(&connection.exec("COMMIT").await));
    let rows = connection.query("SELECT a FROM t ORDER BY a").await;
    assert_eq!(rows, Ok(vec![vec![Value::from(2)], vec![Value::from(3)]]));
}

/// A long-running reader holds back log truncation, and so uses the leader's disk and memory, only up to a limit. It
/// then gets an error, and the log is truncated.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_snapshots_expire() {
    let mut cluster = Cluster::with_options(1, &["--log-mib", "1", "--reader-log-mib", "2"]).await;
    let address = cluster.node(1).address.clone();
    let mut reader = RawConnection::open_database(&address, "main").await;
    let mut writer = RawConnection::open_database(&address, "main").await;
    assert!(is_done(&writer.exec("CREATE TABLE t(a)").await));
    assert!(is_done(&reader.exec("BEGIN").await));
    assert_eq!(
        reader.query("SELECT count(*) FROM t").await,
        Ok(vec![vec![Value::from(0)]])
    );
    let seen = cluster.status(1).await.unwrap().last;
    let mut rows = 0;
    let what = "the log lets go of what the reader has seen";
    eventually(what, async || {
        let insert = "INSERT INTO t VALUES (randomblob(100000))";
        assert!(is_done(&writer.exec(insert).await));
        rows += 1;
        let status = cluster.status(1).await?;
        // The reader is idle. Its next statement gets the error, and only then is its snapshot released.
        if cluster
            .node(1)
            .log()
            .contains("invalidating their snapshots")
        {
            let refused = reader.query("SELECT count(*) FROM t").await;
            if refused == Err(ErrorCode::BUSY_SNAPSHOT) {
                assert!(rows > 10, "after {rows} rows already");
            }
        }
        (status.first > seen).then_some(())
    })
    .await;
    let refused = reader.query("SELECT count(*) FROM t").await;
    assert_eq!(refused, Err(ErrorCode::BUSY_SNAPSHOT));
    failure(reader.exec("COMMIT").await);
    assert_eq!(
        reader.query("SELECT count(*) FROM t").await,
        Ok(vec![vec![Value::from(rows)]])
    );
}

/// The log is truncated despite a reader that is idle in a transaction and one that does not fetch its rows. Both get
/// an error when they continue.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn snapshots_of_idle_readers_expire() {
    const MANY_ROWS: &str = "SELECT hex(zeroblob(5000)) FROM t a, t b, t c, t d";
    let options = ["--log-mib", "1", "--reader-log-mib", "2"];
    let mut cluster = Cluster::with_options(1, &options).await;
    let address = cluster.node(1).address.clone();
    let mut writer = RawConnection::open_database(&address, "main").await;
    assert!(is_done(&writer.exec("CREATE TABLE t(a)").await));
    let hundred = "INSERT INTO t SELECT value FROM generate_series(1, 100)";
    assert!(is_done(&writer.exec(hundred).await));
    let mut silent = RawConnection::open_database(&address, "main").await;
    assert!(is_done(&silent.exec("BEGIN").await));
    let count = "SELECT count(*) FROM t";
    let hundred = Ok(vec![vec![Value::from(100)]]);
    assert_eq!(silent.query(count).await, hundred);
    let mut stalled = RawConnection::open_database(&address, "main").await;
    stalled.send(&query(MANY_ROWS)).await;
    stalled.rows().await.unwrap();

    let seen = cluster.status(1).await.unwrap().last;
    eventually(
        "the log lets go of what the readers have seen",
        async || {
            let insert = "INSERT INTO t VALUES (randomblob(100000))";
            assert!(is_done(&writer.exec(insert).await));
            (cluster.status(1).await?.first > seen).then_some(())
        },
    )
    .await;

    let told = silent.query(count).await;
    assert_eq!(told, Err(ErrorCode::BUSY_SNAPSHOT));
    let code = eventually("the query ends", async || stalled.rows().await.err()).await;
    assert_eq!(code, ErrorCode::BUSY_SNAPSHOT);
    assert_eq!(silent.query(count).await, Err(ErrorCode::BUSY_SNAPSHOT));
    assert!(is_done(&silent.exec("ROLLBACK").await));
    let now = writer.query(count).await;
    assert_eq!(silent.query(count).await, now);
    assert_eq!(stalled.query(count).await, now);
}

/// A client that is idle in a transaction is disconnected after a timeout. Its writes are rolled back, and the next
/// writer proceeds. Idle clients that block no others stay connected.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idle_transactions_are_ended() {
    let mut cluster = Cluster::with_options(1, &["--idle-transaction-ms", "200"]).await;
    let address = cluster.node(1).address.clone();
    let mut silent = RawConnection::open_database(&address, "main").await;
    assert!(is_done(&silent.exec("CREATE TABLE t(a)").await));
    let mut stuck = RawConnection::open_database(&address, "main").await;
    let begun = stuck
        .exec("BEGIN IMMEDIATE; INSERT INTO t VALUES (1)")
        .await;
    assert!(is_done(&begun));
    assert!(stuck.next().await.is_err(), "an answer to nothing");
    eventually("it is said that a client was disconnected", async || {
        let log = cluster.node(1).log();
        log.contains("left a transaction open").then_some(())
    })
    .await;
    assert!(is_done(&silent.exec("INSERT INTO t VALUES (2)").await));
    let rows = silent.query("SELECT a FROM t").await;
    assert_eq!(rows, Ok(vec![vec![Value::from(2)]]));
}

/// A transaction above the size limit is rejected with a message that names the limit. It leaves no changes and
/// releases the write lock.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn too_large_a_transaction_leaves_nothing() {
    let mut cluster = Cluster::with_options(
        3,
        &[
            "--latency-ms",
            "50",
            "--max-transaction-mib",
            "1",
            "--busy-timeout-ms",
            "3000",
        ],
    )
    .await;
    let client = cluster.client().await;
    client
        .execute("CREATE TABLE t(a INTEGER, b BLOB)", params![])
        .await
        .unwrap();
    let leader = cluster.leader().await;
    let address = cluster.node(leader).address.clone();
    let mut connection = RawConnection::open_database(&address, "main").await;

    let (_, message) = failure(
        connection
            .exec("INSERT INTO t VALUES (1, randomblob(3000000))")
            .await,
    );
    assert!(message.contains("transaction"), "{message}");
    client
        .execute("INSERT INTO t VALUES (2, randomblob(500000))", params![])
        .await
        .unwrap();

    assert!(is_done(&connection.exec("BEGIN IMMEDIATE").await));
    let mut refused = None;
    for _ in 0..20 {
        if let Response::Failure { message, .. } = connection
            .exec("INSERT INTO t VALUES (3, randomblob(200000))")
            .await
        {
            refused = Some(message);
            break;
        }
    }
    // Pages that the engine keeps in memory exceed the limit only at COMMIT.
    let message = match refused {
        Some(message) => {
            // Later statements of the aborted transaction must not be autocommitted.
            failure(connection.exec("INSERT INTO t VALUES (6, NULL)").await);
            assert!(is_done(&connection.exec("ROLLBACK").await));
            message
        }
        None => failure(connection.exec("COMMIT").await).1,
    };
    assert!(message.contains("transaction"), "{message}");
    client
        .execute("INSERT INTO t VALUES (4, NULL)", params![])
        .await
        .unwrap();
    assert!(
        is_done(&connection.exec("INSERT INTO t VALUES (5, NULL)").await),
        "the connection is of use"
    );

    let left: Vec<i64> = client
        .query("SELECT a FROM t ORDER BY a", params![])
        .await
        .unwrap();
    assert_eq!(left, [2, 4, 5]);
    let check: String = client
        .query_one("PRAGMA integrity_check", params![])
        .await
        .unwrap();
    assert_eq!(check, "ok");
    let other = (1..=3).find(|id| *id != leader).unwrap();
    cluster.caught_up(other).await;
    cluster.transfer(other).await;
    let left: Vec<i64> = client
        .query("SELECT a FROM t ORDER BY a", params![])
        .await
        .unwrap();
    assert_eq!(left, [2, 4, 5], "on another node");
}

/// The write lock is released when its client disconnects, between statements or during one. Otherwise the next writer
/// would time out.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn disconnected_clients_release_the_write_lock() {
    let mut cluster = Cluster::with_options(1, &["--busy-timeout-ms", "4000"]).await;
    let address = cluster.node(1).address.clone();
    let client = cluster.client().await;
    client
        .execute("CREATE TABLE t(a INTEGER)", params![])
        .await
        .unwrap();
    for _ in 0..3 {
        let mut vanishes = RawConnection::open_database(&address, "main").await;
        assert!(is_done(&vanishes.exec("BEGIN IMMEDIATE").await));
        assert!(is_done(&vanishes.exec("INSERT INTO t VALUES (13)").await));
        drop(vanishes);
        client
            .execute("INSERT INTO t VALUES (1)", params![])
            .await
            .unwrap();
    }
    for _ in 0..3 {
        let mut vanishes = RawConnection::open_database(&address, "main").await;
        assert!(is_done(&vanishes.exec("BEGIN IMMEDIATE").await));
        assert!(is_done(&vanishes.exec("INSERT INTO t VALUES (13)").await));
        vanishes.send(&exec(ENDLESS_WRITE)).await;
        drop(vanishes);
        client
            .execute("INSERT INTO t VALUES (1)", params![])
            .await
            .unwrap();
    }
    let rows: Vec<i64> = client.query("SELECT a FROM t", params![]).await.unwrap();
    assert_eq!(
        rows, [1; 6],
        "nothing of what they had not committed is there"
    );
}

/// INTERRUPT ends the running statement with an error. The connection stays usable, and so does a transaction if the
/// statement only read.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn interrupts_end_statements() {
    let mut cluster = Cluster::with_options(1, &["--busy-timeout-ms", "4000"]).await;
    let address = cluster.node(1).address.clone();
    let mut connection = RawConnection::open_database(&address, "main").await;
    assert!(is_done(&connection.exec("CREATE TABLE t(a INTEGER)").await));
    for request in [query(ENDLESS), exec(ENDLESS_WRITE)] {
        assert!(is_done(&connection.exec("INSERT INTO t VALUES (1)").await));
        connection.send(&request).await;
        let answer = connection.call(&Request::Interrupt { db: 0 }).await;
        assert_eq!(failure(answer).0, ErrorCode::INTERRUPT, "{request:?}");
        assert_eq!(connection.next().await.unwrap(), Response::Empty);
    }
    let rows = connection.query("SELECT a FROM t").await;
    assert_eq!(rows, Ok(vec![vec![Value::from(1)]; 2]));
    assert!(is_done(&connection.exec("BEGIN").await));
    assert!(is_done(&connection.exec("INSERT INTO t VALUES (1)").await));
    connection.send(&query(ENDLESS)).await;
    let answer = connection.call(&Request::Interrupt { db: 0 }).await;
    assert_eq!(failure(answer).0, ErrorCode::INTERRUPT);
    assert_eq!(connection.next().await.unwrap(), Response::Empty);
    assert!(is_done(&connection.exec("COMMIT").await));
    let rows = connection.query("SELECT a FROM t").await;
    assert_eq!(rows, Ok(vec![vec![Value::from(1)]; 3]));

    // Interrupt a streaming query after its first batch.
    let many = "WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c) SELECT x FROM c";
    let client = cluster.client().await;
    let mut rows = client.query_stream(many, params![]).await.unwrap();
    assert_eq!(rows.next_as::<i64>().await.unwrap(), Some(1));
    rows.interrupt().await.unwrap();
    client
        .execute("INSERT INTO t VALUES (2)", params![])
        .await
        .unwrap();
}

/// An endless query stops using CPU when its client disconnects, and does not block the node's shutdown.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn queries_end_with_their_clients() {
    let mut cluster = Cluster::start(1).await;
    let address = cluster.node(1).address.clone();
    let mut clients = Vec::new();
    for _ in 0..3 {
        let mut client = RawConnection::open_database(&address, "main").await;
        client.send(&query(ENDLESS)).await;
        clients.push(client);
    }
    let node = cluster.node(1);
    const WHILE: Duration = Duration::from_millis(300);
    let busy = async || node.cpu_usage(WHILE).await.unwrap() > 0.08;
    eventually("the queries run", async || busy().await.then_some(())).await;
    drop(clients);
    eventually("the queries end", async || (!busy().await).then_some(())).await;

    let mut client = RawConnection::open_database(&address, "main").await;
    client.send(&query(ENDLESS)).await;
    eventually("the query runs", async || busy().await.then_some(())).await;
    assert!(cluster.node(1).terminate().await.success());
}
