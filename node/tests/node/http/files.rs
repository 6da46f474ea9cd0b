//! Export and import of whole databases over HTTP.

use serde_json::json;

use super::client::{ask, post};
use super::{alone, three};

/// A backup can be loaded at any node, and loading an invalid file keeps the old database.
#[tokio::test(flavor = "multi_thread")]
async fn backup_and_load() {
    let (_root, nodes) = three().await;
    let at = nodes[1].address();
    let fill = json!([
        "CREATE TABLE t(a INTEGER PRIMARY KEY, b)",
        "WITH RECURSIVE n(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM n WHERE x < 3000) INSERT INTO t SELECT x, hex(randomblob(500)) FROM n",
    ]);
    post(at, "/db/execute", &fill).await;
    let backup = ask(at, "GET /db/backup", "").await.body;
    assert!(backup.starts_with(b"SQLite format 3\0") && backup.len() > 3_000_000);
    let sum = json!(["SELECT count(*), sum(length(b)) FROM t"]);
    let expected = json!([[3000, 3_000_000]]);
    for at in [nodes[2].address(), nodes[0].address()] {
        let loaded = ask(at, "POST /copy/db/load", &backup).await;
        assert_eq!(loaded.text(), r#"{"results":[]}"#);
        let said = post(at, "/copy/db/query", &sum).await;
        assert_eq!(said["results"][0]["values"], expected);
    }
    for broken in [&backup[..1 << 20], &backup[..50]] {
        let refused = ask(at, "POST /copy/db/load", broken).await;
        assert_eq!(refused.status, 400, "{}", refused.text());
    }
    let mut damaged = backup;
    damaged[4096..12288].fill(7);
    let refused = ask(at, "POST /copy/db/load", &damaged).await;
    assert_eq!(refused.status, 400, "{}", refused.text());
    let said = post(at, "/copy/db/query", &sum).await;
    assert_eq!(said["results"][0]["values"], expected);
}

/// A dump matches the output of `sqlite3`, and can be loaded.
#[tokio::test(flavor = "multi_thread")]
async fn dumps() {
    let (_root, node) = alone().await;
    let at = node.address();
    let fill = json!([
        "CREATE TABLE t(a, b)",
        "INSERT INTO t VALUES (1, 'it''s'), (x'00ff', NULL)"
    ]);
    post(at, "/db/execute", &fill).await;
    let dump = ask(at, "GET /db/backup?fmt=sql", "").await;
    assert_eq!(
        dump.text(),
        "PRAGMA foreign_keys=OFF;\nBEGIN TRANSACTION;\nCREATE TABLE t(a, b);\n\
         INSERT INTO \"t\" VALUES(1,'it''s');\nINSERT INTO \"t\" VALUES(X'00FF',NULL);\nCOMMIT;\n"
    );
    let loaded = ask(at, "POST /copy/db/load", &dump.body).await;
    assert_eq!(loaded.status, 200, "{}", loaded.text());
    let again = ask(at, "GET /copy/db/backup?fmt=sql", "").await;
    assert_eq!(again.text(), dump.text());
    assert_eq!(ask(at, "GET /nosuch/db/backup", "").await.status, 404);
}
