//! A feed that starts at a bare position reports bare positions.

use ferrolite_client::changes::FullPosition;
use ferrolite_client::{ChangesFrom, ChangesOptions, Client};
use ferrolite_node::{Node, Options};

use super::http::Events;
use super::positions::run;
use super::{all, builder, from, three, until_now};
use crate::support::{client, start};

/// Checks the positions of the remote, embedded and HTTP feeds from `start` on each node.
async fn assert_form(nodes: &[Node], start: &str, is_bare: bool) {
    let mut options = match start {
        "first" => from(ChangesFrom::First),
        "now" => from(ChangesFrom::Now),
        position => ChangesOptions::after(position.parse().unwrap()),
    };
    options.until_now = true;
    for node in nodes {
        let mut positions: Vec<FullPosition> = Vec::new();
        for client in [client(node.address()).await, node.client("app")] {
            let mut changes = client.changes(options.clone()).await.unwrap();
            while let Some(event) = changes.next().await.unwrap() {
                positions.push(event.full_position());
            }
            positions.push(changes.full_position().unwrap());
        }
        let header = format!("Last-Event-ID: {start}\r\n");
        for (query, header) in [(format!("&from={start}"), ""), (String::new(), &header)] {
            let events = Events::ask(node, &format!("?until_now{query}"), header).await;
            let body = events.body().await;
            assert!(body.contains("id: "), "{body}");
            for line in body.lines().filter(|line| line.starts_with(['i', 'd'])) {
                assert_eq!(!line.contains('@'), is_bare, "from {start}: {line}");
            }
        }
        for position in positions {
            assert_eq!(
                position.history.is_none(),
                is_bare,
                "from {start}: {position}"
            );
        }
    }
}

/// Writes two transactions of two changes. Returns the position within the first.
async fn write(writer: &Client) -> FullPosition {
    run(writer, "CREATE TABLE t(a)").await;
    all(writer.changes(until_now(ChangesFrom::Now)).await).await;
    run(
        writer,
        "INSERT INTO t VALUES (1), (2); INSERT INTO t VALUES (3), (4)",
    )
    .await;
    all(writer.changes(until_now(ChangesFrom::First)).await).await[0].full_position()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follow_the_start_position() {
    let root = tempfile::tempdir().unwrap();
    let nodes = three(|id| builder(id, root.path(), Options::default())).await;
    let full = write(&client(nodes[0].address()).await).await;
    for start in ["first", "now", &full.to_string()] {
        assert_form(&nodes[..2], start, false).await;
    }
    for start in [full.position.to_string(), full.position.index.to_string()] {
        assert_form(&nodes[..2], &start, true).await;
    }
}

/// A stream from a bare position stays bare when it reconnects, and still notices that it has reached another cluster.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stay_bare_after_a_reconnect() {
    let roots = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let node = start(&builder(1, roots[0].path(), Options::default()).bootstrap()).await;
    let other = start(&builder(1, roots[1].path(), Options::default()).bootstrap()).await;
    let address = node.address().to_owned();
    let writer = client(&address).await;
    let bare = write(&writer).await.position;
    write(&client(other.address()).await).await;
    other.stop().await;
    let mut changes = writer
        .changes(from(ChangesFrom::After(bare)))
        .await
        .unwrap();
    for _ in 0..3 {
        assert_eq!(changes.next().await.unwrap().unwrap().history, None);
    }
    let restart = async |nth: usize| {
        let node = start(&Node::builder(
            1,
            address.as_str(),
            roots[nth].path().join("1"),
        ))
        .await;
        run(&node.client("app"), "INSERT INTO t VALUES (5)").await;
        node
    };
    node.stop().await;
    let node = restart(0).await;
    assert_eq!(changes.next().await.unwrap().unwrap().history, None);
    assert_eq!(changes.full_position().unwrap().history, None);
    node.stop().await;
    let other = restart(1).await;
    let error = changes.next().await.unwrap_err();
    assert!(error.to_string().contains("another cluster"), "{error}");
    other.stop().await;
}
