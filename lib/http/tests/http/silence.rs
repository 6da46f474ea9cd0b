//! Forwarded requests when the leader, or the connection to it, goes silent. The clock is virtual.

use std::sync::Arc;
use std::time::Duration;

use ferrolite_http::Leader;
use ferrolite_wire::outcome::{Item, Outcome as Resolution, Step};
use ferrolite_wire::{ErrorCode, Value};
use serde_json::json;
use tokio::time::{Instant, sleep, timeout};

use crate::client::{Client, server};
use crate::mock::{Mock, Outcome};

const SECOND: Duration = Duration::from_secs(1);

/// A node that can run `SELECT 1` and `INSERT`.
fn node(id: u64, leader: Leader) -> Arc<Mock> {
    let node = Mock::new(id, leader);
    let select = Outcome {
        columns: vec![("x", None)],
        rows: vec![vec![Value::Integer(1)]],
        ..Outcome::default()
    };
    node.on("SELECT 1", select);
    let insert = Outcome {
        writes: true,
        ..Outcome::default()
    };
    node.on("INSERT", insert);
    node
}

/// The leader 1, its follower 2 with a pooled connection, the next leader 3, and a client of the follower.
async fn cluster() -> ([Arc<Mock>; 3], Client) {
    let nodes = [
        node(1, Leader::Here),
        node(2, Leader::At(1)),
        node(3, Leader::Here),
    ];
    let peers = [(1, server(&nodes[0])), (3, server(&nodes[2]))];
    nodes[1].peers.lock().extend(peers);
    let mut client = Client::of(&server(&nodes[1])).await;
    client.post("/db/query", r#"["SELECT 1"]"#).await;
    nodes[0].ran();
    (nodes, client)
}

fn pipeline(baton: Option<&str>, statements: &[&str]) -> String {
    let execute = |sql| json!({ "type": "execute", "stmt": { "sql": sql } });
    let requests: Vec<_> = statements.iter().map(execute).collect();
    json!({ "baton": baton, "requests": requests }).to_string()
}

fn reads() -> Vec<(&'static str, String)> {
    let stored = json!({ "requests": [
        { "type": "store_sql", "sql_id": 7, "sql": "SELECT 1" },
        { "type": "batch", "batch": { "steps": [
            { "stmt": { "sql": "BEGIN" } },
            { "stmt": { "sql_id": 7 } },
            { "stmt": { "sql": "COMMIT" } },
        ] } },
    ] });
    let batch = r#"{"batch":{"steps":[{"stmt":{"sql":"SELECT 1"}}]}}"#;
    vec![
        ("GET /db/query?q=SELECT+1", String::new()),
        ("POST /db/request", r#"["SELECT 1", "SELECT 1"]"#.into()),
        ("POST /v1/execute", r#"{"stmt":{"sql":"SELECT 1"}}"#.into()),
        ("POST /v2/pipeline", pipeline(None, &["SELECT 1"; 2])),
        ("POST /v3/pipeline", stored.to_string()),
        ("POST /v3/cursor", batch.into()),
    ]
}

/// A read goes to the next leader, or over a new connection to the same one.
#[tokio::test(start_paused = true)]
async fn reads_are_retried() {
    for (request, body) in reads() {
        for next in [1, 3] {
            let ([_, follower, _], mut client) = cluster().await;
            follower.silence_connections();
            let begun = Instant::now();
            let (answer, ()) = tokio::join!(client.ask(request, body.clone()), async {
                sleep(SECOND).await;
                follower.set_leader(Leader::At(next));
            });
            assert_eq!(answer.status, 200, "{request}: {}", answer.text());
            let served_by = format!("http://h{next}:4001");
            assert_eq!(answer.header("x-rqlite-served-by"), served_by);
            assert!(begun.elapsed() < 4 * SECOND, "{request}");
        }
    }
}

/// A read that the leader had been running goes to the next one after a handover, but not after a failure.
#[tokio::test(start_paused = true)]
async fn a_read_that_may_have_ended_the_leader_is_not_retried() {
    for (request, body) in reads().into_iter().take(5) {
        for has_failed in [true, false] {
            let ([leader, follower, next], mut client) = cluster().await;
            let endless = Outcome {
                endless: true,
                ..Outcome::default()
            };
            leader.on("SELECT 1", endless);
            let (answer, ()) = tokio::join!(client.ask(request, body.clone()), async {
                sleep(2 * SECOND).await;
                if has_failed {
                    follower.silence_connections();
                    sleep(SECOND).await;
                }
                follower.set_leader(Leader::At(3));
            });
            let text = answer.text();
            assert_eq!(
                text.contains("not retried"),
                has_failed,
                "{request}: {text}"
            );
            assert_eq!(next.ran().is_empty(), has_failed, "{request}");
            assert_eq!(answer.header("x-ferrolite-undone"), "");
        }
    }
}

/// The leader vanishes long before a regular heartbeat could show that it has the read.
#[tokio::test(start_paused = true)]
async fn a_read_is_not_retried_after_a_large_allocation() {
    for is_announced in [true, false] {
        let (leader, follower) = (node(1, Leader::Here), node(2, Leader::At(1)));
        let (next, first) = (node(3, Leader::Here), server(&leader));
        let notice = first.large_allocation_notice();
        follower
            .peers
            .lock()
            .extend([(1, first), (3, server(&next))]);
        let endless = Outcome {
            endless: true,
            ..Outcome::default()
        };
        leader.on("SELECT 1", endless);
        let mut client = Client::of(&server(&follower)).await;
        let (answer, ()) = tokio::join!(client.post("/db/query", r#"["SELECT 1"]"#), async {
            while leader.ran().is_empty() {
                sleep(SECOND / 100).await;
            }
            if is_announced {
                notice();
            }
            sleep(SECOND / 100).await;
            follower.silence_connections();
            sleep(SECOND).await;
            follower.set_leader(Leader::At(3));
        });
        assert_eq!(answer.contains("not retried"), is_announced, "{answer}");
        assert_eq!(next.ran().is_empty(), is_announced);
    }
}

/// Each leader vanishes as soon as it has the read.
#[tokio::test(start_paused = true)]
async fn a_read_ends_with_its_second_leader() {
    let ([first, follower, second], mut client) = cluster().await;
    let third = node(4, Leader::Here);
    follower.peers.lock().insert(4, server(&third));
    for leader in [&first, &second] {
        let endless = Outcome {
            endless: true,
            ..Outcome::default()
        };
        leader.on("SELECT 1", endless);
    }
    let (answer, ()) = tokio::join!(client.post("/db/query", r#"["SELECT 1"]"#), async {
        for (leader, next) in [(&first, 3), (&second, 4)] {
            while leader.ran().is_empty() {
                sleep(SECOND / 100).await;
            }
            follower.silence_connections();
            sleep(SECOND).await;
            follower.set_leader(Leader::At(next));
        }
    });
    assert!(answer.contains("not retried"), "{answer}");
    assert!(third.ran().is_empty());
}

/// A request that may have written is reported as unknown, and the next one gets a new connection.
#[tokio::test(start_paused = true)]
async fn writes_are_not_retried() {
    let open = format!("{}t", "0".repeat(32));
    let stored_earlier = r#"{"requests":[{"type":"execute","stmt":{"sql_id":7}}]}"#;
    for (request, body) in [
        ("POST /db/execute", r#"["INSERT"]"#.to_owned()),
        ("POST /db/request", r#"["SELECT 1; INSERT"]"#.into()),
        ("POST /db/load", "INSERT".into()),
        ("POST /v2/pipeline", pipeline(None, &["SELECT 1", "INSERT"])),
        ("POST /v2/pipeline", pipeline(Some(&open), &["COMMIT"])),
        ("POST /v2/pipeline", stored_earlier.into()),
    ] {
        let ([leader, follower, _], mut client) = cluster().await;
        follower.silence_connections();
        let answer = timeout(4 * SECOND, client.ask(request, body.clone())).await;
        let answer = answer.unwrap();
        if matches!(request, "POST /db/execute" | "POST /db/request") {
            // rqlite's clients would resend the write after an error status.
            assert_eq!(answer.status, 200, "{body}");
            assert!(
                answer
                    .text()
                    .starts_with(r#"{"results":[{"error":"leader lost"#)
            );
        } else {
            // After an error status, some clients forget the baton of their transaction.
            let status = if body.contains(&open) { 200 } else { 503 };
            assert_eq!(answer.status, status, "{body}");
        }
        assert!(answer.text().contains("unknown"), "{}", answer.text());
        assert_eq!(answer.header("x-ferrolite-undone"), "");
        client.post("/db/execute", r#"["INSERT"]"#).await;
        assert_eq!(leader.ran(), ["INSERT"]);
    }
}

/// The write has committed in a stream that had the counters, and its replay needs none.
#[tokio::test(start_paused = true)]
async fn a_write_that_reads_counters_is_resolved() {
    let ([leader, follower, _], mut client) = cluster().await;
    let (sql, mut transcript) = ("INSERT last_insert_rowid()", Vec::new());
    let step = Step {
        sql_bytes: sql.len(),
        last_insert_id: 8,
        ..Step::default()
    };
    Item::End(step).append(&mut transcript, 99);
    *leader.resolution.lock() = Some(Resolution::Committed(transcript.into()));
    follower.silence_connections();
    let body = pipeline(Some(&format!("{}c", "0".repeat(32))), &[sql]);
    let answer = client.post("/v2/pipeline", &body).await;
    assert!(answer.contains(r#""last_insert_rowid":"8""#), "{answer}");
    assert!(leader.ran().is_empty());
}

/// A query that turns out to write is neither repeated nor reported as undone.
#[tokio::test(start_paused = true)]
async fn queries_that_write_are_not_repeated() {
    let (advance, deposed) = (
        Outcome {
            writes: true,
            ..Outcome::default()
        },
        Outcome {
            failure: Some((ErrorCode::IOERR_NOT_LEADER, "not leader")),
            ..Outcome::default()
        },
    );
    let statements = ["SELECT next FROM ids", "SELECT 2"];
    for (path, body) in [
        ("/db/request", json!(statements).to_string()),
        ("/v2/pipeline", pipeline(None, &statements)),
    ] {
        let ([leader, follower, _], mut client) = cluster().await;
        leader.on(statements[0], advance.clone());
        leader.on(statements[1], deposed.clone());
        assert!(client.post(path, &body).await.contains("error"));
        assert_eq!(leader.ran(), statements);
        leader.on(statements[1], Outcome::default());
        follower.silence_connections();
        let answer = client.post(path, &body).await;
        assert!(answer.contains("leadership lost"), "{answer}");
    }
}

/// A write is not sent over a pooled connection that has gone silent, nor over a new one that does not respond.
#[tokio::test(start_paused = true)]
async fn silent_connections_get_no_write() {
    for (path, body) in [("/db/execute", r#"["INSERT"]"#), ("/db/load", "INSERT")] {
        let ([leader, follower, _], mut client) = cluster().await;
        follower.silence_connections();
        follower.silence_next_connection();
        sleep(SECOND).await;
        client.post(path, body).await;
        assert_eq!(
            leader.ran().iter().filter(|sql| *sql == "INSERT").count(),
            1
        );
    }
}

/// Heartbeats keep the connection of a long statement open.
#[tokio::test(start_paused = true)]
async fn long_statements_are_not_cut() {
    let ([leader, _, _], mut client) = cluster().await;
    let endless = Outcome {
        endless: true,
        ..Outcome::default()
    };
    leader.on("UPDATE", endless);
    let answer = client.post("/db/execute?db_timeout=600s", r#"["UPDATE"]"#);
    assert!(answer.await.contains("execute timeout"));
}

/// A response that stops in the middle is aborted.
#[tokio::test(start_paused = true)]
async fn a_silent_response_is_aborted() {
    let ([leader, follower, _], mut client) = cluster().await;
    let large = Outcome {
        columns: vec![("x", None)],
        rows: vec![vec![Value::Text("y".repeat(1000))]; 300],
        ..Outcome::default()
    };
    leader.on("SELECT 2", large);
    let endless = Outcome {
        endless: true,
        ..Outcome::default()
    };
    leader.on("SELECT 3", endless);
    let begun = Instant::now();
    let reading = client.is_broken_off("/db/query", r#"["SELECT 2", "SELECT 3"]"#.into());
    let (is_aborted, ()) = tokio::join!(reading, async {
        sleep(60 * SECOND).await;
        follower.silence_connections();
    });
    assert!(is_aborted);
    assert!((60 * SECOND..64 * SECOND).contains(&begun.elapsed()));
}

/// Pooled connections are closed when they are unused, so their heartbeats do not wake an idle node.
#[tokio::test(start_paused = true)]
async fn idle_connections_are_closed() {
    let ([_, follower, _], _client) = cluster().await;
    assert_eq!(follower.open_connections(), 1);
    sleep(5 * SECOND).await;
    assert_eq!(follower.open_connections(), 0);
}

/// `redirect` names the next leader, whether the last one refuses connections or is silent.
#[tokio::test(start_paused = true)]
async fn redirects_wait_for_the_next_leader() {
    for path in ["/db/query?redirect", "/db/load?redirect"] {
        for is_silent in [false, true] {
            let ([_, follower, next], mut client) = cluster().await;
            follower.members.lock().push(next.id);
            if is_silent {
                follower.silence_next_connection();
            } else {
                follower.peers.lock().remove(&1);
            }
            let (request, begun) = (format!("POST {path}"), Instant::now());
            let (answer, ()) = tokio::join!(client.ask(&request, "[]"), async {
                sleep(SECOND).await;
                follower.set_leader(Leader::At(3));
            });
            assert_eq!(answer.header("location"), format!("http://h3:4001{path}"));
            assert!(begun.elapsed() < 2 * SECOND);
        }
    }
}

/// A request whose leader is deposed midway is retried on the next leader, unless a part of it may have been committed.
#[tokio::test(start_paused = true)]
async fn a_leader_deposed_between_statements() {
    let deposed = Outcome {
        failure: Some((ErrorCode::IOERR_NOT_LEADER, "not leader")),
        ..Outcome::default()
    };
    let hrana = |statements| ("/v2/pipeline", pipeline(None, statements));
    for ((path, body), is_retried) in [
        (("/db/request", r#"["SELECT 1; SELECT 2"]"#.into()), true),
        (("/db/query", r#"["SELECT 1; SELECT 2"]"#.into()), true),
        (hrana(&["SELECT 1", "SELECT 2"]), true),
        (hrana(&["BEGIN", "INSERT", "SELECT 2", "COMMIT"]), true),
        (hrana(&["INSERT", "SELECT 2"]), false),
        (hrana(&["BEGIN", "INSERT", "COMMIT", "SELECT 2"]), false),
    ] {
        let ([first, follower, next], mut client) = cluster().await;
        first.on("SELECT 2", deposed.clone());
        next.on("SELECT 2", Outcome::default());
        let (answer, ()) = tokio::join!(client.post(path, &body), async {
            sleep(SECOND).await;
            follower.set_leader(Leader::At(3));
        });
        assert_eq!(next.ran().is_empty(), !is_retried, "{body}");
        assert_eq!(answer.contains("error"), !is_retried, "{answer}");
        assert_eq!(answer.contains("LEADER_CHANGED"), !is_retried, "{answer}");
    }
}
