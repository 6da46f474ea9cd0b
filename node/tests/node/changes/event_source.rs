//! Clients that reconnect like `EventSource`, for which every status but 200 is final.

use std::sync::Arc;

use ferrolite_client::ChangesFrom;
use ferrolite_node::Options;
use ferrolite_users::schema::{DATABASE, TABLES};
use ferrolite_wire::changes::json::base64;
use tokio::task::JoinSet;

use super::http::Events;
use super::positions::run;
use super::{all, builder, three, until_now};
use crate::support::{client, eventually, start};

const ACCEPT: &str = "Accept: text/event-stream\r\n";
const RETRY: &str = "retry: 500\n: 503 Service Unavailable\n";

/// Without a leader the client receives a retry delay, and can resume afterwards. Other clients and permanent failures keep their status.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_leader() {
    let root = tempfile::tempdir().unwrap();
    let builder = |id| builder(id, root.path(), Options::default());
    let mut nodes = three(builder).await;
    let writer = client(nodes[0].address()).await;
    run(&writer, "CREATE TABLE t(a)").await;
    let mut live = Events::ask(&nodes[2], "", ACCEPT).await;
    run(&writer, "INSERT INTO t VALUES (1)").await;
    let change = live.next_change().await.unwrap();
    let position = change["position"].as_str().unwrap();
    let resume = format!("{ACCEPT}Last-Event-ID: {position}\r\n");
    let mut local = Events::ask(&nodes[2], "", &resume).await;
    assert_eq!(local.status, 200);
    let survivor = nodes.pop().unwrap();
    let addresses: Vec<_> = nodes.iter().map(|it| it.address().to_owned()).collect();
    drop(nodes);
    assert_eq!(local.next_change().await, None);

    let gone = format!("{ACCEPT}Last-Event-ID: 1\r\n");
    for (query, header) in [
        ("?timeout=10ms", ACCEPT),
        (
            "?timeout=10ms&from=first",
            "Accept: */*;q=0.1, Text/Event-Stream; q=1\r\n",
        ),
        // Another node may have the changes that this one lacks.
        ("", &gone),
    ] {
        let response = Events::ask(&survivor, query, header).await;
        assert_eq!(response.status, 200, "{query} {header}");
        assert_eq!(response.body().await, RETRY, "{query} {header}");
    }
    for (query, header, status) in [
        ("?timeout=10ms", "", 503),
        ("?timeout=10ms&until_now", ACCEPT, 503),
        ("?from=1", "", 410),
        ("?from=1@00000001.00000001", ACCEPT, 410),
        ("?from=x", ACCEPT, 400),
        ("", "Accept: text/event-stream\r\nLast-Event-ID: x\r\n", 400),
    ] {
        let response = Events::ask(&survivor, query, header).await;
        assert_eq!(response.status, status, "{query} {header}");
    }

    let directory = root.path().join("1");
    let back = ferrolite_node::Node::builder(1, addresses[0].as_str(), directory);
    let back = start(&back).await;
    let writer = client(back.address()).await;
    run(&writer, "INSERT INTO t VALUES (2)").await;
    let change = eventually("the feed resumes", async || {
        let mut resumed = Events::ask(&survivor, "", &resume).await;
        resumed.next_change().await
    });
    assert_eq!(change.await["after"]["a"], 2);
    eventually(
        "the leader confirms that the changes are gone",
        async || (Events::ask(&survivor, "", &gone).await.status == 410).then_some(()),
    )
    .await;
}

/// A stream without changes reports a position to resume from, and never one before the client's.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ids_without_changes() {
    let root = tempfile::tempdir().unwrap();
    let node = start(&builder(1, root.path(), Options::default()).bootstrap()).await;
    let writer = client(node.address()).await;
    run(&writer, "CREATE TABLE t(a)").await;
    let plain = Events::ask(&node, "?until_now", ACCEPT).await.body().await;
    let id = plain.strip_prefix("retry: 500\n\n").unwrap();
    assert!(id.starts_with("id: ") && !id.contains("data"), "{plain}");
    let fetch = format!("{ACCEPT}Sec-Fetch-Mode: cors\r\nPragma: no-cache\r\n");
    let named = Events::ask(&node, "?until_now", &fetch).await.body().await;
    assert_eq!(named, format!("retry: 500\n\nevent: position\ndata\n{id}"));

    // The rest of this transaction needs several reads, and the filter drops all of it.
    let insert = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 400)
        INSERT INTO t SELECT zeroblob(20000) FROM n";
    run(&writer, insert).await;
    let within = all(writer.changes(until_now(ChangesFrom::First)).await).await[0].position;
    let query = format!("?until_now&tables=other&from={within}");
    let body = Events::ask(&node, &query, ACCEPT).await.body().await;
    let ids: Vec<_> = body
        .lines()
        .filter_map(|line| line.strip_prefix("id: "))
        .collect();
    assert_eq!(ids.first(), Some(&within.to_string().as_str()), "{body}");
    assert!(ids.iter().all(|id| within <= id.parse().unwrap()), "{body}");
    node.stop().await;
}

/// A wrong password is final. A password that was not checked, because logins are throttled, is not.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn throttled_logins() {
    let root = tempfile::tempdir().unwrap();
    let node = Arc::new(start(&builder(1, root.path(), Options::default()).bootstrap()).await);
    let users = client(node.address()).await.with_database(DATABASE);
    let hash = ferrolite_users::password::hash("secret").unwrap();
    let script = format!(
        "BEGIN; {}; INSERT INTO user (name, password) VALUES ('root', '{hash}');
        INSERT INTO allowed (user, database, level) VALUES ('root', '*', 'admin'); COMMIT",
        TABLES.join(";")
    );
    run(&users, &script).await;
    let header = format!("{ACCEPT}Authorization: Basic {}\r\n", base64(b"root:wrong"));
    assert_eq!(Events::ask(&node, "", ACCEPT).await.status, 401);
    // After these failures, each further attempt delays the next by 1.6 s.
    for _ in 0..7 {
        assert_eq!(Events::ask(&node, "", &header).await.status, 401);
    }
    let mut attempts = JoinSet::new();
    for _ in 0..60 {
        let (node, header) = (Arc::clone(&node), header.clone());
        attempts.spawn(async move { Events::ask(&node, "", &header).await });
    }
    loop {
        let attempt = attempts.join_next().await.expect("an attempt is throttled");
        let response = attempt.unwrap();
        if response.status != 401 {
            assert_eq!((response.status, &*response.body().await), (200, RETRY));
            return;
        }
    }
}

/// A follower that shuts down ends the feed that it relays, instead of waiting for it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_relayed_feed_ends_at_shutdown() {
    let root = tempfile::tempdir().unwrap();
    let mut nodes = three(|id| builder(id, root.path(), Options::default())).await;
    run(&client(nodes[0].address()).await, "CREATE TABLE t(a)").await;
    let follower = nodes.pop().unwrap();
    let mut feed = Events::ask(&follower, "", ACCEPT).await;
    assert_eq!(feed.status, 200);
    let ((), ids) = tokio::join!(follower.stop(), feed.count_ids());
    // The leader sends an ID every second, and a shutdown waits 30 s for a response that makes progress.
    assert!(ids < 20, "{ids}");
}
