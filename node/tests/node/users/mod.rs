//! Authentication and authorization on a three-node cluster, over dqlite's protocol.

mod attach;
mod forwarding;
mod reloads;
mod reserved;
mod revocation;
mod spares;
mod statements;
mod traces;
mod unauthenticated;
mod web;

use std::fs;
use std::path::Path;
use std::time::Duration;

use crate::support::{eventually, start};
use bytes::BytesMut;
use ferrolite_client::{Builder, Client, Role, params};
use ferrolite_node::{Certificates, Error, Listener, Node};
use ferrolite_tls::{Authority, Purpose};
use ferrolite_users::schema::{CHANGE_PASSWORD, DATABASE, TABLES};
use ferrolite_users::{Token, TokenHash, password};
use ferrolite_wire::{
    ErrorCode, NodesFormat, Progress, Request, Response, Secret, Value, Version, decode_response,
    take_message,
};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpStream, UnixStream};

trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}
impl<S: AsyncRead + AsyncWrite + Unpin + Send> Stream for S {}

/// A raw connection that sends only what a test specifies.
struct Wire {
    stream: Box<dyn Stream>,
    received: BytesMut,
}

impl Wire {
    async fn connect(node: &Node) -> Self {
        Self::over(TcpStream::connect(node.address()).await.unwrap()).await
    }

    async fn over(stream: impl Stream + 'static) -> Self {
        let mut stream = Box::new(stream);
        let version = Version::One.encode();
        stream.write_all(&version).await.unwrap();
        Self {
            stream,
            received: BytesMut::new(),
        }
    }

    /// Connects, logs in and opens the database `name`.
    async fn open(node: &Node, user: &str, name: &str) -> Self {
        let mut wire = Self::connect(node).await;
        assert_eq!(wire.log_in(user, user).await, None);
        assert_eq!(wire.opens(name).await, None);
        wire
    }

    /// Sends a request and returns its response; `None` if the node has closed the connection.
    async fn ask(&mut self, request: Request) -> Option<Response> {
        let mut message = BytesMut::new();
        request.encode(&mut message).unwrap();
        // The node may have closed the connection.
        drop(self.stream.write_all(&message).await);
        loop {
            match take_message(&mut self.received, 1 << 20).unwrap() {
                Progress::Message(header, body) => return decode_response(header, body).ok(),
                Progress::Partial { .. } => {}
            }
            if self.stream.read_buf(&mut self.received).await.unwrap_or(0) == 0 {
                return None;
            }
        }
    }

    /// The error code of a request, if it fails.
    async fn fails(&mut self, request: Request) -> Option<ErrorCode> {
        match self.ask(request).await.unwrap() {
            Response::Failure { code, .. } => Some(code),
            _ => None,
        }
    }

    async fn log_in(&mut self, name: &str, secret: &str) -> Option<ErrorCode> {
        let (name, secret) = (name.to_owned(), Secret(secret.to_owned()));
        self.fails(Request::Login { name, secret }).await
    }

    async fn opens(&mut self, name: &str) -> Option<ErrorCode> {
        let (name, vfs) = (name.to_owned(), String::new());
        self.fails(Request::Open {
            name,
            flags: 0,
            vfs,
        })
        .await
    }

    async fn runs(&mut self, sql: &str, params: Vec<Value>) -> Option<ErrorCode> {
        let sql = sql.to_owned();
        self.fails(Request::ExecSql { db: 0, sql, params }).await
    }

    async fn count(&mut self) -> Option<i64> {
        let (sql, params) = ("SELECT count(*) FROM t".to_owned(), Vec::new());
        match self.ask(Request::QuerySql { db: 0, sql, params }).await? {
            Response::Rows(rows) => match rows.rows[0][0] {
                Value::Integer(count) => Some(count),
                _ => None,
            },
            _ => None,
        }
    }
}

