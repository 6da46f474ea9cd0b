//! Group commit is transparent to clients, and uncommitted writes are never visible.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use ferrolite_client::{Client, Error, ErrorCode, Session, Value, params};
use ferrolite_wire::Response;

use crate::harness::raw::{exec, is_done, query};
use crate::harness::{Cluster, RawConnection, eventually, exchange};

const INSERT: &str = "INSERT INTO t(id, writer) VALUES (?, ?)";

/// SQLite's extended result codes.
const CHECK: ErrorCode = ErrorCode(275);
const FOREIGN_KEY: ErrorCode = ErrorCode(787);
const PRIMARY_KEY: ErrorCode = ErrorCode(1555);

fn code_of(error: &Error) -> Option<ErrorCode> {
    match error {
        Error::Server { code, .. } => Some(*code),
        _ => None,
    }
}

async fn sessions(client: &Client, count: usize) -> Vec<Session> {
    let mut sessions = Vec::new();
    for _ in 0..count {
        sessions.push(client.session().await.unwrap());
    }
    sessions
}

/// Returns a session's `last_insert_rowid()`, `changes()` and `total_changes()`.
async fn write_counters(session: &mut Session) -> (i64, i64, i64) {
    let sql = "SELECT last_insert_rowid(), changes(), total_changes()";
    session.query_one(sql, params![]).await.unwrap()
}

/// Many clients write concurrently, and every third write violates a constraint. Each successful write is stored once.
/// Each failed write stores nothing and returns its own error.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_write_has_its_own_outcome() {
    const WRITERS: i64 = 24;
    const ROUNDS: i64 = 40;
    let cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    let schema =
        "CREATE TABLE t(id INTEGER PRIMARY KEY, writer INTEGER NOT NULL CHECK (writer <> 13));
                  INSERT INTO t VALUES (0, 0)";
    client.execute(schema, params![]).await.unwrap();
    let mut tasks = Vec::new();
    for (writer, mut session) in (1..).zip(sessions(&client, 24).await) {
        tasks.push(tokio::spawn(async move {
            let own = if writer == 13 { 113 } else { writer };
            for round in 0..ROUNDS {
                let id = writer * 1000 + round;
                let (id, by, expected) = match round % 6 {
                    1 => (Some(0), own, Some(PRIMARY_KEY)),
                    3 => (Some(id), 13, Some(CHECK)),
                    _ => (Some(id), own, None),
                };
                let written = session.execute(INSERT, params![id, by]).await;
                match (written, expected) {
                    (Ok(done), None) => {
                        assert_eq!((Some(done.last_insert_id), done.rows_affected), (id, 1));
                    }
                    (Err(error), Some(code)) => assert_eq!(code_of(&error), Some(code), "{error}"),
                    (written, expected) => panic!("{written:?}, not {expected:?}"),
                }
            }
            // The session's own last rowid, regardless of later inserts by other sessions.
            let none = session.execute("UPDATE t SET writer = writer WHERE id = -1", params![]);
            none.await.unwrap().last_insert_id
        }));
    }
    let last_good = (0..ROUNDS)
        .rev()
        .find(|round| ![1, 3].contains(&(round % 6)));
    for (writer, task) in (1..).zip(tasks) {
        assert_eq!(task.await.unwrap(), writer * 1000 + last_good.unwrap());
    }
    let good = (0..ROUNDS)
        .filter(|round| ![1, 3].contains(&(round % 6)))
        .count() as i64;
    let counted: Vec<(i64, i64)> = client
        .query(
            "SELECT id / 1000, count(*) FROM t WHERE id > 0 GROUP BY 1 ORDER BY 1",
            params![],
        )
        .await
        .unwrap();
    assert_eq!(
        counted,
        (1..=WRITERS)
            .map(|writer| (writer, good))
            .collect::<Vec<_>>()
    );
}

