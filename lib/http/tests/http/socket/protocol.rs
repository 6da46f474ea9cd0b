//! The handshake, requests and authentication.

use ferrolite_http::Rights;

use super::*;

#[tokio::test(start_paused = true)]
async fn handshakes() {
    let leader = node(1, Leader::Here);
    let server = server(&leader);
    for (header, expected) in [
        (
            ("sec-websocket-protocol", "hrana3-protobuf, hrana1, hrana3"),
            Ok("hrana3"),
        ),
        (("sec-websocket-protocol", "hrana2,hrana1"), Ok("hrana2")),
        (("sec-websocket-protocol", "hrana3-protobuf"), Err(400)),
        (("sec-websocket-version", "8"), Err(400)),
        (("origin", "http://h1:4001"), Ok("")),
        (("origin", "http://other.example"), Err(403)),
        (("origin", "null"), Err(403)),
    ] {
        let connected = Socket::connect(&server, "ws://h1:4001", &[header]).await;
        assert_eq!(
            connected.map(|(_, name)| name),
            expected.map(str::to_owned),
            "{header:?}"
        );
    }
    assert_eq!(
        Socket::connect(&server, "ws://h1/a/b", &[]).await.err(),
        Some(404)
    );
    for path in ["a%20b", "a%20b/", "dev/a%20b?x"] {
        Socket::at(&server, &format!("ws://h1/{path}"))
            .await
            .run("SELECT")
            .await;
        assert_eq!(leader.ran(), ["open a b Newest", "SELECT"]);
    }
}

/// Requests work alike on the leader and on a follower, and errors leave the transaction open.
#[tokio::test(start_paused = true)]
async fn requests() {
    let (leader, follower) = pair();
    for node in [&leader, &follower] {
        let mut socket = Socket::of(&server(node)).await;
        socket
            .ok(json!({"type": "sequence", "stream_id": 1, "sql": "; /* none */"}))
            .await;
        socket
            .ok(json!({"type": "store_sql", "sql_id": 3, "sql": "INSERT ?, ?, ?, ?, ?"}))
            .await;
        socket.run("BEGIN").await;
        let args = json!([{"type": "null"}, {"type": "integer", "value": "-9223372036854775808"},
            {"type": "float", "value": 0.1}, {"type": "text", "value": "ä"}, {"type": "blob", "base64": "aGk="}]);
        let batch = json!({"type": "batch", "stream_id": 1, "batch": {"steps": [
            {"stmt": {"sql_id": 3, "args": args}},
            {"stmt": {"sql": "ROLLBACK"}, "condition": {"type": "error", "step": 0}}]}});
        socket.ok(batch.clone()).await;
        let insert = r#"INSERT ?, ?, ?, ?, ? Null Integer(-9223372036854775808) Float(0.1) Text("ä") Blob(b"hi")"#;
        assert_eq!(leader.ran(), ["BEGIN", insert]);
        let described = socket
            .ok(json!({"type": "describe", "stream_id": 1, "sql_id": 3}))
            .await;
        assert_eq!(described["result"]["is_readonly"], false);
        socket.ok(json!({"type": "close_sql", "sql_id": 3})).await;
        assert_eq!(socket.error(batch).await, "REQUEST_INVALID");
        assert_eq!(socket.error(execute(1, "wrong")).await, "SQLITE_UNKNOWN");
        assert_eq!(socket.error(execute(2, "SELECT")).await, "STREAM_NOT_OPEN");
        assert_eq!(
            socket.run("SELECT many").await["rows"][MANY - 1][0]["value"],
            "ä".repeat(5000)
        );
        let state = socket
            .ok(json!({"type": "get_autocommit", "stream_id": 1}))
            .await;
        assert_eq!(state["is_autocommit"], false);
        socket
            .ok(json!({"type": "close_stream", "stream_id": 1}))
            .await;
        assert_eq!(leader.ran(), ["wrong", "SELECT many", "rolled back"]);
        socket.0.close(None).await.unwrap();
        assert_eq!(socket.next().await, Err(1005));
    }
}

#[tokio::test(start_paused = true)]
async fn streams_are_concurrent_and_ordered() {
    let mut socket = Socket::of(&server(&node(1, Leader::Here))).await;
    socket.send(100, execute(1, "UPDATE forever")).await;
    socket.send(101, execute(1, "SELECT")).await;
    socket
        .ok(json!({"type": "open_stream", "stream_id": 2}))
        .await;
    for id in 0..100 {
        socket.send(id, execute(2, "SELECT")).await;
    }
    for id in 0..100 {
        assert_eq!(socket.next().await.unwrap()["request_id"], id);
    }
}

/// A statement that fails after its first rows have left the leader reports its own error, and keeps the transaction.
#[tokio::test(start_paused = true)]
async fn late_errors() {
    use ferrolite_wire::Value::{Float, Text};
    let (leader, follower) = pair();
    let rows = vec![vec![Text("ä\0".repeat(20_000))], vec![Float(f64::INFINITY)]];
    leader.on(
        "SELECT late",
        Outcome {
            columns: vec![("a", None)],
            rows,
            ..Outcome::default()
        },
    );
    let mut socket = Socket::of(&server(&follower)).await;
    socket.run("BEGIN").await;
    assert_eq!(
        socket.error(execute(1, "SELECT late")).await,
        "SQLITE_MISMATCH"
    );
    let steps = ["SELECT late", "SELECT", "SELECT late"].map(|sql| json!({"stmt": {"sql": sql}}));
    let batch = socket
        .ok(json!({"type": "batch", "stream_id": 1, "batch": {"steps": steps}}))
        .await;
    assert_eq!(
        batch["result"]["step_results"],
        json!([null, socket.run("SELECT").await, null])
    );
    socket.run("COMMIT").await;
}

