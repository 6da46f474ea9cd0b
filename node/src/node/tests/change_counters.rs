//! The [counters](crate::sessions::change_counters) of a client do not depend on the session that ran its writes.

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