/// The SQL functions that report on earlier writes refer to the calling session, although a shared session executed the
/// writes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sessions_know_their_own_writes() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client().await;
    let schema = "CREATE TABLE t(id INTEGER PRIMARY KEY, writer INTEGER);
                  CREATE TABLE log(id INTEGER PRIMARY KEY, text TEXT);
                  CREATE TABLE w(k TEXT PRIMARY KEY) WITHOUT ROWID;
                  CREATE TRIGGER logs AFTER INSERT ON t WHEN new.writer = 2 BEGIN
                      INSERT INTO log VALUES (new.id + 7000, 'x');
                      INSERT INTO log VALUES (new.id + 8000, 'y');
                  END";
    client.execute(schema, params![]).await.unwrap();
    let [mut one, mut two, mut three] =
        <[Session; 3]>::try_from(sessions(&client, 3).await).unwrap();
    for round in 1..=20 {
        let (a, b) = tokio::join!(
            one.execute(INSERT, params![round, 1]),
            two.execute(INSERT, params![100 + round, 2]),
        );
        assert_eq!(a.unwrap().last_insert_id, round);
        assert_eq!(b.unwrap().last_insert_id, 100 + round);
        let c = three.execute("INSERT INTO w VALUES (?)", params![format!("{round}")]);
        assert_eq!(c.await.unwrap().last_insert_id, 0, "there is no rowid");
    }
    assert_eq!(write_counters(&mut one).await, (20, 1, 20));
    assert_eq!(
        write_counters(&mut two).await,
        (120, 1, 60),
        "rows by triggers count in all"
    );
    assert_eq!(write_counters(&mut three).await, (0, 1, 20));
    // The counters stay correct after they have been queried.
    let many = "INSERT INTO t(writer) VALUES (1), (1), (1)";
    assert_eq!(one.execute(many, params![]).await.unwrap().rows_affected, 3);
    assert_eq!(write_counters(&mut one).await, (123, 3, 23));
    let temporary = "CREATE TEMP TABLE t(id INTEGER PRIMARY KEY, writer INTEGER)";
    two.execute(temporary, params![]).await.unwrap();
    two.execute(INSERT, params![5000, 2]).await.unwrap();
    let there: i64 = client
        .query_one("SELECT count(*) FROM t WHERE id = 5000", params![])
        .await
        .unwrap();
    assert_eq!(there, 0, "a temporary table is its session's");
}

/// When several writes share a transaction, a deferred constraint violation fails only the write that caused it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failed_commit_affects_no_other_write() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client().await;
    let schema = "CREATE TABLE parent(id INTEGER PRIMARY KEY);
                  INSERT INTO parent VALUES (1);
                  CREATE TABLE t(id INTEGER PRIMARY KEY,
                                 writer INTEGER REFERENCES parent(id) DEFERRABLE INITIALLY DEFERRED)";
    client.execute(schema, params![]).await.unwrap();
    let mut tasks = Vec::new();
    for (writer, mut session) in (1..).zip(sessions(&client, 8).await) {
        tasks.push(tokio::spawn(async move {
            let mut written = 0;
            for round in 0..25 {
                let parent = if (round + writer) % 5 == 0 { 2 } else { 1 };
                let id = writer * 1000 + round;
                match session.execute(INSERT, params![id, parent]).await {
                    Ok(_) if parent == 1 => written += 1,
                    Err(error) if parent == 2 => {
                        assert_eq!(code_of(&error), Some(FOREIGN_KEY));
                    }
                    other => panic!("parent {parent}: {other:?}"),
                }
            }
            written
        }));
    }
    let mut written = 0;
    for task in tasks {
        written += task.await.unwrap();
    }
    let there: i64 = client
        .query_one("SELECT count(*) FROM t", params![])
        .await
        .unwrap();
    assert_eq!(there, written);
}

/// A statement that fails partway is rolled back, even if it shares its transaction with writes that succeed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_that_fails_half_way_leaves_nothing() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client().await;
    let schema = "CREATE TABLE k(id INTEGER PRIMARY KEY);
                  INSERT INTO k VALUES (1), (2), (3), (10);
                  CREATE TABLE t(id INTEGER PRIMARY KEY, writer INTEGER)";
    client.execute(schema, params![]).await.unwrap();
    let mut tasks = Vec::new();
    for (writer, mut session) in (0..).zip(sessions(&client, 8).await) {
        tasks.push(tokio::spawn(async move {
            for round in 0..40 {
                if writer % 2 == 0 {
                    let id = writer * 1000 + round;
                    session.execute(INSERT, params![id, writer]).await.unwrap();
                } else {
                    let half = session.execute("UPDATE k SET id = id + 7", params![]);
                    assert_eq!(code_of(&half.await.unwrap_err()), Some(PRIMARY_KEY));
                }
            }
        }));
    }
    for task in tasks {
        task.await.unwrap();
    }
    let left: Vec<i64> = client
        .query("SELECT id FROM k ORDER BY id", params![])
        .await
        .unwrap();
    assert_eq!(left, [1, 2, 3, 10]);
    let written = client.query_one("SELECT count(*) FROM t", params![]);
    let written: i64 = written.await.unwrap();
    assert_eq!(written, 160);
}

