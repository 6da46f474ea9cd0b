//! Membership: adding and removing nodes, roles, and address changes.

use std::collections::BTreeMap;

use ferrolite_client::{Client, Role, params};
use rustix::process::Signal;
use serde_json::Value as Json;

use crate::harness::{Cluster, eventually, exchange, finished, program, text};

/// An address on which nothing listens.
const UNUSED_ADDRESS: &str = "127.0.0.1:9";

async fn roles(client: &Client) -> Option<BTreeMap<u64, Role>> {
    let members = client.cluster().await.ok()?;
    Some(
        members
            .iter()
            .map(|member| (member.id, member.role))
            .collect(),
    )
}

/// Waits until the members have exactly these roles.
async fn have_roles(client: &Client, wanted: &[(u64, Role)]) {
    let wanted: BTreeMap<u64, Role> = wanted.iter().copied().collect();
    eventually(&format!("the members are {wanted:?}"), async || {
        roles(client).await.filter(|roles| *roles == wanted)
    })
    .await;
}

/// With two voters there is a vacancy, which neither a permanent non-voter nor a standby that was added by hand fills,
/// whatever their options at a restart. The node that joins last does, although they have lower ids.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn non_voters_are_not_promoted() {
    use Role::{Standby, Voter};
    let mut cluster = Cluster::with_options(2, &["--standbys", "0", "--latency-ms", "50"]).await;
    let (client, first) = (cluster.client().await, cluster.node(1).address.clone());
    cluster
        .add(3)
        .start(&["--join", &first, "--non-voter"])
        .await;
    let by_hand = cluster.add(4).address.clone();
    client.add(4, &by_hand).await.unwrap();
    client.assign(4, Standby).await.unwrap();
    cluster.node(4).start(&[]).await;
    cluster.caught_up(4).await;
    for id in [3, 4] {
        cluster.node(id).terminate().await;
        cluster.node(id).start(&["--join", &first]).await;
    }
    cluster.transfer(2).await;
    client.execute("CREATE TABLE t(a)", ()).await.unwrap();
    cluster.settled().await;
    let run = async |words: &[&str]| {
        let output = finished(program().args(words).args(["--servers", &first])).await;
        assert!(output.status.success(), "{output:?}");
        text(&output.stdout)
    };
    let status = eventually("the status names the non-voter", async || {
        Some(run(&["status"]).await).filter(|it| it.matches("permanent non-voter").count() == 1)
    })
    .await;
    assert!(status.contains("even number of voters (2)"), "{status}");
    eventually("the list names the non-voter", async || {
        let list = run(&["cluster", "list", "--format", "json"]).await;
        let list: Json = serde_json::from_str(&list).unwrap();
        (list[2]["non_voter"] == true && list[3]["non_voter"] == false).then_some(())
    })
    .await;

    cluster.add(5).start(&["--join", &first]).await;
    let wanted = [
        (1, Voter),
        (2, Voter),
        (3, Standby),
        (4, Standby),
        (5, Voter),
    ];
    have_roles(&client, &wanted).await;
    assert!(!run(&["status"]).await.contains("even number"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_even_target_of_voters_is_reported() {
    for (voters, warns) in [("4", true), ("5", false)] {
        let mut cluster = Cluster::with_options(1, &["--voters", voters]).await;
        assert_eq!(cluster.node(1).log().contains("is an even number"), warns);
    }
}

/// A removed node exits, even with `--join`, and whether it followed or led. When it starts again, it rejoins if it has
/// `--join`, and fails otherwise.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removed_node_exits_or_rejoins() {
    let mut cluster = Cluster::with_options(3, &[]).await;
    for id in [3, 1] {
        cluster.remove(id).await;
    }
    for id in [3, 1] {
        assert!(cluster.node(id).ended().await.success());
        assert!(cluster.node(id).log().contains("was removed"));
    }
    let remaining = cluster.node(2).address.clone();
    cluster.node(1).spawn(&[]);
    cluster.node(3).start(&["--join", &remaining]).await;
    assert!(!cluster.node(1).ended().await.success());
    assert!(cluster.node(1).log().contains("start it with --join"));
    cluster.node(1).start(&["--join", &remaining]).await;
    have_roles(
        &cluster.client().await,
        &[1, 2, 3].map(|id| (id, Role::Voter)),
    )
    .await;
    assert!(!cluster.node(2).log().contains("was removed"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removed_node_exits_if_its_id_was_reused() {
    let mut cluster = Cluster::with_options(3, &[]).await;
    cluster.node(3).terminate().await;
    cluster.remove(3).await;
    let (first, elsewhere) = (
        cluster.node(1).address.clone(),
        Cluster::with_options(0, &[]).await,
    );
    let mut replacement = elsewhere.make(3);
    replacement.spawn(&["--join", &first]).unwrap();
    replacement.ready().await.unwrap();
    cluster.node(3).spawn(&["--join", &first]);
    assert!(!cluster.node(3).ended().await.success());
    assert!(cluster.node(3).log().contains("already a voter"));
    replacement.kill().unwrap();
}

/// The refusal does not depend on the leader having noticed the failure.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_must_leave_a_reachable_majority() {
    let mut cluster = Cluster::start(3).await;
    let (client, first) = (cluster.client().await, cluster.node(1).address.clone());
    cluster.node(3).kill();
    let run = async |line: &str| {
        finished(program().args(line.split(' ')).args(["--servers", &first])).await
    };
    let (removed, demoted, (status, body)) = tokio::join!(
        client.remove(2),
        run("cluster assign 1 standby"),
        exchange(&first, "DELETE /remove", r#"{"id":"2"}"#),
    );
    assert!(status.starts_with("400") && !demoted.status.success());
    for reason in [
        removed.unwrap_err().to_string(),
        text(&demoted.stderr),
        body,
    ] {
        assert!(reason.contains("[3] did not respond"), "{reason}");
    }
    client.execute("CREATE TABLE t(a)", ()).await.unwrap();

    // A forced change waits in the log for the missing voter.
    let before = cluster.status(1).await.unwrap().last;
    tokio::join!(run("cluster remove 2 --force"), async {
        eventually("the change is in the log", async || {
            cluster.status(1).await.filter(|it| it.last > before)
        })
        .await;
        cluster.node(3).start(&[]).await;
    });
    have_roles(&client, &[(1, Role::Voter), (3, Role::Voter)]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leadership_is_yielded_to_a_lower_weight() {
    let cluster = Cluster::with_options(3, &["--yield-leadership", "--latency-ms", "50"]).await;
    let client = cluster.client().await;
    for address in &cluster.addresses()[..2] {
        client.set_weight(address, 10).await.unwrap();
    }
    cluster.leader_among(&[3]).await;
}

/// The leader stops dialling a removed node, which would waste resources on small machines.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removed_nodes_are_not_dialled() {
    let mut cluster = Cluster::start(1).await;
    let client = cluster.client().await;
    client.add(9, UNUSED_ADDRESS).await.unwrap();
    client.assign(9, Role::Standby).await.unwrap();
    eventually("the leader looks for it", async || {
        let log = cluster.node(1).log();
        log.contains("cannot connect to a peer").then_some(())
    })
    .await;
    client.remove(9).await.unwrap();
    eventually("the leader gives up", async || {
        cluster
            .node(1)
            .log()
            .contains("this peer is not a member")
            .then_some(())
    })
    .await;
}

/// A node survives SIGHUP, which a service manager sends on reload and a terminal sends when it is closed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_hangup_ends_no_node() {
    let mut cluster = Cluster::start(1).await;
    cluster.node(1).signal(Signal::HUP);
    eventually("the node has got the signal", async || {
        let log = cluster.node(1).log();
        log.contains("SIGHUP").then_some(())
    })
    .await;
    assert_eq!(cluster.leader().await, 1);
    assert!(cluster.node(1).exited().is_none());
}

/// The cluster keeps three voters. Nodes that join concurrently do not all take the last voter slot, and a standby
/// automatically replaces a removed voter. Manually assigned roles are kept.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn roles_as_the_cluster_needs_them() {
    let mut cluster = Cluster::start(1).await;
    let client = cluster.client().await;
    let servers = cluster.addresses().join(",");
    for id in 2..=5 {
        cluster.add(id).spawn(&["--join", &servers]);
    }
    for id in 2..=5 {
        cluster.node(id).ready().await;
    }
    let of = |roles: &BTreeMap<u64, Role>, wanted| -> Vec<u64> {
        let found = roles.iter().filter(|(_, role)| **role == wanted);
        found.map(|(id, _)| *id).collect()
    };
    let found = roles(&client).await.unwrap();
    let (voters, standbys) = (of(&found, Role::Voter), of(&found, Role::Standby));
    assert_eq!((voters.len(), standbys.len()), (3, 2), "{found:?}");

    client.assign(standbys[0], Role::Standby).await.unwrap();
    let gone = voters[2];
    cluster.node(gone).kill();
    client.remove(gone).await.unwrap();
    let rest = [
        (voters[0], Role::Voter),
        (voters[1], Role::Voter),
        (standbys[0], Role::Standby),
        (standbys[1], Role::Voter),
    ];
    have_roles(&client, &rest).await;
    client.assign(standbys[0], Role::Voter).await.unwrap();
}

/// A standby replaces an unreachable voter and stays a voter when that node returns. The returned node can later
/// replace another voter, because it remembers that its role is managed automatically.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dead_voter_is_replaced() {
    let mut cluster = Cluster::with_options(4, &[]).await;
    let client = cluster.client().await;
    let all_vote_but = |gone| {
        let role = move |id| match id == gone {
            true => (id, Role::Standby),
            false => (id, Role::Voter),
        };
        (1..=4).map(role).collect::<Vec<_>>()
    };
    let leader = cluster.leader().await;
    let others = (1..=4).filter(|id| *id != leader);
    for gone in others.take(2) {
        cluster.node(gone).kill();
        have_roles(&client, &all_vote_but(gone)).await;
        cluster.node(gone).start(&[]).await;
        cluster.caught_up(gone).await;
        have_roles(&client, &all_vote_but(gone)).await;
    }
}

/// Non-voting members announce their new address, although no node contacts them there.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_vote_under_another_address() {
    let mut cluster = Cluster::start(4).await;
    let client = cluster.client().await;
    client.assign(4, Role::Standby).await.unwrap();
    // A node that crashes before its first entry does not know which peers to notify.
    cluster.caught_up(4).await;
    for role in [Role::Standby, Role::Spare] {
        client.assign(4, role).await.unwrap();
        cluster.node(4).kill();
        cluster.node(4).relocate();
        cluster.node(4).start(&[]).await;
        let address = cluster.node(4).address.clone();
        eventually("the cluster knows the new address", async || {
            let members = client.cluster().await.ok()?;
            let found = members.iter().find(|member| member.address == address)?;
            (found.id == 4 && found.role == role).then_some(())
        })
        .await;
    }
}

/// All nodes move to new addresses, as in a network migration, and one of them is given the others' addresses. Until
/// then, `status` lists all nodes although there is no leader.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_under_other_addresses() {
    let mut cluster = Cluster::with_options(3, &[]).await;
    let client = cluster.client().await;
    client
        .execute("CREATE TABLE t(a)", params![])
        .await
        .unwrap();
    cluster.stop().await;
    for id in 1..=3 {
        cluster.node(id).relocate();
        cluster.node(id).start(&[]).await;
    }
    eventually("a node says what can be done", async || {
        let log = cluster.node(1).log();
        log.contains("--join HOST:PORT").then_some(())
    })
    .await;
    let servers = cluster.addresses().join(",");
    let mut status = program();
    status.args(["status", "--format", "json", "--servers", &servers]);
    let printed = finished(&mut status).await;
    assert_eq!(printed.status.code(), Some(1), "no node leads");
    let printed: Json = serde_json::from_str(&text(&printed.stdout)).unwrap();
    assert!(printed["leader"].is_null(), "{printed}");
    let answer = |node: &&Json| node["answers"] == true;
    assert_eq!(
        printed["nodes"]
            .as_array()
            .unwrap()
            .iter()
            .filter(answer)
            .count(),
        3,
        "{printed}"
    );

    cluster.node(1).kill();
    let others = cluster.addresses()[1..].join(",");
    cluster.node(1).start(&["--join", &others]).await;
    let client = cluster.client().await;
    client
        .execute("INSERT INTO t VALUES (1)", params![])
        .await
        .unwrap();
    let addresses = cluster.addresses();
    eventually("the cluster knows all addresses", async || {
        let members = client.cluster().await.ok()?;
        let is_known = |address: &String| members.iter().any(|member| member.address == *address);
        addresses.iter().all(is_known).then_some(())
    })
    .await;
}

/// A joining node is ready only after the joint configuration, in which an election would need the first node.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_leader_may_die_as_soon_as_the_third_node_is_ready() {
    for _ in 0..ferrolite_harness::repetitions(1, 5) {
        let mut cluster = Cluster::start(2).await;
        let servers = cluster.addresses().join(",");
        cluster.add(3).start(&["--join", &servers]).await;
        cluster.node(1).kill();
        assert_ne!(cluster.leader().await, 1);
    }
}
