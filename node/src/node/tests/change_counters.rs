//! The counters of a client do not depend on the session that ran its writes.

use super::*;

const SCHEMA: &str = "CREATE TABLE parent(n PRIMARY KEY); CREATE TABLE child(n REFERENCES parent);
    CREATE TABLE t(n UNIQUE)";

/// A repeated write joins a group commit. The expected counts are SQLite's.
#[tokio::test(flavor = "multi_thread")]
async fn changes_after_group_commits() {
    let directory = tempfile::tempdir().unwrap();
    let builder = Node::builder(1, "127.0.0.1:0", directory.path());
    let node = builder.bootstrap().start().await.unwrap();
    let add = "INSERT INTO t VALUES (random()), (random())";
    let (three, one) = (
        "INSERT INTO parent VALUES (1), (2), (3)",
        "INSERT INTO t VALUES (1)",
    );
    let nothing = "DELETE FROM t";
    let cases: [(&[&str], i64); 5] = [
        (&[three, add, add, "DROP TABLE parent"], 3),
        (&[three, add, add, "CREATE TABLE other(n)"], 2),
        (&[nothing, three, nothing], 0),
        (&[one, add, add, one], 0),
        (&[add, add, "INSERT INTO child VALUES (7)"], 0),
    ];
    for (nth, (statements, expected)) in cases.into_iter().enumerate() {
        let mut client = session(&node, &format!("app{nth}"), SCHEMA).await;
        for sql in statements {
            let text = crate::sessions::text::Text::Sql {
                sql: (*sql).into(),
                at: 0,
            };
            // The last statement of some cases violates a constraint.
            drop(client.exec(text, Vec::new()).await);
        }
        let rows = query(&mut client, "SELECT changes()", Vec::new()).await;
        assert_eq!(
            rows.unwrap(),
            [[Value::Integer(expected)]],
            "{statements:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_last_rowid_is_the_clients_own() {
    let directory = tempfile::tempdir().unwrap();
    let builder = Node::builder(1, "127.0.0.1:0", directory.path());
    let node = builder.bootstrap().start().await.unwrap();
    let schema = "CREATE TABLE t(n); CREATE TABLE line(of DEFAULT (last_insert_rowid()))";
    let mut own = session(&node, "app", schema).await;
    let mut other = session(&node, "app", "SELECT 1").await;
    let add = "INSERT INTO t VALUES (0)";
    let inserts = [
        add,
        "INSERT INTO t VALUES (0) RETURNING n",
        "WITH w AS (SELECT 0) INSERT INTO t SELECT * FROM w",
    ];
    for (round, insert) in (0..9).zip(inserts.iter().cycle()) {
        query(&mut own, insert, Vec::new()).await.unwrap();
        query(&mut other, add, Vec::new()).await.unwrap();
        query(&mut own, "INSERT INTO line DEFAULT VALUES", Vec::new())
            .await
            .unwrap();
        let stored = query(&mut other, "DELETE FROM line RETURNING of", Vec::new()).await;
        assert_eq!(
            stored.unwrap(),
            [[Value::Integer(2 * round + 1)]],
            "{insert}"
        );
    }
}
