//! Requests and responses draw on the node's memory account. The nodes here have 8 MiB, of which requests get 7.5.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use ferrolite_http::Leader;
use ferrolite_memory::{Account, Charge, Purpose};
use ferrolite_wire::{ErrorCode, Value};
use serde_json::{Value as Json, json};

use crate::client::{Client, server};
use crate::mock::{Mock, Outcome};
use crate::socket::Socket;

const MIB: usize = 1 << 20;
const INSERT: &str = "INSERT INTO t VALUES(?)";

fn node(id: u64, leader: Leader) -> (Arc<Mock>, Account) {
    let (node, account) = (Mock::new(id, leader), Account::new(8 << 20));
    *node.memory.lock() = account.clone();
    let insert = Outcome {
        writes: true,
        changes: 1,
        last_rowid: 1_000_000,
        ..Outcome::default()
    };
    node.on(INSERT, insert);
    (node, account)
}

async fn leading() -> (Arc<Mock>, Account, Client) {
    let (node, account) = node(1, Leader::Here);
    let client = Client::of(&server(&node)).await;
    (node, account, client)
}

/// Takes all but `free_bytes` of an account.
fn occupy(account: &Account, free_bytes: usize) -> Charge {
    let mut charge = account.charge(Purpose::Statements);
    charge.settle(15 * MIB / 2 - free_bytes);
    charge
}

fn repeated(item: &str, count: usize) -> String {
    vec![item; count].join(",")
}

fn parsed(text: &str) -> Json {
    serde_json::from_str(text).unwrap()
}

