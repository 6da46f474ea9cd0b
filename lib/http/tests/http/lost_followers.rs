//! The locks of clients whose follower, or whose response, is lost. The clock is virtual.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use ferrolite_http::{Leader, Server};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{sleep, timeout};

use crate::client::{Client, server};
use crate::mock::{Mock, connect};
use crate::socket::{Socket, node, pair};

const SECOND: Duration = Duration::from_secs(1);

/// Cuts a follower off without closing its connections, as a pause or a partition does.
fn isolate(follower: &Mock) {
    follower.peers.lock().clear();
    follower.silence_connections();
}

async fn assert_released(leader: &Mock) {
    timeout(2 * SECOND, leader.idle()).await.unwrap();
    assert_eq!(leader.ran().last().unwrap(), "rolled back");
}

fn pipeline(baton: &Value, statements: &[&str]) -> String {
    let execute = |sql| json!({ "type": "execute", "stmt": { "sql": sql } });
    let requests: Vec<_> = statements.iter().map(execute).collect();
    json!({ "baton": baton, "requests": requests }).to_string()
}

/// Runs a statement over a new connection, and returns the next baton.
async fn run(server: &Arc<Server<Mock>>, baton: &Value, sql: &str) -> Value {
    let (mut client, body) = (Client::of(server).await, pipeline(baton, &[sql]));
    let response = client.post("/v2/pipeline", &body).await;
    let mut response: Value = serde_json::from_str(&response).unwrap();
    assert_eq!(response["results"][0]["type"], "ok", "{response}");
    response["baton"].take()
}

#[tokio::test(start_paused = true)]
async fn a_socket_keeps_its_transaction_until_its_node_is_lost() {
    let (leader, follower) = pair();
    let mut socket = Socket::at(&server(&follower), "ws://h2:4001").await;
    socket.run("BEGIN IMMEDIATE").await;
    sleep(9 * SECOND).await;
    socket.run("INSERT").await;
    isolate(&follower);
    assert_released(&leader).await;
}

/// Keepalives use a new connection if theirs fails.
#[tokio::test(start_paused = true)]
async fn a_broken_connection_is_not_a_lost_node() {
    let (_, follower) = pair();
    let mut socket = Socket::at(&server(&follower), "ws://h2:4001").await;
    socket.run("BEGIN IMMEDIATE").await;
    follower.silence_connections();
    sleep(5 * SECOND).await;
    socket.run("COMMIT").await;
}

#[tokio::test(start_paused = true)]
async fn a_baton_outlasts_its_node_until_it_blocks_a_writer() {
    let (leader, follower) = pair();
    let at_leader = Arc::clone(&follower.peers.lock()[&1]);
    let other = node(3, Leader::At(1));
    other.peers.lock().insert(1, at_leader);
    let baton = run(&server(&follower), &Value::Null, "BEGIN IMMEDIATE").await;
    isolate(&follower);
    sleep(9 * SECOND).await;
    let baton = run(&server(&other), &baton, "INSERT").await;

    leader.is_contended.store(true, Ordering::SeqCst);
    sleep(9 * SECOND).await;
    run(&server(&other), &baton, "INSERT").await;
    isolate(&other);
    assert_released(&leader).await;
}

#[tokio::test(start_paused = true)]
async fn running_requests_end_with_their_node() {
    let hrana = pipeline(&Value::Null, &["BEGIN", "UPDATE forever"]);
    for (request, body) in [
        ("POST /db/execute?transaction", r#"["UPDATE forever"]"#),
        ("POST /db/request?transaction", r#"["UPDATE forever"]"#),
        ("POST /db/load", "UPDATE forever;"),
        ("POST /v2/pipeline", &hrana),
    ] {
        let (leader, follower) = pair();
        let mut client = Client::of(&server(&follower)).await;
        tokio::join!(client.ask(request, body.to_owned()), async {
            sleep(60 * SECOND).await;
            assert_eq!(leader.sessions.load(Ordering::SeqCst), 1, "{request}");
            isolate(&follower);
            assert_released(&leader).await;
        });
    }
}

/// The client disconnects before the end of a response that the leader has already produced.
#[tokio::test(start_paused = true)]
async fn an_undelivered_baton_ends_its_stream() {
    for is_forwarded in [false, true] {
        let (leader, follower) = pair();
        let mut stream = connect(&server(if is_forwarded { &follower } else { &leader }));
        let body = pipeline(&Value::Null, &["BEGIN", "SELECT many", "INSERT"]);
        let head = format!(
            "POST /v2/pipeline HTTP/1.1\r\nContent-Length: {}",
            body.len()
        );
        stream
            .write_all(format!("{head}\r\n\r\n{body}").as_bytes())
            .await
            .unwrap();
        // The result has a million bytes. Of the rest, a part is in the buffer of the last connection.
        stream.read_exact(&mut vec![0; 850_000]).await.unwrap();
        sleep(SECOND).await;
        assert_eq!(leader.ran().last().unwrap(), "INSERT");
        drop(stream);
        assert_released(&leader).await;
    }
}
