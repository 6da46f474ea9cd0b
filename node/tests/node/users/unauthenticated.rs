//! Limits on a connection before login.

use bytes::BytesMut;
use ferrolite_node::Node;
use ferrolite_wire::{Header, Request, Secret, Value};
use serde_json::json;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

use super::revocation::{add_token, administer, cluster_without_timeouts};
use super::web::{announce, ask, post, response, rest, soon};
use super::{Wire, stop};

fn large_statement() -> String {
    format!("INSERT INTO t VALUES ('{}')", "x".repeat(200_000))
}

/// A large message is rejected by its header. Long tokens fit, and so does anything that follows a login.
#[tokio::test(flavor = "multi_thread")]
async fn requests_are_small() {
    let root = tempfile::tempdir().unwrap();
    let nodes = cluster_without_timeouts(root.path()).await;
    let leader = &nodes[0];
    let login = |name: &str, secret: String| Request::Login {
        name: name.to_owned(),
        secret: Secret(secret),
    };
    let exec = |sql| Request::ExecSql {
        db: 0,
        sql,
        params: Vec::new(),
    };
    for request in [exec("x".repeat(5000)), login("", "x".repeat(33 << 10))] {
        let mut message = BytesMut::new();
        request.encode(&mut message).unwrap();
        let mut stranger = Wire::connect(leader).await;
        let header = &message[..Header::LEN_BYTES];
        stranger.stream.write_all(header).await.unwrap();
        assert!(stranger.rest().await.contains("before login is limited"));
    }

    let mut peer = Wire::connect(leader).await;
    let address = "127.0.0.1:1".to_owned();
    peer.send(Request::Connect { id: 9, address }).await;
    let frame = [(1_u32 << 20).to_le_bytes(), [0; 4]].concat();
    peer.stream.write_all(&frame).await.unwrap();
    assert!(peer.rest().await.contains("frame exceeds"));

    let mut stranger = TcpStream::connect(leader.address()).await.unwrap();
    let mut head = b"GET /readyz HTTP/1.1\r\nX: ".to_vec();
    head.resize(32 << 10, b'x');
    stranger.write_all(&head).await.unwrap();
    assert_eq!(response(stranger).await.0, 431);
    let announced = announce(leader, "eve", "POST /app/db/execute", 30 << 20).await;
    assert_eq!(response(announced).await.0, 401);

    let token = format!("a {}", "t".repeat(30 << 10));
    add_token(leader, &token, Value::Null).await;
    let results = post(leader, &token, "/app/db/execute", &[&large_statement()]).await;
    assert_eq!(results[0]["rows_affected"], 1);
    let mut eager = Wire::connect(leader).await;
    let open = Request::Open {
        name: "app".to_owned(),
        flags: 0,
        vfs: String::new(),
    };
    for request in [login("", token), open, exec(large_statement())] {
        eager.send(request).await;
    }
    let mut bob = Wire::open(leader, "bob", "app").await;
    super::eventually("the pipelined statement has run", async || {
        (bob.count().await == Some(2)).then_some(())
    })
    .await;
    stop(nodes).await;
}

/// Connections that do not log in are closed, whether silent or busy. Those that need no login stay.
#[tokio::test(flavor = "multi_thread")]
async fn logins_have_a_deadline() {
    let root = tempfile::tempdir().unwrap();
    let nodes = cluster_without_timeouts(root.path()).await;
    let leader = &nodes[0];
    let open = Node::builder(1, "127.0.0.1:0", root.path().join("open"));
    let open = open.bootstrap().start().await.unwrap();
    administer(leader, "INSERT INTO allowed VALUES ('*', 'app', 'write')").await;
    let mut pooled = Wire::connect(&open).await;
    let mut user = Wire::connect(leader).await;
    assert_eq!(user.log_in("bob", "bob").await, None);
    let mut anonymous = Wire::connect(leader).await;
    assert_eq!(anonymous.opens("app").await, None);

    let silent = Wire::connect(leader).await;
    let mut curious = Wire::connect(leader).await;
    assert_eq!(curious.fails(Request::Leader).await, None);
    let mut slow = TcpStream::connect(leader.address()).await.unwrap();
    slow.write_all(b"GET /readyz HTTP/1.1\r\n").await.unwrap();
    let mut busy = Wire::connect(leader).await;
    soon(super::eventually(
        "a busy stranger is cut off",
        async || busy.ask(Request::Leader).await.is_none().then_some(()),
    ))
    .await;
    assert_eq!(silent.rest().await, "");
    assert!(curious.rest().await.contains("no login within 10 seconds"));
    assert_eq!(rest(slow).await, b"");

    assert_eq!(pooled.opens("app").await, None);
    assert_eq!(user.opens("app").await, None);
    assert_eq!(anonymous.runs(&large_statement(), vec![]).await, None);
    let body = json!([large_statement()]).to_string();
    let (status, _) = ask(leader, "eve", "POST /app/db/execute", body).await;
    assert_eq!(status, 200);
    open.stop().await;
    stop(nodes).await;
}
