//! Graceful shutdown.

use std::pin::pin;
use std::sync::Arc;

use ferrolite_http::{Leader, Server};
use futures_util::FutureExt;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};

use crate::client::{Client, server};
use crate::mock::{Mock, Outcome, connect};

const INSERT: &str = r#"["INSERT"]"#;
const PROBE: &str = "GET /livez HTTP/1.1\r\nHost: h\r\n\r\n";

/// A connection on which the server has begun to answer `request`.
async fn admitted(server: &Arc<Server<Mock>>, request: &str) -> DuplexStream {
    let mut stream = connect(server);
    stream.write_all(request.as_bytes()).await.unwrap();
    stream.read_u8().await.unwrap();
    stream
}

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
    let _served = admitted(&server, PROBE).await;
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
    let mut early = admitted(&server, PROBE).await;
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

#[tokio::test]
async fn an_upload_that_outlasts_the_end_is_not_queued() {
    let server = server(&Mock::new(1, Leader::Here));
    let head = format!(
        "POST /db/execute?queue HTTP/1.1\r\nHost: h\r\nExpect: 100-continue\r\nContent-Length: {}\r\n\r\n",
        INSERT.len()
    );
    let mut upload = admitted(&server, &head).await;
    assert!(server.end().now_or_never().is_none());
    server.close_queue();
    upload.write_all(INSERT.as_bytes()).await.unwrap();
    let mut response = String::new();
    upload.read_to_string(&mut response).await.unwrap();
    assert!(response.contains("HTTP/1.1 503"), "{response}");
    assert!(response.contains("x-ferrolite-undone: 1"), "{response}");
    assert_eq!(server.queued_requests(), 0);
}
