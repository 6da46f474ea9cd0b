//! A minimal HTTP client.

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// Sends a request, and returns the status line with the content type, and the body.
pub async fn exchange(address: &str, request: &str, body: &str) -> (String, String) {
    let mut stream = TcpStream::connect(address).await.unwrap();
    let length = body.len();
    let head = format!("{request} HTTP/1.0\r\nHost: {address}\r\nContent-Length: {length}\r\n");
    let message = format!("{head}Content-Type: application/json\r\n\r\n{body}");
    stream.write_all(message.as_bytes()).await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    let status = head.split(' ').nth(1).unwrap();
    let content_type = head.lines().find_map(|it| it.strip_prefix("content-type:"));
    let head = format!("{status}{}", content_type.unwrap_or_default());
    (head, body.to_owned())
}
