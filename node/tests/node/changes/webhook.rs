//! Webhook delivery in the format of rqlite's CDC.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use ferrolite_client::{Client, params};
use ferrolite_node::{Certificates, Node, Options, WebhookConfig};
use ferrolite_users::schema::{DATABASE, TABLES};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc::{self, UnboundedReceiver};

use super::positions::run;
use super::{builder, three};
use crate::support::{client, eventually, start};

/// Reads the body of a POST to `/cdc`; `None` if the sender has disconnected.
async fn body(stream: &mut TcpStream) -> Option<String> {
    let mut request = String::new();
    loop {
        let mut bytes = [0; 4096];
        let read = stream
            .read(&mut bytes)
            .await
            .ok()
            .filter(|read| *read > 0)?;
        request.push_str(std::str::from_utf8(&bytes[..read]).unwrap());
        let Some((head, body)) = request.split_once("\r\n\r\n") else {
            continue;
        };
        let head = head.to_lowercase();
        assert!(head.starts_with("post /cdc "), "{head}");
        let length = head.split("content-length: ").nth(1).unwrap();
        let length = length.split("\r\n").next().unwrap();
        if body.len() == length.parse::<usize>().unwrap() {
            return Some(body.to_owned());
        }
    }
}

/// Starts a receiver that accepts all requests but the first. Returns its URL and the received bodies.
async fn receiver() -> (String, UnboundedReceiver<Value>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/cdc", listener.local_addr().unwrap());
    let (took, taken) = mpsc::unbounded_channel();
    tokio::spawn(async move {
        let mut status = "503 No";
        loop {
            let (mut stream, _) = listener.accept().await.unwrap();
            let Some(body) = body(&mut stream).await else {
                continue;
            };
            let answer =
                format!("HTTP/1.1 {status}\r\nconnection: close\r\ncontent-length: 0\r\n\r\n");
            // If the sender has died, the next leader repeats the request.
            drop(stream.write_all(answer.as_bytes()).await);
            status = "202 Yes";
            if took.send(serde_json::from_str(&body).unwrap()).is_err() {
                return;
            }
        }
    });
    (url, taken)
}

async fn insert(writer: &Client, id: i64) {
    // Each statement may be executed twice.
    let sql = "INSERT OR REPLACE INTO users VALUES (?, 'fiona')";
    writer.execute(sql, (id,)).await.unwrap();
}

const USERS: &str = "CREATE TABLE users(id INTEGER PRIMARY KEY, name)";

/// Each committed transaction is delivered in order, and repeated until the receiver accepts it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_are_retried_until_accepted() {
    let (url, mut taken) = receiver().await;
    let root = tempfile::tempdir().unwrap();
    let builder = builder(1, root.path(), Options::default()).bootstrap();
    let node = start(&builder.post_changes(WebhookConfig::read(&url).unwrap())).await;
    let writer = client(node.address()).await.with_database("default");
    writer.execute(USERS, params![]).await.unwrap();
    // Nothing is missing, from the first row on.
    insert(&writer, 1).await;
    let first = taken.recv().await.unwrap();
    let again = taken.recv().await.unwrap();
    assert_eq!(first, again);
    assert_eq!(first["node_id"], "1");
    let event = &first["payload"][0]["events"][0];
    let expected = json!({"op": "INSERT", "table": "users", "new_row_id": 1, "after": {"id": 1, "name": "fiona"}});
    assert_eq!(*event, expected);
    node.stop().await;
}

