//! Table rebuilds by HTTP clients that give each statement a session of its own.

use serde_json::json;

use crate::harness::{Cluster, exchange};

const SCHEMA: &str = "CREATE TABLE author(id INTEGER PRIMARY KEY); CREATE TABLE book(author REFERENCES author ON DELETE CASCADE);
    INSERT INTO author VALUES (1); INSERT INTO book VALUES (1)";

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
        let send = async |sql: &str| {
            let body = json!({"requests": [{"type": "sequence", "sql": sql}, {"type": "close"}]});
            let request = format!("POST /db{nth}/v2/pipeline");
            exchange(&address, &request, &body.to_string()).await.1
        };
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
        let client = cluster.client().await.with_database(&format!("db{nth}"));
        let books: u64 = client
            .query_one("SELECT count(*) FROM book", ())
            .await
            .unwrap();
        assert_eq!(books, children, "{copy}");
    }
}
