//! Graceful shutdown.

use std::pin::pin;

use ferrolite_http::Leader;
use futures_util::FutureExt;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::client::{Client, server};
use crate::mock::{Mock, Outcome, connect};

const INSERT: &str = r#"["INSERT"]"#;

fn insert() -> Outcome {
    Outcome {
        writes: true,
        ..Outcome::default()
    }
}

/// Shutdown finishes running requests, and closes idle connections.
#[tokio::test]
async fn graceful_end() {
    let node = Mock::new(1, Leader::Unknown);
    node.on("SELECT", Outcome::default());
    let server = server(&node);
    let mut busy = Client::of(&server).await;
    let _idle = Client::of(&server).await;
    let asked = tokio::spawn(async move { busy.ask("GET /db/query?q=SELECT", "").await });
    let mut stream = connect(&server);
    stream
        .write_all(b"GET /livez HTTP/1.1\r\nHost: h\r\n\r\n")
        .await
        .unwrap();
    stream.read_u8().await.unwrap();
    let ending = tokio::spawn(async move { server.end().await });
    tokio::task::yield_now().await;
    node.set_leader(Leader::Here);
    assert_eq!(asked.await.unwrap().status, 200);
    ending.await.unwrap();
}

/// In particular, no write is acknowledged after the queue has been drained.
#[tokio::test]
async fn late_requests_are_refused_and_safe_to_retry() {
    let node = Mock::new(1, Leader::Here);
    node.on("INSERT", insert());
    let server = server(&node);
    server.end().await;
    let pipeline = r#"{"requests":[{"type":"execute","stmt":{"sql":"INSERT"}}]}"#;
    for (head, body) in [
        ("POST /db/execute?queue", INSERT),
        ("POST /db/execute", INSERT),
        ("POST /v2/pipeline", pipeline),
        ("GET /readyz", ""),
        ("GET /\nConnection: upgrade\nUpgrade: websocket", ""),
    ] {
        let answer = Client::of(&server).await.ask(head, body).await;
        assert_eq!(answer.status, 503, "{head}");
        assert!(answer.text().contains("shutting down"), "{head}");
        assert_eq!(answer.header("x-ferrolite-undone"), "1", "{head}");
        assert_eq!(answer.header("connection"), "close", "{head}");
    }
    assert!(node.ran().is_empty());
}

#[tokio::test]
async fn a_late_event_source_is_told_to_reconnect() {
    let server = server(&Mock::new(1, Leader::Unknown));
    server.end().await;
    let head = "GET /db/changes\nAccept: text/event-stream";
    let answer = Client::of(&server).await.ask(head, "").await;
    assert_eq!(answer.status, 200);
    assert!(answer.text().starts_with("retry:"), "{}", answer.text());
}

#[tokio::test]
async fn late_connections_do_not_delay_the_end() {
    let server = server(&Mock::new(1, Leader::Unknown));
    let mut early = connect(&server);
    early
        .write_all(b"GET /livez HTTP/1.1\r\nHost: h\r\n\r\n")
        .await
        .unwrap();
    early.read_u8().await.unwrap();
    let mut ending = pin!(server.end());
    assert!(ending.as_mut().now_or_never().is_none());
    let mut late = Vec::new();
    for request in [
        "GET /db/query?q=SELECT HTTP/1.1\r\nHost: h\r\n\r\n",
        "GET /",
    ]
    .repeat(10)
    {
        let mut stream = connect(&server);
        stream.write_all(request.as_bytes()).await.unwrap();
        late.push(stream);
    }
    early.read_to_end(&mut Vec::new()).await.unwrap();
    tokio::task::yield_now().await;
    assert!(ending.now_or_never().is_some());
}
