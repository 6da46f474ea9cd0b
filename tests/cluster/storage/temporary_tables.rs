//! The disk space and the lifetime of a session's temporary tables and private databases.

use super::encryption::{Key, files_below};
use crate::harness::Cluster;

/// The table has 1 MB. Its WAL is emptied at about 4 MB.
const MAX_BYTES: usize = 7 << 20;
const ROUNDS: i64 = 10;

/// Each rewrites the table and adds 1 to `n`.
const REWRITES: [&[&str]; 4] = [
    &["UPDATE t SET n = n + 1, body = randomblob(3000)"],
    &[
        "BEGIN IMMEDIATE",
        "UPDATE t SET n = n + 1, body = randomblob(3000)",
        "SAVEPOINT s",
        "DELETE FROM t",
        "ROLLBACK TO s",
        "COMMIT",
    ],
    &[
        "CREATE TEMP TABLE copy AS SELECT n + 1, randomblob(3000) FROM t",
        "DELETE FROM t",
        "INSERT INTO t SELECT * FROM copy",
        "DROP TABLE copy",
    ],
    &["INSERT INTO event DEFAULT VALUES"],
];

/// Starts a node with its own directory for temporary files.
async fn start(options: &[&str]) -> Cluster {
    let mut cluster = Cluster::with_options(0, options).await;
    cluster.join_with_temporary_directory(1).await;
    cluster
}

fn temporary_bytes(cluster: &Cluster) -> usize {
    let files = files_below(&cluster.temporary_directory());
    files.iter().map(|(_, bytes)| bytes.len()).sum()
}

async fn rewrite(options: &[&str], schema: &str) {
    let cluster = start(options).await;
    let client = cluster.client().await;
    let mut session = client.session().await.unwrap();
    for sql in [
        schema,
        "INSERT INTO t SELECT 0, zeroblob(3000) FROM generate_series(1, 250)",
        "CREATE TABLE event(id)",
    ] {
        session.execute(sql, ()).await.unwrap();
    }
    let is_temporary = schema.contains("TEMP");
    if is_temporary {
        let trigger = format!(
            "CREATE TEMP TRIGGER rewrite AFTER INSERT ON event BEGIN {}; END",
            REWRITES[0][0]
        );
        session.execute(&trigger, ()).await.unwrap();
    }
    let mut expected = 0;
    for statements in &REWRITES[..if is_temporary { 4 } else { 2 }] {
        for _ in 0..ROUNDS {
            for sql in *statements {
                session.execute(sql, ()).await.unwrap();
            }
        }
        expected += ROUNDS;
        let count = "SELECT count(*) FROM t WHERE n = ? AND length(body) = 3000";
        let rows: i64 = session.query_one(count, (expected,)).await.unwrap();
        assert_eq!(rows, 250, "{statements:?}");
        let bytes = temporary_bytes(&cluster);
        assert!(
            (750_000..MAX_BYTES).contains(&bytes),
            "{bytes} bytes after {statements:?}"
        );
    }
}

#[tokio::test]
async fn the_next_start_removes_the_files_of_a_killed_node() {
    let mut cluster = start(&[]).await;
    let client = cluster.client().await;
    let mut session = client.session().await.unwrap();
    let create =
        "CREATE TEMP TABLE t AS SELECT 1; ATTACH ':memory:' AS m; CREATE TABLE m.t AS SELECT 1";
    session.execute(create, ()).await.unwrap();
    cluster.node(1).kill();
    assert!(temporary_bytes(&cluster) > 0);
    cluster.node(1).start(&[]).await;
    assert_eq!(temporary_bytes(&cluster), 0);
    assert!(cluster.node(1).terminate().await.success());
    let left = std::fs::read_dir(cluster.temporary_directory()).unwrap();
    assert_eq!(left.count(), 0);
}

#[tokio::test]
async fn a_rewritten_temporary_table_does_not_fill_the_disk() {
    rewrite(&[], "CREATE TEMP TABLE t(n, body)").await;
}

#[tokio::test]
async fn a_rewritten_encrypted_temporary_table_does_not_fill_the_disk() {
    rewrite(&Key::new("1").option(), "CREATE TEMP TABLE t(n, body)").await;
}

#[tokio::test]
async fn a_rewritten_private_database_does_not_fill_the_disk() {
    rewrite(&[], "ATTACH ':memory:' AS m; CREATE TABLE m.t(n, body)").await;
}

/// Before such an upsert, the session restores the engine's last rowid by writing to a temporary table.
#[tokio::test]
async fn upserts_beside_a_table_without_rowid_do_not_fill_the_disk() {
    let cluster = start(&[]).await;
    let client = cluster.client().await;
    let mut session = client.session().await.unwrap();
    let schema = "CREATE TABLE keyed(k PRIMARY KEY) WITHOUT ROWID; CREATE TABLE t(id INTEGER PRIMARY KEY, n);
        INSERT INTO t VALUES (7, 0); SELECT last_insert_rowid()";
    session.execute(schema, ()).await.unwrap();
    for key in 0..300 {
        let writes = format!(
            "INSERT INTO keyed VALUES ({key}); INSERT INTO t VALUES (7, 0) ON CONFLICT DO UPDATE SET n = n + 1"
        );
        session.execute(&writes, ()).await.unwrap();
    }
    let state = "SELECT n, last_insert_rowid() FROM t";
    let state: (i64, i64) = session.query_one(state, ()).await.unwrap();
    assert_eq!(state, (300, 7));
    let bytes = temporary_bytes(&cluster);
    assert!(bytes < 5 << 20, "{bytes} bytes");
}
