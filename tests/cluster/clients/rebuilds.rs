//! Table rebuilds by HTTP clients that give each statement a session of its own.

use serde_json::json;

use crate::harness::{Cluster, exchange};

const SCHEMA: &str = "CREATE TABLE author(id INTEGER PRIMARY KEY); CREATE TABLE book(author REFERENCES author ON DELETE CASCADE);
    INSERT INTO author VALUES (1); INSERT INTO book VALUES (1)";

async fn send(address: &str, database: &str, sql: &str) -> String {
    let body = json!({"requests": [{"type": "sequence", "sql": sql}, {"type": "close"}]});
    let request = format!("POST /{database}/v2/pipeline");
    exchange(address, &request, &body.to_string()).await.1
}

#[tokio::test]
async fn child_rows_survive() {
    let mut cluster = Cluster::start(1).await;
    let address = cluster.node(1).address.clone();
    // The PRAGMA, the name of the copy, whether the leader changes, whether the table is dropped, and the child rows that remain.
    #[rustfmt::skip]
    let cases = [
        ("pragma foreign_keys = off;", "author__temp_alter", false, true, 1),
        ("/* x */ PRAGMA main.foreign_keys(0)", "__new_Author", false, true, 1),
        ("PRAGMA foreign_keys=OFF", "writer", false, false, 1),
        ("SELECT 1", "author_backup", false, true, 0),
        ("PRAGMA foreign_keys=OFF", "author_new", true, false, 1),
        ("SELECT 1", "writer", true, true, 0),
    ];
    for (nth, (pragma, copy, restarts, is_dropped, children)) in cases.into_iter().enumerate() {
        let database = format!("db{nth}");
        let send = async |sql: &str| send(&address, &database, sql).await;
        send(SCHEMA).await;
        send(pragma).await;
        let orphan = send("INSERT INTO book VALUES (2)").await;
        assert!(orphan.contains("FOREIGN KEY"), "another client is affected");
        send(&format!("CREATE TABLE {copy} AS SELECT * FROM author")).await;
        if restarts {
            cluster.node(1).kill();
            cluster.revive().await.unwrap();
            cluster.leader().await;
        }
        let response = send("drop table if exists `AUTHOR`").await;
        assert_eq!(
            ["error", "in the same stream"].map(|it| response.contains(it)),
            [!is_dropped; 2],
            "{copy}: {response}"
        );
        let client = cluster.client().await.with_database(&database);
        let books: u64 = client
            .query_one("SELECT count(*) FROM book", ())
            .await
            .unwrap();
        assert_eq!(books, children, "{copy}");
    }
}

#[tokio::test]
async fn a_lost_pragma_turns_off_no_foreign_key_of_another_client() {
    let mut cluster = Cluster::start(1).await;
    let address = cluster.node(1).address.clone();
    // The other client's statement, a part of its response, and the child rows that remain.
    let cases = [
        ("DELETE FROM author", r#""ok""#, 0),
        ("UPDATE author SET id = 2", "FOREIGN KEY", 1),
        ("INSERT INTO book VALUES (2)", "FOREIGN KEY", 1),
        ("DROP TABLE author", "in the same stream", 1),
        ("PRAGMA foreign_keys = ON; DROP TABLE author", r#""ok""#, 0),
    ];
    for (nth, (sql, expected, children)) in cases.into_iter().enumerate() {
        let database = format!("db{nth}");
        let backup = "CREATE TABLE author_backup AS SELECT * FROM author";
        for sql in [SCHEMA, backup, "PRAGMA foreign_keys = OFF"] {
            send(&address, &database, sql).await;
        }
        let response = send(&address, &database, sql).await;
        assert!(response.contains(expected), "{sql}: {response}");
        let client = cluster.client().await.with_database(&database);
        let books: u64 = client
            .query_one("SELECT count(*) FROM book JOIN author ON id = author", ())
            .await
            .unwrap_or(0);
        assert_eq!(books, children, "{sql}");
        let all = client.query_one("SELECT count(*) FROM book", ()).await;
        assert_eq!(all.ok(), Some(books), "{sql} left an orphan");
    }
}

/// MikroORM repeats the PRAGMA inside the transaction in which it drops tables.
#[tokio::test]
async fn a_pragma_in_a_transaction_counts_only_after_a_lost_one() {
    let mut cluster = Cluster::start(1).await;
    let address = cluster.node(1).address.clone();
    for (first, children) in [("pragma foreign_keys = off", 1), ("SELECT 1", 0)] {
        let database = format!("db{children}");
        let drop = "BEGIN; pragma foreign_keys = off; DROP TABLE author; COMMIT";
        for sql in [SCHEMA, first, drop] {
            let response = send(&address, &database, sql).await;
            assert!(!response.contains("error"), "{sql}: {response}");
        }
        let client = cluster.client().await.with_database(&database);
        let books = client.query_one("SELECT count(*) FROM book", ()).await;
        assert_eq!(books.ok(), Some(children), "{first}");
    }
}
