//! Streams whose session on the leader is lost.

use ferrolite_wire::outcome::{Item, Outcome as Resolution, Step};

use super::*;

/// Runs statements through a follower, which then becomes the leader.
async fn fail_over_after(statements: &[&str]) -> (Arc<Mock>, Socket) {
    let (_, follower) = pair();
    let mut socket = Socket::of(&server(&follower)).await;
    for sql in statements {
        socket.run(sql).await;
    }
    follower.set_leader(Leader::Here);
    (follower, socket)
}

const OFF: &str = "PRAGMA foreign_keys = OFF";

/// Neither a PRAGMA that writes nor one that SQLite has ignored is repeated.
#[tokio::test(start_paused = true)]
async fn settings_are_restored() {
    let on = "PRAGMA foreign_keys = ON";
    let (leader, mut socket) = fail_over_after(&[
        on,
        OFF,
        "PRAGMA user_version = 1",
        "BEGIN",
        on,
        "INSERT",
        "COMMIT",
    ])
    .await;
    assert_eq!(
        socket.error(execute(1, "SELECT last_insert_rowid()")).await,
        "STREAM_EXPIRED"
    );
    socket.run("INSERT").await;
    assert_eq!(leader.ran(), [OFF, "INSERT"]);

    let (leader, mut socket) = fail_over_after(&[OFF, "BEGIN"]).await;
    socket.run("ROLLBACK").await;
    assert_eq!(leader.ran(), [OFF, "BEGIN", "ROLLBACK"]);

    let (leader, mut socket) = fail_over_after(&[OFF]).await;
    socket.ok(open_cursor("INSERT")).await;
    assert_eq!(leader.ran(), [OFF, "INSERT"]);
}

#[tokio::test(start_paused = true)]
async fn a_lost_transaction_fails_until_it_is_rolled_back() {
    let (leader, mut socket) = fail_over_after(&["BEGIN", "INSERT"]).await;
    for sql in ["INSERT", "SAVEPOINT a", "ROLLBACK TO a", "COMMIT", "INSERT"] {
        assert_eq!(socket.error(execute(1, sql)).await, "STREAM_EXPIRED");
    }
    assert!(leader.ran().is_empty());
    socket.run("ROLLBACK").await;
    socket.run("INSERT").await;
}

#[tokio::test(start_paused = true)]
async fn a_lost_temporary_table_is_reported_once() {
    let (_, mut socket) = fail_over_after(&["CREATE TEMP TABLE t(a)"]).await;
    assert_eq!(socket.error(execute(1, "INSERT")).await, "STREAM_EXPIRED");
    socket.run("INSERT").await;
}

#[tokio::test(start_paused = true)]
async fn only_reads_are_repeated_after_silence() {
    let (leader, follower) = pair();
    let mut socket = Socket::of(&server(&follower)).await;
    socket.run("SELECT").await;
    follower.silence_connections();
    socket.run("SELECT").await;
    follower.silence_connections();
    assert_eq!(socket.error(execute(1, "INSERT")).await, "LEADER_LOST");
    socket.run("SELECT").await;
    assert_eq!(leader.ran(), ["SELECT"; 3]);
}

/// The request never reaches the leader, which then reports the given outcome.
#[tokio::test(start_paused = true)]
async fn a_lost_write_is_resolved() {
    let step = Step {
        sql_bytes: "INSERT".len(),
        last_insert_id: 7,
        ..Step::default()
    };
    let mut transcript = Vec::new();
    Item::End(step).append(&mut transcript, 99);
    for (resolution, rowid, runs) in [
        (Resolution::Committed(transcript.into()), "7", 0),
        (Resolution::NotCommitted, "0", 1),
    ] {
        let (leader, follower) = pair();
        *leader.resolution.lock() = Some(resolution);
        let mut socket = Socket::of(&server(&follower)).await;
        socket.run("SELECT").await;
        leader.ran();
        follower.silence_connections();
        assert_eq!(socket.run("INSERT").await["last_insert_rowid"], rowid);
        assert_eq!(leader.ran(), vec!["INSERT"; runs]);
    }
}

#[tokio::test(start_paused = true)]
async fn pipelined_writes_do_not_run_without_their_begin() {
    let node = node(1, Leader::Unknown);
    let mut socket = Socket::of(&server(&node)).await;
    socket.send(1, execute(1, "BEGIN")).await;
    socket.send(2, execute(1, "INSERT")).await;
    assert_eq!(socket.next().await.unwrap()["error"]["code"], "NOT_LEADER");
    node.set_leader(Leader::Here);
    assert_eq!(
        socket.next().await.unwrap()["error"]["code"],
        "STREAM_EXPIRED"
    );
}

