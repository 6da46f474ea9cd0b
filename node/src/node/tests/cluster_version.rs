//! The cluster version of new, upgraded and downgraded clusters.

use std::path::Path;

use ferrolite_consensus::{Configuration, Member, Role, bootstrap};

use crate::messages::announcements::CLUSTER_VERSION;
use crate::node::Node;
use crate::options::Options;
use crate::storage::open::open_for_test;

/// Creates a cluster of this version, in which node 1 is the voter and node 2 a spare.
fn create(directory: &Path, version: u32) {
    let store = open_for_test(directory, &Options::default());
    let created = store.bootstrap_cluster(1, "127.0.0.1:1", |cluster, own| {
        let spare = Member::new(2, Role::Spare, "127.0.0.1:2");
        let members = Configuration::new([own.members(), &[spare]].concat());
        bootstrap(cluster, &members.unwrap().raised_to(version))
    });
    created.unwrap();
}

async fn await_latest_version(node: &Node) {
    let mut status = node.handle.status.clone();
    let raised = status.wait_for(|it| it.cluster_version() == Some(CLUSTER_VERSION));
    raised.await.unwrap();
}

fn version(node: &Node) -> Option<u32> {
    node.handle.status().cluster_version()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_cluster_has_the_latest_version() {
    let directory = tempfile::tempdir().unwrap();
    let builder = Node::builder(1, "127.0.0.1:0", directory.path());
    let node = builder.bootstrap().start().await.unwrap();
    assert_eq!(version(&node), Some(CLUSTER_VERSION));
    node.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_version_is_raised_when_no_member_may_be_older_and_stays() {
    let directory = tempfile::tempdir().unwrap();
    create(directory.path(), 1);
    let start = || Node::builder(1, "127.0.0.1:0", directory.path()).start();
    let node = start().await.unwrap();
    let client = node.client("app");
    client.execute("CREATE TABLE t(a)", ()).await.unwrap();
    client
        .execute("INSERT INTO t VALUES (1)", ())
        .await
        .unwrap();
    assert_eq!(version(&node), Some(1), "node 2 has announced nothing");

    client.remove(2).await.unwrap();
    await_latest_version(&node).await;
    client.add(3, "127.0.0.1:3").await.unwrap();
    node.shutdown().await.unwrap();
    let node = start().await.unwrap();
    assert_eq!(
        version(&node),
        Some(CLUSTER_VERSION),
        "although node 3 is silent"
    );
    node.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_directory_of_a_later_version_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    create(directory.path(), CLUSTER_VERSION + 1);
    let started = Node::builder(1, "127.0.0.1:0", directory.path()).start();
    let error = started.await.unwrap_err().to_string();
    assert!(
        error.contains("install the release that the other nodes run"),
        "{error}"
    );
}
