//! A follower loses the leader's response to a write, and asks for the outcome.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use ferrolite_node::{Listener, Node};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use super::client::{ask, post};
use super::{builder, ready};

/// A leader with the table `t`, and a follower that reaches it through a relay.
struct Pair {
    leader: Node,
    follower: Node,
    /// The relay cuts the connection of the next request with an INSERT when its response begins.
    loses: Arc<AtomicBool>,
    _relay: JoinSet<()>,
    _root: TempDir,
}

fn contains(bytes: &[u8], part: &[u8]) -> bool {
    bytes.windows(part.len()).any(|it| it == part)
}

async fn relay(mut near: TcpStream, mut far: TcpStream, loses: Arc<AtomicBool>) -> io::Result<()> {
    let (mut request, mut response) = (Vec::new(), Vec::new());
    loop {
        tokio::select! {
            read = near.read_buf(&mut request) => match read? {
                0 => return Ok(()),
                bytes => far.write_all(&request[request.len() - bytes..]).await?,
            },
            read = far.read_buf(&mut response) => {
                let is_answer = contains(&response, b"HTTP/1.1") && contains(&request, b"INSERT");
                if read? == 0 || is_answer && loses.swap(false, SeqCst) {
                    return Ok(());
                }
                if is_answer {
                    request.clear();
                }
                near.write_all(&std::mem::take(&mut response)).await?;
            }
        }
    }
}

impl Pair {
    async fn start() -> Self {
        let (root, loses) = (tempfile::tempdir().unwrap(), Arc::<AtomicBool>::default());
        let advertised = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = advertised.local_addr().unwrap().to_string();
        let listener = Listener::bind("127.0.0.1:0").unwrap();
        let (direct, shared) = (listener.address().to_owned(), Arc::clone(&loses));
        let mut relaying = JoinSet::new();
        relaying.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((near, _)) = advertised.accept().await {
                let far = TcpStream::connect(&direct).await.unwrap();
                connections.spawn(relay(near, far, Arc::clone(&shared)));
            }
        });
        let leader = builder(root.path(), 1, &address).listen([listener]);
        let leader = ready(leader.bootstrap()).await;
        let follower = ready(builder(root.path(), 2, "127.0.0.1:0").join([&address])).await;
        let table = json!(["CREATE TABLE t(id INTEGER PRIMARY KEY, a)"]);
        post(&address, "/db/execute", &table).await;
        Self {
            leader,
            follower,
            loses,
            _relay: relaying,
            _root: root,
        }
    }

    /// Posts through the follower, which loses the leader's first response.
    async fn lose(&self, path: &str, body: String) -> String {
        self.loses.store(true, SeqCst);
        let answer = ask(self.follower.address(), &format!("POST {path}"), body).await;
        assert!(!self.loses.load(SeqCst), "no response was lost");
        answer.text().to_owned()
    }

    async fn rows(&self) -> Value {
        let query = json!(["SELECT * FROM t"]);
        post(self.leader.address(), "/db/query", &query).await["results"][0]["values"].take()
    }
}

fn pipeline(baton: &Value, sql: &str) -> Value {
    json!({ "baton": baton, "requests": [{ "type": "execute", "stmt": { "sql": sql } }] })
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_that_uses_the_last_rowid_of_an_earlier_request() {
    let pair = Pair::start().await;
    let at = pair.follower.address();
    let first = pipeline(&Value::Null, "INSERT INTO t VALUES (7, 0)");
    let first = post(at, "/v2/pipeline", &first).await;
    let second = pipeline(
        &first["baton"],
        "INSERT INTO t(a) VALUES (last_insert_rowid())",
    );
    let text = pair.lose("/v2/pipeline", second.to_string()).await;
    let second: Value = serde_json::from_str(&text).unwrap();
    let result = &second["results"][0]["response"]["result"];
    assert_eq!(result["last_insert_rowid"], "8", "{text}");
    assert_eq!(pair.rows().await, json!([[7, 0], [8, 7]]));
    // The session that has this value is gone.
    let third = pipeline(&second["baton"], "SELECT last_insert_rowid()");
    let third = post(at, "/v2/pipeline", &third).await;
    assert_eq!(third["results"][0]["error"]["code"], "STREAM_EXPIRED");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_query_before_a_write_is_resolved_only_in_a_transaction() {
    let pair = Pair::start().await;
    let body = json!(["SELECT count(*) FROM t", "INSERT INTO t(a) VALUES (0)"]);
    let text = pair.lose("/db/request?transaction", body.to_string()).await;
    let response: Value = serde_json::from_str(&text).unwrap();
    assert_eq!(response["results"][0]["values"], json!([[0]]), "{text}");
    assert_eq!(response["results"][1]["last_insert_id"], 1, "{text}");
    let text = pair.lose("/db/request", body.to_string()).await;
    assert!(text.contains("unknown"), "{text}");
    assert_eq!(pair.rows().await, json!([[1, 0], [2, 0]]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_load_is_reported_as_unknown_and_not_repeated() {
    let pair = Pair::start().await;
    let script = "INSERT INTO t(a) VALUES (0);".to_owned();
    let text = pair.lose("/db/load", script).await;
    assert!(text.contains("unknown"), "{text}");
    assert_eq!(pair.rows().await, json!([[1, 0]]));
}
