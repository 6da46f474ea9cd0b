//! Recovery from one surviving data directory, with several nodes starting on copies of it.

use std::path::Path;

use crate::support::{client, copy, eventually, rows, start};
use ferrolite_client::{Client, Role as ClientRole, params};
use ferrolite_node::recovery::{self, Member, Role};
use ferrolite_node::{Error, Node, NodeBuilder, Options};

fn members(addresses: &[String], roles: &[Role]) -> Vec<Member> {
    let members = (1..).zip(addresses).zip(roles);
    let member = |((id, address), role): ((u64, &String), &Role)| Member {
        id,
        address: address.clone(),
        role: *role,
    };
    members.map(member).collect()
}

/// Creates the directory `1` of node 1, with three rows. Returns the addresses of stopped nodes.
async fn one_is_left(root: &Path, nodes: u64) -> Vec<String> {
    let first = Node::builder(1, "127.0.0.1:0", root.join("1"));
    let mut running = vec![first.bootstrap().start().await.unwrap()];
    let app = client(running[0].address()).await;
    for sql in ["CREATE TABLE t(a)", "INSERT INTO t VALUES (1), (2), (3)"] {
        app.execute(sql, params![]).await.unwrap();
    }
    for id in 2..=nodes {
        let lost = Node::builder(id, "127.0.0.1:0", root.join(format!("lost{id}")));
        running.push(lost.start().await.unwrap());
    }
    let addresses = running.iter().map(|node| node.address().to_owned());
    let addresses = addresses.collect();
    for node in running {
        node.stop().await;
    }
    addresses
}

async fn until_voters(client: &Client, count: usize) {
    eventually("all are voters", async || {
        let members = client.cluster().await.ok()?;
        let voters = members.iter().filter(|node| node.role == ClientRole::Voter);
        (voters.count() == count).then_some(())
    })
    .await;
    // This no-op is answered when the last change is complete.
    client.assign(1, ClientRole::Voter).await.unwrap();
}

/// A node of a program that assigns roles itself.
fn unmanaged(id: u64, address: &str, directory: &Path) -> NodeBuilder {
    let mut options = Options::default();
    options.manage_roles = false;
    Node::builder(id, address, directory).options(options)
}

/// dqlite's recovery procedure works: the members are configured in one node's directory, which is copied to all, and
/// each starts on it under its own id. Only the founder has a vote before the cluster knows its directory.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_start_on_copies() {
    let root = tempfile::tempdir().unwrap();
    let at = |id: u64| root.path().join(id.to_string());
    let addresses = one_is_left(root.path(), 3).await;
    let before = recovery::last_entry(&at(1)).unwrap();
    recovery::reconfigure(&at(1), &members(&addresses, &[Role::Voter; 3])).unwrap();
    assert_eq!(recovery::last_entry(&at(1)).unwrap(), before);
    copy(&at(1), &at(2));
    copy(&at(1), &at(3));
    let stranger = Node::builder(4, "127.0.0.1:0", at(1)).start().await;
    let error = stranger.unwrap_err();
    assert!(matches!(error, Error::NoSuccessor { id: 4, .. }), "{error}");

    // Simulate a start that was interrupted while it set the copy aside.
    let aside = at(2).join("superseded");
    std::fs::create_dir(&aside).unwrap();
    std::fs::rename(at(2).join("log"), aside.join("log")).unwrap();
    let second = start(&unmanaged(2, &addresses[1], &at(2))).await;
    assert!(!second.is_member());
    assert_eq!(recovery::owner(&aside).unwrap(), Some(1));
    assert!(aside.join("log").exists());
    let first = start(&unmanaged(1, &addresses[0], &at(1)).bootstrap()).await;
    let third = start(&unmanaged(3, &addresses[2], &at(3))).await;
    let app = client(&addresses[0]).await;
    assert_eq!(rows(&app).await, [3, 6]);
    until_voters(&app, 3).await;
    eventually("all promises are kept", async || {
        (!at(1).join("promised").exists()).then_some(())
    })
    .await;
    first.stop().await;
    let app = client(&addresses[1]).await;
    let insert = "INSERT INTO t SELECT 4 WHERE NOT EXISTS (SELECT 1 FROM t WHERE a = 4)";
    eventually("two nodes are enough", async || {
        app.execute(insert, params![]).await.ok()
    })
    .await;
    assert_eq!(rows(&app).await, [4, 10]);

    // The node restarts as an ordinary member, and the copy is removed.
    second.stop().await;
    let second = start(&Node::builder(2, &addresses[1], at(2))).await;
    assert!(!aside.exists());
    eventually("it votes again", async || {
        app.execute(insert, params![]).await.ok()
    })
    .await;
    for node in [second, third] {
        node.stop().await;
    }
}

/// If every node's own directory is given the same members, one cluster forms, and data that only one node has is
/// preserved.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_are_named_everywhere() {
    let root = tempfile::tempdir().unwrap();
    let at = |id: u64| root.path().join(id.to_string());
    let addresses = one_is_left(root.path(), 2).await;
    let other = Node::builder(2, "127.0.0.1:0", at(2)).bootstrap();
    other.start().await.unwrap().stop().await;
    let members = members(&addresses, &[Role::Voter, Role::Standby]);
    for id in [1, 2] {
        recovery::reconfigure(&at(id), &members).unwrap();
    }
    let first = start(&Node::builder(1, &addresses[0], at(1))).await;
    // Programs pass `bootstrap` at every start of a node that may once have created a cluster.
    let second = start(&Node::builder(2, &addresses[1], at(2)).bootstrap()).await;
    assert_eq!(second.leader().unwrap().0, 1);
    assert_eq!(rows(&client(&addresses[0]).await).await, [3, 6]);
    second.stop().await;
    let second = start(&Node::builder(2, &addresses[1], at(2))).await;
    assert_eq!(recovery::owner(&at(2).join("superseded")).unwrap(), Some(2));
    for node in [first, second] {
        node.stop().await;
    }
}

/// The same calls work on an empty directory, and two copies that start as the founder form different clusters.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_empty_directory_founds_the_cluster() {
    let root = tempfile::tempdir().unwrap();
    let directory = root.path().join("new");
    assert_eq!(recovery::last_entry(&directory).unwrap(), (0, 0));
    let addresses = one_is_left(root.path(), 1).await;
    let one = members(&addresses, &[Role::Voter]);
    for wrong in [&[][..], &[one.clone(), one.clone()].concat()] {
        assert!(recovery::reconfigure(&directory, wrong).is_err());
        assert!(!directory.exists());
    }
    recovery::reconfigure(&directory, &one).unwrap();
    let copied = root.path().join("copied");
    copy(&directory, &copied);
    let mut clusters = Vec::new();
    for directory in [&directory, &copied] {
        let node = start(&Node::builder(1, &addresses[0], directory)).await;
        let app = client(node.address()).await;
        app.execute("CREATE TABLE t(a)", params![]).await.unwrap();
        node.stop().await;
        let found = ferrolite_node::inspection::inspect(directory).unwrap();
        clusters.push(found.hard_state.unwrap().cluster);
    }
    assert_ne!(clusters[0], clusters[1]);
}
