//! HTTP load generator with closed-loop clients:
//!
//! ```sh
//! cargo run --release -p ferrolite-http --example load -- 127.0.0.1:9001 --clients 1,16,64 --seconds 5
//! ```
//!
//! Prints one line for each request kind and client count: requests per second, and the p50 and p99 latency in
//! milliseconds. `ferrolite bench` does the same over the dqlite protocol, and `tests/bench/http` compares the two.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// Number of rows available to reads.
const ROWS: u64 = 10_000;

/// A name, a path, and a function that builds the body from a number that differs for each request.
type Kind = (&'static str, &'static str, fn(u64) -> String);

const KINDS: [Kind; 4] = [
    ("insert", "/bench/db/execute", |_| {
        r#"[["INSERT INTO load(n) VALUES (?)", 7]]"#.to_owned()
    }),
    ("read", "/bench/db/query", |number| {
        format!(
            r#"[["SELECT n FROM load WHERE id = ?", {}]]"#,
            number % ROWS + 1
        )
    }),
    ("insert-libsql", "/bench/v2/pipeline", |_| {
        pipeline("INSERT INTO load(n) VALUES (?)", 7)
    }),
    ("read-libsql", "/bench/v2/pipeline", |number| {
        pipeline("SELECT n FROM load WHERE id = ?", number % ROWS + 1)
    }),
];

fn pipeline(sql: &str, argument: u64) -> String {
    format!(
        r#"{{"requests":[{{"type":"execute","stmt":{{"sql":"{sql}","args":[{{"type":"integer","value":"{argument}"}}]}}}},{{"type":"close"}}]}}"#
    )
}

/// A client that costs as little as `ferrolite bench`, because it may share its processors with the server.
struct Client {
    stream: TcpStream,
    received: Vec<u8>,
}

impl Client {
    async fn connect(server: &str) -> Self {
        let stream = TcpStream::connect(server).await.expect("a node");
        stream.set_nodelay(true).unwrap();
        let received = Vec::with_capacity(4096);
        Self { stream, received }
    }

    async fn post(&mut self, path: &str, body: String) {
        let request = format!(
            "POST {path} HTTP/1.1\r\nHost: node\r\nContent-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        self.stream.write_all(request.as_bytes()).await.unwrap();
        self.received.clear();
        while !is_complete(&self.received) {
            let read = self.stream.read_buf(&mut self.received).await.unwrap();
            assert!(read > 0, "the node closed the connection");
        }
        let response = str::from_utf8(&self.received).unwrap();
        let is_ok = response.starts_with("HTTP/1.1 200") && !response.contains("\"error\":");
        assert!(is_ok, "{response}");
    }
}

/// Whether these bytes are a whole response. Those of this program are small, and therefore have a length.
fn is_complete(received: &[u8]) -> bool {
    let text = str::from_utf8(received).unwrap_or_default();
    text.split_once("\r\n\r\n").is_some_and(|(head, body)| {
        let (_, rest) = head.split_once("content-length: ").expect("a length");
        rest.lines().next().unwrap().parse() == Ok(body.len())
    })
}

#[tokio::main]
async fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let option = |name: &str, otherwise: &str| {
        let place = arguments.iter().position(|argument| argument == name);
        let value = place.and_then(|place| arguments.get(place + 1));
        value.map_or_else(|| otherwise.to_owned(), String::clone)
    };
    let server: Arc<str> = Arc::from(arguments.first().expect("HOST:PORT").as_str());
    let clients = option("--clients", "1,16,64");
    let clients = clients.split(',').map(|count| count.parse().unwrap());
    let clients: Vec<u64> = clients.collect();
    let seconds = option("--seconds", "5").parse().unwrap();

    let mut first = Client::connect(&server).await;
    let fill = format!(
        "WITH RECURSIVE n(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM n WHERE x < {ROWS}) INSERT INTO load SELECT x, x FROM n"
    );
    let create = "CREATE TABLE load(id INTEGER PRIMARY KEY, n INTEGER)";
    let setup = format!(r#"["DROP TABLE IF EXISTS load","{create}","{fill}"]"#);
    first.post("/bench/db/execute", setup).await;
    println!("kind            clients   a second   median ms   99 % ms");
    for (name, path, body) in KINDS {
        for count in &clients {
            let mut latencies = Vec::new();
            let begun = Instant::now();
            let end = begun + Duration::from_secs(seconds);
            let running = (0..*count).map(|client| {
                let server = Arc::clone(&server);
                tokio::spawn(async move {
                    let mut client_of = Client::connect(&server).await;
                    let (mut latencies, mut number) = (Vec::new(), client * 7919);
                    while Instant::now() < end {
                        let sent = Instant::now();
                        client_of.post(path, body(number)).await;
                        latencies.push(sent.elapsed());
                        number = number
                            .wrapping_mul(6_364_136_223_846_793_005)
                            .wrapping_add(1);
                    }
                    latencies
                })
            });
            for client in running.collect::<Vec<_>>() {
                latencies.extend(client.await.unwrap());
            }
            latencies.sort_unstable();
            let at =
                |percent: usize| latencies[latencies.len() * percent / 100].as_secs_f64() * 1e3;
            let rate = latencies.len() as u64 / seconds;
            println!(
                "{name:15} {count:7} {rate:10} {:11.3} {:9.3}",
                at(50),
                at(99)
            );
        }
    }
}
