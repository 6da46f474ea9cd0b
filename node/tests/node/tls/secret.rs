//! Clusters with a secret: admission, revocation, clients, and the procedures that depend on them.

use std::path::Path;
use std::time::Duration;

use ferrolite_client::users::{Level, NewUser};
use ferrolite_client::{Builder, Client, Role};
use ferrolite_node::{Certificates, Error, Node, NodeBuilder, Options, new_secret};
use tempfile::TempDir;

use super::identity::{greet, http};
use super::{connect, files};
use crate::support::{copy, eventually, start};

const HOUR: Duration = Duration::from_secs(3600);

fn at(root: &Path, name: &str) -> NodeBuilder {
    Node::at("127.0.0.1:0", root.join(name))
}

fn with(string: &str) -> Builder {
    Client::builder()
        .token(string)
        .retry_deadline(Duration::from_secs(30))
}

/// Why a client cannot write.
async fn refusal(builder: Builder, node: &Node) -> String {
    connect(builder, node.address())
        .await
        .expect_err("it was let in")
        .to_string()
}

async fn failure(builder: NodeBuilder) -> String {
    builder
        .start()
        .await
        .expect_err("it has started")
        .to_string()
}

struct Site {
    root: TempDir,
    secret: String,
    nodes: Vec<Node>,
    /// Has the secret, which gives all rights while there are no users.
    owner: Client,
}

impl Site {
    async fn new(count: usize) -> Self {
        let (root, secret) = (tempfile::tempdir().unwrap(), new_secret().unwrap());
        let first = start(&at(root.path(), "0").secret(&secret).bootstrap()).await;
        let owner = connect(with(&secret), first.address()).await.unwrap();
        owner.execute("INSERT INTO t VALUES (1)", ()).await.unwrap();
        let mut site = Self {
            root,
            secret,
            nodes: vec![first],
            owner,
        };
        for nth in 1..count {
            let node = start(&site.joiner(&nth.to_string()).secret(&site.secret)).await;
            site.nodes.push(node);
        }
        site.voters(count).await;
        site
    }

    fn joiner(&self, name: &str) -> NodeBuilder {
        at(self.root.path(), name).join(self.nodes.iter().map(Node::address))
    }

    async fn invited(&self, name: &str) -> NodeBuilder {
        at(self.root.path(), name).secret(self.owner.invite(HOUR).await.unwrap())
    }

    async fn voters(&self, count: usize) {
        eventually("the nodes vote", async || {
            let members = self.owner.cluster().await.ok()?;
            (members.iter().filter(|it| it.role == Role::Voter).count() == count.min(3))
                .then_some(())
        })
        .await;
    }

    async fn administrator(&self) -> String {
        let token = self
            .owner
            .users()
            .add_with_token(NewUser::new("root").admin())
            .await;
        token.unwrap().as_str().to_owned()
    }
}

async fn rows(client: &Client) -> Vec<i64> {
    client
        .query("SELECT a FROM t ORDER BY a", ())
        .await
        .unwrap()
}