/// Writes that are new to the shared session commit one by one, and readers take their snapshots in between.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reads_succeed_between_new_statements() {
    const WRITERS: usize = 12;
    const STATEMENTS: usize = 40;
    let cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    let schema = "CREATE TABLE t(a)";
    client.execute(schema, params![]).await.unwrap();
    let mut tasks = Vec::new();
    for (writer, mut session) in sessions(&client, WRITERS).await.into_iter().enumerate() {
        tasks.push(tokio::spawn(async move {
            for nth in 0..STATEMENTS {
                let insert = format!("INSERT INTO t SELECT ? AS c{writer}_{nth}");
                for _ in 0..2 {
                    session.execute(&insert, params![1]).await.unwrap();
                }
            }
        }));
    }
    let writers_ended = Arc::new(AtomicBool::new(false));
    let mut readers = Vec::new();
    for mut session in sessions(&client, 6).await {
        let writers_ended = Arc::clone(&writers_ended);
        readers.push(tokio::spawn(async move {
            let mut seen = 0;
            loop {
                let is_last = writers_ended.load(Ordering::Acquire);
                let count = session.query_one("SELECT count(*) FROM t", params![]);
                let (count,): (i64,) = count.await.unwrap();
                assert!(count >= seen, "{count} rows after {seen}");
                if is_last {
                    return count;
                }
                seen = count;
            }
        }));
    }
    for task in tasks {
        task.await.unwrap();
    }
    writers_ended.store(true, Ordering::Release);
    for reader in readers {
        assert_eq!(reader.await.unwrap(), (WRITERS * STATEMENTS * 2) as i64);
    }
}

/// New statements need a transaction each, but no later writer gets the write lock between them.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_statements_wait_for_the_write_lock_once() {
    let options = ["--busy-timeout-ms", "600000", "--idle-writer-ms", "600000"];
    let mut cluster = Cluster::with_options(1, &options).await;
    let address = cluster.node(1).address.clone();
    let connect = async || RawConnection::open_database(&address, "main").await;
    let wait_for_writers = async |count: u64| {
        eventually("the writers wait", async || {
            let (_, overview) = exchange(&address, "GET /overview?own", "").await;
            let overview: serde_json::Value = serde_json::from_str(&overview).ok()?;
            (overview["transactions"][0]["waiting"] == count).then_some(())
        })
        .await;
    };
    let (mut earlier, mut later) = (connect().await, connect().await);
    assert!(is_done(&earlier.exec("CREATE TABLE t(a)").await));
    let mut writers = Vec::new();
    for nth in 0..4 {
        let (mut writer, insert) = (connect().await, format!("INSERT INTO t SELECT 1 AS c{nth}"));
        // Only a statement that its session has cached is queued.
        assert!(is_done(&writer.exec(&insert).await));
        writers.push((writer, insert));
    }
    assert!(is_done(&earlier.exec("BEGIN IMMEDIATE").await));
    for (writer, insert) in &mut writers {
        writer.send(&exec(insert)).await;
    }
    wait_for_writers(4).await;
    later.send(&exec("BEGIN IMMEDIATE")).await;
    wait_for_writers(5).await;
    assert!(is_done(&earlier.exec("COMMIT").await));
    assert!(is_done(&later.next().await.unwrap()));
    let rows = later.query("SELECT count(*) FROM t").await;
    assert_eq!(rows, Ok(vec![vec![Value::from(8)]]));
}

/// A leader without a quorum acknowledges no write, grouped or not, and returns no read on any connection that could
/// have seen one.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn uncommitted_writes_are_invisible() {
    let mut cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    client
        .execute("CREATE TABLE t(v INTEGER)", params![])
        .await
        .unwrap();
    let leader = cluster.leader().await;
    let address = cluster.node(leader).address.clone();
    let count = "SELECT count(*) FROM t";
    let mut writers = Vec::new();
    let mut readers = Vec::new();
    for _ in 0..4 {
        let mut writer = RawConnection::open_database(&address, "main").await;
        // The second execution is cached and eligible for group commit.
        for _ in 0..2 {
            let answer = writer.exec("INSERT INTO t VALUES (1)").await;
            assert!(matches!(answer, Response::Result { .. }), "{answer:?}");
        }
        writers.push(writer);
        let mut reader = RawConnection::open_database(&address, "main").await;
        reader.query(count).await.unwrap();
        readers.push(reader);
    }
    let held: i64 = client.query_one(count, params![]).await.unwrap();
    for id in (1..=3).filter(|id| *id != leader) {
        cluster.node(id).kill();
    }
    for writer in &mut writers {
        writer.send(&exec("INSERT INTO t VALUES (1)")).await;
    }
    for _ in 0..50 {
        for reader in &mut readers {
            reader.send(&query(count)).await;
            match reader.rows().await {
                Ok(rows) => assert_eq!(rows, vec![vec![Value::from(held)]]),
                Err(code) => assert!(
                    [
                        ErrorCode::IOERR_NOT_LEADER,
                        ErrorCode::IOERR_LEADERSHIP_LOST
                    ]
                    .contains(&code),
                    "{code:?}"
                ),
            }
        }
    }
    for writer in &mut writers {
        let answer = writer.next().await.unwrap();
        assert!(
            matches!(&answer, Response::Failure { code, .. }
                if [ErrorCode::IOERR_NOT_LEADER, ErrorCode::IOERR_LEADERSHIP_LOST].contains(code)),
            "{answer:?}"
        );
    }
}
