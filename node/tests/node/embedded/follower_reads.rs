//! Linearizable reads from an embedded node's own files.

use super::Site;
use crate::support::eventually;

/// The clients of each node, async and blocking, see the latest write and read it locally.
#[tokio::test(flavor = "multi_thread")]
async fn every_node_reads_its_own_files() {
    const READ: &str = "SELECT a FROM t";
    let site = Site::new();
    let nodes = site.start_all().await;
    let writer = nodes[0].client("app");
    let write = async |sql: &str| {
        let acknowledged = async || writer.execute(sql, ()).await.ok();
        eventually("the write is acknowledged", acknowledged).await;
    };
    write("CREATE TABLE IF NOT EXISTS t AS SELECT 0 AS a").await;
    let mut number = 0;
    for node in &nodes {
        let reads = node.client("app").follower_reads();
        let blocking = node.blocking_client("app").unwrap().follower_reads();
        // On a busy machine, another node may have to serve a read.
        let mut local_reads = 0;
        eventually("the node serves its reads", async || {
            number += 1;
            write(&format!("UPDATE t SET a = {number}")).await;
            assert_eq!(reads.query_one::<i64>(READ, ()).await.unwrap(), number);
            number += 1;
            write(&format!("UPDATE t SET a = {number}")).await;
            let read = tokio::task::block_in_place(|| blocking.query::<i64>(READ, ()));
            assert_eq!(read.unwrap(), [number]);
            let servers = [reads.server(), blocking.server()];
            let is_local = servers
                .iter()
                .all(|it| it.as_deref() == Some(node.address()));
            local_reads = if is_local { local_reads + 1 } else { 0 };
            (local_reads == 4).then_some(())
        })
        .await;
    }
}
