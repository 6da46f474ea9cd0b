//! Backup and restore.

use std::io::Read;

use ferrolite_wire::Value;

use crate::client::leading;
use crate::mock::Outcome;

/// A file of a few pages whose header selects WAL mode.
fn file() -> Vec<u8> {
    let mut file = b"SQLite format 3\0\x10\0\x02\x02".to_vec();
    file.resize(300_000, 7);
    file
}

/// A backup returns the database file, or another format on request.
#[tokio::test]
async fn backup() {
    let (node, mut client) = leading().await;
    assert_eq!(client.ask("GET /db/backup", "").await.status, 404);
    *node.file.lock() = file();
    let answer = client.ask("GET /db/backup", "").await;
    assert_eq!(answer.header("content-type"), "application/octet-stream");
    assert!(answer.body == file());
    let compressed = client.ask("GET /db/backup?compress", "").await;
    assert!(compressed.body.len() < 10_000 && compressed.header("content-encoding").is_empty());
    let mut plain = Vec::new();
    flate2::read::GzDecoder::new(&*compressed.body)
        .read_to_end(&mut plain)
        .unwrap();
    assert!(plain == file());
    let without_log = client.ask("GET /db/backup?fmt=delete", "").await;
    assert_eq!(without_log.body[16..21], [0x10, 0, 1, 1, 7]);
    let invalid = client.ask("GET /db/backup?fmt=x", "").await;
    assert_eq!(invalid.status, 400);
    assert_eq!(invalid.text(), "invalid backup format\n");
}

/// A file replaces the database regardless of its content type. `/boot` rejects other data.
#[tokio::test]
async fn load_a_file() {
    let (node, mut client) = leading().await;
    let answer = client
        .ask("POST /db/load\nContent-Type: text/plain", file())
        .await;
    assert_eq!(answer.text(), r#"{"results":[]}"#);
    assert!(*node.file.lock() == file());
    assert_eq!(client.ask("POST /boot", file()).await.status, 200);
    assert_eq!(
        client.ask("POST /boot", "SELECT 1").await.text(),
        "invalid SQLite data\n"
    );
}

/// A dump runs atomically, in an implicit transaction if it has none.
#[tokio::test]
async fn load_a_dump() {
    let (node, mut client) = leading().await;
    let insert = Outcome {
        writes: true,
        changes: 1,
        last_rowid: 3,
        ..Outcome::default()
    };
    node.on("INSERT", insert);
    let answer = client.post("/db/load", "INSERT;\nINSERT;").await;
    assert_eq!(
        answer,
        r#"{"results":[{"last_insert_id":3,"rows_affected":1}]}"#
    );
    assert_eq!(
        node.ran(),
        ["BEGIN IMMEDIATE", "INSERT", "INSERT", "COMMIT"]
    );
    client
        .post(
            "/db/load",
            "PRAGMA foreign_keys=OFF;\nBEGIN TRANSACTION;\nINSERT;\nCOMMIT;\n",
        )
        .await;
    assert_eq!(
        node.ran(),
        [
            "PRAGMA foreign_keys=OFF",
            "BEGIN TRANSACTION",
            "INSERT",
            "COMMIT"
        ]
    );
    let answer = client.post("/db/load", "BEGIN;\nINSERT;\nbroken;").await;
    assert!(answer.contains("syntax error"), "{answer}");
    assert_eq!(node.ran().last().unwrap(), "rolled back");
}

/// A dump begins and ends like rqlite's, and recreates the same database.
#[tokio::test]
async fn dump() {
    let (node, mut client) = leading().await;
    let text = |text: &str| Value::Text(text.into());
    let schema = Outcome {
        columns: vec![
            ("type", None),
            ("name", None),
            ("tbl_name", None),
            ("sql", None),
        ],
        rows: vec![
            ["table", "t", "t", "CREATE TABLE t(a)"].map(text).to_vec(),
            ["index", "i", "t", "CREATE INDEX i ON t(a)"]
                .map(text)
                .to_vec(),
            ["table", "u", "u", "CREATE TABLE u(a)"].map(text).to_vec(),
        ],
        ..Outcome::default()
    };
    node.on(
        "SELECT type, name, tbl_name, sql FROM sqlite_schema ORDER BY tbl_name='sqlite_sequence', rowid",
        schema,
    );
    let columns = Outcome {
        columns: vec![("cid", None), ("name", None), ("hidden", None)],
        rows: vec![vec![Value::Integer(0), text("a"), Value::Integer(0)]],
        ..Outcome::default()
    };
    node.on("PRAGMA table_xinfo(\"t\")", columns);
    let rows = Outcome {
        columns: vec![("a", None)],
        rows: vec![vec![text("it's")], vec![Value::Null]],
        ..Outcome::default()
    };
    node.on("SELECT * FROM \"t\"", rows);
    let answer = client.ask("GET /db/backup?fmt=sql&tables=t", "").await;
    assert_eq!(answer.header("content-type"), "application/sql");
    assert_eq!(
        answer.text(),
        "PRAGMA foreign_keys=OFF;\nBEGIN TRANSACTION;\nCREATE TABLE t(a);\n\
         INSERT INTO \"t\" VALUES('it''s');\nINSERT INTO \"t\" VALUES(NULL);\n\
         CREATE INDEX i ON t(a);\nCOMMIT;\n"
    );
}
