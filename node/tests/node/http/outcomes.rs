//! The database agrees with the error of a write.

use serde_json::{Value, json};

use super::client::{ask, post};
use super::{alone, three};

/// Runs statements in one stream. Returns the error code of each, or `ok`.
async fn hrana(at: &str, statements: &[&str]) -> Vec<String> {
    let execute = |sql| json!({ "type": "execute", "stmt": { "sql": sql } });
    let requests: Vec<_> = statements.iter().map(execute).collect();
    let response = post(at, "/v2/pipeline", &json!({ "requests": requests })).await;
    let code = |result: &Value| result["error"]["code"].as_str().unwrap_or("ok").to_owned();
    response["results"]
        .as_array()
        .unwrap()
        .iter()
        .map(code)
        .collect()
}

/// Deletes all rows, and returns their IDs.
async fn take_ids(at: &str) -> Value {
    let body = json!([
        "SELECT json_group_array(id) FROM (SELECT id FROM t ORDER BY id)",
        "DELETE FROM t"
    ]);
    let response = post(at, "/db/request", &body).await;
    serde_json::from_str(response["results"][0]["values"][0][0].as_str().unwrap()).unwrap()
}

const TABLE: &str = "CREATE TABLE t(id INTEGER PRIMARY KEY, x)";

#[tokio::test(flavor = "multi_thread")]
async fn a_write_with_an_unencodable_result_is_undone() {
    let (_root, node) = alone().await;
    let at = node.address();
    hrana(at, &[TABLE]).await;
    let (first, last) = (
        "INSERT INTO t VALUES (1, 1) RETURNING x",
        "INSERT INTO t VALUES (2, 2)",
    );
    for write in [
        "INSERT INTO t VALUES (9, 9e999) RETURNING x",
        "UPDATE t SET id = 9 RETURNING -9e999",
        "DELETE FROM t RETURNING x * 1e308 * 10",
        "INSERT INTO t SELECT value, iif(value = 9999, 9e999, 0) FROM generate_series(9, 9999) RETURNING x",
    ] {
        let expected = ["ok", "SQLITE_MISMATCH", "ok"];
        assert_eq!(hrana(at, &[first, write, last]).await, expected, "{write}");
        assert_eq!(take_ids(at).await, json!([1, 2]), "{write}");
        let codes = hrana(at, &["BEGIN", first, write, last, "COMMIT"]).await;
        assert_eq!(
            codes,
            ["ok", "ok", "SQLITE_MISMATCH", "ok", "ok"],
            "{write}"
        );
        assert_eq!(take_ids(at).await, json!([1, 2]), "{write}");
    }
}

/// The check of the result changes no conflict resolution.
#[tokio::test(flavor = "multi_thread")]
async fn conflicts_of_a_write_that_returns_rows() {
    let (_root, node) = alone().await;
    let at = node.address();
    hrana(at, &[TABLE]).await;
    for (resolution, alone, in_transaction) in [
        ("ABORT", json!([1]), json!([1])),
        ("FAIL", json!([1, 2]), json!([1, 2])),
        ("ROLLBACK", json!([1]), json!([])),
    ] {
        let first = "INSERT INTO t(id) VALUES (1)";
        let write = &*format!("INSERT OR {resolution} INTO t(id) VALUES (2), (1) RETURNING id");
        assert_eq!(
            hrana(at, &[first, write]).await,
            ["ok", "SQLITE_CONSTRAINT"]
        );
        assert_eq!(take_ids(at).await, alone, "{resolution}");
        hrana(at, &["BEGIN", first, write, "COMMIT"]).await;
        assert_eq!(take_ids(at).await, in_transaction, "{resolution}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_queued_transaction_is_atomic_and_reports_its_error() {
    let (_root, nodes) = three().await;
    hrana(nodes[0].address(), &[TABLE]).await;
    let insert = "INSERT INTO t(id) VALUES (1)";
    for at in [nodes[0].address(), nodes[1].address()] {
        for request in [
            json!([insert, insert]),
            json!([format!("{insert}; {insert}")]),
            json!(["BEGIN", insert, insert, "COMMIT"]),
            json!([format!("BEGIN; {insert}; {insert}; COMMIT")]),
            json!(["INSERT OR FAIL INTO t(id) VALUES (1), (1)"]),
        ] {
            let response = post(at, "/db/execute?queue&transaction&wait", &request).await;
            let last = response["results"].as_array().unwrap().last().unwrap();
            assert_eq!(last["error"], "UNIQUE constraint failed: t.id", "{request}");
            assert_eq!(take_ids(at).await, json!([]), "{request}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn errors_of_the_client_have_their_status() {
    let (_root, node) = alone().await;
    let transfer = "POST /leader\nContent-Type: application/json";
    for (request, body, status) in [
        (transfer, r#"{"id":"9"}"#, 404),
        ("POST /leader", "", 503),
        ("DELETE /remove", r#"{"id":"1"}"#, 400),
        ("GET /db/backup?fmt=x", "", 400),
        ("POST /%00/db/execute", r#"["CREATE TABLE t(a)"]"#, 400),
    ] {
        let answer = ask(node.address(), request, body).await;
        assert_eq!(answer.status, status, "{request}: {}", answer.text());
    }
}
