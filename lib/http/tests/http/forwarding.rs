//! Request forwarding from a follower to the leader.

use std::sync::Arc;

use ferrolite_http::Leader;
use ferrolite_wire::{ErrorCode, Value};

use crate::client::{Client, server};
use crate::mock::{Mock, Outcome};

/// Returns leader 1, follower 2 and a client.
async fn pair() -> (Arc<Mock>, Arc<Mock>, Client) {
    let (leader, follower) = (Mock::new(1, Leader::Here), Mock::new(2, Leader::At(1)));
    follower.peers.lock().insert(1, server(&leader));
    let client = Client::of(&server(&follower)).await;
    (leader, follower, client)
}

/// The response comes from the leader and identifies it. Large and repeated requests work too.
#[tokio::test]
async fn followers_pass_requests_on() {
    let (leader, follower, mut client) = pair().await;
    let outcome = Outcome {
        columns: vec![("x", Some("text"))],
        rows: vec![vec![Value::Text("y".repeat(1000))]; 300],
        ..Outcome::default()
    };
    leader.on("SELECT", outcome);
    for _ in 0..3 {
        let answer = client
            .ask("POST /shop/db/query?timings", "[\"SELECT\"]")
            .await;
        assert_eq!(answer.header("x-rqlite-served-by"), "http://h1:4001");
        let json: serde_json::Value = serde_json::from_slice(&answer.body).unwrap();
        assert_eq!(json["results"][0]["values"].as_array().unwrap().len(), 300);
    }
    assert_eq!(leader.ran()[0], "open shop Newest");
    assert!(follower.ran().is_empty());
}

/// The leader receives the user of a forwarded request.
#[tokio::test]
async fn in_whose_name() {
    let (leader, follower, mut client) = pair().await;
    let insert = Outcome {
        writes: true,
        ..Outcome::default()
    };
    leader.on("INSERT", insert);
    let libsql = r#"{"requests":[{"type":"execute","stmt":{"sql":"INSERT"}},{"type":"close"}]}"#;
    for (user, expected) in [
        (Some("adé"), &["for adé", "INSERT"][..]),
        (None, &["INSERT"]),
    ] {
        *follower.shown.lock() = user;
        for (path, body) in [
            ("/db/execute", "[\"INSERT\"]"),
            ("/db/execute?queue&wait", "[\"INSERT\"]"),
            ("/v2/pipeline", libsql),
            ("/db/load", "INSERT"),
        ] {
            let answer = client.ask(&format!("POST {path}"), body).await;
            assert_eq!(answer.status, 200, "{path}: {}", answer.text());
            let ran = leader.ran();
            let ran = ran
                .iter()
                .filter(|entry| !matches!(&***entry, "BEGIN IMMEDIATE" | "COMMIT"));
            assert_eq!(ran.collect::<Vec<_>>(), expected, "{path}");
        }
    }
}

/// The follower serves stale reads itself.
#[tokio::test]
async fn old_reads_stay() {
    let (_leader, follower, mut client) = pair().await;
    follower.on("SELECT", Outcome::default());
    client.post("/db/query?level=none", "[\"SELECT\"]").await;
    assert_eq!(follower.ran(), ["open default Any", "SELECT"]);
}

/// The follower serves `level=linearizable` itself, and forwards the other linearizable levels.
#[tokio::test]
async fn linearizable_reads_stay() {
    let (leader, follower, mut client) = pair().await;
    for node in [&leader, &follower] {
        node.on("SELECT", Outcome::default());
    }
    for parameters in [
        "level=linearizable",
        "level=LINEARIZABLE&freshness=1h&redirect",
    ] {
        let head = format!("POST /db/query?{parameters}");
        let answer = client.ask(&head, "[\"SELECT\"]").await;
        assert_eq!(answer.header("x-rqlite-served-by"), "http://h2:4001");
        assert_eq!(follower.ran(), ["open default Within(0ns)", "SELECT"]);
    }
    // An error in the SQL is not a reason to forward.
    let answer = client.post("/db/query?level=linearizable", "[\"x\"]").await;
    assert!(answer.contains("syntax error"), "{answer}");
    assert_eq!(follower.ran().last().unwrap(), "x");
    assert!(leader.ran().is_empty());
    for path in [
        "/db/query",
        "/db/query?level=weak",
        "/db/query?level=strong",
        "/db/query?level=auto",
        "/db/request?level=linearizable",
    ] {
        client.post(path, "[\"SELECT\"]").await;
        assert_eq!(leader.ran().last().unwrap(), "SELECT", "{path}");
        assert!(follower.ran().is_empty(), "{path}");
    }
}

