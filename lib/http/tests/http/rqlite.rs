//! rqlite's API, with requests as its clients send them.

use ferrolite_http::Leader;
use ferrolite_wire::{ErrorCode, Value};
use hyper::StatusCode;

use crate::client::{leading, server};
use crate::mock::{Mock, Outcome};

fn insert() -> Outcome {
    Outcome {
        writes: true,
        changes: 1,
        last_rowid: 2,
        ..Outcome::default()
    }
}

fn select() -> Outcome {
    Outcome {
        columns: vec![
            ("id", Some("INTEGER")),
            ("name", Some("VARCHAR(30)")),
            ("n", None),
        ],
        rows: vec![
            vec![
                Value::Integer(1),
                Value::Text("fiona".into()),
                Value::Float(2.5),
            ],
            vec![Value::Integer(2), Value::Null, Value::Integer(3)],
        ],
        ..Outcome::default()
    }
}

/// Writes report their counts. Zeros are omitted, as rqlite clients expect.
#[tokio::test]
async fn execute() {
    let (node, mut client) = leading().await;
    node.on("INSERT 1", insert());
    node.on(
        "CREATE",
        Outcome {
            writes: true,
            ..Outcome::default()
        },
    );
    let answer = client.post("/db/execute", r#"["CREATE"]"#).await;
    assert_eq!(answer, r#"{"results":[{}]}"#);
    let answer = client
        .post("/db/execute?associative", r#"["INSERT 1"]"#)
        .await;
    assert_eq!(
        answer,
        r#"{"results":[{"last_insert_id":2,"rows_affected":1,"rows":null}]}"#
    );
    let answer = client
        .ask("POST /db/execute\nContent-Type: text/plain", "INSERT 1")
        .await;
    assert_eq!(
        answer.text(),
        r#"{"results":[{"last_insert_id":2,"rows_affected":1}]}"#
    );
    assert_eq!(
        answer.header("content-type"),
        "application/json; charset=utf-8"
    );
    assert!(answer.header("x-rqlite-version").starts_with("v10"));
    assert_eq!(answer.header("x-rqlite-served-by"), "http://h1:4001");
}

/// Results have column names and types. An undeclared type is taken from the first row.
#[tokio::test]
async fn query() {
    let (node, mut client) = leading().await;
    node.on("SELECT", select());
    node.on(
        "SELECT none",
        Outcome {
            rows: Vec::new(),
            ..select()
        },
    );
    let rows = r#"{"results":[{"columns":["id","name","n"],"types":["integer","varchar(30)","real"],"values":[[1,"fiona",2.5],[2,null,3]]}]}"#;
    assert_eq!(client.ask("GET /db/query?q=SELECT", "").await.text(), rows);
    assert_eq!(client.post("/db/query", r#"["SELECT"]"#).await, rows);
    assert_eq!(client.post("/db/request", r#"["SELECT"]"#).await, rows);
    assert_eq!(
        client.post("/db/query?associative", r#"["SELECT"]"#).await,
        r#"{"results":[{"types":{"id":"integer","n":"real","name":"varchar(30)"},"rows":[{"id":1,"n":2.5,"name":"fiona"},{"id":2,"n":3,"name":null}]}]}"#
    );
    assert_eq!(
        client
            .post("/db/query?qualify_columns", r#"["SELECT none"]"#)
            .await,
        r#"{"results":[{"columns":["t.id","t.name","n"],"types":["integer","varchar(30)",""]}]}"#
    );
    let answer = client
        .post("/db/query?associative", r#"["SELECT none"]"#)
        .await;
    assert!(answer.ends_with(r#""rows":[]}]}"#), "{answer}");
}

/// A failed statement gets an error result, and the others still run.
#[tokio::test]
async fn errors_stand_in_their_place() {
    let (node, mut client) = leading().await;
    let failure = Some((ErrorCode::CONSTRAINT, "UNIQUE constraint failed: foo.id"));
    node.on("INSERT 1", insert());
    node.on(
        "SELECT bad",
        Outcome {
            failure,
            ..Outcome::default()
        },
    );
    assert_eq!(
        client
            .post("/db/execute", r#"["SELECT bad","","INSERT 1"]"#)
            .await,
        r#"{"results":[{"error":"UNIQUE constraint failed: foo.id"},{"last_insert_id":2,"rows_affected":1}]}"#
    );
    assert_eq!(
        client.post("/db/query", r#"["INSERT 1"]"#).await,
        r#"{"results":[{"error":"attempt to change database via query operation"}]}"#
    );
    assert_eq!(
        client
            .post("/db/execute", r#"["PRAGMA journal_mode=DELETE"]"#)
            .await,
        r#"{"results":[{"error":"disallowed pragma"}],"error":"disallowed pragma"}"#
    );
}

/// `transaction` is atomic, and its results end at the first error.
#[tokio::test]
async fn transactions() {
    let (node, mut client) = leading().await;
    node.on("INSERT 1", insert());
    client
        .post("/db/execute?transaction", r#"["INSERT 1"]"#)
        .await;
    assert_eq!(node.ran(), ["BEGIN IMMEDIATE", "INSERT 1", "COMMIT"]);
    let answer = client
        .post("/db/execute?transaction", r#"["INSERT 1","x","INSERT 1"]"#)
        .await;
    assert!(
        answer.ends_with(r#"{"error":"near \"x\": syntax error"}]}"#),
        "{answer}"
    );
    assert_eq!(node.ran(), ["BEGIN IMMEDIATE", "INSERT 1", "x", "ROLLBACK"]);
}

/// The writes of one request wait for the quorum once. If they cannot share a transaction, they run separately.
#[tokio::test]
async fn writes_that_come_together() {
    let (node, mut client) = leading().await;
    node.on("INSERT 1", insert());
    let batch = r#"["INSERT 1","INSERT x","INSERT 1"]"#;
    let answer = client.post("/db/execute", batch).await;
    assert_eq!(answer.matches("last_insert_id").count(), 2);
    assert_eq!(
        node.ran(),
        [
            "BEGIN IMMEDIATE",
            "INSERT 1",
            "INSERT x",
            "INSERT 1",
            "COMMIT"
        ]
    );
    let failure = Some((ErrorCode::CONSTRAINT, "FOREIGN KEY constraint failed"));
    node.on(
        "COMMIT",
        Outcome {
            failure,
            ..Outcome::default()
        },
    );
    assert_eq!(client.post("/db/execute", batch).await, answer);
    let alone = ["INSERT 1", "INSERT x", "INSERT 1"];
    assert!(node.ran().ends_with(&alone.map(str::to_owned)));
    let failure = Some((ErrorCode::BUSY, "database is locked"));
    let busy = Outcome {
        failure,
        ..Outcome::default()
    };
    node.on("BEGIN IMMEDIATE", busy);
    let answer = client.post("/db/execute", batch).await;
    let locked = r#"{"error":"database is locked"}"#;
    assert_eq!(
        answer,
        format!(r#"{{"results":[{locked},{locked},{locked}],"error":"database is locked"}}"#)
    );
    assert_eq!(node.ran(), ["BEGIN IMMEDIATE"]);
}

/// Positional and named parameters. In a script, each statement consumes its own.
#[tokio::test]
async fn parameters() {
    let (node, mut client) = leading().await;
    node.on("INSERT ?", insert());
    node.on("INSERT :a $b", insert());
    client
        .post("/db/execute", r#"[["INSERT ?; INSERT ?", 1, "x"]]"#)
        .await;
    assert_eq!(node.ran(), ["INSERT ? Integer(1)", r#"INSERT ? Text("x")"#]);
    client
        .post("/db/execute", r#"[["INSERT :a $b", {"b": 1, "a": null}]]"#)
        .await;
    assert_eq!(node.ran(), ["INSERT :a $b Null Integer(1)"]);
}

/// A timeout interrupts only the statement that exceeds it.
#[tokio::test]
async fn statements_that_take_too_long() {
    let (node, mut client) = leading().await;
    node.on("SELECT", select());
    node.on(
        "endless",
        Outcome {
            endless: true,
            ..Outcome::default()
        },
    );
    let answer = client
        .post("/db/query?db_timeout=1ms", r#"["endless"]"#)
        .await;
    assert_eq!(answer, r#"{"results":[{"error":"query timeout"}]}"#);
    let answer = client
        .post("/db/execute?db_timeout=1ms", r#"["endless","SELECT"]"#)
        .await;
    assert_eq!(answer, r#"{"results":[{"error":"execute timeout"},{}]}"#);
    node.ran();
    client
        .post("/db/execute?db_timeout=2s&transaction", r#"["SELECT"]"#)
        .await;
    // The wait for the write lock counts too.
    assert_eq!(
        node.ran()[..2],
        ["PRAGMA busy_timeout = 2000", "BEGIN IMMEDIATE"]
    );
}

/// Optional top-level fields appear in rqlite's order.
#[tokio::test]
async fn times_indexes_and_indentation() {
    let (node, mut client) = leading().await;
    node.on("INSERT 1", insert());
    let answer = client
        .post("/db/execute?timings&raft_index", r#"["INSERT 1"]"#)
        .await;
    let [result, top, index] = answer.split("\"time\":").collect::<Vec<_>>()[..] else {
        panic!("{answer}");
    };
    assert!(
        result.ends_with("\"rows_affected\":1,") && top.ends_with("}],"),
        "{answer}"
    );
    assert!(index.ends_with(",\"raft_index\":8}"), "{answer}");
    let answer = client
        .post("/db/execute?pretty=false", r#"["INSERT 1"]"#)
        .await;
    assert!(
        answer.starts_with("{\n    \"results\": [\n        {\n"),
        "{answer}"
    );
}

/// Database selection and consistency levels.
#[tokio::test]
async fn databases_and_levels() {
    let (node, mut client) = leading().await;
    node.on("SELECT", select());
    for (path, opened) in [
        ("/shop/db/query?level=weak", "open shop Newest"),
        ("/db/query?level=NONE", "open default Any"),
        (
            "/db/query?level=none&freshness=1s&freshness_strict",
            "open default Within(1s)",
        ),
    ] {
        client.post(path, r#"["SELECT"]"#).await;
        assert_eq!(node.ran()[0], opened, "{path}");
    }
    let answer = client
        .ask("POST /db/query?level=none&freshness_strict", "[\"SELECT\"]")
        .await;
    assert_eq!(answer.status, StatusCode::BAD_REQUEST);
}

/// A malformed request gets a short, accurate error, and the connection stays open.
#[tokio::test]
async fn bad_requests() {
    let (_node, mut client) = leading().await;
    for (head, body, status, text) in [
        ("POST /db/execute", "[", 400, "invalid JSON body\n"),
        ("POST /db/execute", "{}", 400, "invalid request\n"),
        ("POST /db/execute", "[]", 400, "no statements\n"),
        ("GET /db/query?q=", "", 400, "query parameter not set\n"),
        ("GET /db/query", "", 400, "query parameter not set\n"),
        (
            "POST /db/execute?db_timeout=5",
            "[\"x\"]",
            400,
            "db_timeout is not a valid duration\n",
        ),
        ("GET /db/execute", "", 405, ""),
        ("GET /nothing", "", 404, ""),
        ("OPTIONS /nothing", "", 200, ""),
    ] {
        let answer = client.ask(head, body).await;
        assert_eq!(
            (answer.status.as_u16(), answer.text()),
            (status, text),
            "{head}"
        );
    }
}

/// Membership and status endpoints, as rqlite's tools use them.
#[tokio::test]
async fn the_cluster() {
    let (node, mut client) = leading().await;
    let json = |text: &str| serde_json::from_str::<serde_json::Value>(text).unwrap();
    let nodes = json(client.ask("GET /nodes", "").await.text());
    assert_eq!(nodes["1"]["api_addr"], "http://h1:4001");
    assert!(nodes["2"].is_null());
    let nodes = json(client.ask("GET /nodes?ver=2&nonvoters", "").await.text());
    assert_eq!(nodes["nodes"][1]["reachable"], false);
    assert_eq!(nodes["nodes"][1]["error"], "connection refused");
    let other = Mock::new(2, Leader::At(1));
    node.peers.lock().insert(2, server(&other));
    let nodes = json(client.ask("GET /nodes?nonvoters", "").await.text());
    assert_eq!(nodes["2"]["api_addr"], "http://h2:4001");
    assert_eq!(json(client.ask("GET /leader", "").await.text())["id"], "1");
    let status = json(client.ask("GET /status", "").await.text());
    assert_eq!(status["store"]["nodes"][1]["suffrage"], "Nonvoter");
    assert_eq!(status["http"]["bind_addr"], "h1:4001");
    assert_eq!(
        client
            .ask("GET /status?key=store.raft.state", "")
            .await
            .text(),
        "\"Leader\""
    );
    assert_eq!(client.ask("GET /status?key=store.x", "").await.text(), "{}");

    assert_eq!(
        client.ask("DELETE /remove", r#"{"id":"2"}"#).await.status,
        200
    );
    assert_eq!(
        client
            .ask("DELETE /remove", r#"{"id":"2","x":1}"#)
            .await
            .status,
        400
    );
    let json = "POST /leader?wait\nContent-Type: application/json";
    assert_eq!(client.ask(json, r#"{"id":"2"}"#).await.status, 200);
    assert_eq!(node.ran(), ["remove 2", "transfer Some(2)"]);
}
