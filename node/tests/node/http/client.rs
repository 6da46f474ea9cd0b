//! An HTTP client that sends one request on each connection.

use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

pub struct Answer {
    pub status: u16,
    head: String,
    pub body: Vec<u8>,
}

impl Answer {
    pub fn text(&self) -> &str {
        std::str::from_utf8(&self.body).unwrap()
    }

    pub fn json(&self) -> Value {
        let read = serde_json::from_slice(&self.body);
        read.unwrap_or_else(|error| panic!("{error}: {}", self.text()))
    }

    /// The value of a header, by its lowercase name.
    pub fn header(&self, name: &str) -> Option<&str> {
        let mut lines = self.head.lines();
        lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
    }
}

/// Decodes a chunked body; `None` if it is truncated.
fn join(mut chunks: &[u8]) -> Option<Vec<u8>> {
    let mut body = Vec::new();
    loop {
        let end = chunks.windows(2).position(|two| two == b"\r\n")?;
        let size = std::str::from_utf8(&chunks[..end]).ok()?;
        let size = usize::from_str_radix(size, 16).ok()?;
        if size == 0 {
            return Some(body);
        }
        body.extend_from_slice(chunks.get(end + 2..end + 2 + size)?);
        chunks = chunks.get(end + 4 + size..)?;
    }
}

/// Sends `METHOD PATH`, with a header on each further line, and returns the connection for reading the response.
pub async fn send(address: &str, request: &str, body: &[u8]) -> TcpStream {
    let mut stream = TcpStream::connect(address).await.unwrap();
    let length = body.len();
    let (request, headers) = request.split_at(request.find('\n').unwrap_or(request.len()));
    let headers = headers.replace('\n', "\r\n");
    let head = format!(
        "{request} HTTP/1.1{headers}\r\nHost: {address}\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n"
    );
    stream.write_all(head.as_bytes()).await.unwrap();
    stream.write_all(body).await.unwrap();
    stream
}

/// Reads a complete response; `None` if it is truncated.
pub async fn receive(mut stream: TcpStream) -> Option<Answer> {
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).await.ok()?;
    let end = answer.windows(4).position(|four| four == b"\r\n\r\n")?;
    let body = answer.split_off(end + 4);
    let head = String::from_utf8(answer).unwrap();
    let answer = Answer {
        status: head.split(' ').nth(1).unwrap().parse().unwrap(),
        body,
        head,
    };
    let is_in_chunks = answer.header("transfer-encoding") == Some("chunked");
    let body = if is_in_chunks {
        join(&answer.body)?
    } else {
        answer.body
    };
    Some(Answer { body, ..answer })
}

pub async fn ask(address: &str, request: &str, body: impl AsRef<[u8]>) -> Answer {
    let stream = send(address, request, body.as_ref()).await;
    receive(stream).await.expect("an answer")
}

/// Posts JSON, and returns the JSON response.
pub async fn post(address: &str, path: &str, body: &Value) -> Value {
    let answer = ask(address, &format!("POST {path}"), body.to_string()).await;
    assert_eq!(answer.status, 200, "{}", answer.text());
    answer.json()
}
