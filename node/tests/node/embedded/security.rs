//! Embedded clients in a cluster with certificates and users.

use std::time::Duration;

use ferrolite_node::client::users::{Level, NewUser};
use ferrolite_node::client::{Certificates, Error, ErrorCode};
use ferrolite_node::{Client, Listener, Node, NodeBuilder};

use super::{is_complete, until};

/// Starts three peers, creates the administrator `root` and the reader `bob`, and writes through each node's client.
async fn check(configure: impl Fn(NodeBuilder) -> NodeBuilder) -> (Vec<Node>, tempfile::TempDir) {
    let root = tempfile::tempdir().unwrap();
    let listeners = [(); 3].map(|()| Listener::bind("127.0.0.1:0").unwrap());
    let all = listeners.each_ref().map(|it| it.address().to_owned());
    let mut nodes = Vec::new();
    for (id, listener) in (1..).zip(listeners) {
        let builder = Node::builder(id, listener.address(), root.path().join(id.to_string()));
        let builder = configure(builder.listen([listener]).peers(all.clone()));
        nodes.push(builder.launch().unwrap());
    }
    for node in &nodes {
        until(node, is_complete).await;
    }
    let db = nodes[0].client("app");
    db.execute("CREATE TABLE t(a)", ()).await.unwrap();
    let administrator = NewUser::new("root").password("root's password").admin();
    db.users().add(administrator).await.unwrap();
    let reader = NewUser::new("bob").password("bob's password");
    db.users()
        .add(reader.grant(Level::Read, "app"))
        .await
        .unwrap();

    for (node, count) in nodes.iter().zip(1..) {
        node.client("app")
            .execute("INSERT INTO t VALUES (1)", ())
            .await
            .unwrap();
        let builder = node
            .client_builder()
            .database("app")
            .user("bob", "bob's password");
        let bob =
            crate::support::eventually("a login", async || builder.clone().connect().await.ok())
                .await;
        assert_eq!(
            bob.query_one::<i64>("SELECT count(*) FROM t", ())
                .await
                .unwrap(),
            count
        );
        let refused = bob.execute("DELETE FROM t", ()).await.unwrap_err();
        assert!(
            matches!(
                refused.server_code(),
                Some(ErrorCode::AUTH | ErrorCode::READONLY)
            ),
            "{refused}"
        );
    }
    (nodes, root)
}

#[tokio::test]
async fn clients_use_the_certificate_of_their_node() {
    let issued =
        ferrolite_tls::shared(&["localhost".to_owned()], Duration::from_secs(86_400)).unwrap();
    let pem = Certificates::from_pem(
        &issued.certificate,
        issued.key.as_bytes(),
        &issued.certificate,
    );
    let (nodes, _root) = check(|builder| builder.certificates(pem.clone())).await;
    let plaintext = Client::connect([nodes[0].address()]).await.unwrap_err();
    assert!(matches!(plaintext, Error::Denied { .. }), "{plaintext}");
}

#[tokio::test]
async fn clients_use_the_login_of_their_node() {
    let (nodes, root) = check(|builder| builder.user("root", "root's password")).await;
    let late = Node::builder(4, "127.0.0.1:0", root.path().join("4")).user("bob", "wrong");
    let joining = late.peers(nodes.iter().map(Node::address)).start();
    let denied = tokio::time::timeout(super::TIMEOUT, joining).await.unwrap();
    assert!(
        matches!(denied, Err(ferrolite_node::Error::Join { .. })),
        "{denied:?}"
    );

    let anonymous = async {
        let client = Client::connect([nodes[0].address()]).await?;
        client
            .with_database("app")
            .execute("DELETE FROM t", ())
            .await
    };
    let refused = anonymous.await.unwrap_err();
    assert!(refused.to_string().contains("not authorized"), "{refused}");
}
