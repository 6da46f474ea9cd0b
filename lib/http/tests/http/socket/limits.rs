//! Limits, unresponsive clients and shutdown.

use std::time::Duration;

use ferrolite_http::{Limits, Options};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{sleep, timeout};

use super::*;

const HOUR: Duration = Duration::from_secs(3600);

fn small_server(node: &Arc<Mock>) -> Arc<Server<Mock>> {
    let limits = Limits {
        body_bytes: 100_000,
        all_bodies_bytes: 150_000,
        streams: 1,
        ..Limits::default()
    };
    Arc::new(Server::new(
        Arc::clone(node),
        Options {
            limits,
            ..Options::default()
        },
    ))
}

impl Socket {
    /// Waits for the server to disconnect, without responding to pings.
    async fn expect_disconnect(&mut self) {
        timeout(HOUR, self.0.get_mut().read_to_end(&mut Vec::new()))
            .await
            .unwrap()
            .unwrap();
    }

    /// Sends `sent` bytes of a text frame that announces `length` bytes.
    async fn send_partial(&mut self, length: u64, sent: usize) {
        let frame = [&[0x81, 0xff][..], &length.to_be_bytes(), &vec![0; 4 + sent]].concat();
        self.0.get_mut().write_all(&frame).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn sizes_and_counts() {
    let server = small_server(&node(1, Leader::Here));
    let mut socket = Socket::of(&server).await;
    assert_eq!(
        socket
            .error(json!({"type": "open_stream", "stream_id": 2}))
            .await,
        "BLOCKED"
    );
    socket
        .ok(json!({"type": "close_stream", "stream_id": 2}))
        .await;
    assert_eq!(
        socket.error(execute(1, "SELECT many")).await,
        "RESPONSE_TOO_LARGE"
    );
    let store = |id, bytes| json!({"type": "store_sql", "sql_id": id, "sql": " ".repeat(bytes)});
    socket.ok(store(0, 60_000)).await;
    let steps = vec![json!({"stmt": {"sql_id": 0}}); 2];
    assert_eq!(
        socket
            .error(json!({"type": "batch", "stream_id": 1, "batch": {"steps": steps}}))
            .await,
        "REQUEST_INVALID"
    );
    for id in 1..1024 {
        socket.ok(store(id, 1)).await;
    }
    assert_eq!(socket.error(store(1024, 1)).await, "SQL_STORE_TOO_MANY");
    socket.run("SELECT").await;
    socket.send_partial(100_001, 0).await;
    assert_eq!(socket.next().await, Err(1009));
}

#[tokio::test(start_paused = true)]
async fn incomplete_messages_share_the_body_budget() {
    let server = small_server(&node(1, Leader::Here));
    let (mut first, mut second) = (Socket::of(&server).await, Socket::of(&server).await);
    first.send_partial(99_000, 90_000).await;
    second.send_partial(99_000, 90_000).await;
    assert_eq!(second.next().await, Err(1013));
    first.expect_disconnect().await;
    Socket::of(&server)
        .await
        .run(&format!("SELECT{}", " ".repeat(90_000)))
        .await;
}

/// Pongs keep a socket open, but only after its `hello`.
#[tokio::test(start_paused = true)]
async fn silent_clients() {
    let server = server(&node(1, Leader::Here));
    let (mut anonymous, _) = Socket::connect(&server, "ws://h1", &[]).await.unwrap();
    assert_eq!(timeout(HOUR, anonymous.next()).await, Ok(Err(1008)));
    let mut socket = Socket::of(&server).await;
    socket.run("PRAGMA foreign_keys = ON").await;
    assert!(timeout(2 * HOUR, socket.next()).await.is_err());
    socket.ok(open_cursor("SELECT many")).await;
    assert!(timeout(HOUR, socket.next()).await.is_err());
    assert_eq!(socket.error(fetch_cursor()).await, "STREAM_EXPIRED");
    socket.expect_disconnect().await;
}

#[tokio::test(start_paused = true)]
async fn a_client_that_never_reads_is_throttled_and_disconnected() {
    let node = node(1, Leader::Here);
    let mut socket = Socket::of(&server(&node)).await;
    let request = json!({"type": "request", "request_id": 1, "request": execute(1, "SELECT many")})
        .to_string();
    let mut sent = 0;
    while timeout(HOUR, socket.0.send(Message::text(&request)))
        .await
        .unwrap()
        .is_ok()
    {
        sent += 1;
        assert!(sent < 5000);
    }
    assert_eq!(node.ran(), ["SELECT many"]);
}

/// The write lock is released before the leader's idle timeout, and queued requests do not run.
#[tokio::test(start_paused = true)]
async fn disconnecting_rolls_back() {
    for is_busy in [false, true] {
        let (leader, follower) = pair();
        let mut socket = Socket::of(&server(&follower)).await;
        socket.run("BEGIN").await;
        if is_busy {
            socket.send(1, execute(1, "UPDATE forever")).await;
            socket.send(2, execute(1, "COMMIT")).await;
            sleep(Duration::from_secs(1)).await;
        }
        leader.ran();
        drop(socket);
        timeout(Limits::default().stream / 2, leader.idle())
            .await
            .unwrap();
        assert_eq!(leader.ran(), ["rolled back"]);
    }
}

#[tokio::test(start_paused = true)]
async fn shutdown_completes_received_requests() {
    let (leader, follower) = pair();
    let server = server(&follower);
    let mut socket = Socket::of(&server).await;
    socket.run("BEGIN").await;
    socket.send(1, execute(1, "SELECT many")).await;
    socket.send(2, execute(1, "INSERT")).await;
    sleep(Duration::from_secs(1)).await;
    tokio::join!(server.end(), async {
        for _ in 0..2 {
            assert_eq!(socket.next().await.unwrap()["type"], "response_ok");
        }
        assert_eq!(socket.next().await, Err(1001));
    });
    assert_eq!(
        leader.ran(),
        ["BEGIN", "SELECT many", "INSERT", "rolled back"]
    );
}
