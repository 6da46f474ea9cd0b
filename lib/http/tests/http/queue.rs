//! Queued writes.

use std::time::Duration;

use ferrolite_http::Leader;
use ferrolite_wire::ErrorCode;

use crate::client::{Client, leading, server};
use crate::mock::{Mock, Outcome};

fn number(answer: &str) -> u64 {
    let number = answer
        .strip_prefix(r#"{"results":[],"sequence_number":"#)
        .unwrap();
    number.strip_suffix('}').unwrap().parse().unwrap()
}

/// Sequence numbers increase. An empty request with `wait` returns once all earlier ones are written, in order.
#[tokio::test]
async fn in_order() {
    let (node, mut client) = leading().await;
    node.on(
        "INSERT ?",
        Outcome {
            writes: true,
            ..Outcome::default()
        },
    );
    let first = number(
        &client
            .post("/db/execute?queue", r#"[["INSERT ?",1]]"#)
            .await,
    );
    let second = number(
        &client
            .post("/db/execute?queue", r#"[["INSERT ?",2]]"#)
            .await,
    );
    let last = number(&client.post("/db/execute?queue&wait", "[]").await);
    assert!(first < second && second < last);
    let ran = node.ran();
    let written = ran.iter().filter(|entry| entry.starts_with("INSERT"));
    assert_eq!(
        written.collect::<Vec<_>>(),
        ["INSERT ? Integer(1)", "INSERT ? Integer(2)"]
    );
    let status = client
        .ask("GET /status?key=http.queue._default.sequence_number", "")
        .await;
    assert_eq!(status.text(), last.to_string());
}

/// A `wait` that times out leaves the write queued, and shutdown drains the queue.
#[tokio::test]
async fn waiting_for_a_leader() {
    let node = Mock::new(1, Leader::Unknown);
    node.on(
        "INSERT",
        Outcome {
            writes: true,
            ..Outcome::default()
        },
    );
    let server = server(&node);
    let mut client = Client::of(&server).await;
    let answer = client
        .ask(
            "POST /db/execute?queue&wait&noleader&timeout=1ms",
            "[\"INSERT\"]",
        )
        .await;
    assert_eq!(
        (answer.status.as_u16(), answer.text()),
        (408, "queue wait timeout\n")
    );
    assert_eq!(
        client
            .ask("POST /db/execute?queue&timeout=1ms", "[\"INSERT\"]")
            .await
            .status,
        503
    );
    assert_eq!(server.queued_requests(), 1);
    node.set_leader(Leader::Here);
    tokio::time::timeout(Duration::from_secs(10), server.end())
        .await
        .unwrap();
    assert_eq!(server.queued_requests(), 0);
    assert_eq!(node.ran(), ["INSERT"]);
}

/// A batch that fails permanently does not block later ones.
#[tokio::test]
async fn a_batch_that_cannot_be_written() {
    let (node, mut client) = leading().await;
    let failure = Some((ErrorCode::CORRUPT, "database disk image is malformed"));
    node.on(
        "INSERT",
        Outcome {
            writes: true,
            ..Outcome::default()
        },
    );
    node.on(
        "BEGIN IMMEDIATE",
        Outcome {
            failure,
            ..Outcome::default()
        },
    );
    client
        .post("/a/db/execute?queue", r#"["INSERT","INSERT"]"#)
        .await;
    client
        .post("/b/db/execute?queue&wait", r#"["INSERT"]"#)
        .await;
    assert_eq!(node.ran().last().unwrap(), "INSERT");
}