/// Creates users whose passwords are their names: the administrator `root`, the writer `ann` and the reader `bob`.
async fn found(mut founder: Wire) {
    assert_eq!(founder.opens(DATABASE).await, None);
    assert_eq!(founder.runs("BEGIN IMMEDIATE", vec![]).await, None);
    for table in TABLES {
        assert_eq!(founder.runs(table, vec![]).await, None);
    }
    for (name, database, level) in [
        ("root", "*", "admin"),
        ("ann", "app", "write"),
        ("bob", "app", "read"),
    ] {
        let add = "INSERT INTO user (name, password) VALUES (?, ?)";
        let hash = password::hash(name).unwrap();
        assert_eq!(
            founder.runs(add, vec![name.into(), hash.into()]).await,
            None
        );
        let allow = "INSERT INTO allowed (user, database, level) VALUES (?, ?, ?)";
        let row = vec![name.into(), database.into(), level.into()];
        assert_eq!(founder.runs(allow, row).await, None);
    }
    assert_eq!(founder.runs("COMMIT", vec![]).await, None);
}

/// Starts three nodes with these users, and a row in `app`.
async fn cluster(root: &Path) -> Vec<Node> {
    let builder = |id: u64| Node::builder(id, "127.0.0.1:0", root.join(id.to_string()));
    let mut nodes = vec![builder(1).bootstrap().start().await.unwrap()];
    let first = nodes[0].address().to_owned();
    for id in 2..=3 {
        let node = builder(id).join([first.clone()]).start().await.unwrap();
        nodes.push(node);
    }
    let mut anybody = Wire::connect(&nodes[0]).await;
    assert_eq!(anybody.opens("app").await, None);
    let made = anybody.runs("CREATE TABLE t(a); INSERT INTO t VALUES (1)", vec![]);
    assert_eq!(made.await, None);
    found(Wire::connect(&nodes[0]).await).await;
    // A connection from before there were users loses its access.
    assert_eq!(
        anybody.runs("DELETE FROM t", vec![]).await,
        Some(ErrorCode::AUTH)
    );
    assert_eq!(
        anybody.ask(Request::Leader).await,
        None,
        "the node has hung up"
    );
    for node in &nodes {
        eventually("every node knows that there are users", async || {
            let opened = Wire::connect(node).await.opens("app?stale").await;
            (opened == Some(ErrorCode::AUTH)).then_some(())
        })
        .await;
    }
    nodes
}

async fn stop(nodes: Vec<Node>) {
    for node in nodes {
        node.stop().await;
    }
}

