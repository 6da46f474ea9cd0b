//! Stale reads: what followers return, what they never return, and how cluster changes affect their readers.

mod answers;
mod changes;
mod readers;

use ferrolite_client::{Client, ErrorCode, Value, params};
use ferrolite_wire::Response;

use crate::harness::raw::is_done;
use crate::harness::{Cluster, RawConnection, files};
use crate::storage::corruption::verify;

fn integer(value: i64) -> Vec<Vec<Value>> {
    vec![vec![Value::from(value)]]
}

fn failure(answer: Response) -> (ErrorCode, String) {
    match answer {
        Response::Failure { code, message } => (code, message),
        other => panic!("a failure was expected, and came {other:?}"),
    }
}

async fn run(client: &Client, sql: &str) {
    client.execute(sql, params![]).await.unwrap();
}

/// Connects to a node with unlimited staleness.
async fn reader(cluster: &mut Cluster, id: u64) -> RawConnection {
    let address = cluster.node(id).address.clone();
    RawConnection::open_with(&address, "main", "stale").await
}

/// Stops the nodes, and compares and verifies their files.
async fn assert_end(cluster: &mut Cluster) {
    let ids = cluster.running();
    cluster.stop().await;
    let first = cluster.node(ids[0]).database("main");
    files::assert_sound(&first);
    for id in &ids {
        files::assert_same(&first, &cluster.node(*id).database("main"));
        let directory = cluster.node(*id).directory.clone();
        let (status, printed) = verify(&directory).await;
        assert_eq!(status, Some(0), "node {id}: {printed}");
    }
}
