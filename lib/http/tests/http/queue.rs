//! Queued writes.

use std::time::Duration;

use ferrolite_http::Leader;
use ferrolite_wire::ErrorCode;
use ferrolite_wire::outcome::{self, Item, Step};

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

/// After a lost commit, a batch runs again only if the leader reports that it has not committed.
#[tokio::test]
async fn a_batch_is_applied_once() {
    let mut transcript = Vec::new();
    let step = Step {
        sql_bytes: "INSERT".len(),
        ..Step::default()
    };
    Item::End(step).append(&mut transcript, 99);
    // The outcome, how often the statement runs, and whether the response reports a success.
    let cases = [
        (outcome::Outcome::Committed(transcript.into()), 1, true),
        (outcome::Outcome::NotCommitted, 2, true),
        (outcome::Outcome::Unknown, 1, false),
    ];
    for is_forwarded in [false, true] {
        for (resolution, runs, succeeds) in cases.clone() {
            let (leader, follower) = (Mock::new(1, Leader::Here), Mock::new(2, Leader::At(1)));
            follower.peers.lock().insert(1, server(&leader));
            let failure = Some((ErrorCode::IOERR_LEADERSHIP_LOST, "leadership lost"));
            leader.on(
                "INSERT",
                Outcome {
                    failure,
                    ..Outcome::default()
                },
            );
            *leader.resolution.lock() = Some(resolution);
            let server = server(if is_forwarded { &follower } else { &leader });
            let mut client = Client::of(&server).await;
            let answer = client.post("/db/execute?queue&wait", r#"["INSERT"]"#).await;
            assert_eq!(leader.ran(), vec!["INSERT"; runs], "{answer}");
            assert_eq!(
                ["error", "unknown"].map(|it| answer.contains(it)),
                [!succeeds; 2],
                "{answer}"
            );
        }
    }
}

/// Requests that cannot share a transaction are sent one by one, so that each has an outcome of its own.
#[tokio::test(start_paused = true)]
async fn a_batch_that_rolls_back_is_split() {
    let (node, mut client) = leading().await;
    let failure = Some((ErrorCode::CONSTRAINT, "bad"));
    node.on("INSERT", Outcome::default());
    node.on(
        "INSERT bad",
        Outcome {
            failure,
            rolls_back: true,
            ..Outcome::default()
        },
    );
    client.post("/db/execute?queue", r#"["INSERT bad"]"#).await;
    number(
        &client
            .post("/db/execute?queue&wait", r#"["INSERT","INSERT"]"#)
            .await,
    );
    let alone = ["BEGIN IMMEDIATE", "INSERT", "INSERT", "COMMIT"];
    assert_eq!(
        node.ran(),
        [&["BEGIN IMMEDIATE", "INSERT bad", "INSERT bad"][..], &alone].concat()
    );
}