fn inserts(count: usize) -> String {
    format!("[{}]", repeated(&format!(r#"["{INSERT}",1]"#), count))
}

fn insert_step() -> Json {
    json!({"stmt": {"sql": INSERT, "args": [{"type": "integer", "value": "1"}]}})
}

fn pipeline(baton: &Json, request: Json) -> String {
    json!({"baton": baton, "requests": [request]}).to_string()
}

fn batch(steps: Vec<Json>) -> Json {
    json!({"type": "batch", "stream_id": 1, "batch": {"steps": steps}})
}

fn execute(sql: &str) -> Json {
    json!({"type": "execute", "stream_id": 1, "stmt": {"sql": sql}})
}

/// Each body is small, but not its parsed form.
#[tokio::test]
async fn requests_that_can_never_fit() {
    let (node, account, mut client) = leading().await;
    let many = |item| repeated(item, 150_000);
    let steps = format!(r#"{{"steps":[{}]}}"#, many(r#"{"stmt":{}}"#));
    let conditions = many(r#"{"type":"not","cond":{"type":"ok","step":0}}"#);
    for (path, body) in [
        ("/db/query", format!("[{}]", repeated(r#""""#, 600_000))),
        ("/db/execute", format!(r#"[["a",{}]]"#, many("1"))),
        (
            "/db/execute?queue",
            format!(r#"[["a",{{{}}}]]"#, many(r#""":1"#)),
        ),
        ("/db/request", format!(r#"["SELECT {}"]"#, many("?"))),
        ("/db/sql", r#"["SELECT ?250000"]"#.to_owned()),
        ("/db/load", format!("SELECT '{}'", "a".repeat(2 * MIB))),
        ("/v1/batch", format!(r#"{{"batch":{steps}}}"#)),
        ("/v3/cursor", format!(r#"{{"batch":{steps}}}"#)),
        (
            "/v1/batch",
            format!(r#"{{"batch":{{"steps":[{{"condition":{{"conds":[{conditions}]}}}}]}}}}"#),
        ),
        (
            "/v1/execute",
            format!(r#"{{"stmt":{{"args":[{}]}}}}"#, many(r#"{"type":"null"}"#)),
        ),
        (
            "/v2/pipeline",
            format!(r#"{{"requests":[{}]}}"#, many(r#"{"type":"close"}"#)),
        ),
        ("/v2/pipeline", " ".repeat(9 * MIB)),
    ] {
        let answer = client.ask(&format!("POST {path}"), body).await;
        assert_eq!(answer.status, 413, "{path}: {}", answer.text());
        assert!(answer.text().contains("memory limit of 8 MiB"), "{path}");
        assert_eq!(account.charged_bytes(), 0, "{path}");
    }
    assert!(node.ran().is_empty());
}

/// Unknown fields, text that only looks like parameters, and errors take no memory.
#[tokio::test]
async fn input_that_is_not_kept() {
    let (_node, _account, mut client) = leading().await;
    let body = format!(r#"{{"unknown":[{}],"requests":[]}}"#, repeated("[]", MIB));
    client.post("/v2/pipeline", &body).await;
    let literal = format!("SELECT '{}'", ":?250000".repeat(10_000));
    client
        .post("/db/query", &json!([literal]).to_string())
        .await;
    let body = json!({"requests": "a".repeat(MIB)}).to_string();
    let answer = client.ask("POST /v2/pipeline", body.clone()).await;
    assert_eq!(
        (answer.status.as_u16(), answer.body.len() < 200),
        (400, true)
    );
    assert_eq!(client.ask("DELETE /remove", body).await.status, 413);
}

/// The same baton continues the transaction, and a small request passes even if no memory is left.
#[tokio::test]
async fn a_refused_request_keeps_its_transaction() {
    let (node, account, mut client) = leading().await;
    let begin = pipeline(&Json::Null, execute("BEGIN"));
    let baton = parsed(&client.post("/v2/pipeline", &begin).await)["baton"].take();
    let _other = occupy(&account, 0);
    let large = pipeline(&baton, batch(vec![insert_step(); 1000]));
    let answer = parsed(&client.post("/v2/pipeline", &large).await);
    assert_eq!(answer["results"][0]["error"]["code"], "OUT_OF_MEMORY");
    assert_eq!(answer["baton"], baton);
    let commit = pipeline(&baton, execute("COMMIT"));
    let answer = parsed(&client.post("/v2/pipeline", &commit).await);
    assert_eq!(answer["results"][0]["type"], "ok");
    assert_eq!(node.ran(), ["BEGIN", "COMMIT"]);
    let queued = client.ask("POST /db/execute?queue", inserts(1)).await;
    assert_eq!(queued.status, 503);
}

/// The node that has the socket, or the leader, refuses the request.
#[tokio::test(start_paused = true)]
async fn a_refused_message_keeps_its_transaction() {
    let ((leader, far), (follower, near)) = (node(1, Leader::Here), node(2, Leader::At(1)));
    follower.peers.lock().insert(1, server(&leader));
    let mut socket = Socket::at(&server(&follower), "ws://h2").await;
    socket.run("BEGIN").await;
    for account in [&near, &far] {
        let _other = occupy(account, MIB);
        let steps = vec![json!({"stmt": {"sql": ""}}); 10_000];
        assert_eq!(socket.error(batch(steps)).await, "OUT_OF_MEMORY");
    }
    socket.run("COMMIT").await;
    assert_eq!(leader.ran(), ["BEGIN", "COMMIT"]);
}

/// Posts a request whose results exceed what may be held back, to a follower that has room for the body only. Returns the answer,
/// and the number of statements that the leader has run.
async fn bulk(path: &str, body: &str) -> (Json, usize) {
    let ((leader, far), (follower, near)) = (node(1, Leader::Here), node(2, Leader::At(1)));
    follower.peers.lock().insert(1, server(&leader));
    let mut client = Client::of(&server(&follower)).await;
    let _other = occupy(&near, 5 * MIB / 2);
    let answer = parsed(&client.post(path, body).await);
    assert_eq!((far.refusals(), near.refusals()), (0, 0));
    (answer, leader.ran().len())
}

async fn bulk_inserts(path: &str) {
    let count = 30_000;
    let result = json!({"last_insert_id": 1_000_000, "rows_affected": 1});
    let expected = (json!({"results": vec![result; count]}), count + 2);
    assert_eq!(bulk(path, &inserts(count)).await, expected);
}

#[tokio::test]
async fn a_bulk_request_succeeds() {
    bulk_inserts("/db/execute").await;
}

#[tokio::test]
async fn a_bulk_transaction_succeeds() {
    bulk_inserts("/db/execute?transaction&pretty").await;
}

#[tokio::test]
async fn a_bulk_batch_succeeds() {
    let count = 15_000;
    let request = pipeline(&Json::Null, batch(vec![insert_step(); count]));
    let (answer, ran) = bulk("/v3/pipeline", &request).await;
    let result = &answer["results"][0]["response"]["result"];
    assert_eq!(result["step_errors"], json!(vec![Json::Null; count]));
    assert_eq!(result["step_results"][count - 1]["affected_row_count"], 1);
    assert_eq!(ran, count);
}

/// Results are held back in many chunks, and all are replaced.
#[tokio::test]
async fn a_failed_commit_takes_back_its_results() {
    let (node, _account, mut client) = leading().await;
    let commit = Outcome {
        failure: Some((ErrorCode::CONSTRAINT, "deferred")),
        ..Outcome::default()
    };
    node.on("COMMIT", commit);
    let answer = client.post("/db/execute?transaction", &inserts(5000)).await;
    let result = json!({"error": "deferred", "rows_affected": null});
    assert_eq!(parsed(&answer)["results"], json!(vec![result; 5000]));
}

/// Repeated errors take no memory. Once distinct ones fill their share, the batch still completes.
#[tokio::test]
async fn errors_of_a_batch() {
    let (_node, _account, mut client) = leading().await;
    for distinct in [1, 2] {
        let store = |id: usize| json!({"type": "store_sql", "sql_id": id, "sql": id.to_string().repeat(4000)});
        let mut steps: Vec<_> = (0..400)
            .map(|nth| json!({"stmt": {"sql_id": nth % distinct}}))
            .collect();
        steps.push(insert_step());
        let request = json!({"requests": [store(0), store(1), batch(steps)]});
        let answer = parsed(&client.post("/v2/pipeline", &request.to_string()).await);
        let result = &answer["results"][2]["response"]["result"];
        let errors = &result["step_errors"];
        assert_eq!(errors[0] == errors[1], distinct == 1);
        assert_eq!(errors[0], errors[2]);
        let last = ["SQLITE_UNKNOWN", "RESPONSE_TOO_LARGE"][distinct - 1];
        assert_eq!(
            (&errors[399]["code"], &errors[400]),
            (&json!(last), &Json::Null)
        );
        assert_eq!(result["step_results"][400]["affected_row_count"], 1);
    }
}

/// A write has committed when its rows are encoded, so that succeeds without any free memory.
#[tokio::test]
async fn long_values_need_no_memory() {
    let (node, account, mut client) = leading().await;
    let (text, blob) = ("ä\u{1}€\"".repeat(40_000), b"a\xff\xe2\x82".repeat(50_001));
    let bytes = Value::Blob(blob.clone().into());
    let returning = Outcome {
        columns: vec![("a", None), ("b", Some("blob")), ("c", Some("text"))],
        rows: vec![vec![Value::Text(text.clone()), bytes.clone(), bytes]],
        writes: true,
        ..Outcome::default()
    };
    node.on("UPDATE", returning);
    let _other = occupy(&account, 0);
    let answer = parsed(&client.post("/db/execute?pretty", r#"["UPDATE"]"#).await);
    assert!(answer["results"][0]["values"] == json!([[text, STANDARD.encode(&blob), blob]]));
    let answer = client
        .post("/db/execute?associative&blob_array", r#"["UPDATE"]"#)
        .await;
    assert!(parsed(&answer)["results"][0]["rows"] == json!([{"a": text, "b": blob, "c": blob}]));
    let answer = parsed(
        &client
            .post("/v1/execute", &execute("UPDATE").to_string())
            .await,
    );
    let base64 = json!({"type": "blob", "base64": STANDARD_NO_PAD.encode(&blob)});
    assert!(answer["result"]["rows"] == json!([[{"type": "text", "value": text}, base64, base64]]));
}

/// Queued writes whose results are too large to keep are neither repeated nor reported as failed.
#[tokio::test]
async fn results_of_queued_writes() {
    let (node, _account, mut client) = leading().await;
    let answer = client
        .post("/db/execute?queue&wait", &inserts(30_000))
        .await;
    assert_eq!(parsed(&answer)["results"], json!([]));
    assert_eq!(node.ran().len(), 30_002);
    for (count, error) in [(5000, "syntax error"), (30_000, "is unknown")] {
        let body = inserts(count).replacen('[', r#"["INSERT broken","#, 1);
        let answer = parsed(&client.post("/db/execute?queue&wait", &body).await);
        assert_eq!(answer["results"].as_array().unwrap().len(), count + 1);
        assert!(
            answer["results"][0]["error"]
                .as_str()
                .unwrap()
                .ends_with(error)
        );
    }
}

/// A script that has committed a part must not get a status that makes clients send it again.
#[tokio::test]
async fn a_script_that_runs_out_of_memory() {
    let (node, _account, mut client) = leading().await;
    node.on("DELETE FROM t", Outcome::default());
    let script = format!(
        "BEGIN;\nDELETE FROM t;\nCOMMIT;\nSELECT '{}';",
        "a".repeat(3 * MIB)
    );
    let answer = client.post("/db/load", &script).await;
    assert!(
        answer.contains("out of memory") && answer.contains("partly applied"),
        "{answer}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_socket_is_charged_for_what_it_keeps() {
    let (node, account) = node(1, Leader::Here);
    let large = Outcome {
        columns: vec![("a", None)],
        rows: vec![vec![Value::Text("a".repeat(MIB))]; 8],
        ..Outcome::default()
    };
    node.on("SELECT", large);
    let mut socket = Socket::at(&server(&node), "ws://h1").await;
    let store = |id| json!({"type": "store_sql", "sql_id": id, "sql": " ".repeat(MIB - 1)});
    socket.ok(store(1)).await;
    socket.ok(store(2)).await;
    assert_eq!(socket.error(store(3)).await, "OUT_OF_MEMORY");
    assert_eq!(socket.error(execute("SELECT")).await, "RESPONSE_TOO_LARGE");
    assert!(account.charged_for(Purpose::Connections) > 0);
    drop(socket);
    tokio::time::sleep(std::time::Duration::from_secs(60)).await;
    assert_eq!(account.charged_bytes(), 0);
}
