//! The Hrana protocol, with requests as libSQL clients send them.

use std::sync::Arc;
use std::time::Duration;

use ferrolite_http::{Leader, Limits, Options, Server};
use ferrolite_wire::{ErrorCode, Value};
use serde_json::{Value as Json, json};

use crate::client::{Client, leading};
use crate::mock::{Mock, Outcome};

fn select() -> Outcome {
    Outcome {
        columns: vec![("id", Some("INTEGER")), ("x", None)],
        rows: vec![
            vec![Value::Integer(i64::MAX), Value::Text("é\"".into())],
            vec![Value::Float(1.5), Value::Blob("hi".into())],
            vec![Value::Null, Value::Null],
        ],
        ..Outcome::default()
    }
}

fn insert() -> Outcome {
    Outcome {
        writes: true,
        changes: 1,
        last_rowid: 7,
        ..Outcome::default()
    }
}

async fn pipeline(client: &mut Client, baton: Option<&str>, requests: Json) -> Json {
    let body = json!({ "baton": baton, "requests": requests, "replication_index": null });
    serde_json::from_str(&client.post("/v2/pipeline", &body.to_string()).await).unwrap()
}

/// The client of a lost transaction must keep its baton, or its next statement would run in autocommit mode.
fn assert_expired(response: &Json, baton: &str) {
    let code = &response["results"][0]["error"]["code"];
    assert_eq!(code, "STREAM_EXPIRED", "{response}");
    assert_eq!(response["baton"], baton);
}

fn execute(sql: &str) -> Json {
    json!({ "type": "execute", "stmt": { "sql": sql } })
}

fn close() -> Json {
    json!({ "type": "close" })
}

/// An execute and a close in one request, as most clients send them. Values are typed, and integers are strings.
#[tokio::test]
async fn one_request() {
    let (node, mut client) = leading().await;
    node.on("SELECT", select());
    let answer = pipeline(&mut client, None, json!([execute("SELECT"), close()])).await;
    assert_eq!(answer["baton"], Json::Null);
    assert_eq!(
        answer["results"][1],
        json!({ "type": "ok", "response": { "type": "close" } })
    );
    assert_eq!(answer["results"][0]["response"]["type"], "execute");
    assert_eq!(
        answer["results"][0]["response"]["result"],
        json!({
            "cols": [{ "name": "id", "decltype": "INTEGER" }, { "name": "x", "decltype": null }],
            "rows": [
                [{ "type": "integer", "value": "9223372036854775807" }, { "type": "text", "value": "é\"" }],
                [{ "type": "float", "value": 1.5 }, { "type": "blob", "base64": "aGk" }],
                [{ "type": "null" }, { "type": "null" }],
            ],
            "affected_row_count": 0,
            "last_insert_rowid": "0",
        })
    );
    node.idle().await;
}

/// Positional and named arguments of every type, and blobs with and without padding.
#[tokio::test]
async fn arguments() {
    let (node, mut client) = leading().await;
    node.on("INSERT ?,?,?,?,?,?,?", insert());
    node.on("INSERT :a", insert());
    let args = json!([
        { "type": "integer", "value": "-5" }, { "type": "float", "value": 2 }, { "type": "null" },
        { "type": "text", "value": "x" }, { "type": "blob", "base64": "aGk=" }, { "type": "blob", "base64": "aGk" },
        { "type": "blob" },
    ]);
    let named = |name: &str| json!([{ "name": name, "value": { "type": "text", "value": "y" } }]);
    let stmt = |sql: &str, args: &Json, named: Json| json!({ "type": "execute", "stmt": { "sql": sql, "args": args, "named_args": named, "want_rows": false } });
    let requests = json!([
        stmt("INSERT ?,?,?,?,?,?,?", &args, Json::Null),
        stmt("INSERT :a", &Json::Null, named("a")),
        stmt("INSERT :a", &json!([]), named(":a")),
        stmt("INSERT :a", &args, named("a")),
    ]);
    let answer = pipeline(&mut client, None, requests).await;
    assert_eq!(
        node.ran(),
        [
            r#"INSERT ?,?,?,?,?,?,? Integer(-5) Float(2.0) Null Text("x") Blob(b"hi") Blob(b"hi") Blob(b"")"#,
            r#"INSERT :a Text("y")"#,
            r#"INSERT :a Text("y")"#,
        ]
    );
    let result = &answer["results"][0]["response"]["result"];
    assert_eq!(
        (&result["affected_row_count"], &result["last_insert_rowid"]),
        (&json!(1), &json!("7"))
    );
    assert_eq!(
        answer["results"][3]["error"]["code"],
        "ARGS_BOTH_POSITIONAL_AND_NAMED"
    );
}

