//! Helpers for running nodes in this process, on loopback ports that the system chooses.

use std::path::Path;
use std::time::Duration;

use ferrolite_client::{Client, params};
use ferrolite_node::{Error, Node, NodeBuilder};

/// Returns `full` if `FERROLITE_FULL_TESTS` is set, as in CI.
pub fn repetitions<T>(quick: T, full: T) -> T {
    std::env::var_os("FERROLITE_FULL_TESTS").map_or(quick, |_| full)
}

/// Polls `look` until it returns a value.
pub async fn eventually<T>(what: &str, mut look: impl AsyncFnMut() -> Option<T>) -> T {
    for _ in 0..6000 {
        if let Some(found) = look().await {
            return found;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    panic!("{what} does not come about");
}

/// Starts a node once its port is free. A stopped node releases its port after a short delay.
pub async fn start(builder: &NodeBuilder) -> Node {
    eventually("a node starts", async || {
        match builder.clone().start().await {
            Ok(node) => Some(node),
            Err(Error::Listen { .. }) => None,
            Err(error) => panic!("{error}"),
        }
    })
    .await
}

/// Starts three voters, of which the first is the leader.
pub async fn three(builder: impl Fn(u64) -> NodeBuilder) -> Vec<Node> {
    let mut nodes = vec![start(&builder(1).bootstrap()).await];
    for id in [2, 3] {
        let joins = builder(id).join([nodes[0].address()]);
        nodes.push(start(&joins).await);
    }
    let client = client(nodes[0].address()).await;
    eventually("all nodes vote", async || {
        let members = client.cluster().await.ok()?;
        let voters = members
            .iter()
            .filter(|it| it.role == ferrolite_client::Role::Voter);
        (voters.count() == 3).then_some(())
    })
    .await;
    nodes
}

pub async fn client(address: &str) -> Client {
    let client = Client::connect([address.to_owned()]).await.unwrap();
    client.with_database("app")
}

/// The row count and the sum of the table `t`.
pub async fn rows(client: &Client) -> Vec<i64> {
    let count: i64 = client
        .query_one("SELECT count(*) FROM t", params![])
        .await
        .unwrap();
    let sum: i64 = client
        .query_one("SELECT sum(a) FROM t", params![])
        .await
        .unwrap();
    vec![count, sum]
}

pub fn copy(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap() {
        let path = entry.unwrap().path();
        let new = to.join(path.file_name().unwrap());
        match path.is_dir() {
            true => copy(&path, &new),
            false => drop(std::fs::copy(&path, &new).unwrap()),
        }
    }
}
