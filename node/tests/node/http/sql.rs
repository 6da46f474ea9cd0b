//! SQL statements, as rqlite's clients send them.

use serde_json::json;

use super::alone;
use super::client::{ask, post, send};

/// Responses match the examples in rqlite's documentation exactly.
#[tokio::test(flavor = "multi_thread")]
async fn answers_are_those_of_rqlite() {
    let (_root, node) = alone().await;
    let at = node.address();
    for (path, body, answer) in [
        (
            "/db/execute",
            r#"["CREATE TABLE foo (id INTEGER NOT NULL PRIMARY KEY, name TEXT, age INTEGER)"]"#,
            r#"{"results":[{}]}"#,
        ),
        (
            "/db/execute",
            r#"[["INSERT INTO foo(name, age) VALUES(?, ?)", "fiona", 20]]"#,
            r#"{"results":[{"last_insert_id":1,"rows_affected":1}]}"#,
        ),
        (
            "/db/execute",
            r#"[["INSERT INTO foo(name, age) VALUES(?, ?)", "sinead", 30]]"#,
            r#"{"results":[{"last_insert_id":2,"rows_affected":1}]}"#,
        ),
        (
            "/db/query",
            r#"["SELECT * FROM foo"]"#,
            r#"{"results":[{"columns":["id","name","age"],"types":["integer","text","integer"],"values":[[1,"fiona",20],[2,"sinead",30]]}]}"#,
        ),
        (
            "/db/query?associative",
            r#"[["SELECT name FROM foo WHERE age > :least", {"least": 25}]]"#,
            r#"{"results":[{"types":{"name":"text"},"rows":[{"name":"sinead"}]}]}"#,
        ),
        (
            "/db/execute",
            r#"["INSERT INTO foo(id) VALUES (1)", "INSERT INTO nosuch VALUES (1)"]"#,
            r#"{"results":[{"error":"UNIQUE constraint failed: foo.id"},{"error":"no such table: nosuch"}]}"#,
        ),
        (
            "/db/query",
            r#"["DELETE FROM foo"]"#,
            r#"{"results":[{"error":"attempt to change database via query operation"}]}"#,
        ),
        (
            "/db/execute?transaction",
            r#"["DELETE FROM foo", "INSERT INTO foo(id) VALUES ('x')"]"#,
            r#"{"results":[{"rows_affected":2},{"error":"datatype mismatch"}]}"#,
        ),
        (
            "/db/request",
            r#"["UPDATE foo SET age = 21 WHERE id = 1", "SELECT age FROM foo", "UPDATE foo SET age = 1 WHERE id = 9"]"#,
            r#"{"results":[{"rows_affected":1},{"columns":["age"],"types":["integer"],"values":[[21],[30]]},{}]}"#,
        ),
        (
            "/db/execute",
            r#"["INSERT INTO foo(name) VALUES ('ada') RETURNING id, name"]"#,
            r#"{"results":[{"columns":["id","name"],"types":["integer","text"],"values":[[3,"ada"]]}]}"#,
        ),
    ] {
        let said = ask(at, &format!("POST {path}"), body).await;
        assert_eq!(said.text(), answer, "{body}");
    }
}

/// Values round-trip, including large values and large results, and parameters are numbered as in the engine.
#[tokio::test(flavor = "multi_thread")]
async fn values() {
    let (_root, node) = alone().await;
    let at = node.address();
    let large = "ä".repeat(1 << 20);
    let create = json!(["CREATE TABLE t(id INTEGER PRIMARY KEY, x, b BLOB)"]);
    post(at, "/db/execute", &create).await;
    let insert = json!([
        ["INSERT INTO t VALUES (?3, ?1, ?2)", &large, [1, 2, 255], 1],
        ["INSERT INTO t VALUES (:id, :x, $b), (:id + 1, @y, null)", { "id": 2, "x": i64::MIN, "b": "x''", "y": 0.5 }],
    ]);
    let said = post(at, "/db/execute", &insert).await;
    assert_eq!(said["results"][1]["rows_affected"], 2, "{said}");
    let said = post(at, "/db/query", &json!(["SELECT * FROM t"])).await;
    assert_eq!(
        said["results"][0]["values"],
        json!([[1, large, "AQL/"], [2, i64::MIN, ""], [3, 0.5, null]])
    );
    let many = "WITH RECURSIVE n(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM n WHERE x < 50000) SELECT x, 'row ' || x FROM n";
    let said = post(at, "/db/query", &json!([many])).await;
    let rows = said["results"][0]["values"].as_array().unwrap();
    assert_eq!(
        (rows.len(), &rows[49_999][1]),
        (50_000, &json!("row 50000"))
    );
}

/// Clients in Go take an empty error for a success.
#[tokio::test(flavor = "multi_thread")]
async fn an_error_is_never_empty() {
    let (_root, node) = alone().await;
    let at = node.address();
    let trigger = "CREATE TRIGGER g BEFORE INSERT ON t BEGIN SELECT RAISE(ABORT, ''); END";
    post(at, "/db/execute", &json!(["CREATE TABLE t(a)", trigger])).await;
    for path in [
        "/db/execute",
        "/db/execute?transaction",
        "/db/execute?queue&wait",
        "/db/request",
    ] {
        let said = post(at, path, &json!(["INSERT INTO t VALUES (1)"])).await;
        assert_eq!(said["results"][0]["error"], "unspecified error", "{path}");
    }
}

/// One client's session state is not visible to the next client.
#[tokio::test(flavor = "multi_thread")]
async fn sessions_are_clean() {
    let (_root, node) = alone().await;
    let at = node.address();
    post(at, "/db/execute", &json!(["CREATE TABLE t(a)"])).await;
    let insert = json!([["INSERT INTO t VALUES (?)", 1]]);
    for _ in 0..3 {
        post(at, "/db/execute", &insert).await;
    }
    let asked = json!(["SELECT last_insert_rowid(), changes()"]);
    let said = post(at, "/db/query", &asked).await;
    assert_eq!(said["results"][0]["values"], json!([[0, 0]]));
    let setting = json!([
        "CREATE TEMP TABLE mine(a)",
        "PRAGMA foreign_keys = OFF",
        "PRAGMA busy_timeout = 1",
        "INSERT INTO t SELECT * FROM mine"
    ]);
    let said = post(at, "/db/execute", &setting).await;
    assert!(!said.to_string().contains("error"), "{said}");
    let asked = json!(["SELECT * FROM mine", "PRAGMA foreign_keys"]);
    let said = post(at, "/db/query", &asked).await;
    assert_eq!(said["results"][0]["error"], "no such table: mine");
    assert_eq!(said["results"][1]["values"], json!([[1]]));
}

/// A statement ends when it exceeds its client's timeout or its client disconnects, even if it writes. The node keeps
/// serving.
#[tokio::test(flavor = "multi_thread")]
async fn endless_statements() {
    let (_root, node) = alone().await;
    let at = node.address();
    let endless =
        "WITH RECURSIVE n(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM n) SELECT count(*) FROM n";
    let said = post(
        at,
        "/db/query?db_timeout=50ms",
        &json!([endless, "SELECT 1"]),
    )
    .await;
    assert_eq!(said["results"][0]["error"], "query timeout");
    assert_eq!(said["results"][1]["values"], json!([[1]]));
    // The client disconnects.
    let create = json!([format!("CREATE TABLE t AS {endless}")]).to_string();
    drop(send(at, "POST /db/execute", create.as_bytes()).await);
    post(at, "/db/execute", &json!(["CREATE TABLE u(a)"])).await;
}
