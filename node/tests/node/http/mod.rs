//! The HTTP APIs of running nodes.

mod client;
mod cluster;
mod deleted_rows;
mod disabled;
mod dump_cases;
mod dumps;
mod files;
mod follower_reads;
mod handover;
mod lost_responses;
mod new_names;
mod outcomes;
mod page;
mod parameters;
mod replicas;
mod sql;
mod state;
mod statements;
mod streams;
use std::path::Path;

use ferrolite_node::{Node, NodeBuilder, Options};
use tempfile::TempDir;

use crate::support::{eventually, start};

/// Starts a single-node cluster.
async fn alone() -> (TempDir, Node) {
    let root = tempfile::tempdir().unwrap();
    let node = ready(Node::builder(1, "127.0.0.1:0", root.path()).bootstrap()).await;
    (root, node)
}

/// Starts a node, and waits until it serves.
async fn ready(builder: NodeBuilder) -> Node {
    let node = builder.start().await.unwrap();
    eventually("the node is ready", async || {
        let ready = client::ask(node.address(), "GET /readyz", "").await;
        (ready.status == 200).then_some(())
    })
    .await;
    node
}

fn builder(root: &Path, id: u64, address: &str) -> NodeBuilder {
    Node::builder(id, address, root.join(id.to_string())).options(Options::default())
}

/// Starts a cluster of three voters, of which the first is the leader.
async fn three() -> (TempDir, Vec<Node>) {
    let root = tempfile::tempdir().unwrap();
    let first = builder(root.path(), 1, "127.0.0.1:0").bootstrap();
    let mut nodes = vec![first.start().await.unwrap()];
    for id in [2, 3] {
        let next = builder(root.path(), id, "127.0.0.1:0").join([nodes[0].address()]);
        nodes.push(start(&next).await);
    }
    for node in &nodes {
        eventually("three voters", async || {
            let status = client::ask(node.address(), "GET /status", "").await.json();
            let nodes = status["store"]["nodes"].as_array()?.clone();
            let voters = nodes.iter().filter(|node| node["suffrage"] == "Voter");
            (voters.count() == 3).then_some(())
        })
        .await;
    }
    (root, nodes)
}