/// A failed request gets an error result, and the following requests still run.
#[tokio::test]
async fn errors_stand_in_their_place() {
    let (node, mut client) = leading().await;
    let failure = Some((ErrorCode(2067), "UNIQUE constraint failed: t.id"));
    node.on(
        "INSERT",
        Outcome {
            failure,
            ..insert()
        },
    );
    node.on("SELECT", select());
    let infinite = vec![vec![Value::Integer(1)], vec![Value::Float(f64::INFINITY)]];
    node.on(
        "infinite",
        Outcome {
            columns: vec![("x", None)],
            rows: infinite,
            ..Outcome::default()
        },
    );
    let requests = json!([
        execute("INSERT"),
        execute("x"),
        execute("SELECT; SELECT"),
        execute("infinite"),
        execute("SELECT")
    ]);
    let answer = pipeline(&mut client, None, requests).await;
    let error = json!({ "message": "SQLite error: UNIQUE constraint failed: t.id", "code": "SQLITE_CONSTRAINT" });
    assert_eq!(
        answer["results"][0],
        json!({ "type": "error", "error": error })
    );
    assert_eq!(answer["results"][1]["error"]["code"], "SQLITE_UNKNOWN");
    assert_eq!(answer["results"][2]["type"], "error");
    assert_eq!(answer["results"][3]["error"]["code"], "SQLITE_MISMATCH");
    assert_eq!(answer["results"][4]["type"], "ok");
}

/// A transaction spans requests. Each baton is valid once, and only for its database.
#[tokio::test]
async fn transactions_over_several_requests() {
    let (node, mut client) = leading().await;
    node.on("INSERT", insert());
    let autocommit = json!({ "type": "get_autocommit" });
    let begun = pipeline(&mut client, None, json!([execute("BEGIN"), autocommit])).await;
    assert_eq!(begun["results"][1]["response"]["is_autocommit"], false);
    let first = begun["baton"].as_str().unwrap();
    let went_on = pipeline(&mut client, Some(first), json!([execute("INSERT")])).await;
    let second = went_on["baton"].as_str().unwrap();
    assert_ne!(first, second);
    let again = pipeline(&mut client, Some(first), json!([execute("INSERT")])).await;
    assert_expired(&again, first);
    let invalid = json!({ "baton": "x", "requests": [] }).to_string();
    let refused = client.ask("POST /v2/pipeline", invalid).await;
    assert_eq!(
        (refused.status.as_u16(), refused.header("content-type")),
        (400, "application/json")
    );
    let refused: Json = serde_json::from_slice(&refused.body).unwrap();
    assert!(refused["message"] == refused["error"] && refused["message"].is_string());
    let ended = pipeline(
        &mut client,
        Some(second),
        json!([execute("COMMIT"), close()]),
    )
    .await;
    assert_eq!(ended["baton"], Json::Null);
    assert_eq!(node.ran(), ["BEGIN", "INSERT", "COMMIT"]);

    let begun = pipeline(&mut client, None, json!([execute("BEGIN")])).await;
    let elsewhere = json!({ "baton": begun["baton"], "requests": [execute("INSERT")] });
    let refused = client
        .post("/other/v2/pipeline", &elsewhere.to_string())
        .await;
    let refused: Json = serde_json::from_str(&refused).unwrap();
    assert_eq!(refused["results"][0]["type"], "error");
    node.idle().await;
    assert_eq!(node.ran(), ["BEGIN", "rolled back"]);
}