/// Every 2xx status acknowledges a request, whatever follows it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn any_success_status_is_accepted() {
    let large = format!(
        "200 OK\r\ncontent-length: {}\r\n\r\n{}",
        2 << 20,
        "x".repeat(2 << 20)
    );
    let responses = [
        "204 No Content\r\n\r\n",
        "201 Created\r\ncontent-length: 2\r\n\r\n{}",
        "207 Multi-Status\r\ntransfer-encoding: chunked\r\n\r\nnot a chunk\r\n",
        // These bodies never end.
        "299 Other\r\ncontent-length: 100\r\n\r\nshort",
        "202 Accepted\r\n\r\n",
        &large,
        "302 Found\r\nlocation: /other\r\ncontent-length: 0\r\n\r\n",
        "200 OK\r\ncontent-length: 0\r\n\r\n",
    ];
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/cdc", listener.local_addr().unwrap());
    let root = tempfile::tempdir().unwrap();
    let builder = builder(1, root.path(), Options::default()).bootstrap();
    let node = start(&builder.post_changes(WebhookConfig::read(&url).unwrap())).await;
    let writer = client(node.address()).await.with_database("default");
    run(&writer, USERS).await;
    let mut streams = Vec::new();
    // Only the redirected request is repeated.
    for (response, id) in responses.into_iter().zip([1, 2, 3, 4, 5, 6, 7, 7]) {
        let sql = format!("INSERT OR IGNORE INTO users VALUES ({id}, 'fiona')");
        run(&writer, &sql).await;
        let (mut stream, _) = listener.accept().await.unwrap();
        let post: Value = serde_json::from_str(&body(&mut stream).await.unwrap()).unwrap();
        assert_eq!(post["payload"][0]["events"][0]["new_row_id"], id);
        let response = response.replacen("\r\n", "\r\nconnection: close\r\n", 1);
        drop(
            stream
                .write_all(format!("HTTP/1.1 {response}").as_bytes())
                .await,
        );
        streams.push(stream);
    }
    let failures = eventually("all requests are counted", async || {
        let webhook = status(&node).await["webhook"].take();
        (webhook["requests"] == 7).then(|| webhook["failures"].clone())
    });
    assert_eq!(failures.await, 1);
    node.stop().await;
}

/// The next leader resumes delivery. A receiver that drops duplicates sees no gap and no reordering.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn over_a_dead_leader() {
    const LAST: i64 = 40;
    let (url, mut taken) = receiver().await;
    let root = tempfile::tempdir().unwrap();
    let file = root.path().join("cdc.json");
    let config = json!({
        "endpoint": url,
        "service_id": "people",
        "database": "app",
        "table_filter": "^us",
        "max_batch_size": 3,
        "high_watermark_interval": "20ms",
        "transmit_min_backoff": 10_000_000,
    });
    std::fs::write(&file, config.to_string()).unwrap();
    let posts = WebhookConfig::read(file.to_str().unwrap()).unwrap();
    let builder = |id| builder(id, root.path(), Options::default()).post_changes(posts.clone());
    let mut nodes = three(builder).await;
    let writer = Client::builder()
        .servers(nodes.iter().map(Node::address))
        .retry_writes(true);
    let writer = writer.database("app").connect().await.unwrap();
    writer.execute(USERS, params![]).await.unwrap();
    writer
        .execute("CREATE TABLE other(x)", params![])
        .await
        .unwrap();
    let mut next = 0;
    let first = eventually("a post comes", async || {
        next += 1;
        insert(&writer, next).await;
        taken.try_recv().ok()
    })
    .await;
    // From now on nothing may be missing.
    let last = next + LAST;
    for id in next + 1..=last {
        insert(&writer, id).await;
        let other = "INSERT INTO other VALUES (?)";
        writer.execute(other, (id,)).await.unwrap();
        if id == next + LAST / 2 {
            let leads = nodes.iter().position(Node::is_serving).unwrap();
            drop(nodes.remove(leads));
        }
    }

    let (mut has, mut senders, mut ids) = (0, Vec::new(), Vec::new());
    let mut post = first;
    loop {
        assert_eq!(post["service_id"], "people");
        senders.push(post["node_id"].as_str().unwrap().to_owned());
        let messages = post["payload"].as_array().unwrap();
        assert!((1..=3).contains(&messages.len()), "{post}");
        for message in messages {
            let index = message["index"].as_u64().unwrap();
            if index <= has {
                continue;
            }
            has = index;
            for event in message["events"].as_array().unwrap() {
                assert_eq!(event["table"], "users", "{event}");
                ids.push(event["new_row_id"].as_i64().unwrap());
            }
        }
        if ids.last() == Some(&last) {
            break;
        }
        post = taken.recv().await.unwrap();
    }
    ids.dedup();
    let expected: Vec<i64> = (ids[0]..=last).collect();
    assert_eq!(ids, expected);
    assert!(ids[0] <= next);
    senders.dedup();
    assert!(senders.len() >= 2, "another leader posts: {senders:?}");
}