/// A linearizable read that the follower cannot complete is forwarded as a whole.
#[tokio::test]
async fn linearizable_reads_fall_back() {
    let (leader, follower, mut client) = pair().await;
    for (node, sql) in [
        (&follower, "first"),
        (&leader, "first"),
        (&leader, "second"),
    ] {
        node.on(sql, Outcome::default());
    }
    for code in [
        ErrorCode::BUSY_TOO_STALE,
        ErrorCode::BUSY_SNAPSHOT,
        ErrorCode::DQLITE_NOTFOUND,
        ErrorCode::CORRUPT,
        ErrorCode::FULL,
        ErrorCode::INTERNAL,
        ErrorCode::NOTADB,
    ] {
        let failure = Outcome {
            failure: Some((code, "not here")),
            ..Outcome::default()
        };
        follower.on("second", failure);
        let head = "POST /db/query?level=linearizable";
        let answer = client.ask(head, r#"["first", "second"]"#).await;
        assert_eq!(answer.header("x-rqlite-served-by"), "http://h1:4001");
        assert!(!answer.text().contains("error"), "{}", answer.text());
        assert_eq!(follower.ran().last().unwrap(), "second");
        assert_eq!(leader.ran(), ["first", "second"]);
    }
}

/// A stale read transaction that loses its snapshot states the cause, with a status on which clients retry.
#[tokio::test]
async fn a_lost_snapshot_can_be_retried() {
    let (_leader, follower, mut client) = pair().await;
    let failure = Outcome {
        failure: Some((ErrorCode::BUSY_SNAPSHOT, "lost its snapshot")),
        ..Outcome::default()
    };
    follower.on("first", Outcome::default());
    follower.on("second", failure);
    let head = "POST /db/query?transaction&level=none";
    let answer = client.ask(head, r#"["first", "second"]"#).await;
    assert_eq!(answer.status, 503);
    assert!(answer.text().contains("lost its snapshot"));
}

/// `redirect` returns the leader's URL with the original path and query.
#[tokio::test]
async fn redirects() {
    let (_leader, _follower, mut client) = pair().await;
    let answer = client
        .ask("POST /db/execute?redirect&timings", "[\"x\"]")
        .await;
    assert_eq!(answer.status, 301);
    assert_eq!(
        answer.header("location"),
        "http://h1:4001/db/execute?redirect&timings"
    );
}

/// Two nodes that each consider the other the leader do not forward in a loop.
#[tokio::test]
async fn no_circles() {
    let (leader, _follower, mut client) = pair().await;
    leader.set_leader(Leader::At(2));
    let answer = client.ask("POST /db/execute?timeout=1ms", "[\"x\"]").await;
    assert_eq!(
        (answer.status.as_u16(), answer.text()),
        (503, "leader not found\n")
    );
    assert_eq!(answer.header("x-ferrolite-undone"), "1");
}

/// A leader change only delays a request that had no effect, whether the old leader is unreachable, already deposed, or
/// deposed during the request.
#[tokio::test]
async fn leaders_change() {
    let insert = || Outcome {
        writes: true,
        changes: 1,
        ..Outcome::default()
    };
    let (first, second, mut client) = pair().await;
    let third = Mock::new(3, Leader::Here);
    for node in [&first, &second] {
        node.peers.lock().insert(3, server(&third));
    }
    third.on("INSERT", insert());
    let gone = Outcome {
        failure: Some((ErrorCode::IOERR_NOT_LEADER, "not leader")),
        ..Outcome::default()
    };
    first.on("INSERT", gone);
    let libsql = r#"{"requests":[{"type":"execute","stmt":{"sql":"INSERT"}},{"type":"close"}]}"#;
    for (path, body) in [("/db/execute", "[\"INSERT\"]"), ("/v2/pipeline", libsql)] {
        for lost in [1, 9] {
            second.set_leader(Leader::At(lost));
            let head = format!("POST {path}");
            let asked = client.ask(&head, body);
            let elected = async {
                // By then the first attempt has failed, or is about to.
                while lost == 1 && first.ran().is_empty() {
                    tokio::task::yield_now().await;
                }
                second.set_leader(Leader::At(3));
            };
            let (answer, ()) = tokio::join!(asked, elected);
            assert_eq!(answer.status, 200, "{}", answer.text());
            assert_eq!(third.ran(), ["INSERT"]);
        }
    }
}

/// A partially executed request is not retried.
#[tokio::test]
async fn half_done_requests() {
    let (leader, _follower, mut client) = pair().await;
    leader.on("SELECT", Outcome::default());
    let gone = Outcome {
        failure: Some((ErrorCode::IOERR_NOT_LEADER, "not leader")),
        ..Outcome::default()
    };
    leader.on("INSERT", gone);
    for body in [r#"["SELECT", "INSERT"]"#, r#"["SELECT; INSERT"]"#] {
        let answer = client.post("/db/request", body).await;
        assert!(answer.contains("leadership lost"), "{answer}");
        assert_eq!(leader.ran(), ["SELECT", "INSERT"]);
    }
}

/// If the leader is lost during a request, the client gets an error instead of waiting forever.
#[tokio::test]
async fn a_leader_that_is_lost() {
    let (leader, follower, mut client) = pair().await;
    leader.on(
        "endless",
        Outcome {
            endless: true,
            ..Outcome::default()
        },
    );
    let asked = tokio::spawn(async move { client.ask("POST /db/execute", "[\"endless\"]").await });
    while leader.ran().is_empty() {
        tokio::task::yield_now().await;
    }
    follower.set_leader(Leader::Unknown);
    let answer = asked.await.unwrap();
    let error = r#""error":"leadership lost: whether the request took effect is unknown""#;
    assert_eq!(
        answer.text(),
        format!(r#"{{"results":[{{{error}}}],{error}}}"#)
    );
    leader.idle().await;
}

/// A follower's queued writes reach the leader with their values unchanged.
#[tokio::test]
async fn queued_writes() {
    let (leader, _follower, mut client) = pair().await;
    leader.on(
        "INSERT ? ?",
        Outcome {
            writes: true,
            ..Outcome::default()
        },
    );
    client
        .post(
            "/a%20b/db/execute?queue&wait",
            r#"[["INSERT ? ?", 1.0, "x'00'"]]"#,
        )
        .await;
    assert_eq!(
        leader.ran(),
        ["open a b Newest", r#"INSERT ? ? Float(1.0) Blob(b"\0")"#]
    );
}