/// An abandoned stream is closed and rolled back, and its client gets the reason. The number of streams is limited.
#[tokio::test]
async fn streams_that_are_left() {
    let node = Mock::new(1, Leader::Here);
    let limits = Limits {
        stream: Duration::from_millis(10),
        streams: 1,
        ..Limits::default()
    };
    let options = Options {
        limits,
        ..Options::default()
    };
    let mut client = Client::of(&Arc::new(Server::new(Arc::clone(&node), options))).await;
    let begun = pipeline(&mut client, None, json!([execute("BEGIN")])).await;
    node.idle().await;
    assert_eq!(node.ran(), ["BEGIN", "rolled back"]);
    let baton = begun["baton"].as_str().unwrap();
    let late = pipeline(&mut client, Some(baton), json!([execute("COMMIT")])).await;
    assert_expired(&late, baton);
}

/// An expired stream is replaced transparently if no state was lost.
#[tokio::test]
async fn another_stream_takes_the_place_of_one_that_has_ended() {
    let (node, mut client) = leading().await;
    node.on("SELECT", select());
    node.on("SELECT changes()", select());
    node.on("INSERT", insert());
    let read = pipeline(&mut client, None, json!([execute("SELECT")])).await;
    // A stateless stream is not stored at all.
    node.idle().await;
    let body =
        json!({ "baton": read["baton"], "batch": { "steps": [{ "stmt": { "sql": "SELECT" } }] } });
    let read = client.ask("POST /v3/cursor", body.to_string()).await;
    node.idle().await;
    let read: Json = serde_json::from_str(read.text().lines().next().unwrap()).unwrap();
    let written = pipeline(
        &mut client,
        read["baton"].as_str(),
        json!([execute("INSERT")]),
    )
    .await;
    let written = written["baton"].as_str().unwrap();

    // The next leader has none of the previous leader's streams.
    let (node, mut client) = leading().await;
    node.on("SELECT", select());
    node.on("SELECT changes()", select());
    node.on("INSERT", insert());
    let requests = ["SELECT", "SELECT changes()", "INSERT", "SELECT changes()"].map(execute);
    let answer = pipeline(&mut client, Some(written), json!(requests)).await;
    let kinds = answer["results"].as_array().unwrap().iter();
    let kinds: Vec<_> = kinds
        .map(|result| result["type"].as_str().unwrap())
        .collect();
    assert_eq!(kinds, ["ok", "error", "ok", "ok"]);
    assert_eq!(answer["results"][1]["error"]["code"], "STREAM_EXPIRED");
}

/// Lost settings are reported once.
#[tokio::test]
async fn settings_that_are_gone() {
    let (node, mut client) = leading().await;
    let requests = json!([execute("PRAGMA foreign_keys = 0")]);
    let set = pipeline(&mut client, None, requests).await;
    assert_eq!(node.ran(), ["PRAGMA foreign_keys = 0"]);
    let (node, mut client) = leading().await;
    node.on("SELECT", select());
    let late = json!({ "baton": set["baton"], "requests": [execute("SELECT")] }).to_string();
    for status in [400, 200, 200] {
        let answer = client.ask("POST /v3/pipeline", late.clone()).await;
        assert_eq!(answer.status, status, "{}", answer.text());
    }
}

/// Statements for a lost transaction never run outside one. The client can roll back and continue.
#[tokio::test]
async fn transactions_that_are_gone() {
    let (node, mut client) = leading().await;
    let begun = pipeline(&mut client, None, json!([execute("BEGIN")])).await;
    let (next, mut client) = leading().await;
    next.on("INSERT", insert());
    for sql in ["INSERT", "COMMIT", "ROLLBACK TO a"] {
        let baton = begun["baton"].as_str().unwrap();
        let late = pipeline(&mut client, Some(baton), json!([execute(sql)])).await;
        assert_expired(&late, baton);
    }
    let batch =
        json!({ "type": "batch", "batch": { "steps": [{ "stmt": { "sql": "ROLLBACK" } }] } });
    let requests = json!([batch, execute("INSERT")]);
    let ended = pipeline(&mut client, begun["baton"].as_str(), requests).await;
    assert_eq!(ended["results"][1]["type"], "ok");
    assert_eq!(next.ran(), ["BEGIN", "ROLLBACK", "INSERT"]);
    drop(node);
}

