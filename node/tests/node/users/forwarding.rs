//! Forwarding for users identified by a certificate, which only the node that they connect to can see.

use std::fs;
use std::time::Duration;

use ferrolite_node::{Certificates, Node};
use ferrolite_socket::Socket;
use ferrolite_tls::{Authority, ClientCredentials, Purpose};
use ferrolite_users::schema::DATABASE;
use serde_json::{Value, json};
use tokio::net::TcpStream;

use super::revocation::without_timeouts;
use super::web::{pipeline, response, soon};
use super::{Wire, found, stop};
use crate::support::eventually;

const YEAR: Duration = Duration::from_secs(365 * 24 * 60 * 60);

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
    let (authority, trusted) = Authority::new(YEAR).unwrap();
    let issue = |name: &str, purpose| {
        let names = [name.to_owned(), "127.0.0.1".to_owned()];
        let issued = authority.issue(&names, purpose, YEAR).unwrap();
        let files = Certificates {
            certificate: root.path().join(format!("{name}.pem")),
            key: root.path().join(format!("{name}.key")),
            trusted: root.path().join("ca.pem"),
        };
        fs::write(&files.certificate, &issued.certificate).unwrap();
        fs::write(&files.key, issued.key.as_bytes()).unwrap();
        fs::write(&files.trusted, &trusted.certificate).unwrap();
        files
    };
    let own = issue("localhost", Purpose::Node);
    let [ann, bob, eve] = ["ann", "bob", "eve"].map(|name| issue(name, Purpose::Client));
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
    let (_, refused) = hrana(&follower, &ann, &begun["baton"], &["COMMIT"]).await;
    assert_eq!(refused["code"], json!("STREAM_EXPIRED"));
    assert_eq!(app.count().await, Some(0));
    stop(vec![leader, follower]).await;
}
