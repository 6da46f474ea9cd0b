//! A node whose HTTP server is disabled at run time.

use ferrolite_client::params;
use ferrolite_node::{Error, Listener};

use super::client::ask;
use super::{builder, ready};
use crate::support::{client, rows};

/// Every route is refused with the reason, also through a follower, and dqlite clients are served as usual.
#[tokio::test(flavor = "multi_thread")]
async fn requests_are_refused() {
    let root = tempfile::tempdir().unwrap();
    let leader = builder(root.path(), 1, "127.0.0.1:0").without_http();
    let leader = leader.bootstrap().start().await.unwrap();
    let follower = builder(root.path(), 2, "127.0.0.1:0").change_setting("no-http");
    let follower = ready(follower.join([leader.address()])).await;
    let app = client(leader.address()).await;
    let script = "CREATE TABLE t(a); INSERT INTO t VALUES (7)";
    app.execute(script, params![]).await.unwrap();
    for (node, request, status) in [
        (&leader, "GET /", 501),
        (&leader, "GET /livez", 501),
        (&leader, "GET /metrics", 501),
        (&leader, "POST /app/db/execute", 501),
        // The follower cannot forward the request, and reports why.
        (&follower, "POST /app/db/execute", 503),
    ] {
        let answer = ask(node.address(), request, r#"["DELETE FROM t"]"#).await;
        assert_eq!(answer.status, status, "{request}: {}", answer.text());
        assert!(answer.text().contains("HTTP is disabled"), "{request}");
    }
    assert_eq!(rows(&app).await, [1, 7]);
    follower.stop().await;
    leader.stop().await;
}

#[test]
fn an_http_listener_is_an_error() {
    let root = tempfile::tempdir().unwrap();
    let listener = Listener::bind("127.0.0.1:0").unwrap();
    let node = builder(root.path(), 1, "127.0.0.1:0").http([listener]);
    let error = node.without_http().launch().unwrap_err();
    assert!(matches!(error, Error::Options(_)), "{error}");
    assert!(!root.path().join("1").exists());
}