/// A client that rolls back after a failed commit would report only the second error.
#[tokio::test]
async fn a_rollback_succeeds_after_a_failed_commit() {
    let (node, mut client) = leading().await;
    let full = Outcome {
        failure: Some((ErrorCode::FULL, "transaction too large")),
        rolls_back: true,
        ..Outcome::default()
    };
    node.on("COMMIT", full);
    let requests = ["BEGIN", "COMMIT", "ROLLBACK", "ROLLBACK"].map(execute);
    let answer = pipeline(&mut client, None, json!(requests)).await;
    let kinds = [0, 1, 2, 3].map(|nth| &answer["results"][nth]["type"]);
    assert_eq!(kinds, ["ok", "error", "ok", "error"]);
}

/// A `BEGIN READONLY` transaction cannot write. Later transactions can.
#[tokio::test]
async fn transactions_that_only_read() {
    let (node, mut client) = leading().await;
    node.on("SELECT", select());
    node.on("INSERT", insert());
    let requests = ["BEGIN READONLY", "SELECT", "INSERT", "COMMIT", "INSERT"].map(execute);
    let answer = pipeline(&mut client, None, json!(requests)).await;
    let kinds = answer["results"].as_array().unwrap().iter();
    let kinds: Vec<_> = kinds
        .map(|result| result["type"].as_str().unwrap())
        .collect();
    assert_eq!(kinds, ["ok", "ok", "error", "ok", "ok"]);
    assert_eq!(answer["results"][2]["error"]["code"], "SQLITE_READONLY");
}

