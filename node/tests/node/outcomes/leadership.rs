//! A leader that has lost its majority reports no success.

use ferrolite_node::{Node, Options};

use super::NEVER;
use crate::support::{client, three};

/// Only the first read of a write transaction is confirmed by a majority. If it writes nothing, its commit must confirm
/// the others, because a new leader may have changed the data meanwhile.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_transaction_that_only_read_needs_a_majority() {
    let root = tempfile::tempdir().unwrap();
    let mut options = Options::default();
    (options.idle_writer, options.idle_transaction) = (NEVER, NEVER);
    let nodes = three(|id| {
        Node::builder(id, "127.0.0.1:0", root.path().join(id.to_string())).options(options.clone())
    })
    .await;
    let client = client(nodes[0].address()).await;
    client.execute("CREATE TABLE t(a)", ()).await.unwrap();
    let mut session = client.session().await.unwrap();
    session.execute("BEGIN IMMEDIATE", ()).await.unwrap();
    let count = session.query_one::<i64>("SELECT count(*) FROM t", ());
    assert_eq!(count.await.unwrap(), 0);

    let (leaders, followers): (Vec<_>, Vec<_>) = nodes.into_iter().partition(Node::is_serving);
    for follower in followers {
        follower.stop().await;
    }
    let error = session.execute("COMMIT", ()).await.unwrap_err();
    assert!(
        error.is_not_leader() || error.is_outcome_unknown(),
        "{error}"
    );
    for leader in leaders {
        leader.stop().await;
    }
}