/// A cursor returns every entry, and closing one early keeps the transaction.
#[tokio::test(start_paused = true)]
async fn cursors() {
    let (leader, follower) = pair();
    let mut socket = Socket::of(&server(&follower)).await;
    let close = json!({"type": "close_cursor", "cursor_id": 7});
    socket.ok(open_cursor("SELECT many")).await;
    assert_eq!(socket.error(execute(1, "SELECT")).await, "CURSOR_OPEN");
    let mut types = Vec::new();
    loop {
        let fetched = socket.ok(fetch_cursor()).await;
        let entries = fetched["entries"].as_array().unwrap();
        assert!(entries.len() <= 9);
        types.extend(entries.iter().map(|entry| entry["type"].clone()));
        if fetched["done"] == true {
            break;
        }
    }
    assert_eq!(
        types,
        [&["step_begin"][..], &["row"; MANY], &["step_end"]].concat()
    );
    socket.ok(close.clone()).await;
    assert_eq!(socket.error(fetch_cursor()).await, "CURSOR_NOT_OPEN");
    for sql in ["SELECT many", "BEGIN", "SELECT many"] {
        socket.ok(open_cursor(sql)).await;
        socket.ok(close.clone()).await;
    }
    socket.run("COMMIT").await;

    let rows = vec![vec![ferrolite_wire::Value::Float(f64::INFINITY)]];
    leader.on(
        "SELECT 9e999",
        Outcome {
            columns: vec![("a", None)],
            rows,
            ..Outcome::default()
        },
    );
    socket.ok(open_cursor("SELECT 9e999")).await;
    assert_eq!(
        socket.ok(fetch_cursor()).await["entries"][1]["type"],
        "step_error"
    );
}

#[tokio::test(start_paused = true)]
async fn violations_close_the_socket() {
    let server = server(&node(1, Leader::Here));
    let reopen = json!({"type": "request", "request_id": 1, "request": {"type": "open_stream", "stream_id": 1}});
    for (message, code) in [
        (Message::text("{"), 1007),
        (
            Message::text(json!({"type": "ä".repeat(200)}).to_string()),
            1007,
        ),
        (Message::binary(vec![1]), 1003),
        (Message::text(reopen.to_string()), 1002),
    ] {
        let mut socket = Socket::of(&server).await;
        socket.0.send(message).await.unwrap();
        assert_eq!(socket.next().await, Err(code));
    }
    let (mut socket, _) = Socket::connect(&server, "ws://h1", &[]).await.unwrap();
    socket.send(1, execute(1, "SELECT")).await;
    assert_eq!(socket.next().await, Err(1002), "no hello");
    let (mut socket, _) = Socket::connect(&server, "ws://h1", &[]).await.unwrap();
    socket.hello(None).await;
    socket.send(1, fetch_cursor()).await;
    assert_eq!(socket.next().await, Err(1002), "not in version 1");
}

/// A refreshed token keeps a transaction, which a client with other rights cannot commit.
#[tokio::test(start_paused = true)]
async fn authentication() {
    let (leader, follower) = pair();
    let read = Rights {
        read: true,
        ..Rights::default()
    };
    for node in [&leader, &follower] {
        let users = [
            ("app", Rights::ALL),
            ("fresh", Rights::ALL),
            ("guest", read),
        ];
        node.users
            .lock()
            .extend(users.map(|(name, rights)| (format!("{name}@default"), rights)));
    }
    let server = server(&follower);
    for token in [None, Some("wrong"), Some("app\r\nx: y")] {
        let mut socket = Socket::of(&server).await;
        assert_eq!(socket.hello(token).await, "hello_error");
        assert_eq!(socket.next().await, Err(1008));
    }
    let (mut socket, _) = Socket::connect(&server, "ws://h1", &[("authorization", "Bearer app")])
        .await
        .unwrap();
    assert_eq!(socket.hello(None).await, "hello_ok");

    let mut socket = Socket::of(&server).await;
    socket.run("BEGIN").await;
    socket.hello(Some("fresh")).await;
    socket.run("COMMIT").await;
    follower.users.lock().remove("app@default");
    socket.run("BEGIN").await;
    socket.hello(Some("guest")).await;
    assert_eq!(socket.error(execute(1, "COMMIT")).await, "STREAM_EXPIRED");
    socket.run("ROLLBACK").await;
    assert_eq!(socket.error(execute(1, "INSERT")).await, "SQLITE_READONLY");
    follower.users.lock().remove("guest@default");
    assert_eq!(socket.error(execute(1, "SELECT")).await, "SQLITE_AUTH");
}

#[tokio::test(start_paused = true)]
async fn an_undecodable_value_fails_only_its_request() {
    let server = server(&node(1, Leader::Here));
    let mut socket = Socket::of(&server).await;
    for statement in [
        r#"{"sql": "SELECT '\ud83d'"}"#,
        r#"{"sql": "SELECT ?", "args": [{"type": "text", "value": "\ude00a"}]}"#,
        r#"{"sql": "SELECT ?", "args": [{"type": "float", "value": 1e999}]}"#,
    ] {
        let request = format!(r#"{{"type": "execute", "stream_id": 1, "stmt": {statement}}}"#);
        let message = format!(r#"{{"type": "request", "request": {request}, "request_id": 77}}"#);
        socket.0.send(Message::text(message)).await.unwrap();
        let response = socket.next().await.unwrap();
        assert_eq!(response["type"], "response_error");
        assert_eq!(response["request_id"], 77);
        socket
            .ok(json!({"type": "get_autocommit", "stream_id": 1}))
            .await;
    }
}