/// A receiver that rejects requests until it is opened.
struct Gated {
    is_open: Arc<AtomicBool>,
    accepted: UnboundedReceiver<Value>,
    posts: WebhookConfig,
}

impl Gated {
    async fn new(root: &Path, max_retries: Option<u64>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let config = json!({
            "endpoint": format!("http://{}/cdc", listener.local_addr().unwrap()),
            "database": "app",
            "transmit_max_backoff": "100ms",
            "transmit_max_retries": max_retries,
        });
        let file = root.join("cdc.json");
        std::fs::write(&file, config.to_string()).unwrap();
        let (accept, accepted) = mpsc::unbounded_channel();
        let is_open = Arc::new(AtomicBool::new(false));
        let gate = Arc::clone(&is_open);
        tokio::spawn(async move {
            loop {
                let (mut stream, _) = listener.accept().await.unwrap();
                let Some(body) = body(&mut stream).await else {
                    continue;
                };
                let status = match gate.load(Ordering::SeqCst) {
                    true => accept
                        .send(serde_json::from_str(&body).unwrap())
                        .map_or(500, |()| 200),
                    false => 503,
                };
                let response = format!(
                    "HTTP/1.1 {status} X\r\nconnection: close\r\ncontent-length: 0\r\n\r\n"
                );
                drop(stream.write_all(response.as_bytes()).await);
            }
        });
        Self {
            is_open,
            accepted,
            posts: WebhookConfig::read(file.to_str().unwrap()).unwrap(),
        }
    }

    /// Opens the receiver. Returns the reasons of the gaps and the row ids that arrive up to the row `last`.
    async fn until(&mut self, last: i64) -> (Vec<String>, Vec<i64>) {
        self.is_open.store(true, Ordering::SeqCst);
        let (mut gaps, mut ids) = (Vec::new(), Vec::new());
        while ids.last() != Some(&last) {
            let post =
                eventually("a request arrives", async || self.accepted.try_recv().ok()).await;
            for gap in post["gaps"].as_array().into_iter().flatten() {
                gaps.push(gap["reason"].as_str().unwrap().to_owned());
            }
            for message in post["payload"].as_array().unwrap() {
                assert!(
                    message["position"].as_str().unwrap().contains('@'),
                    "{message}"
                );
                ids.push(message["events"][0]["new_row_id"].as_i64().unwrap());
            }
        }
        gaps.dedup();
        ids.dedup();
        (gaps, ids)
    }
}

/// The status of a node that has neither users nor certificates.
async fn status(node: &Node) -> Value {
    let status = client(node.address()).await.status().await.unwrap();
    serde_json::from_str(&status).unwrap()
}

async fn fill(writer: &Client) {
    let filler = "CREATE TABLE IF NOT EXISTS f(a); INSERT INTO f VALUES (randomblob(30000))";
    run(&writer.with_database("filler"), filler).await;
}

/// Writes to another database until the node's log begins after the index.
pub(crate) async fn compact_beyond(writer: &Client, node: &Node, index: u64) {
    eventually("the log is compacted", async || {
        fill(writer).await;
        (status(node).await["log"]["first"].as_u64() > Some(index)).then_some(())
    })
    .await;
}

fn small_log() -> Options {
    let mut options = Options::default();
    options.checkpoint_bytes = 16 << 10;
    options.log_bytes = 64 << 10;
    options
}

