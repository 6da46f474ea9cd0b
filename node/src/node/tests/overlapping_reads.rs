//! Queries of overlapping clients, which borrow the same engines, give the results of a session of their own.

use tempfile::TempDir;

use super::*;
use crate::sessions::text::Text;

const SUM: &str = "SELECT sum(n) FROM t";

async fn start() -> (TempDir, Node, ClientDatabase) {
    let directory = tempfile::tempdir().unwrap();
    let builder = Node::builder(1, "127.0.0.1:0", directory.path());
    let node = builder.bootstrap().start().await.unwrap();
    let schema = "CREATE TABLE t(n); INSERT INTO t VALUES (1); CREATE VIEW v AS SELECT n FROM t";
    let owner = session(&node, "app", schema).await;
    (directory, node, owner)
}

/// Runs a query as one of several clients, and returns its first value.
async fn first(client: &mut ClientDatabase, sql: &str) -> Value {
    client.session().unwrap().thresholds.assumes_contention = true;
    let rows = query(client, sql, Vec::new()).await;
    rows.unwrap().remove(0).remove(0)
}

/// Leaves the program of a query in an engine that other clients can borrow.
async fn share(client: &mut ClientDatabase, sql: &str) {
    for _ in 0..2 {
        first(client, sql).await;
    }
    assert!(client.session().unwrap().sql().is_none());
}

async fn run(client: &mut ClientDatabase, sql: &str) {
    client.exec_text(sql, Vec::new()).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn commits_are_visible_and_open_transactions_are_not() {
    let (_directory, node, mut writer) = start().await;
    let mut reader = session(&node, "app", "SELECT 1").await;
    for n in 2..20 {
        share(&mut writer, SUM).await;
        share(&mut reader, SUM).await;
        run(&mut writer, "BEGIN; UPDATE t SET n = n + 1").await;
        assert_eq!(sum(&mut writer).await, Value::Integer(n));
        assert_eq!(sum(&mut reader).await, Value::Integer(n - 1));
        run(&mut writer, "COMMIT").await;
        assert_eq!(sum(&mut reader).await, Value::Integer(n));
    }
    run(&mut reader, "BEGIN").await;
    let snapshot = sum(&mut reader).await;
    run(&mut writer, "UPDATE t SET n = 0").await;
    assert_eq!(sum(&mut reader).await, snapshot);
}

#[tokio::test(flavor = "multi_thread")]
async fn session_state_is_respected() {
    let (_directory, node, mut other) = start().await;
    for (sql, change, expected) in [
        (SUM, "CREATE TEMP TABLE t AS SELECT 7 AS n", 7),
        (
            "SELECT count(*) FROM t WHERE 'a' || n LIKE 'A%'",
            "PRAGMA case_sensitive_like = ON",
            0,
        ),
    ] {
        let mut client = session(&node, "app", "SELECT 1").await;
        share(&mut client, sql).await;
        run(&mut client, change).await;
        for _ in 0..20 {
            assert_eq!(first(&mut client, sql).await, Value::Integer(expected));
        }
        share(&mut other, sql).await;
        assert_eq!(first(&mut other, sql).await, Value::Integer(1));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn schema_changes_are_followed() {
    let (_directory, node, mut owner) = start().await;
    let mut client = session(
        &node,
        "app",
        "BEGIN; INSERT INTO t(rowid) VALUES (77); COMMIT",
    )
    .await;
    let (table, view) = ("SELECT * FROM t", "SELECT * FROM v");
    share(&mut client, table).await;
    run(&mut owner, "ALTER TABLE t ADD COLUMN m DEFAULT 5").await;
    let rows = query(&mut client, table, Vec::new()).await.unwrap();
    assert_eq!(rows[0], [Value::Integer(1), Value::Integer(5)]);
    let text = Text::Sql {
        sql: table.into(),
        at: 0,
    };
    let (header, _) = client.describe(&text).await.unwrap();
    assert_eq!(header.columns.names, ["n", "m"]);

    share(&mut client, view).await;
    let redefine = "DROP VIEW v; CREATE VIEW v AS SELECT last_insert_rowid() AS n";
    run(&mut owner, redefine).await;
    for _ in 0..20 {
        assert_eq!(first(&mut client, view).await, Value::Integer(77));
    }

    share(&mut client, SUM).await;
    run(&mut owner, "DROP TABLE t").await;
    let failure = query(&mut client, SUM, Vec::new()).await.unwrap_err();
    assert!(failure.message.contains("no such table"), "{failure:?}");
}