/// An unauthenticated client can discover the cluster and do nothing else. Each user has exactly the granted rights.
#[tokio::test(flavor = "multi_thread")]
async fn permissions_are_enforced() {
    let root = tempfile::tempdir().unwrap();
    let nodes = cluster(root.path()).await;
    let leader = &nodes[0];

    let mut stranger = Wire::connect(leader).await;
    assert_eq!(stranger.fails(Request::Leader).await, None);
    let members = Request::Cluster {
        format: NodesFormat::V1,
    };
    assert_eq!(stranger.fails(members).await, None);
    let name = || "app".to_owned();
    let address = "127.0.0.1:1".to_owned();
    for request in [
        Request::Databases,
        Request::StaleDatabases,
        Request::Dump { name: name() },
        Request::Export { name: name() },
        Request::DropDatabase { name: name() },
        Request::Add { id: 9, address },
        Request::Remove { id: 3 },
        Request::Transfer { id: 2 },
        Request::Weight { weight: 1 },
    ] {
        let failed = stranger.fails(request.clone()).await;
        assert_eq!(failed, Some(ErrorCode::AUTH), "{request:?}");
    }
    let Some(Response::Status { json }) = stranger.ask(Request::Status).await else {
        panic!("nodes find each other by it");
    };
    assert!(
        json.contains(r#""id":1"#) && !json.contains("stale"),
        "{json}"
    );
    assert_eq!(stranger.opens("app").await, Some(ErrorCode::AUTH));
    for (name, wrong) in [("bob", "ann"), ("eve", "eve"), ("", "bob")] {
        let failed = stranger.log_in(name, wrong).await;
        assert_eq!(failed, Some(ErrorCode::AUTH), "{name}");
    }

    let mut bob = Wire::open(leader, "bob", "app").await;
    assert_eq!(bob.count().await, Some(1));
    for writes in [
        "INSERT INTO t VALUES (2)",
        "BEGIN IMMEDIATE",
        "DROP TABLE t",
    ] {
        let failed = bob.runs(writes, vec![]).await;
        assert_eq!(failed, Some(ErrorCode::READONLY), "{writes}");
    }
    let users = DATABASE.to_owned();
    let exported = bob.fails(Request::Export { name: users }).await;
    assert_eq!(exported, Some(ErrorCode::AUTH));
    assert_eq!(bob.opens("other").await, Some(ErrorCode::AUTH));
    // A reader cannot create a database.
    let mut users = Wire::open(leader, "root", DATABASE).await;
    let allow = "INSERT INTO allowed VALUES ('bob', 'new', 'read')";
    assert_eq!(users.runs(allow, vec![]).await, None);
    assert_eq!(bob.opens("new").await, Some(ErrorCode::DQLITE_NOTFOUND));
    let dropped = bob.fails(Request::DropDatabase { name: name() }).await;
    assert_eq!(dropped, Some(ErrorCode::AUTH));
    let Some(Response::Status { json }) = bob.ask(Request::Status).await else {
        panic!("bob may see how the cluster is");
    };
    let state: serde_json::Value = serde_json::from_str(&json).unwrap();
    let disk = |name: &str| state["disk"][name].as_u64().unwrap_or_default();
    assert!(0 < disk("free_bytes") && disk("free_bytes") <= disk("total_bytes"));
    assert!(0 < disk("reserve_bytes"));
    for request in [Request::Databases, Request::StaleDatabases] {
        let Some(Response::Databases(listed)) = bob.ask(request).await else {
            panic!("bob may see the databases");
        };
        assert!(listed.iter().all(|known| known.name == "app") && listed.len() == 1);
    }

    let mut ann = Wire::open(leader, "ann", "app").await;
    assert_eq!(ann.runs("INSERT INTO t VALUES (2)", vec![]).await, None);
    let deletes = "BEGIN IMMEDIATE; PRAGMA delete_database";
    assert_eq!(ann.runs(deletes, vec![]).await, Some(ErrorCode::AUTH));
    assert_eq!(bob.count().await, Some(2));
    stop(nodes).await;
}

/// Grants and revocations apply to established connections, on all nodes.
#[tokio::test(flavor = "multi_thread")]
async fn changes_take_effect() {
    let root = tempfile::tempdir().unwrap();
    let nodes = cluster(root.path()).await;
    let mut users = Wire::open(&nodes[0], "root", DATABASE).await;
    let mut bob = Wire::open(&nodes[0], "bob", "app").await;

    let allow = "UPDATE allowed SET level = 'write' WHERE user = 'bob'";
    assert_eq!(users.runs(allow, vec![]).await, None);
    let begun = bob.runs("BEGIN; INSERT INTO t VALUES (2)", vec![]).await;
    assert_eq!(begun, None);
    // Revoking the write permission rolls back an open transaction.
    let allow = "UPDATE allowed SET level = 'read' WHERE user = 'bob'";
    assert_eq!(users.runs(allow, vec![]).await, None);
    assert_eq!(bob.runs("COMMIT", vec![]).await, Some(ErrorCode::AUTH));
    let mut bob = Wire::open(&nodes[0], "bob", "app").await;
    assert_eq!(bob.count().await, Some(1));

    let token = Token::random().unwrap();
    let hash = Value::Blob(TokenHash::of(token.as_str()).as_bytes().to_vec().into());
    let add = "INSERT INTO token (hash, user, name) VALUES (?, 'ann', 'backup')";
    assert_eq!(users.runs(add, vec![hash]).await, None);
    let mut program = eventually("a node that follows knows the token", async || {
        let mut program = Wire::connect(&nodes[2]).await;
        let logged_in = program.log_in("", token.as_str()).await;
        logged_in.is_none().then_some(program)
    })
    .await;
    assert_eq!(program.opens("app?stale").await, None);
    assert_eq!(program.count().await, Some(1));
    assert_eq!(users.runs("DELETE FROM token", vec![]).await, None);
    eventually("the token is taken back there", async || {
        program.count().await.is_none().then_some(())
    })
    .await;

    // A new password ends the sessions of the old one. Every user may change their own password, but not another's.
    let hash = || Value::from(password::hash("new").unwrap());
    let change = || Wire::open(&nodes[0], "bob", DATABASE);
    for (sql, row) in [
        (CHANGE_PASSWORD, vec![hash(), "root".into()]),
        (CHANGE_PASSWORD, vec!["new".into(), "bob".into()]),
        ("UPDATE user SET password = ?", vec![hash()]),
        ("SELECT * FROM user", vec![]),
    ] {
        let refused = change().await.runs(sql, row).await;
        assert_eq!(refused, Some(ErrorCode::AUTH), "{sql}");
    }
    let own = vec![hash(), "bob".into()];
    let mut changing = change().await;
    assert_eq!(changing.runs(CHANGE_PASSWORD, own.clone()).await, None);
    let again = changing.runs(CHANGE_PASSWORD, own).await;
    assert_eq!(again, Some(ErrorCode::AUTH));
    assert_eq!(bob.count().await, None);
    let mut bob = Wire::connect(&nodes[0]).await;
    assert_eq!(bob.log_in("bob", "bob").await, Some(ErrorCode::AUTH));
    assert_eq!(bob.log_in("bob", "new").await, None);
    stop(nodes).await;
}

/// A node without a leader admits the users that it knows, also after a restart, and no others.
#[tokio::test(flavor = "multi_thread")]
async fn without_a_leader() {
    let root = tempfile::tempdir().unwrap();
    let mut nodes = cluster(root.path()).await;
    let last = nodes.pop().unwrap();
    let address = last.address().to_owned();
    stop(nodes).await;
    eventually("the last node finds no leader", async || {
        last.leader().is_none().then_some(())
    })
    .await;
    let mut bob = Wire::open(&last, "bob", "app?stale").await;
    assert_eq!(bob.count().await, Some(1));
    let mut stranger = Wire::connect(&last).await;
    assert_eq!(stranger.opens("app?stale").await, Some(ErrorCode::AUTH));
    assert_eq!(stranger.log_in("bob", "ann").await, Some(ErrorCode::AUTH));
    last.stop().await;

    let last = start(&Node::builder(3, address, root.path().join("3"))).await;
    let mut stranger = Wire::connect(&last).await;
    assert_eq!(stranger.opens("app?stale").await, Some(ErrorCode::AUTH));
    let mut bob = Wire::open(&last, "bob", "app?stale").await;
    assert_eq!(bob.count().await, Some(1));
    last.stop().await;
}

/// A client certificate identifies the user of that name, a node certificate grants all rights, and a password works
/// without a certificate.
#[tokio::test(flavor = "multi_thread")]
async fn certificates_are_users() {
    const YEAR: Duration = Duration::from_secs(365 * 24 * 60 * 60);
    let root = tempfile::tempdir().unwrap();
    let (authority, issued) = Authority::new(YEAR).unwrap();
    let issue = |name: &str, purpose| {
        let directory = root.path().join(name);
        fs::create_dir(&directory).unwrap();
        let names = [name.to_owned(), "127.0.0.1".to_owned()];
        let own = authority.issue(&names, purpose, YEAR).unwrap();
        let files = Certificates {
            certificate: directory.join("cert.pem"),
            key: directory.join("key.pem"),
            trusted: directory.join("ca.pem"),
        };
        fs::write(&files.certificate, &own.certificate).unwrap();
        fs::write(&files.key, own.key.as_bytes()).unwrap();
        fs::write(&files.trusted, &issued.certificate).unwrap();
        files
    };
    let socket = root.path().join("socket");
    let listeners = ["127.0.0.1:0", &format!("unix:{}", socket.display())];
    let listeners = listeners.map(|on| Listener::bind(on).unwrap());
    let address = listeners[0].address().to_owned();
    let own = issue("localhost", Purpose::Node);
    let builder = Node::builder(1, &address, root.path().join("1")).listen(listeners);
    let node = builder.certificates(own.clone()).bootstrap();
    let node = node.start().await.unwrap();
    let runs = async |client: Builder, sql: &str| {
        let client = client.servers([&address]).connect().await?;
        let client = client.with_database("app");
        client.execute(sql, params![]).await
    };
    let as_of = |files: &Certificates| Client::builder().certificates(files.clone());
    let [ann, bob, eve] = ["ann", "bob", "eve"].map(|name| issue(name, Purpose::Client));
    let without = || Client::builder().trusted(own.trusted.clone());

    runs(as_of(&eve), "CREATE TABLE t(a)").await.unwrap();
    let refused = runs(without(), "SELECT 1").await.unwrap_err();
    assert_eq!(refused.server_code(), Some(ErrorCode::AUTH), "{refused}");
    // A local program creates the users.
    let local = async || Wire::over(UnixStream::connect(&socket).await.unwrap()).await;
    found(local().await).await;
    let write = "INSERT INTO t VALUES (1)";
    runs(as_of(&ann), write).await.unwrap();
    runs(as_of(&own), write).await.unwrap();
    runs(without().user("ann", "ann"), write).await.unwrap();
    for (client, code) in [
        (as_of(&bob), ErrorCode::READONLY),
        (as_of(&eve), ErrorCode::AUTH),
        (without(), ErrorCode::AUTH),
        (as_of(&ann).user("bob", "bob"), ErrorCode::READONLY),
    ] {
        let refused = runs(client, write).await.unwrap_err();
        assert_eq!(refused.server_code(), Some(code), "{refused}");
    }
    let mut local = local().await;
    assert_eq!(local.opens(DATABASE).await, None);
    let nobody = "DELETE FROM user";
    assert_eq!(local.runs(nobody, vec![]).await, None);
    runs(as_of(&eve), write).await.unwrap();
    node.stop().await;
}

/// In a cluster with users and without certificates, a node receives data only if an administrator has added it.
#[tokio::test(flavor = "multi_thread")]
async fn nodes_are_added_by_administrators() {
    let root = tempfile::tempdir().unwrap();
    let first = Node::builder(1, "127.0.0.1:0", root.path().join("1"));
    let first = first.bootstrap().start().await.unwrap();
    found(Wire::connect(&first).await).await;
    let waiting = || Node::builder(2, "127.0.0.1:0", root.path().join("2"));
    let joining = waiting().join([first.address()]);
    let refused = joining.start().await.unwrap_err();
    assert!(matches!(&refused, Error::Join { .. }), "{refused}");
    assert!(refused.to_string().contains("log in"), "{refused}");
    let second = waiting().start().await.unwrap();
    let root = Client::builder().user("root", "root");
    let root = root.servers([first.address()]).connect().await.unwrap();
    root.add(2, second.address()).await.unwrap();
    root.assign(2, Role::Voter).await.unwrap();
    eventually("the node is a member", async || {
        second.is_member().then_some(())
    })
    .await;
    second.stop().await;
    first.stop().await;
}

/// Users have the same rights over HTTP, with a password or a token.
#[tokio::test(flavor = "multi_thread")]
async fn over_http() {
    let root = tempfile::tempdir().unwrap();
    let node = Node::builder(1, "127.0.0.1:0", root.path().join("1"));
    let node = node.bootstrap().start().await.unwrap();
    let mut anybody = Wire::connect(&node).await;
    assert_eq!(anybody.opens("app").await, None);
    assert_eq!(anybody.runs("CREATE TABLE t(a)", vec![]).await, None);
    found(Wire::connect(&node).await).await;
    let mut users = Wire::open(&node, "root", DATABASE).await;
    let hash = Value::Blob(TokenHash::of("a token").as_bytes().to_vec().into());
    let add = "INSERT INTO token (hash, user, name) VALUES (?, 'ann', '')";
    assert_eq!(users.runs(add, vec![hash]).await, None);
    // bob:bob, bob:ann, root:root
    let (bob, wrong, root) = (
        "Basic Ym9iOmJvYg==",
        "Basic Ym9iOmFubg==",
        "Basic cm9vdDpyb290",
    );
    for (who, path, status) in [
        ("", "/readyz", 200),
        ("", "/status", 401),
        ("", "/app/db/query?q=SELECT+1", 401),
        (wrong, "/app/db/query?q=SELECT+1", 401),
        (bob, "/app/db/query?q=SELECT+1", 200),
        (bob, "/status", 200),
        (bob, "/app/db/execute", 401),
        (bob, "/ferrolite.users/db/query?q=SELECT+1", 401),
        ("Bearer a token", "/app/db/execute", 200),
        ("Bearer another", "/app/db/execute", 401),
        (root, "/ferrolite.users/db/query?q=SELECT+1", 200),
    ] {
        let (method, body) = match path.ends_with("execute") {
            true => ("POST", r#"["INSERT INTO t VALUES (1)"]"#),
            false => ("GET", ""),
        };
        let request = format!(
            "{method} {path} HTTP/1.1\r\nHost: node\r\nAuthorization: {who}\r\nContent-Type: application/json\r\n\
             Content-Length: {}\r\nConnection: close\r\n\r\n{body}",
            body.len()
        );
        let mut stream = TcpStream::connect(node.address()).await.unwrap();
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.unwrap();
        let expected = format!("HTTP/1.1 {status} ");
        assert!(answer.starts_with(&expected), "{who} {path}: {answer}");
    }
    node.stop().await;
}
