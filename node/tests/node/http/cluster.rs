//! Cluster status over HTTP, and behaviour during a change of leader.

use serde_json::json;

use super::client::{ask, post};
use super::{alone, three};
use crate::support::eventually;

/// A serving node responds on the standard monitoring paths.
#[tokio::test(flavor = "multi_thread")]
async fn health() {
    let (_root, node) = alone().await;
    let at = node.address();
    for (path, text) in [
        ("/livez", "ok\n"),
        ("/readyz?verbose", "[+]node ok\n[+]leader ok\n[+]store ok\n"),
        ("/health", r#"{"health":"true"}"#),
    ] {
        let answer = ask(at, &format!("GET {path}"), "").await;
        assert_eq!((answer.status, answer.text()), (200, text), "{path}");
    }
    let metrics = ask(at, "GET /metrics", "").await;
    let kind = metrics.header("content-type").unwrap();
    assert!(kind.starts_with("text/plain; version=0.0.4"));
    for line in ["ferrolite_has_leader 1", "ferrolite_is_leader 1"] {
        assert!(
            metrics.text().lines().any(|known| known == line),
            "{}",
            metrics.text()
        );
    }
}

/// A node without a leader is live but not ready, and fails requests within their timeout.
#[tokio::test(flavor = "multi_thread")]
async fn without_a_leader() {
    let root = tempfile::tempdir().unwrap();
    let node = ferrolite_node::Node::builder(1, "127.0.0.1:0", root.path());
    let node = node.start().await.unwrap();
    let at = node.address();
    assert_eq!(ask(at, "GET /livez", "").await.status, 200);
    let ready = ask(at, "GET /readyz", "").await;
    assert_eq!(ready.status, 503);
    assert!(
        ready.text().contains("[-]leader does not exist"),
        "{}",
        ready.text()
    );
    let said = ask(at, "POST /db/execute?timeout=1ms", "[\"SELECT 1\"]").await;
    assert_eq!((said.status, said.text()), (503, "leader not found\n"));
}

/// Every node accepts writes and lists all members. A leadership transfer is invisible to the clients of the other
/// nodes.
#[tokio::test(flavor = "multi_thread")]
async fn leader_shutdown_is_transparent() {
    let (_root, mut nodes) = three().await;
    let at: Vec<String> = nodes.iter().map(|node| node.address().to_owned()).collect();
    post(&at[1], "/shop/db/execute", &json!(["CREATE TABLE t(a)"])).await;
    let insert = json!([["INSERT INTO t VALUES (?)", 1]]);
    for at in &at {
        post(at, "/shop/db/execute", &insert).await;
    }
    let found = ask(&at[2], "GET /nodes?ver=2", "").await.json();
    for (node, at) in found["nodes"].as_array().unwrap().iter().zip(&at) {
        assert_eq!(node["reachable"], true, "{found}");
        assert_eq!(node["api_addr"], format!("http://{at}"));
    }
    let redirected = ask(&at[1], "POST /db/execute?redirect", "[\"SELECT 1\"]").await;
    assert_eq!(redirected.status, 301);
    assert_eq!(
        redirected.header("location"),
        Some(&*format!("http://{}/db/execute?redirect", at[0]))
    );

    let stopping = tokio::spawn(nodes.remove(0).shutdown());
    let mut written = 3;
    // Write before, during and after the leader's shutdown.
    for nth in 0.. {
        let is_over = stopping.is_finished();
        let said = post(&at[1 + nth % 2], "/shop/db/execute", &insert).await;
        assert_eq!(said["results"][0]["rows_affected"], 1, "{said}");
        written += 1;
        if is_over {
            break;
        }
    }
    stopping.await.unwrap().unwrap();
    let count = json!(["SELECT count(*) FROM t"]);
    let said = post(&at[2], "/shop/db/query", &count).await;
    assert_eq!(said["results"][0]["values"], json!([[written]]));
    // A follower eventually has the rows too.
    eventually("old reads see it", async || {
        let path = "/shop/db/query?level=none";
        let follower = nodes.iter().find(|node| !node.is_serving())?;
        let said = post(follower.address(), path, &count).await;
        (said["results"][0]["values"] == json!([[written]])).then_some(())
    })
    .await;
}

/// A follower lists its databases before their first checkpoint. Otherwise it would look to an operator as if
/// replication had failed.
#[tokio::test(flavor = "multi_thread")]
async fn followers_report_databases_before_a_checkpoint() {
    let (_root, mut nodes) = three().await;
    let fill = json!(["CREATE TABLE t AS SELECT zeroblob(100000) AS a"]);
    post(nodes[0].address(), "/shop/db/execute", &fill).await;
    let size = async |address: &str| {
        let metrics = ask(address, "GET /metrics", "").await;
        let mut lines = metrics.text().lines();
        let size =
            lines.find_map(|it| it.strip_prefix(r#"ferrolite_database_bytes{database="shop"} "#));
        size.map(str::to_owned)
    };
    let on_leader = size(nodes[0].address()).await.unwrap();
    let survivor = nodes.pop().unwrap();
    eventually("the follower reports the leader's size", async || {
        size(survivor.address())
            .await
            .filter(|size| *size == on_leader)
    })
    .await;
    assert_eq!(ask(survivor.address(), "GET /readyz", "").await.status, 200);
    for node in nodes.into_iter().rev() {
        node.stop().await;
    }
    eventually("the survivor has no leader", async || {
        let ready = ask(survivor.address(), "GET /readyz", "").await;
        (ready.status == 503).then_some(())
    })
    .await;
    let overview = ask(survivor.address(), "GET /overview", "").await.json();
    assert_eq!(overview["databases"][0]["name"], "shop", "{overview}");
}

/// A joining node is ready only with its data, because a rolling update proceeds to the next node as soon as one is
/// ready.
#[tokio::test(flavor = "multi_thread")]
async fn a_joining_node_is_ready_only_with_its_data() {
    let (root, leader) = alone().await;
    let fill = json!([
        "CREATE TABLE IF NOT EXISTS t(a)",
        "INSERT INTO t VALUES (randomblob(300000))"
    ]);
    for _ in 0..40 {
        post(leader.address(), "/db/execute", &fill).await;
    }
    let applied = async |address: &str| {
        let overview = ask(address, "GET /status", "").await.json();
        overview["store"]["raft"]["applied_index"].as_u64().unwrap()
    };
    let written = applied(leader.address()).await;
    let joining = ferrolite_node::Node::builder(2, "127.0.0.1:0", root.path().join("joining"));
    let joining = joining.start().await.unwrap();
    let client = ferrolite_client::Client::connect([leader.address()])
        .await
        .unwrap();
    let join = async {
        client.add(2, joining.address()).await.unwrap();
        client
            .assign(2, ferrolite_client::Role::Standby)
            .await
            .unwrap();
    };
    let ready = async {
        while ask(joining.address(), "GET /readyz", "").await.status != 200 {}
        assert!(applied(joining.address()).await >= written);
    };
    let both = async { tokio::join!(join, ready) };
    tokio::time::timeout(std::time::Duration::from_secs(120), both)
        .await
        .unwrap();
}