async fn has_rows(node: &Node, expected: &[i64]) {
    let client = node.client("app");
    eventually("the node's client reads", async || {
        client.execute("SELECT * FROM t", ()).await.ok()
    })
    .await;
    assert_eq!(rows(&client).await, expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn peers_with_one_secret_form_a_cluster_and_restart_without_it_at_other_addresses() {
    let (root, secret) = (tempfile::tempdir().unwrap(), new_secret().unwrap());
    let listen = || {
        ["a", "b", "c"].map(|name| (name, ferrolite_node::Listener::bind("127.0.0.1:0").unwrap()))
    };
    let launch = |secret: Option<&str>| {
        let listeners = listen();
        let all = listeners.each_ref().map(|(_, it)| it.address().to_owned());
        listeners.map(|(name, on)| {
            let builder = Node::at(on.address(), root.path().join(name))
                .listen([on])
                .peers(all.clone());
            secret
                .into_iter()
                .fold(builder, NodeBuilder::secret)
                .launch()
                .unwrap()
        })
    };
    let nodes = launch(Some(&secret));
    let client = eventually("a leader", async || {
        connect(with(&secret), nodes[0].address()).await.ok()
    })
    .await;
    eventually("all vote", async || {
        (client
            .cluster()
            .await
            .ok()?
            .iter()
            .filter(|it| it.role == Role::Voter)
            .count()
            == 3)
            .then_some(())
    })
    .await;
    client
        .execute("INSERT INTO t VALUES (7)", ())
        .await
        .unwrap();
    let ids = nodes.each_ref().map(Node::id);
    for node in &nodes {
        node.watch()
            .wait_for(|it| {
                it.members
                    .iter()
                    .filter(|it| it.role == Role::Voter)
                    .count()
                    == 3
            })
            .await
            .unwrap();
    }
    for node in nodes {
        node.stop().await;
    }
    let nodes = launch(None);
    assert_eq!(nodes.each_ref().map(Node::id), ids);
    for node in &nodes {
        has_rows(node, &[7]).await;
        assert!(
            refusal(Client::builder(), node)
                .await
                .contains("requires TLS")
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn strangers_get_nothing() {
    let site = Site::new(1).await;
    let (node, other) = (&site.nodes[0], new_secret().unwrap());
    assert!(
        refusal(with(&other), node)
            .await
            .contains("not a member of this cluster")
    );
    let authority = site.owner.authority().await.unwrap();
    let anonymous = refusal(Client::builder().trusted_pem(&authority), node).await;
    assert!(anonymous.contains("not authorized"), "{anonymous}");
    assert!(
        failure(site.joiner("other").secret(other))
            .await
            .contains("not a member of this cluster")
    );
    assert!(
        failure(site.joiner("open").insecure())
            .await
            .contains("requires TLS")
    );
    // A certificate of another CA completes the handshake, and is worth nothing.
    let issuer = super::Issuer::new();
    let foreign = issuer.node();
    std::fs::write(&foreign.trusted, authority).unwrap();
    assert!(
        greet(&foreign, node, 7)
            .await
            .unwrap_err()
            .contains("node certificate")
    );
    assert_eq!(
        http(&foreign, node, "/app/db/query?q=SELECT+1", "").await.0,
        401
    );
    assert_eq!(site.owner.cluster().await.unwrap().len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_invitation_admits_one_node_and_nothing_else() {
    let site = Site::new(1).await;
    let invitation = site.owner.invite(HOUR).await.unwrap();
    assert!(
        refusal(with(&invitation), &site.nodes[0])
            .await
            .contains("an invitation only admits a node")
    );
    let contenders = ["a", "b", "c"]
        .map(|name| tokio::spawn(at(site.root.path(), name).secret(&invitation).start()));
    let mut admitted = Vec::new();
    for contender in contenders {
        admitted.extend(contender.await.unwrap());
    }
    assert_eq!(
        (admitted.len(), site.owner.cluster().await.unwrap().len()),
        (1, 2)
    );
    has_rows(&admitted[0], &[1]).await;
    let expired = site.owner.invite(Duration::ZERO).await.unwrap();
    failure(at(site.root.path(), "late").join([expired])).await;
    assert_eq!(site.owner.cluster().await.unwrap().len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_removed_member_stays_out_although_it_has_the_secret() {
    let mut site = Site::new(3).await;
    let removed = site.nodes.pop().unwrap();
    let id = removed.id();
    removed.stop().await;
    site.owner.remove(id).await.unwrap();
    site.owner
        .execute("INSERT INTO t VALUES (2)", ())
        .await
        .unwrap();
    let back = site.joiner("2").secret(&site.secret).launch().unwrap();
    let reason = back.removed().await.unwrap_err().to_string();
    assert!(reason.contains("was removed"), "{reason}");
    let denied = back
        .client("app")
        .execute("INSERT INTO t VALUES (3)", ())
        .await
        .unwrap_err();
    assert!(denied.to_string().contains("was removed"), "{denied}");
    assert_eq!(
        (
            site.owner.cluster().await.unwrap().len(),
            rows(&site.owner).await
        ),
        (2, vec![1, 2])
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_removes_itself_is_revoked_by_its_successor() {
    let site = Site::new(3).await;
    let old = &site.nodes[0];
    site.owner.remove(old.id()).await.unwrap();
    old.removed().await.unwrap();
    let client = old.client("app");
    eventually("its client is refused", async || {
        client
            .execute("SELECT 1", ())
            .await
            .err()
            .filter(|it| it.to_string().contains("was removed"))
    })
    .await;
    has_rows(&site.nodes[1], &[1]).await;
}

/// The two voters that are left have never met: one was away while the other replaced a third.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_was_away_accepts_a_member_that_it_does_not_know() {
    let mut site = Site::new(3).await;
    let away = site.nodes.pop().unwrap();
    let (id, address) = (away.id(), away.address().to_owned());
    away.stop().await;
    let new = start(&site.invited("new").await).await;
    site.owner.assign(new.id(), Role::Voter).await.unwrap();
    site.owner.force_remove(site.nodes[1].id()).await.unwrap();
    eventually("the absent node votes", async || {
        let members = site.owner.cluster().await.ok()?;
        members
            .iter()
            .any(|it| it.id == id && it.role == Role::Voter)
            .then_some(())
    })
    .await;
    site.owner.transfer(new.id()).await.unwrap();
    site.owner
        .execute("INSERT INTO t VALUES (2)", ())
        .await
        .unwrap();
    for node in site.nodes.drain(..) {
        node.stop().await;
    }
    let back = start(&Node::at(address, site.root.path().join("2"))).await;
    has_rows(&back, &[1, 2]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rotation_ends_the_old_secret_and_the_invitations_but_not_members_or_clients() {
    let site = Site::new(2).await;
    let invited = site.invited("invited").await;
    let string = site.administrator().await;
    let (root, new) = (
        connect(with(&string), site.nodes[0].address())
            .await
            .unwrap(),
        new_secret().unwrap(),
    );
    root.rotate_secret(&new, false).await.unwrap();
    failure(site.joiner("old").secret(&site.secret)).await;
    failure(invited).await;
    let joined = start(&site.joiner("new").secret(&new)).await;
    has_rows(&joined, &[1]).await;
    connect(with(&string), site.nodes[0].address())
        .await
        .unwrap();

    root.rotate_secret(&new, true).await.unwrap();
    assert!(
        refusal(with(&string), &site.nodes[0])
            .await
            .contains("no longer valid")
    );
    let renewed = root.users().create_token("root", "", None).await.unwrap();
    connect(with(renewed.as_str()), site.nodes[0].address())
        .await
        .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_have_a_string_or_a_ca_file_with_a_login_or_a_certificate() {
    let site = Site::new(2).await;
    let [leader, follower] = &site.nodes[..] else {
        panic!()
    };
    let string = site.administrator().await;
    assert!(
        refusal(with(&site.secret), leader)
            .await
            .contains("only admits nodes")
    );
    let users = connect(with(&string), follower.address())
        .await
        .unwrap()
        .users();
    users
        .add(
            NewUser::new("app")
                .password("sesame")
                .grant(Level::Write, "app"),
        )
        .await
        .unwrap();
    let issued = users.create_certificate("app", "go", None).await.unwrap();
    connect(
        Client::builder()
            .trusted_pem(&issued.authority)
            .user("app", "sesame"),
        leader.address(),
    )
    .await
    .unwrap();

    let own: Certificates = files(&site.root.path().join("client"));
    for (path, text) in [
        (&own.certificate, &issued.certificate),
        (&own.key, &issued.key),
        (&own.trusted, &issued.authority),
    ] {
        std::fs::write(path, text).unwrap();
    }
    let client = connect(
        Client::builder().certificates(own.clone()),
        leader.address(),
    )
    .await
    .unwrap();
    client.invite(HOUR).await.unwrap_err();
    let query = "/app/db/query?q=SELECT+*+FROM+t";
    eventually("a follower forwards for the certificate", async || {
        (http(&own, follower, query, "").await.0 == 200).then_some(())
    })
    .await;
    users.revoke_tokens("app", "go").await.unwrap();
    assert_eq!(http(&own, leader, query, "").await.0, 401);
    assert_eq!(
        http(
            &own,
            follower,
            query,
            &format!("Authorization: Bearer {string}\r\n")
        )
        .await
        .0,
        200
    );
}

/// A spare gets no log, so it must fetch the records.
#[tokio::test(flavor = "multi_thread")]
async fn a_spare_learns_of_later_members_and_serves_clients() {
    let (root, secret) = (tempfile::tempdir().unwrap(), new_secret().unwrap());
    let mut options = Options::default();
    (options.voters, options.standbys) = (1, 0);
    let first = start(
        &at(root.path(), "a")
            .options(options)
            .secret(&secret)
            .bootstrap(),
    )
    .await;
    let owner = connect(with(&secret), first.address()).await.unwrap();
    let spare = start(&at(root.path(), "b").secret(owner.invite(HOUR).await.unwrap())).await;
    assert!(
        owner
            .cluster()
            .await
            .unwrap()
            .iter()
            .any(|it| it.id == spare.id() && it.role == Role::Spare)
    );
    let token = owner
        .users()
        .add_with_token(NewUser::new("root").admin())
        .await
        .unwrap();
    eventually("the spare is trusted by clients", async || {
        connect(with(token.as_str()), spare.address()).await.ok()
    })
    .await;
    let address = spare.address().to_owned();
    spare.stop().await;
    has_rows(&start(&Node::at(address, root.path().join("b"))).await, &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovered_cluster_keeps_its_clients_and_its_secret_but_not_its_former_members() {
    let mut site = Site::new(2).await;
    let string = site.administrator().await;
    let directory = site.root.path().join("0");
    let address = site.nodes[0].address().to_owned();
    for node in site.nodes.drain(..) {
        node.stop().await;
    }
    ferrolite_node::recovery::found_anew(&directory, &address).unwrap();
    site.nodes
        .push(start(&Node::at(&address, &directory)).await);
    let client = connect(with(&string), &address).await.unwrap();
    assert_eq!(rows(&client).await, [1]);
    let joined = start(&site.joiner("new").secret(&site.secret)).await;
    has_rows(&joined, &[1]).await;
    let former = at(site.root.path(), "1")
        .launch()
        .unwrap()
        .client_builder()
        .database("app");
    let former = former
        .retry_deadline(Duration::from_secs(1))
        .embedded_client();
    former
        .execute("INSERT INTO t VALUES (2)", ())
        .await
        .unwrap_err();
    assert_eq!(rows(&client).await, [1]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_is_refused_and_a_node_without_its_key_does_not_start() {
    let mut site = Site::new(2).await;
    let (original, copied) = (site.root.path().join("1"), site.root.path().join("copy"));
    let second = site.nodes.pop().unwrap();
    let again = Node::at(second.address(), &original);
    second.stop().await;
    copy(&original, &copied);
    copy(&original, &site.root.path().join("keyless"));
    site.nodes.push(start(&again).await);
    assert!(
        failure(at(site.root.path(), "copy"))
            .await
            .contains("is a copy")
    );
    std::fs::remove_file(site.root.path().join("keyless/trust")).unwrap();
    let lost = at(site.root.path(), "keyless")
        .insecure()
        .start()
        .await
        .unwrap_err();
    assert!(
        matches!(&lost, Error::Setting(it) if it.contains("lost its key")),
        "{lost}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_open_cluster_closes_once_its_last_member_has_the_secret() {
    let (root, secret) = (tempfile::tempdir().unwrap(), new_secret().unwrap());
    let mut nodes = crate::support::three(|id| super::node(id, root.path())).await;
    let open = connect(Client::builder(), nodes[0].address())
        .await
        .unwrap();
    for number in 0..3 {
        eventually("a write", async || {
            open.execute("REPLACE INTO t VALUES (?)", (number,))
                .await
                .ok()
        })
        .await;
        let old = nodes.remove(0);
        let builder =
            Node::at(old.address(), root.path().join(old.id().to_string())).secret(&secret);
        old.shutdown().await.unwrap();
        nodes.push(start(&builder).await);
    }
    for node in &nodes {
        eventually("plaintext is refused", async || {
            let status = async { Client::builder().node(node.address()).await?.status().await };
            status
                .await
                .err()
                .filter(|it| it.to_string().contains("requires TLS"))
        })
        .await;
    }
    open.execute("INSERT INTO t VALUES (9)", ())
        .await
        .unwrap_err();
    assert_eq!(
        rows(&connect(with(&secret), nodes[0].address()).await.unwrap()).await,
        [0, 1, 2]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_holder_of_the_secret_can_rotate_it_and_then_loses_access() {
    let (site, new) = (Site::new(1).await, new_secret().unwrap());
    site.owner.rotate_secret(&new, false).await.unwrap();
    eventually("the old secret ends", async || {
        site.owner.execute("SELECT 1", ()).await.err()
    })
    .await;
    connect(with(&new), site.nodes[0].address()).await.unwrap();
}

/// The node would take its cluster for an open one that is getting its secret, and accept plaintext.
#[tokio::test(flavor = "multi_thread")]
async fn a_secret_does_not_replace_certificate_files() {
    let (root, issuer) = (tempfile::tempdir().unwrap(), super::Issuer::new());
    let node = start(&at(root.path(), "a").certificates(issuer.node()).bootstrap()).await;
    node.stop().await;
    let refusal = failure(at(root.path(), "a").secret(new_secret().unwrap())).await;
    assert!(refusal.contains("this node had TLS"), "{refusal}");
}
