//! A minimal HTTP client.

use serde_json::json;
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

/// Runs a statement with its arguments in a new Hrana WebSocket. Returns the response, which must be short.
pub async fn execute_over_websocket(
    address: &str,
    database: &str,
    sql: &str,
    args: serde_json::Value,
) -> String {
    let mut stream = TcpStream::connect(address).await.unwrap();
    let head = format!(
        "GET /{database} HTTP/1.1\r\nhost: {address}\r\nconnection: upgrade\r\nupgrade: websocket\r\n\
         sec-websocket-version: 13\r\nsec-websocket-key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n"
    );
    stream.write_all(head.as_bytes()).await.unwrap();
    let mut response = Vec::new();
    while !response.ends_with(b"\r\n\r\n") {
        response.push(stream.read_u8().await.unwrap());
    }
    let request = |it| json!({"type": "request", "request_id": 1, "request": it});
    let statement = json!({"sql": sql, "args": args, "want_rows": true});
    for message in [
        json!({"type": "hello"}),
        request(json!({"type": "open_stream", "stream_id": 1})),
        request(json!({"type": "execute", "stream_id": 1, "stmt": statement})),
    ] {
        let text = message.to_string();
        let length = (text.len() as u64).to_be_bytes();
        let frame = [&[0x81, 0xff][..], &length, &[0; 4], text.as_bytes()].concat();
        stream.write_all(&frame).await.unwrap();
        response = loop {
            let length = match stream.read_u16().await.unwrap().to_be_bytes() {
                [0x89, 0] => {
                    stream.write_all(&[0x8a, 0x80, 0, 0, 0, 0]).await.unwrap();
                    continue;
                }
                [_, 126] => stream.read_u16().await.unwrap(),
                [_, short] => short.into(),
            };
            break vec![0; length.into()];
        };
        stream.read_exact(&mut response).await.unwrap();
    }
    String::from_utf8_lossy(&response).into_owned()
}
