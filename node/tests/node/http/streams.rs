//! Hrana streams, as libSQL's clients use them.

use std::time::Duration;

use ferrolite_node::{Node, Options};
use serde_json::{Value, json};

use super::client::{ask, post, receive, send};
use super::{alone, ready, three};

fn execute(sql: &str) -> Value {
    json!({ "type": "execute", "stmt": { "sql": sql } })
}

async fn pipeline(at: &str, baton: &Value, requests: &[Value]) -> Value {
    let body = json!({ "baton": baton, "requests": requests });
    post(at, "/v2/pipeline", &body).await
}

/// A transaction that starts at a follower spans several requests, and is invisible until it commits.
#[tokio::test(flavor = "multi_thread")]
async fn transactions_over_requests() {
    let (_root, nodes) = three().await;
    let (leader, follower) = (nodes[0].address(), nodes[2].address());
    let close = json!({ "type": "close" });
    let create = [execute("CREATE TABLE t(a INTEGER, b)"), close.clone()];
    pipeline(follower, &Value::Null, &create).await;
    let begun = pipeline(follower, &Value::Null, &[execute("BEGIN IMMEDIATE")]).await;
    let insert = [execute("INSERT INTO t VALUES (1, 'x')")];
    let said = pipeline(follower, &begun["baton"], &insert).await;
    let result = &said["results"][0]["response"]["result"];
    assert_eq!(result["affected_row_count"], 1, "{said}");
    assert_eq!(result["last_insert_rowid"], "1");
    let count = [execute("SELECT * FROM t"), close.clone()];
    let seen = pipeline(leader, &Value::Null, &count).await;
    assert_eq!(seen["results"][0]["response"]["result"]["rows"], json!([]));
    let end = [execute("COMMIT"), close];
    pipeline(follower, &said["baton"], &end).await;
    let seen = pipeline(leader, &Value::Null, &count).await;
    assert_eq!(
        seen["results"][0]["response"]["result"],
        json!({
            "cols": [{ "name": "a", "decltype": "INTEGER" }, { "name": "b", "decltype": null }],
            "rows": [[{ "type": "integer", "value": "1" }, { "type": "text", "value": "x" }]],
            "affected_row_count": 0,
            "last_insert_rowid": "0",
        })
    );
}

/// A client that abandons its transaction blocks writers only briefly, and its baton reports why the stream expired.
#[tokio::test(flavor = "multi_thread")]
async fn an_abandoned_stream_expires() {
    let root = tempfile::tempdir().unwrap();
    let mut options = Options::default();
    options.idle_writer = Duration::from_millis(200);
    let node = Node::builder(1, "127.0.0.1:0", root.path()).options(options);
    let node = ready(node.bootstrap()).await;
    let at = node.address();
    post(at, "/db/execute", &json!(["CREATE TABLE t(a)"])).await;
    let begin = [
        execute("BEGIN IMMEDIATE"),
        execute("INSERT INTO t VALUES (1)"),
    ];
    let left = pipeline(at, &Value::Null, &begin).await;
    let insert = json!([["INSERT INTO t VALUES (?)", 2]]);
    // In the meantime other writers get a locking error, and retry.
    let mut tries = 0;
    while post(at, "/db/execute", &insert).await["results"][0]["rows_affected"] != 1 {
        tries += 1;
        assert!(tries < 10);
    }
    let body = json!({ "baton": left["baton"], "requests": [execute("COMMIT")] });
    let refused = ask(at, "POST /v2/pipeline", body.to_string()).await;
    assert_eq!(
        (
            refused.status,
            &refused.json()["results"][0]["error"]["code"]
        ),
        (200, &json!("STREAM_EXPIRED"))
    );
    let said = post(at, "/db/query", &json!(["SELECT a FROM t"])).await;
    assert_eq!(said["results"][0]["values"], json!([[2]]));
}

/// A response in progress completes when the node stops.
#[tokio::test(flavor = "multi_thread")]
async fn shutdown_completes_responses() {
    let (_root, node) = alone().await;
    // More than the socket buffers hold.
    let query = "WITH RECURSIVE n(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM n WHERE x < 20000) SELECT x, hex(zeroblob(500)) FROM n";
    let body = json!([query]).to_string();
    let stream = send(node.address(), "POST /db/query", body.as_bytes()).await;
    stream.readable().await.unwrap();
    let (stopped, answer) = tokio::join!(node.shutdown(), receive(stream));
    stopped.unwrap();
    let rows = answer.expect("all of the answer").json();
    let rows = rows["results"][0]["values"].as_array().unwrap().len();
    assert_eq!(rows, 20_000);
}

/// A stopping node ends idle streams without waiting for them.
#[tokio::test(flavor = "multi_thread")]
async fn shutdown_ends_idle_streams() {
    let (_root, node) = alone().await;
    let at = node.address().to_owned();
    let begun = pipeline(&at, &Value::Null, &[execute("BEGIN IMMEDIATE")]).await;
    assert!(begun["baton"].is_string());
    let stopping = tokio::time::timeout(Duration::from_secs(30), node.shutdown());
    stopping.await.unwrap().unwrap();
}
