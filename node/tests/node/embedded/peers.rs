//! Forming a cluster from one list of peers, and watching it.

use ferrolite_node::{Error, Listener, Node};

use super::{NAMES, Site, TIMEOUT, is_complete, take_leader, until};

#[tokio::test]
async fn every_start_order_forms_one_cluster() {
    for order in [
        [0, 1, 2],
        [0, 2, 1],
        [1, 0, 2],
        [1, 2, 0],
        [2, 0, 1],
        [2, 1, 0],
    ] {
        let site = Site::new();
        let mut nodes: Vec<Node> = Vec::new();
        for index in order {
            assert!(nodes.iter().all(|node| !node.is_member()));
            nodes.push(site.builder(index).peers(NAMES).launch().unwrap());
        }
        for node in &nodes {
            until(node, is_complete).await;
            let sql = "CREATE TABLE IF NOT EXISTS t(id); INSERT INTO t VALUES (1)";
            node.client("app").execute(sql, ()).await.unwrap();
        }
        let client = nodes[0].client("app");
        let count: i64 = client
            .query_one("SELECT count(*) FROM t", ())
            .await
            .unwrap();
        assert_eq!(count, 3, "{order:?}");
        for node in nodes {
            site.stop(node).await;
        }
    }
}

#[tokio::test]
async fn five_peers_on_tcp_start_together() {
    let root = tempfile::tempdir().unwrap();
    let listeners = [(); 5].map(|()| Listener::bind("127.0.0.1:0").unwrap());
    let all = listeners.each_ref().map(|it| it.address().to_owned());
    let mut starting = tokio::task::JoinSet::new();
    for (id, listener) in (1..).zip(listeners) {
        let builder = Node::builder(id, listener.address(), root.path().join(id.to_string()));
        starting.spawn(builder.listen([listener]).peers(all.clone()).start());
    }
    let nodes: Vec<_> = starting
        .join_all()
        .await
        .into_iter()
        .map(Result::unwrap)
        .collect();
    let members = nodes[0].client("app").cluster().await.unwrap();
    assert_eq!(members.len(), 5);
}

#[tokio::test]
async fn a_restart_keeps_the_cluster_and_a_lost_directory_creates_no_second_one() {
    let site = Site::new();
    let nodes = site.start_all().await;
    let sql = "CREATE TABLE t(a); INSERT INTO t VALUES (7)";
    nodes[1].client("app").execute(sql, ()).await.unwrap();
    for node in nodes {
        site.stop(node).await;
    }
    // The founder has lost its data, and starts first.
    std::fs::remove_dir_all(site.directory.path().join(NAMES[0])).unwrap();
    let founder = tokio::spawn(site.builder(0).peers(NAMES).start());
    let west = site.builder(2).peers(NAMES).start().await.unwrap();
    let _south = site.builder(1).peers(NAMES).start().await.unwrap();
    until(&west, |state| state.leader.is_some()).await;
    let client = west.client("app");
    assert_eq!(
        client
            .query_one::<i64>("SELECT a FROM t", ())
            .await
            .unwrap(),
        7
    );
    let refusal = founder.await.unwrap().unwrap_err().to_string();
    assert!(refusal.contains("already a voter"), "{refusal}");
}

#[tokio::test]
async fn a_peer_that_the_cluster_rejects_does_not_wait_forever() {
    let site = Site::new();
    let mut nodes = site.start_all().await;
    site.stop(nodes.remove(2)).await;
    let listener = Listener::bind("127.0.0.1:0").unwrap();
    let addresses = site.addresses.lock().unwrap().clone();
    let other = Node::builder(9, NAMES[2], site.directory.path().join("other"))
        .listen([listener])
        .dial(move |name| Ok(std::net::TcpStream::connect(&addresses[name])?.into()));
    let refusal = other.peers(NAMES).start().await.unwrap_err().to_string();
    assert!(refusal.contains("already belongs to node 3"), "{refusal}");
}

#[test]
fn an_empty_list_of_peers_is_refused() {
    let site = Site::new();
    for peers in [vec![], vec![""], vec!["north", " "]] {
        let error = site.builder(0).peers(peers).launch().unwrap_err();
        assert!(error.to_string().contains("list of peers"), "{error}");
    }
}

#[tokio::test]
async fn a_watch_reports_a_failover_and_ends_with_its_node() {
    let site = Site::new();
    let mut nodes = site.start_all().await;
    let leader = take_leader(&mut nodes).await;
    let (mut of_leader, mut of_follower) = (leader.watch(), nodes[0].watch());
    let before = of_leader.current();
    assert!(before.is_leader && !of_follower.current().is_leader);
    assert_eq!(before.leader.as_ref().unwrap().address, leader.address());
    assert_eq!(before.members[0].address, NAMES[0]);

    site.stop(leader).await;
    assert!(matches!(of_leader.changed().await, Err(Error::Stopped)));
    assert!(!of_leader.current().is_leader);
    let after = loop {
        let changed = tokio::time::timeout(TIMEOUT, of_follower.changed());
        let state = changed.await.unwrap().unwrap();
        if state.leader.is_some() && state.leader != before.leader {
            break state;
        }
    };
    assert!(after.term > before.term);
    assert_eq!(after.members.len(), 3);
}

/// The unlisted node has the lowest ID, but the others do not wait for it.
#[tokio::test]
async fn a_node_that_is_missing_from_the_list_only_joins() {
    let site = Site::new();
    let launch = |index| {
        site.builder(index)
            .peers(NAMES[1..].to_vec())
            .launch()
            .unwrap()
    };
    let nodes = [0, 1, 2].map(launch);
    for node in &nodes {
        assert_eq!(until(node, is_complete).await.members[0].address, NAMES[1]);
    }
}

/// The leader's messages from before the removal must not make the node believe that it was removed while it ran.
#[tokio::test]
async fn a_node_that_starts_just_after_its_removal_joins_again() {
    let site = Site::new();
    let mut nodes = site.start_all().await;
    let leader = take_leader(&mut nodes).await;
    let removed = nodes.remove(0);
    let (id, client) = (removed.id(), leader.client("app"));
    site.stop(removed).await;
    // Its listener is open from here on, so the leader's attempt to connect waits, and the messages with it.
    let restarted = site.builder(usize::try_from(id).unwrap() - 1).peers(NAMES);
    client.execute("CREATE TABLE t(a)", ()).await.unwrap();
    client.remove(id).await.unwrap();
    until(&leader, |state| state.members.len() == 2).await;
    let restarted = restarted.launch().unwrap();
    tokio::select! {
        outcome = restarted.removed() => panic!("the node has given up: {outcome:?}"),
        _ = until(&leader, is_complete) => {}
    }
}
