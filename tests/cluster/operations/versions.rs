//! Nodes tell each other their versions.

use serde_json::Value;

use crate::harness::{Cluster, eventually, exchange, finished, program, text};

const VERSION: &str = env!("CARGO_PKG_VERSION");

async fn get(address: &str, path: &str) -> String {
    exchange(address, &format!("GET {path}"), "").await.1
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_is_down_keeps_its_version() {
    let mut cluster = Cluster::start(3).await;
    cluster.transfer(1).await;
    cluster.settled().await;
    cluster.node(3).kill();
    let [leader, follower] = [1, 2].map(|id| cluster.node(id).address.clone());
    let status = async |format| {
        let arguments = ["status", "--servers", &follower, "--format", format];
        text(&finished(program().args(arguments)).await.stdout)
    };

    // Both views give up on a node after about a second, which a busy machine can exceed.
    let last_cell = format!("| was {VERSION} |");
    eventually("the last version in the table", async || {
        let table = status("table").await;
        let row = table.lines().find(|line| line.starts_with("|  3 |"))?;
        row.ends_with(&last_cell).then_some(())
    })
    .await;
    eventually("all versions in JSON", async || {
        let json: Value = serde_json::from_str(&status("json").await).ok()?;
        let overview: Value = serde_json::from_str(&get(&follower, "/overview").await).ok()?;
        let has_all = |view: &Value| (0..3).all(|at| view["nodes"][at]["version"] == VERSION);
        let has_leader = overview["nodes"][0]["report"].is_object();
        (has_all(&json) && has_all(&overview) && has_leader).then_some(())
    })
    .await;
    let sample = format!("ferrolite_peer_info{{node=\"3\",version=\"{VERSION}\"}} 1\n");
    assert!(get(&leader, "/metrics").await.contains(&sample));

    cluster.remove(3).await;
    eventually("that the removed node is not listed", async || {
        let metrics = get(&leader, "/metrics").await;
        (metrics.contains("ferrolite_peer_info{node=\"2\"") && !metrics.contains(&sample))
            .then_some(())
    })
    .await;
}
