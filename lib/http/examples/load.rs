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

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http1::{self, SendRequest};
use hyper::{Method, Request, StatusCode};
use hyper_util::rt::TokioIo;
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

struct Client {
    sender: SendRequest<Full<Bytes>>,
}

impl Client {
    async fn connect(server: &str) -> Self {
        let stream = TcpStream::connect(server).await.expect("a node");
        stream.set_nodelay(true).unwrap();
        let (sender, connection) = http1::handshake(TokioIo::new(stream)).await.unwrap();
        tokio::spawn(connection);
        Self { sender }
    }

    async fn post(&mut self, path: &str, body: String) -> Bytes {
        let request = Request::builder()
            .method(Method::POST)
            .uri(path)
            .header("Host", "node")
            .header("Content-Type", "application/json");
        let request = request.body(Full::new(body.into())).unwrap();
        let response = self.sender.send_request(request).await.unwrap();
        let status = response.status();
        let answer = response.into_body().collect().await.unwrap().to_bytes();
        let is_error = answer.windows(8).any(|eight| eight == b"\"error\":");
        assert!(status == StatusCode::OK && !is_error, "{answer:?}");
        answer
    }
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
