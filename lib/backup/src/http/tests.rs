//! Tests with silent and slow servers. Each test acts as the server and advances the clock itself.
#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

use std::net::SocketAddr;
use std::sync::Arc;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::task::JoinHandle;

use super::loopback::set_host;
use super::*;

const HOST: &str = "server.test:1";
const OK: &[u8] = b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n";
const SECOND: Duration = Duration::from_secs(1);

type Pending = JoinHandle<Result<Response, String>>;

/// Listens on a new port, to which `HOST` resolves from now on.
fn listen() -> TcpListener {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_recv_buffer_size(32 << 10).unwrap();
    socket.bind(SocketAddr::from(([127, 0, 0, 1], 0))).unwrap();
    set_host(HOST, &[socket.local_addr().unwrap()]);
    socket.listen(4).unwrap()
}

fn client() -> Arc<Connections> {
    Arc::new(Connections::new(false, None).unwrap())
}

fn post(client: &Arc<Connections>, bytes: usize) -> Pending {
    let client = Arc::clone(client);
    let request = Request::post("/").body(Body::new(vec![0; bytes].into()));
    tokio::spawn(async move { client.exchange(HOST, request.unwrap(), 100).await })
}

async fn read_head(stream: &mut TcpStream) {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(stream.read_u8().await.unwrap());
    }
}

async fn accept(listener: &TcpListener) -> TcpStream {
    let (mut stream, _) = listener.accept().await.unwrap();
    stream.set_nodelay(true).unwrap();
    read_head(&mut stream).await;
    stream
}

async fn respond(stream: &mut TcpStream, pending: Pending) {
    stream.write_all(OK).await.unwrap();
    pending.await.unwrap().unwrap();
}

/// Advances the clock in steps of a second, and lets the client run in between.
async fn advance(duration: Duration) {
    for _ in 0..duration.as_secs() {
        tokio::time::pause();
        tokio::time::advance(SECOND).await;
        tokio::time::resume();
        tokio::task::yield_now().await;
    }
}

/// Returns the error of a request that must fail within `limit` of simulated time.
async fn failure(pending: Pending, limit: Duration) -> String {
    advance(limit + 3 * SECOND).await;
    assert!(pending.is_finished());
    pending.await.unwrap().unwrap_err()
}

async fn assert_closed(mut stream: TcpStream) {
    // A reset also ends the read.
    drop(stream.read_to_end(&mut Vec::new()).await);
}

/// Linux drops connection attempts while the accept queue is full.
#[cfg(target_os = "linux")]
#[tokio::test]
async fn silent_address() {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(SocketAddr::from(([127, 0, 0, 1], 0))).unwrap();
    let full = socket.listen(0).unwrap();
    let silent = full.local_addr().unwrap();
    let _queued = TcpStream::connect(silent).await.unwrap();
    set_host(HOST, &[silent]);
    let error = failure(post(&client(), 0), 5 * SECOND).await;
    assert_eq!(error, "connection timed out after 5 s");

    let listener = listen();
    set_host(HOST, &[silent, listener.local_addr().unwrap()]);
    let pending = post(&client(), 0);
    respond(&mut accept(&listener).await, pending).await;
}

#[tokio::test]
async fn silent_tls_handshake_and_tunnel() {
    let issued = ferrolite_tls::shared(&["server.test".to_owned()], 3600 * SECOND).unwrap();
    let authority = CertificateDer::from_pem_slice(issued.certificate.as_bytes()).unwrap();
    for (proxy, expected) in [
        (None, "TLS handshake timed out after 10 s"),
        (
            Proxy::parse(HOST),
            "proxy server.test:1: CONNECT timed out after 10 s",
        ),
    ] {
        let listener = listen();
        let client = Connections::with(trusting(vec![authority.clone()]).unwrap());
        let client = client.through(Proxies {
            https: proxy,
            ..Proxies::default()
        });
        let pending = post(&Arc::new(client), 0);
        let (mut stream, _) = listener.accept().await.unwrap();
        stream.read_u8().await.unwrap();
        assert_eq!(failure(pending, INACTIVITY_TIMEOUT).await, expected);
        assert_closed(stream).await;
    }
}

#[tokio::test]
async fn silence_during_a_request() {
    let partial = b"HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\npart".as_slice();
    for (upload, response, seconds, expected) in [
        (8 << 20, b"".as_slice(), 18, "no response for 18 s"),
        (0, b"", 10, "no response for 10 s"),
        (0, partial, 10, "the response stalled for 10 s"),
    ] {
        let listener = listen();
        let pending = post(&client(), upload);
        let mut stream = accept(&listener).await;
        stream.write_all(response).await.unwrap();
        assert_eq!(failure(pending, seconds * SECOND).await, expected);
        assert_closed(stream).await;
    }
}

