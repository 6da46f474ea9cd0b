//! Forwarding for users identified by a certificate, which only the node that they connect to can see.

use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ferrolite_node::{Certificates, Listener, Node, Options};
use ferrolite_socket::Socket;
use ferrolite_tls::{ClientCredentials, Purpose};
use ferrolite_users::schema::DATABASE;
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::revocation::without_timeouts;
use super::web::{pipeline, response, soon};
use super::{Wire, found, stop};
use crate::support::eventually;
use crate::tls::{Issuer, YEAR};

async fn connect(node: &Node, files: &Certificates) -> Socket {
    let credentials = ClientCredentials::read(files.clone()).unwrap();
    let connection = credentials.connection_to(node.address()).unwrap();
    let stream = TcpStream::connect(node.address()).await.unwrap();
    let socket = Socket::secure(stream, connection);
    socket.handshake(None).await.unwrap();
    socket
}

async fn ask(node: &Node, files: &Certificates, request: &str) -> (u16, Vec<u8>) {
    let socket = connect(node, files).await;
    socket.write_all(request.as_bytes()).await.unwrap();
    response(socket).await
}

/// Runs a Hrana pipeline. It always claims to be forwarded for ann, which only a node may do.
async fn hrana(node: &Node, files: &Certificates, baton: &Value, sql: &[&str]) -> (u16, Value) {
    let body = pipeline(baton, sql);
    let request = format!(
        "POST /app/v2/pipeline HTTP/1.0\r\nx-ferrolite-user: ann\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    let (status, body) = ask(node, files, &request).await;
    (status, serde_json::from_slice(&body).unwrap())
}

/// The leader sees only the follower's certificate, and still ties a stream to its user and ends it with that user's rights.
#[tokio::test(flavor = "multi_thread")]
async fn streams_follow_the_forwarded_user() {
    let root = tempfile::tempdir().unwrap();
    let issuer = Issuer::new();
    let own = issuer.node();
    let [ann, bob, eve] =
        ["ann", "bob", "eve"].map(|name| issuer.issue(&[name], Purpose::Client, YEAR));
    let builder = |id| without_timeouts(root.path(), id).certificates(own.clone());
    let leader = builder(1).bootstrap().start().await.unwrap();
    let follower = builder(2).join([leader.address()]).start().await.unwrap();
    let as_node = async || Wire::over(connect(&leader, &own).await).await;
    let (mut app, mut users) = (as_node().await, as_node().await);
    assert_eq!(app.opens("app").await, None);
    assert_eq!(app.runs("CREATE TABLE t(a)", vec![]).await, None);
    assert_eq!(as_node().await.opens("secret").await, None);
    found(as_node().await).await;
    assert_eq!(users.opens(DATABASE).await, None);
    // Until then the follower grants all rights, and ends a request when it learns that its sender has fewer.
    eventually("the follower knows the users", async || {
        let (status, _) = ask(&follower, &eve, "GET /status HTTP/1.0\r\n\r\n").await;
        (status == 401).then_some(())
    })
    .await;

    let (_, refused) = hrana(&follower, &ann, &Value::Null, &["ATTACH secret AS s"]).await;
    assert_eq!(refused["results"][0]["error"]["code"], "SQLITE_AUTH");

    let insert = "INSERT INTO t VALUES (1)";
    let (_, refused) = hrana(&follower, &bob, &Value::Null, &[insert]).await;
    assert_eq!(refused["results"][0]["error"]["code"], "SQLITE_READONLY");
    let (_, begun) = hrana(&follower, &ann, &Value::Null, &["BEGIN", insert]).await;
    assert_eq!(begun["results"][1]["type"], "ok", "{begun}");
    for node in [&leader, &follower] {
        assert_eq!(hrana(node, &bob, &begun["baton"], &["COMMIT"]).await.0, 403);
    }
    let (_, begun) = hrana(&leader, &ann, &begun["baton"], &[insert]).await;
    let (_, begun) = hrana(&follower, &ann, &begun["baton"], &[insert]).await;
    assert_eq!(begun["results"][0]["type"], "ok", "{begun}");

    let demote = "UPDATE allowed SET level = 'read' WHERE user = 'ann'";
    assert_eq!(users.runs(demote, vec![]).await, None);
    let unlocked = app.runs("BEGIN IMMEDIATE; COMMIT", vec![]);
    assert_eq!(soon(unlocked).await, None);
    // If the follower learned of it during the next request, it would end that request with status 403.
    eventually("the follower knows of the demotion", async || {
        let write = "POST /app/db/execute?redirect HTTP/1.0\r\nContent-Length: 0\r\n\r\n";
        (ask(&follower, &ann, write).await.0 == 401).then_some(())
    })
    .await;
    let (_, refused) = hrana(&follower, &ann, &begun["baton"], &["COMMIT"]).await;
    let code = &refused["results"][0]["error"]["code"];
    assert_eq!(code, "STREAM_EXPIRED", "{refused}");
    assert_eq!(app.count().await, Some(0));
    stop(vec![leader, follower]).await;
}

/// A dialer whose connections stay open and deliver nothing once `is_cut` is set.
fn cuttable(is_cut: Arc<AtomicBool>) -> impl Fn(&str) -> io::Result<OwnedFd> {
    let runtime = tokio::runtime::Handle::current();
    move |address| {
        let (own, near) = UnixStream::pair()?;
        near.set_nonblocking(true)?;
        let (address, is_cut) = (address.to_owned(), Arc::clone(&is_cut));
        runtime.spawn(async move {
            let (mut from, mut back) = tokio::net::UnixStream::from_std(near)?.into_split();
            let (mut replies, mut to) = TcpStream::connect(address).await?.into_split();
            tokio::spawn(async move { tokio::io::copy(&mut replies, &mut back).await });
            let mut bytes = [0; 4096];
            while let len @ 1.. = from.read(&mut bytes).await? {
                if !is_cut.load(Ordering::SeqCst) {
                    to.write_all(&bytes[..len]).await?;
                }
            }
            io::Result::Ok(())
        });
        Ok(own.into())
    }
}

/// Sends a request without TLS, and returns the status.
async fn status_without_tls(stream: impl super::Stream, request: &str) -> u16 {
    let mut stream = Box::new(stream);
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut start = [0; 12];
    stream.read_exact(&mut start).await.unwrap();
    String::from_utf8_lossy(&start[9..]).parse().unwrap()
}

/// A follower that has not received the users grants all rights. The leader still gives each client only its own.
#[tokio::test(flavor = "multi_thread")]
async fn a_lagging_follower_does_not_lend_its_rights() {
    let root = tempfile::tempdir().unwrap();
    let issuer = Issuer::new();
    let own = issuer.node();
    let mut options = Options::default();
    // The follower keeps its leader for minutes without a heartbeat.
    (options.voters, options.latency) = (1, Duration::from_secs(3));
    let builder = |id: u64| {
        let builder = Node::builder(id, "127.0.0.1:0", root.path().join(id.to_string()));
        let builder = builder.options(options.clone());
        builder.certificates(own.clone()).tls_optional()
    };
    let is_cut = Arc::<AtomicBool>::default();
    let leader = builder(1).dial(cuttable(Arc::clone(&is_cut)));
    let leader = leader.bootstrap().start().await.unwrap();
    let mut app = Wire::over(connect(&leader, &own).await).await;
    assert_eq!(app.opens("app").await, None);
    assert_eq!(app.runs("CREATE TABLE t(a)", vec![]).await, None);
    let local = root.path().join("socket");
    let follower = builder(2).http([Listener::bind(&format!("unix:{}", local.display())).unwrap()]);
    let follower = follower.join([leader.address()]).start().await.unwrap();
    let stale = "GET /app/db/query?level=none&q=SELECT+a+FROM+t HTTP/1.0\r\n\r\n";
    eventually("the follower replicates", async || {
        let (_, body) = ask(&follower, &own, stale).await;
        String::from_utf8_lossy(&body)
            .contains("columns")
            .then_some(())
    })
    .await;
    is_cut.store(true, Ordering::SeqCst);
    found(Wire::over(connect(&leader, &own).await).await).await;

    let post = |path: &str, body: &str| {
        let length = body.len();
        format!(
            "POST {path} HTTP/1.0\r\nContent-Type: application/json\r\nContent-Length: {length}\r\n\r\n{body}"
        )
    };
    let insert = |query| {
        post(
            &format!("/app/db/execute{query}"),
            r#"["INSERT INTO t VALUES (1)"]"#,
        )
    };
    let end = post("/overview/end", r#"{"node":1,"transaction":1}"#);
    let anonymous = async |request: &str| {
        let stream = TcpStream::connect(follower.address()).await.unwrap();
        status_without_tls(stream, request).await
    };
    assert_eq!(anonymous(stale).await, 200, "the follower knows no users");
    assert_eq!(anonymous(&insert("")).await, 401);
    assert_eq!(anonymous(&end).await, 401);
    anonymous(&insert("?queue&wait")).await;
    for reader in [
        issuer.server("bob"),
        issuer.issue(&["eve"], Purpose::Client, YEAR),
    ] {
        assert_eq!(ask(&follower, &reader, &insert("")).await.0, 401);
        assert_eq!(ask(&follower, &reader, &end).await.0, 401);
        // Clients in Go take an empty error for a success.
        let (_, body) = ask(&follower, &reader, &insert("?queue&wait")).await;
        let body: Value = serde_json::from_slice(&body).unwrap();
        assert_eq!(body["results"][0]["error"], "not authorized", "{body}");
    }
    assert_eq!(app.count().await, Some(0));

    for query in ["", "?queue&wait"] {
        for writer in [&own, &issuer.server("ann")] {
            assert_eq!(ask(&follower, writer, &insert(query)).await.0, 200);
        }
        let stream = tokio::net::UnixStream::connect(&local).await.unwrap();
        assert_eq!(status_without_tls(stream, &insert(query)).await, 200);
    }
    assert_eq!(app.count().await, Some(6));
    stop(vec![leader, follower]).await;
}
