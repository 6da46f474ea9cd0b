//! Resource limits and their enforcement.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ferrolite_http::{Leader, Limits, Options, Server, is_http};
use ferrolite_wire::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::client::{Client, leading, server};
use crate::mock::{Mock, Outcome, connect};

fn small() -> (Arc<Mock>, Arc<Server<Mock>>) {
    let node = Mock::new(1, Leader::Here);
    let limits = Limits {
        body_bytes: 10_000,
        all_bodies_bytes: 20_000,
        head: Duration::from_millis(20),
        patience: Duration::from_millis(20),
        ..Limits::default()
    };
    let options = Options {
        limits,
        allowed_origin: None,
    };
    let server = Arc::new(Server::new(Arc::clone(&node), options));
    (node, server)
}

/// An oversized body is rejected before it is read if it has a content length, and otherwise when it exceeds the limit.
#[tokio::test]
async fn endless_bodies() {
    let (_node, server) = small();
    let mut client = Client::of(&server).await;
    assert_eq!(
        client
            .ask("POST /db/execute", vec![b' '; 10_001])
            .await
            .status,
        413
    );
    let mut stream = connect(&server);
    let head = b"POST /db/execute HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n";
    stream.write_all(head).await.unwrap();
    let (mut answer, mut writer) = tokio::io::split(stream);
    let flood = tokio::spawn(async move {
        while writer.write_all(b"400\r\n").await.is_ok() {
            if writer.write_all(&[b' '; 0x400]).await.is_err()
                || writer.write_all(b"\r\n").await.is_err()
            {
                break;
            }
        }
    });
    let mut text = Vec::new();
    // The connection may be reset after the response, because the rest of the body is not read.
    let _ = answer.read_to_end(&mut text).await;
    assert!(
        text.starts_with(b"HTTP/1.1 413 "),
        "{}",
        String::from_utf8_lossy(&text)
    );
    flood.await.unwrap();
}

/// A slow sender times out, in the head or in the body.
#[tokio::test]
async fn slow_senders() {
    let (_node, server) = small();
    let mut stream = connect(&server);
    stream
        .write_all(b"POST /db/execute HTTP/1.1\r\nHost: h\r\nContent-Length: 9\r\n\r\n[")
        .await
        .unwrap();
    let mut text = String::new();
    stream.read_to_string(&mut text).await.unwrap();
    assert!(text.starts_with("HTTP/1.1 408 "), "{text}");
    let mut stream = connect(&server);
    stream.write_all(b"POST /db/ex").await.unwrap();
    let mut end = Vec::new();
    stream.read_to_end(&mut end).await.unwrap();
}

/// A client that does not read loses its connection and its session.
#[tokio::test]
async fn slow_readers() {
    let (node, server) = small();
    let rows = vec![vec![Value::Text("y".repeat(1000))]; 1000];
    let columns = vec![("x", None)];
    node.on(
        "SELECT",
        Outcome {
            columns,
            rows,
            ..Outcome::default()
        },
    );
    let mut stream = connect(&server);
    stream
        .write_all(b"GET /db/query?q=SELECT HTTP/1.1\r\nHost: h\r\n\r\n")
        .await
        .unwrap();
    stream.read_u8().await.unwrap();
    node.idle().await;
}

/// A disconnected client's work is cancelled.
#[tokio::test]
async fn clients_that_vanish() {
    let (node, _client) = leading().await;
    node.on(
        "endless",
        Outcome {
            endless: true,
            ..Outcome::default()
        },
    );
    let mut stream = connect(&server(&node));
    stream
        .write_all(b"GET /db/query?q=endless HTTP/1.1\r\nHost: h\r\n\r\n")
        .await
        .unwrap();
    while node.ran().is_empty() {
        tokio::task::yield_now().await;
    }
    drop(stream);
    node.idle().await;
}

/// Input that is not HTTP gets an error or a closed connection, and other clients are still served.
#[tokio::test]
async fn no_http() {
    let (_node, server) = small();
    for bytes in [
        &b"\x16\x03\x01\x02\x00\x01\x00\x01"[..],
        b"GET  / HTTP/9\r\n\r\n",
        &[b'A'; 200_000],
    ] {
        let stream = connect(&server);
        let (mut answer, mut writer) = tokio::io::split(stream);
        let write = tokio::spawn(async move {
            // The server may close the connection during the write.
            let _ = writer.write_all(bytes).await;
        });
        let mut text = Vec::new();
        let _ = answer.read_to_end(&mut text).await;
        assert!(
            text.is_empty() || text.starts_with(b"HTTP/1.1 4"),
            "{}",
            String::from_utf8_lossy(&text)
        );
        write.await.unwrap();
    }
    assert_eq!(
        Client::of(&server).await.ask("GET /livez", "").await.status,
        200
    );
}

