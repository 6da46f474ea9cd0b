//! What clients see of schema changes.

use std::time::Duration;

use ferrolite_wire::ErrorCode;
use tokio::task::spawn_local;
use tokio::time::{Instant, sleep};

use crate::cluster::{Cluster, TIMEOUT, simulate};
use crate::follower_reads::{assert_refused, execute, number};

/// Long enough for an entry to be applied, and much shorter than an election timeout.
const MOMENT: Duration = Duration::from_millis(50);

/// Neither columns nor errors reveal a schema that no quorum has.
#[test]
fn compilation_waits_for_the_commit_of_the_schema() {
    for (change, sql) in [
        ("CREATE TABLE ghost(c)", "SELECT * FROM ghost"),
        ("ALTER TABLE t ADD COLUMN ghost", "SELECT * FROM t"),
        ("DROP TABLE t", "SELECT * FROM t"),
    ] {
        simulate(async move {
            let cluster = Cluster::start().await;
            let node = &cluster.machine(1).node;
            let mut sessions = Vec::new();
            for _ in 0..4 {
                let mut session = node.open("main").await.unwrap();
                session.prepare("SELECT a FROM t").await.unwrap();
                sessions.push(session);
            }
            let [mut writer, mut first, mut second, mut third] = sessions.try_into().unwrap();
            cluster.isolated.set(Some(1));
            spawn_local(async move { execute(&mut writer, change).await });
            sleep(MOMENT).await;
            let (prepared, described, queried) = tokio::join!(
                biased;
                first.prepare(sql),
                second.describe(sql),
                third.query(sql, Vec::new())
            );
            assert_refused(prepared, ErrorCode::IOERR_NOT_LEADER, "not leader");
            assert_refused(described, ErrorCode::IOERR_NOT_LEADER, "not leader");
            assert_refused(queried, ErrorCode::IOERR_NOT_LEADER, "not leader");
        });
    }
}

/// The version of a schema change that is rolled back is used again by the next one.
#[test]
fn a_transaction_does_not_vouch_for_its_own_schema() {
    simulate(async {
        let cluster = Cluster::start().await;
        let node = &cluster.machine(1).node;
        let mut writer = node.open("main").await.unwrap();
        let mut reader = node.open("main").await.unwrap();
        let own = "BEGIN; CREATE TABLE own(a)";
        execute(&mut writer, own).await.unwrap();
        assert_eq!(writer.describe("SELECT * FROM own").await.unwrap(), ["a"]);
        execute(&mut writer, "ROLLBACK").await.unwrap();
        cluster.isolated.set(Some(1));
        spawn_local(async move { execute(&mut writer, "CREATE TABLE ghost(c)").await });
        sleep(MOMENT).await;
        let described = reader.describe("SELECT * FROM ghost").await;
        assert_refused(described, ErrorCode::IOERR_NOT_LEADER, "not leader");
    });
}

#[test]
fn compilation_does_not_wait_for_changes_of_rows() {
    simulate(async {
        let cluster = Cluster::start().await;
        let node = &cluster.machine(1).node;
        let mut writer = node.open("main").await.unwrap();
        let mut reader = node.open("main").await.unwrap();
        execute(&mut writer, "BEGIN IMMEDIATE").await.unwrap();
        writer.prepare("DELETE FROM t").await.unwrap();
        cluster.isolated.set(Some(1));
        let commit = "INSERT INTO t VALUES (1); COMMIT";
        spawn_local(async move { execute(&mut writer, commit).await });
        sleep(MOMENT).await;
        let begun = Instant::now();
        assert_eq!(reader.describe("SELECT * FROM t").await.unwrap(), ["a"]);
        assert_eq!(begun.elapsed(), Duration::ZERO);
    });
}

#[test]
fn a_description_follows_the_schema() {
    simulate(async {
        let cluster = Cluster::start().await;
        let mut reader = cluster.machine(1).node.open("main").await.unwrap();
        assert_eq!(reader.describe("SELECT * FROM t").await.unwrap(), ["a"]);
        cluster.write("ALTER TABLE t ADD COLUMN b").await;
        let columns = reader.describe("SELECT * FROM t").await;
        assert_eq!(columns.unwrap(), ["a", "b"]);
    });
}

/// The session moves to another engine while the table is missing.
#[test]
fn a_prepared_statement_survives_a_migration_during_a_failover() {
    simulate(async {
        let cluster = Cluster::start().await;
        let node = &cluster.machine(2).node;
        let mut reader = node.open_linearizable("main").await.unwrap();
        let prepared = reader.prepare("SELECT a FROM t").await.unwrap();
        cluster.write("DROP TABLE t").await;
        cluster.machine(1).node.transfer(Some(2)).await.unwrap();
        sleep(TIMEOUT).await;
        let missing = reader.execute_prepared(prepared).await;
        assert_refused(missing, ErrorCode::ERROR, "no such table");
        cluster.write("CREATE TABLE t(a)").await;
        reader.execute_prepared(prepared).await.unwrap();
    });
}

/// On every node, a transaction keeps the schema of its snapshot, and its statements never wait.
#[test]
fn read_transactions_continue_during_a_migration() {
    const QUERIES: [&str; 2] = [
        "SELECT sum(a) FROM t",
        "SELECT DISTINCT a FROM v WHERE a IN (SELECT a FROM t) ORDER BY 1",
    ];
    simulate(async {
        let cluster = Cluster::start().await;
        cluster.write("INSERT INTO t VALUES (7)").await;
        cluster.write("CREATE VIEW v AS SELECT a FROM t").await;
        let mut readers = vec![cluster.machine(1).node.open("main").await.unwrap()];
        for id in [1, 2] {
            let node = &cluster.machine(id).node;
            readers.push(node.open_linearizable("main").await.unwrap());
            readers.push(node.open_stale("main").await.unwrap());
        }
        for (begin, change) in [
            ("BEGIN; SELECT * FROM t", "CREATE INDEX i ON t(a)"),
            ("SAVEPOINT s", "DROP INDEX i"),
            ("BEGIN; SAVEPOINT s", "ALTER TABLE t ADD COLUMN b"),
            ("SAVEPOINT s", "VACUUM"),
            ("BEGIN; SELECT * FROM t", "DROP VIEW v; DROP TABLE t"),
        ] {
            sleep(TIMEOUT).await;
            for reader in &mut readers {
                for sql in QUERIES.into_iter().chain([begin, "COMMIT"]) {
                    execute(reader, sql).await.unwrap();
                }
            }
            // The cached statements are now for an older schema than the snapshot.
            cluster.write("CREATE TABLE u(a); DROP TABLE u").await;
            sleep(TIMEOUT).await;
            for reader in &mut readers {
                execute(reader, begin).await.unwrap();
            }
            cluster.write(change).await;
            sleep(TIMEOUT).await;
            for reader in &mut readers {
                let begun = Instant::now();
                for sql in QUERIES {
                    assert_eq!(number(reader, sql).await, Ok(7), "{change}: {sql}");
                }
                assert!(begun.elapsed() < MOMENT, "{:?}", begun.elapsed());
                execute(reader, "COMMIT").await.unwrap();
            }
        }
    });
}
