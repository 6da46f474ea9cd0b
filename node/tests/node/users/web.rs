//! A minimal HTTP client for users whose passwords are their names.

use std::time::Duration;

use ferrolite_node::Node;
use ferrolite_wire::changes::json::base64;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// Fails the test if `work` hangs.
pub async fn soon<T>(work: impl Future<Output = T>) -> T {
    let limited = tokio::time::timeout(Duration::from_secs(120), work);
    limited.await.unwrap()
}

/// The Authorization header's value. A name with a space is taken as a token.
pub fn authorization(user: &str) -> String {
    match user.contains(' ') {
        true => format!("Bearer {user}"),
        false => format!("Basic {}", base64(format!("{user}:{user}").as_bytes())),
    }
}

/// Sends the head of `METHOD PATH`. HTTP/1.0 keeps the response free of chunks, and closes the connection after it.
pub async fn announce(node: &Node, user: &str, request: &str, length: usize) -> TcpStream {
    let (address, who) = (node.address(), authorization(user));
    let head = format!(
        "{request} HTTP/1.0\r\nHost: {address}\r\nAuthorization: {who}\r\nContent-Length: {length}\r\n\r\n"
    );
    let mut stream = TcpStream::connect(address).await.unwrap();
    stream.write_all(head.as_bytes()).await.unwrap();
    stream
}

pub async fn send(node: &Node, user: &str, request: &str, body: impl AsRef<[u8]>) -> TcpStream {
    let mut stream = announce(node, user, request, body.as_ref().len()).await;
    stream.write_all(body.as_ref()).await.unwrap();
    stream
}

/// Everything that arrives until the connection ends, orderly or not.
pub async fn rest(mut stream: impl AsyncReadExt + Unpin) -> Vec<u8> {
    let mut received = Vec::new();
    drop(soon(stream.read_to_end(&mut received)).await);
    received
}

/// Reads until `text` has arrived.
pub async fn read_until(stream: &mut TcpStream, text: &str) {
    let mut received = Vec::new();
    while !String::from_utf8_lossy(&received).contains(text) {
        let read = soon(stream.read_buf(&mut received)).await.unwrap();
        assert!(read > 0, "{}", String::from_utf8_lossy(&received));
    }
}

/// The status and body of the response.
pub async fn response(stream: impl AsyncReadExt + Unpin) -> (u16, Vec<u8>) {
    let mut head = rest(stream).await;
    let end = head.windows(4).position(|four| four == b"\r\n\r\n");
    let body = head.split_off(end.unwrap() + 4);
    let head = String::from_utf8(head).unwrap();
    (head.split(' ').nth(1).unwrap().parse().unwrap(), body)
}

pub async fn ask(node: &Node, user: &str, request: &str, body: impl AsRef<[u8]>) -> (u16, String) {
    let (status, body) = response(send(node, user, request, body).await).await;
    (status, String::from_utf8_lossy(&body).into_owned())
}

/// Posts statements to rqlite's API, and returns their results.
pub async fn post(node: &Node, user: &str, path: &str, statements: &[&str]) -> Value {
    let request = format!("POST {path}");
    let (status, body) = ask(node, user, &request, json!(statements).to_string()).await;
    assert_eq!(status, 200, "{path} {statements:?}: {body}");
    serde_json::from_str::<Value>(&body).unwrap()["results"].take()
}

/// The body of a Hrana pipeline.
pub fn pipeline(baton: &Value, statements: &[&str]) -> String {
    let execute = |sql| json!({ "type": "execute", "stmt": { "sql": sql } });
    let requests: Vec<_> = statements.iter().map(execute).collect();
    json!({ "baton": baton, "requests": requests }).to_string()
}

/// Runs a Hrana pipeline, and returns the status and the response.
pub async fn hrana(
    node: &Node,
    user: &str,
    database: &str,
    baton: &Value,
    statements: &[&str],
) -> (u16, Value) {
    let request = format!("POST /{database}/v2/pipeline");
    let (status, body) = ask(node, user, &request, pipeline(baton, statements)).await;
    (status, serde_json::from_str(&body).unwrap())
}