#[tokio::test(start_paused = true)]
async fn a_repeated_commit_stays_unknown() {
    let (_, follower) = pair();
    let mut socket = Socket::of(&server(&follower)).await;
    socket.run("BEGIN").await;
    socket.run("INSERT").await;
    follower.silence_connections();
    for _ in 0..2 {
        assert_eq!(socket.error(execute(1, "COMMIT")).await, "LEADER_LOST");
    }
    socket.run("ROLLBACK").await;
    socket.run("BEGIN").await;
    socket.run("COMMIT").await;
}

/// Like [`fail_over_after`], with requests that may fail. `UPDATE` rolls back, and only the first leader accepts `PRAGMA query_only = 2`.
async fn fail_over_after_requests(requests: &[Value]) -> (Arc<Mock>, Socket) {
    let (leader, follower) = pair();
    let fails = |rolls_back| Outcome {
        failure: Some((ferrolite_wire::ErrorCode::FULL, "full")),
        rolls_back,
        ..Outcome::default()
    };
    leader.on("UPDATE", fails(true));
    leader.on("CREATE TABLE temp.t(a)", Outcome::default());
    follower.on("PRAGMA query_only = 2", fails(false));
    let mut socket = Socket::of(&server(&follower)).await;
    for request in requests {
        socket.ask(request.clone()).await;
    }
    follower.set_leader(Leader::Here);
    (follower, socket)
}

fn sequence(sql: &str) -> Value {
    json!({"type": "sequence", "stream_id": 1, "sql": sql})
}

fn batch(sql: &str) -> Value {
    json!({"type": "batch", "stream_id": 1, "batch": {"steps": [{"stmt": {"sql": sql}}]}})
}

#[tokio::test(start_paused = true)]
async fn every_setting_of_the_driver_is_restored() {
    let settings = [
        "PRAGMA ferrolite_concurrent = on",
        "PRAGMA temp.foreign_keys = OFF",
    ];
    let (leader, mut socket) = fail_over_after_requests(&[sequence(&settings.join(";"))]).await;
    socket.run("INSERT").await;
    assert_eq!(leader.ran(), [settings[0], settings[1], "INSERT"]);
}

/// An older value of an uncertain setting is not restored either.
#[tokio::test(start_paused = true)]
async fn state_that_cannot_be_restored_is_reported_once() {
    let on = "PRAGMA foreign_keys = ON";
    for requests in [
        vec![execute(1, "CREATE TABLE temp.t(a)")],
        vec![execute(1, "PRAGMA query_only = 2")],
        vec![execute(1, OFF), batch(on)],
        vec![execute(1, OFF), sequence(&format!("{on}; wrong"))],
    ] {
        let (leader, mut socket) = fail_over_after_requests(&requests).await;
        let code = socket.error(execute(1, "INSERT")).await;
        assert_eq!(code, "STREAM_EXPIRED", "{requests:?}");
        socket.run("INSERT").await;
        let ran = leader.ran();
        assert!(!ran.iter().any(|it| it == OFF), "{requests:?}");
        assert_eq!(ran.iter().filter(|it| *it == "INSERT").count(), 1);
    }
}

/// The client may believe in a transaction that a failed script has opened, or that its last request has rolled back.
#[tokio::test(start_paused = true)]
async fn a_transaction_is_lost_unless_the_client_has_seen_its_end() {
    let (begin, state) = (
        execute(1, "BEGIN"),
        json!({"type": "get_autocommit", "stream_id": 1}),
    );
    for (requests, is_lost) in [
        (vec![sequence("BEGIN; wrong")], true),
        (vec![begin.clone(), execute(1, "UPDATE")], true),
        (vec![begin.clone(), batch("UPDATE")], true),
        (vec![begin.clone(), batch("COMMIT")], false),
        (vec![begin, batch("UPDATE"), state.clone()], false),
    ] {
        let (_, mut socket) = fail_over_after_requests(&requests).await;
        let answer = socket.ask(execute(1, "INSERT")).await;
        let has_expired = answer["error"]["code"] == "STREAM_EXPIRED";
        let is_open = socket.ok(state.clone()).await["is_autocommit"] == false;
        assert_eq!((has_expired, is_open), (is_lost, is_lost), "{requests:?}");
    }
}