/// Cross-origin pages are rejected. The node's own pages and non-browser clients are accepted.
#[tokio::test]
async fn other_origins() {
    let (node, mut client) = leading().await;
    node.on("SELECT", Outcome::default());
    for (origin, status) in [
        ("http://h1:4001", 200),
        ("http://evil.example", 403),
        ("null", 403),
    ] {
        let head = format!("POST /db/query\nContent-Type: text/plain\nOrigin: {origin}");
        let answer = client.ask(&head, "SELECT").await;
        assert_eq!(answer.status, status, "{origin}");
        assert_eq!(answer.header("access-control-allow-origin"), "");
    }
    let options = Options {
        allowed_origin: Some("http://app.example".parse().unwrap()),
        ..Options::default()
    };
    let mut client = Client::of(&Arc::new(Server::new(node, options))).await;
    let answer = client
        .ask("POST /db/query\nOrigin: http://app.example", "[\"SELECT\"]")
        .await;
    assert_eq!(answer.status, 200);
    assert_eq!(
        answer.header("access-control-allow-origin"),
        "http://app.example"
    );
}

/// `curl` sends a large body only after `100 Continue`.
#[tokio::test]
async fn bodies_that_wait_to_be_asked_for() {
    let (node, _client) = leading().await;
    node.on("SELECT", Outcome::default());
    let mut stream = connect(&server(&node));
    let head = b"POST /db/query HTTP/1.1\r\nHost: h\r\nConnection: close\r\nContent-Length: 10\r\nExpect: 100-continue\r\n\r\n";
    stream.write_all(head).await.unwrap();
    let mut go_on = [0; 25];
    stream.read_exact(&mut go_on).await.unwrap();
    assert_eq!(&go_on, b"HTTP/1.1 100 Continue\r\n\r\n");
    stream.write_all(b"[\"SELECT\"]").await.unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();
    assert!(
        answer.starts_with("HTTP/1.1 200 OK\r\n") && answer.ends_with("{\"results\":[{}]}"),
        "{answer}"
    );
}

/// When the total body budget is exhausted, new requests are rejected and the others finish.
#[tokio::test]
async fn many_large_bodies() {
    let node = Mock::new(1, Leader::Here);
    node.on("SELECT", Outcome::default());
    let limits = Limits {
        body_bytes: 10_240,
        all_bodies_bytes: 20_480,
        ..Limits::default()
    };
    let options = Options {
        limits,
        allowed_origin: None,
    };
    let server = Arc::new(Server::new(node, options));
    let mut slow = Vec::new();
    for _ in 0..2 {
        let mut stream = connect(&server);
        let head = b"POST /db/query HTTP/1.1\r\nHost: h\r\nConnection: close\r\nContent-Length: 10010\r\n\r\n";
        stream.write_all(head).await.unwrap();
        stream.write_all(&[b' '; 10_000]).await.unwrap();
        slow.push(stream);
    }
    let mut client = Client::of(&server).await;
    // Wait until the server has read what was sent.
    while client.ask("POST /db/query", "[\"SELECT\"]").await.status != 503 {}
    for mut stream in slow {
        stream.write_all(b"[\"SELECT\"]").await.unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.unwrap();
        assert!(answer.starts_with("HTTP/1.1 200 "), "{answer}");
    }
    assert_eq!(
        client.ask("POST /db/query", "[\"SELECT\"]").await.status,
        200
    );
}

/// A dump is streamed, so it may exceed the body limit. A single statement may not.
#[tokio::test]
async fn dumps_of_any_size() {
    let (node, server) = small();
    let insert = format!("INSERT {}", "x".repeat(500));
    let outcome = Outcome {
        writes: true,
        changes: 1,
        ..Outcome::default()
    };
    node.on(&insert, outcome);
    let mut client = Client::of(&server).await;
    let dump = format!("{insert};\n").repeat(100);
    let answer = client.post("/db/load", &dump).await;
    assert_eq!(answer, r#"{"results":[{"rows_affected":1}]}"#);
    assert_eq!(node.ran().len(), 102);
    let answer = client
        .post("/db/load", &format!("{insert};\nbroken;\n{dump}"))
        .await;
    assert!(answer.contains("syntax error"), "{answer}");
    assert_eq!(node.ran().last().unwrap(), "rolled back");
    let endless = format!("{insert};\nINSERT '{}", "x\n".repeat(10_000));
    assert_eq!(client.ask("POST /db/load", endless).await.status, 413);
    node.idle().await;
    assert_eq!(node.ran().last().unwrap(), "rolled back");
}

/// Bytes that were read for protocol detection are not lost.
#[tokio::test]
async fn connections_that_were_looked_at() {
    let (node, _client) = leading().await;
    let server = server(&node);
    let request = b"GET /livez HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n";
    for at in [1, 10, request.len()] {
        let (received, rest) = request.split_at(at);
        let (mut here, there) = tokio::io::duplex(4096);
        here.write_all(rest).await.unwrap();
        assert!(is_http(received[0]));
        server
            .serve(Bytes::copy_from_slice(received), there, ())
            .await;
        let mut answer = String::new();
        here.read_to_string(&mut answer).await.unwrap();
        assert!(answer.ends_with("\r\n\r\nok\n"), "{answer}");
    }
    // dqlite's two protocol versions, and a TLS handshake.
    assert!(![1, 0xe5, 0x16].into_iter().any(is_http));
}