/// A node that began with a snapshot becomes the leader while the receiver is down. It fetches the missing changes from
/// the other node.
async fn new_leader_fetches(has_certificates: bool) {
    let root = tempfile::tempdir().unwrap();
    let mut receiver = Gated::new(root.path(), None).await;
    let day = std::time::Duration::from_secs(24 * 60 * 60);
    let issued =
        ferrolite_tls::shared(&["localhost", "127.0.0.1"].map(str::to_owned), day).unwrap();
    let files = Certificates {
        certificate: root.path().join("cert.pem"),
        key: root.path().join("key.pem"),
        trusted: root.path().join("cert.pem"),
    };
    std::fs::write(&files.certificate, &issued.certificate).unwrap();
    std::fs::write(&files.key, issued.key.as_bytes()).unwrap();
    let builder = |id| {
        let builder = builder(id, root.path(), small_log()).post_changes(receiver.posts.clone());
        match has_certificates {
            true => builder.certificates(files.clone()),
            false => builder,
        }
    };
    let first = start(&builder(1).bootstrap()).await;
    let connect = || {
        let client = Client::builder()
            .servers([first.address()])
            .database("app")
            .retry_writes(true);
        match has_certificates {
            true => client.certificates(files.clone()),
            false => client,
        }
    };
    let writer = connect().connect().await.unwrap();
    run(&writer, USERS).await;
    insert(&writer, 1).await;
    let oldest = || {
        let files = std::fs::read_dir(root.path().join("1/log")).unwrap();
        files.map(|file| file.unwrap().file_name()).min().unwrap()
    };
    let with_row = oldest();
    eventually("the log has dropped the row", async || {
        fill(&writer).await;
        (oldest() != with_row).then_some(())
    })
    .await;
    let second = start(&builder(2).join([first.address()])).await;
    writer
        .assign(2, ferrolite_client::Role::Voter)
        .await
        .unwrap();

    let mut users = writer.with_database(DATABASE).transaction().await.unwrap();
    for table in TABLES {
        users.execute(table, params![]).await.unwrap();
    }
    let hash = ferrolite_users::password::hash("secret").unwrap();
    let add = "INSERT INTO user (name, password) VALUES ('root', ?)";
    users.execute(add, (hash,)).await.unwrap();
    let allow = "INSERT INTO allowed (user, database, level) VALUES ('root', '*', 'admin')";
    users.execute(allow, params![]).await.unwrap();
    users.commit().await.unwrap();
    let writer = connect().user("root", "secret").connect().await.unwrap();
    eventually("the second node leads", async || {
        drop(writer.transfer(2).await);
        (second.is_serving() && !first.is_serving()).then_some(())
    })
    .await;
    insert(&writer, 2).await;
    assert_eq!(receiver.until(2).await, (vec![], vec![1, 2]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_leader_fetches_with_users() {
    new_leader_fetches(false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_leader_fetches_with_users_and_tls() {
    new_leader_fetches(true).await;
}

/// Changes that no node has are reported to the receiver and in the status, and delivery continues.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn gap_after_changes_were_discarded() {
    let root = tempfile::tempdir().unwrap();
    let mut receiver = Gated::new(root.path(), None).await;
    let builder = builder(1, root.path(), Options::default()).bootstrap();
    let node = start(&builder.post_changes(receiver.posts.clone())).await;
    let writer = client(node.address()).await;
    run(&writer, USERS).await;
    insert(&writer, 1).await;
    eventually("the status shows the failure", async || {
        let webhook = status(&node).await["webhook"].take();
        webhook["error"].as_str()?.contains("503").then_some(())
    })
    .await;
    writer.end_changes().await.unwrap();
    insert(&writer, 2).await;
    assert_eq!(receiver.until(1).await, (vec![], vec![1]));
    eventually("the status shows the gap", async || {
        (status(&node).await["webhook"]["gaps"] == 1).then_some(())
    })
    .await;
    insert(&writer, 3).await;
    assert_eq!(
        receiver.until(3).await,
        (vec!["unavailable".to_owned()], vec![3])
    );
    node.stop().await;
}

/// An abandoned request is a gap.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn gap_after_the_last_retry() {
    let root = tempfile::tempdir().unwrap();
    let mut receiver = Gated::new(root.path(), Some(1)).await;
    let builder = builder(1, root.path(), Options::default()).bootstrap();
    let node = start(&builder.post_changes(receiver.posts.clone())).await;
    let writer = client(node.address()).await;
    run(&writer, USERS).await;
    insert(&writer, 1).await;
    eventually("the status shows the gap", async || {
        (status(&node).await["webhook"]["gaps"] == 1).then_some(())
    })
    .await;
    receiver.is_open.store(true, Ordering::SeqCst);
    insert(&writer, 2).await;
    assert_eq!(
        receiver.until(2).await,
        (vec!["abandoned".to_owned()], vec![2])
    );
    node.stop().await;
}

/// A stored position of another cluster, as after a restore, is a gap. Delivery restarts with the oldest changes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn gap_after_a_restore() {
    let root = tempfile::tempdir().unwrap();
    let mut receiver = Gated::new(root.path(), None).await;
    let builder = builder(1, root.path(), Options::default()).bootstrap();
    let node = start(&builder).await;
    let writer = client(node.address()).await;
    run(&writer, USERS).await;
    super::all(
        writer
            .changes(super::until_now(super::ChangesFrom::Now))
            .await,
    )
    .await;
    insert(&writer, 1).await;
    let index = status(&node).await["log"]["last"].take();
    let stored = format!(
        "CREATE TABLE posted (service TEXT PRIMARY KEY, position TEXT); INSERT INTO posted VALUES ('', '{index}');
         CREATE TABLE delivered (service TEXT PRIMARY KEY, position TEXT); INSERT INTO delivered VALUES ('', '{index}@00000001.00000001')"
    );
    run(&writer.with_database("ferrolite.changes"), &stored).await;
    node.stop().await;
    let node = start(&builder.post_changes(receiver.posts.clone())).await;
    assert_eq!(
        receiver.until(1).await,
        (vec!["other_history".to_owned()], vec![1])
    );
    node.stop().await;
}

/// The format has no schema changes, so one that affects rows is a gap. An infinity does not become NULL.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn gap_after_a_schema_change() {
    let root = tempfile::tempdir().unwrap();
    let mut receiver = Gated::new(root.path(), None).await;
    let builder = builder(1, root.path(), Options::default()).bootstrap();
    let node = start(&builder.post_changes(receiver.posts.clone())).await;
    let writer = client(node.address()).await;
    run(&writer, USERS).await;
    run(&writer, "ALTER TABLE users ADD COLUMN a").await;
    run(&writer, "INSERT INTO users(id) VALUES (1)").await;
    assert_eq!(receiver.until(1).await, (vec![], vec![1]));
    run(&writer, "INSERT INTO users VALUES (2, -9e999, x'00')").await;
    let post = receiver.accepted.recv().await.unwrap();
    let event = &post["payload"][0]["events"][0];
    assert_eq!(event["after"]["name"], json!({"real": "-inf"}));
    assert_eq!(event["after_blobs"], json!(["a"]));
    run(&writer, "ALTER TABLE users RENAME TO people").await;
    run(&writer, "INSERT INTO people(id) VALUES (3)").await;
    assert_eq!(
        receiver.until(3).await,
        (vec!["schema".to_owned()], vec![3])
    );
    node.stop().await;
}

/// A webhook without a database fails while only other databases than `default` exist, and later names them.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ignored_databases_are_reported() {
    let (url, _taken) = receiver().await;
    let root = tempfile::tempdir().unwrap();
    let plain = builder(1, root.path(), Options::default()).bootstrap();
    let posting = (plain.clone()).post_changes(WebhookConfig::read(&url).unwrap());
    let node = start(&posting).await;
    run(&client(node.address()).await, USERS).await;
    eventually("the status shows the failure", async || {
        let webhook = status(&node).await["webhook"].take();
        let error = webhook["error"].as_str()?;
        error.contains(r#"ignores "app""#).then_some(())
    })
    .await;
    node.stop().await;
    let refusal = posting.clone().start().await.unwrap_err().to_string();
    assert!(refusal.contains(r#""database": "app""#), "{refusal}");

    let node = start(&plain.change_setting("cdc-config")).await;
    let writer = client(node.address()).await.with_database("default");
    run(&writer, USERS).await;
    node.stop().await;
    let node = start(&posting).await;
    eventually("the status names the database", async || {
        let webhook = status(&node).await["webhook"].take();
        (webhook["ignored"].is_string() && webhook["error"].is_null()).then_some(())
    })
    .await;
    node.stop().await;
}