/// New streams beyond the limit are rejected, while open ones keep working. Shutdown closes all streams.
#[tokio::test]
async fn too_many_streams() {
    let node = Mock::new(1, Leader::Here);
    let limits = Limits {
        streams: 1,
        ..Limits::default()
    };
    let options = Options {
        limits,
        ..Options::default()
    };
    let server = Arc::new(Server::new(Arc::clone(&node), options));
    let mut client = Client::of(&server).await;
    let begun = pipeline(&mut client, None, json!([execute("BEGIN")])).await;
    assert_eq!(
        client
            .ask("POST /v2/pipeline", r#"{"requests":[]}"#)
            .await
            .status,
        503
    );
    pipeline(&mut client, begun["baton"].as_str(), json!([])).await;
    drop(client);
    server.end().await;
    assert_eq!(node.ran(), ["BEGIN", "rolled back"]);
}

fn transaction() -> Json {
    let step =
        |sql: &str, condition: Json| json!({ "stmt": { "sql": sql }, "condition": condition });
    let ok = |step: usize| json!({ "type": "ok", "step": step });
    json!({ "steps": [
        step("BEGIN", Json::Null),
        step("INSERT", ok(0)),
        step("broken", ok(1)),
        step("COMMIT", ok(2)),
        step("ROLLBACK", json!({ "type": "not", "cond": ok(3) })),
        step("never", json!({ "type": "or", "conds": [
            { "type": "error", "step": 3 },
            { "type": "and", "conds": [ok(4), { "type": "not", "cond": { "type": "is_autocommit" } }] },
        ] })),
    ] })
}

/// In a batch, a skipped step counts as neither a success nor an error.
#[tokio::test]
async fn batches() {
    let (node, mut client) = leading().await;
    node.on("INSERT", insert());
    let batch = json!({ "type": "batch", "batch": transaction() });
    let answer = pipeline(&mut client, None, json!([batch, close()])).await;
    assert_eq!(node.ran(), ["BEGIN", "INSERT", "broken", "ROLLBACK"]);
    let result = &answer["results"][0]["response"]["result"];
    let kinds = |field: &str| {
        let items = result[field].as_array().unwrap().iter();
        items.map(Json::is_null).collect::<Vec<_>>()
    };
    assert_eq!(
        kinds("step_results"),
        [false, false, true, true, false, true]
    );
    assert_eq!(kinds("step_errors"), [true, true, false, true, true, true]);
    let later = json!({ "steps": [{ "stmt": { "sql": "INSERT" }, "condition": { "type": "ok", "step": 0 } }] });
    let later = json!({ "requests": [{ "type": "batch", "batch": later }] }).to_string();
    assert_eq!(client.ask("POST /v2/pipeline", later).await.status, 400);
    assert!(node.ran().is_empty());
}

/// A cursor returns one line per event, and its stream remains usable.
#[tokio::test]
async fn cursors() {
    let (node, mut client) = leading().await;
    node.on("INSERT", insert());
    node.on("SELECT", select());
    let answer = client
        .ask(
            "POST /v3/cursor",
            json!({ "batch": transaction() }).to_string(),
        )
        .await;
    assert_eq!(answer.header("content-type"), "text/plain");
    let lines: Vec<Json> = answer
        .text()
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    let kinds: Vec<_> = lines
        .iter()
        .skip(1)
        .map(|line| (line["type"].as_str().unwrap(), line["step"].as_u64()))
        .collect();
    assert_eq!(
        kinds,
        [
            ("step_begin", Some(0)),
            ("step_end", None),
            ("step_begin", Some(1)),
            ("step_end", None),
            ("step_begin", Some(2)),
            ("step_error", Some(2)),
            ("step_begin", Some(4)),
            ("step_end", None),
        ]
    );
    assert_eq!(
        lines[4],
        json!({ "type": "step_end", "affected_row_count": 1, "last_insert_rowid": "7" })
    );
    let baton = lines[0]["baton"].as_str().unwrap();
    let body = json!({ "baton": baton, "batch": { "steps": [{ "stmt": { "sql": "SELECT" } }] } });
    let answer = client.ask("POST /v3/cursor", body.to_string()).await;
    let rows = answer
        .text()
        .lines()
        .filter(|line| line.starts_with(r#"{"type":"row","row":[{"#));
    assert_eq!(rows.count(), 3);
}

/// A large result is streamed completely. One that fails midway is aborted, so that it cannot be mistaken for complete.
#[tokio::test]
async fn large_results() {
    let (node, mut client) = leading().await;
    let mut rows = vec![vec![Value::Text("y".repeat(1000))]; 500];
    let columns = vec![("x", None)];
    node.on(
        "SELECT",
        Outcome {
            columns: columns.clone(),
            rows: rows.clone(),
            ..Outcome::default()
        },
    );
    let answer = pipeline(&mut client, None, json!([execute("SELECT"), close()])).await;
    assert_eq!(
        answer["results"][0]["response"]["result"]["rows"]
            .as_array()
            .unwrap()
            .len(),
        500
    );
    rows.push(vec![Value::Float(f64::INFINITY)]);
    node.on(
        "SELECT",
        Outcome {
            columns,
            rows,
            ..Outcome::default()
        },
    );
    let body = json!({ "requests": [execute("SELECT")] }).to_string();
    assert!(client.is_broken_off("/v2/pipeline", body).await);
}

/// Scripts, stored SQL and describe.
#[tokio::test]
async fn other_requests() {
    let (node, mut client) = leading().await;
    node.on("INSERT", insert());
    node.on("SELECT :a, ?", select());
    let requests = json!([
        { "type": "sequence", "sql": "INSERT; broken; INSERT" },
        { "type": "store_sql", "sql_id": 3, "sql": "SELECT :a, ?" },
        { "type": "describe", "sql_id": 3 },
        { "type": "store_sql", "sql_id": 4, "sql": "x".repeat(5001) },
        { "type": "close_sql", "sql_id": 3 },
        { "type": "close_sql", "sql_id": 3 },
    ]);
    let answer = pipeline(&mut client, None, requests).await;
    assert_eq!(node.ran(), ["INSERT", "broken"]);
    assert_eq!(answer["results"][0]["type"], "error");
    assert_eq!(
        answer["results"][2]["response"]["result"],
        json!({
            "params": [{ "name": ":a" }, { "name": null }],
            "cols": [{ "name": "id", "decltype": "INTEGER" }, { "name": "x", "decltype": null }],
            "is_explain": false,
            "is_readonly": true,
        })
    );
    assert_eq!(answer["results"][3]["error"]["code"], "SQL_STORE_TOO_LARGE");
    let missing = json!([{ "type": "execute", "stmt": { "sql_id": 3 } }]);
    let missing = json!({ "baton": answer["baton"], "requests": missing }).to_string();
    assert_eq!(client.ask("POST /v2/pipeline", missing).await.status, 400);
    node.idle().await;
}

/// Version 1 has no streams and reports errors through the status.
#[tokio::test]
async fn first_version() {
    let (node, mut client) = leading().await;
    node.on("INSERT", insert());
    let answer = client
        .post("/v1/execute", r#"{"stmt":{"sql":"INSERT"}}"#)
        .await;
    assert_eq!(
        answer,
        r#"{"result":{"cols":[],"rows":[],"affected_row_count":1,"last_insert_rowid":"7"}}"#
    );
    let answer = client
        .post("/v1/batch", &json!({ "batch": transaction() }).to_string())
        .await;
    assert!(
        answer.starts_with(r#"{"result":{"step_results":["#),
        "{answer}"
    );
    let answer = client
        .ask("POST /v1/execute", r#"{"stmt":{"sql":"broken"}}"#)
        .await;
    assert_eq!(answer.status, 500);
    assert!(answer.text().contains(r#""code":"SQLITE_UNKNOWN""#));
}

/// Version probes, database selection and malformed requests.
#[tokio::test]
async fn versions_databases_and_mistakes() {
    let (node, mut client) = leading().await;
    for (path, status) in [
        ("/v1", 200),
        ("/v2", 200),
        ("/v3", 200),
        ("/v3-protobuf", 404),
        ("/v2/pipeline", 405),
    ] {
        assert_eq!(
            client.ask(&format!("GET {path}"), "").await.status,
            status,
            "{path}"
        );
    }
    for head in [
        "POST /shop/v2/pipeline",
        "POST /v2/pipeline\nx-namespace: shop",
        "POST /dev/shop/v3/pipeline",
    ] {
        client.ask(head, r#"{"requests":[{"type":"close"}]}"#).await;
        assert_eq!(node.ran(), ["open shop Newest"], "{head}");
    }
    for body in [
        "",
        "[",
        "{}",
        r#"{"requests":[{"type":"x"}]}"#,
        r#"{"requests":[{"type":"execute","stmt":{}}]}"#,
        r#"{"requests":[{"type":"execute","stmt":{"sql":"x","args":[{"type":"integer","value":"x"}]}}]}"#,
        r#"{"requests":[{"type":"close"},{"type":"close"}]}"#,
        r#"{"baton":"","requests":[]}"#,
    ] {
        assert_eq!(
            client.ask("POST /v2/pipeline", body).await.status,
            400,
            "{body}"
        );
    }
    let deep = format!(
        r#"{{"batch":{{"steps":[{{"condition":{}"#,
        r#"{"type":"not","cond":"#.repeat(50_000)
    );
    assert_eq!(client.ask("POST /v3/cursor", deep).await.status, 400);
    node.idle().await;
}

/// Only version 3 defines the duration of a statement.
#[tokio::test(start_paused = true)]
async fn durations() {
    let (node, mut client) = leading().await;
    node.on("SELECT", Outcome::default());
    let body = r#"{"requests":[{"type":"execute","stmt":{"sql":"SELECT"}}]}"#;
    for (path, has_duration) in [("/v2/pipeline", false), ("/v3/pipeline", true)] {
        let answer = client.post(path, body).await;
        assert_eq!(
            answer.contains(r#","query_duration_ms":0.000}"#),
            has_duration,
            "{answer}"
        );
    }
}