/// The server moves to another address without closing its connections. One timeout replaces the whole pool.
#[tokio::test]
async fn silent_pool() {
    let (old, client) = (listen(), client());
    let requests = [post(&client, 0), post(&client, 0)];
    let mut streams = [accept(&old).await, accept(&old).await];
    for stream in &mut streams {
        stream.write_all(OK).await.unwrap();
    }
    for request in requests {
        request.await.unwrap().unwrap();
    }
    let new = listen();
    let pending = post(&client, 0);
    advance(INACTIVITY_TIMEOUT + 2 * SECOND).await;
    respond(&mut accept(&new).await, pending).await;
    for stream in streams {
        assert_closed(stream).await;
    }
}

#[tokio::test]
async fn long_idle_connection_is_not_reused() {
    let (listener, client) = (listen(), client());
    let pending = post(&client, 0);
    let mut first = accept(&listener).await;
    respond(&mut first, pending).await;
    advance(MAX_IDLE_TIME).await;
    let pending = post(&client, 0);
    respond(&mut accept(&listener).await, pending).await;
    assert_eq!(first.read(&mut [0]).await.unwrap(), 0);
}

/// A request that the caller cancels, as webhooks do on timeout, must not leave its connection in the pool.
#[tokio::test]
async fn cancellation_closes_the_connection() {
    let (listener, client) = (listen(), client());
    let pending = post(&client, 8 << 20);
    let stream = accept(&listener).await;
    pending.abort();
    assert_closed(stream).await;
    assert!(client.idle.lock().is_empty());
}

/// Both directions take far longer than any timeout.
#[tokio::test]
async fn slow_transfers_complete() {
    let listener = listen();
    let pending = post(&client(), 4 << 20);
    let mut stream = accept(&listener).await;
    for _ in 0..128 {
        stream.read_exact(&mut [0; 32 << 10]).await.unwrap();
        advance(SECOND).await;
    }
    let head = b"HTTP/1.1 200 OK\r\ncontent-length: 100\r\n\r\n";
    stream.write_all(head).await.unwrap();
    for _ in 0..100 {
        advance(3 * SECOND).await;
        stream.write_all(b"x").await.unwrap();
    }
    assert_eq!(pending.await.unwrap().unwrap().body.len(), 100);
}

/// A server that needs 15 s for every response times out once, not every time.
#[tokio::test]
async fn response_timeout_adapts() {
    let (listener, client) = (listen(), client());
    let pending = post(&client, 0);
    let _first = accept(&listener).await;
    failure(pending, INACTIVITY_TIMEOUT).await;
    let pending = post(&client, 0);
    let mut stream = accept(&listener).await;
    advance(15 * SECOND).await;
    respond(&mut stream, pending).await;
    for _ in 0..5 {
        let pending = post(&client, 0);
        read_head(&mut stream).await;
        advance(15 * SECOND).await;
        respond(&mut stream, pending).await;
    }
}

/// A paused clock jumps from timer to timer, and the runtime parks once for each.
#[tokio::test]
async fn idle_client_has_no_timers() {
    let (listener, client) = (listen(), client());
    let pending = post(&client, 0);
    let mut stream = accept(&listener).await;
    respond(&mut stream, pending).await;
    tokio::time::pause();
    let metrics = tokio::runtime::Handle::current().metrics();
    let before = metrics.worker_park_count(0);
    tokio::time::sleep(3600 * SECOND).await;
    // The timer wheel itself takes one step for each of its six levels.
    assert!(metrics.worker_park_count(0) - before <= 8);
    assert_eq!(client.idle.lock().len(), 1);
}

#[tokio::test]
async fn oversized_response() {
    let listener = listen();
    let pending = post(&client(), 0);
    let response = format!("HTTP/1.1 200 OK\r\ncontent-length: 101\r\n\r\n{:101}", "");
    let mut stream = accept(&listener).await;
    stream.write_all(response.as_bytes()).await.unwrap();
    let error = pending.await.unwrap().unwrap_err();
    assert_eq!(error, "the response is larger than 100 bytes");
}

/// The system has no root certificates, as in a container image that holds only the program.
#[test]
fn a_system_without_authorities() {
    let error = trusting(Vec::new()).unwrap_err().to_string();
    assert!(
        error.contains("install its package ca-certificates"),
        "{error}"
    );
}
