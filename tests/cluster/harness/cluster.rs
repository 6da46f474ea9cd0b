//! Several nodes, as tests want them: what goes wrong ends the test.

use std::ops::{Deref, DerefMut};
use std::path::Path;

use ferrolite_client::{Client, Role};
use tempfile::TempDir;

use super::{Node, eventually, ferrolite};

/// So many lines of each node's log are shown when a test fails.
const LAST_LINES: usize = 60;

/// A cluster of processes. They are killed when it is dropped, and their files removed.
#[derive(Debug)]
pub struct Cluster {
    inner: ferrolite_processes::Cluster,
    options: Vec<String>,
    root: TempDir,
}

impl Deref for Cluster {
    type Target = ferrolite_processes::Cluster;

    fn deref(&self) -> &Self::Target {
        &self.inner
    }
}

impl DerefMut for Cluster {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.inner
    }
}

impl Cluster {
    /// Starts `count` nodes: the first founds the cluster, the others join it. They are patient with each other, so that
    /// leadership stays where a test expects it on a machine that does much else.
    pub async fn start(count: u64) -> Self {
        Self::with_options(count, &["--latency-ms", "50"]).await
    }

    /// Starts `count` nodes with these options of `ferrolite serve`.
    pub async fn with_options(count: u64, options: &[&str]) -> Self {
        let clients = Client::builder().retry_deadline(super::WAIT_TIMEOUT);
        let mut cluster = Self {
            inner: ferrolite_processes::Cluster::new(clients),
            options: options.iter().map(|&option| option.to_owned()).collect(),
            root: tempfile::Builder::new()
                .prefix("ferrolite-cluster-")
                .tempdir()
                .unwrap(),
        };
        for id in 1..=count {
            cluster.join(id).await;
        }
        cluster
    }

    /// Where a test may keep files of its own.
    pub fn root(&self) -> &Path {
        self.root.path()
    }

    /// A node with this cluster's options that is not part of it yet.
    pub fn make(&self, id: u64) -> ferrolite_processes::Node {
        let root = self.root.path();
        let mut node = ferrolite_processes::Node::on_loopback(id, root, ferrolite()).unwrap();
        node.arguments.clone_from(&self.options);
        // Whoever interrupts the tests ends the nodes as well.
        node.has_own_process_group = false;
        node
    }

    /// Makes a place for a node, and does not start it.
    pub fn add(&mut self, id: u64) -> Node<'_> {
        let node = self.make(id);
        Node(self.inner.add(node))
    }

    /// Starts a new node that joins the cluster, or founds it if it is the first.
    pub async fn join(&mut self, id: u64) {
        let node = self.make(id);
        self.inner.start(node).await.unwrap();
    }

    /// A node.
    pub fn node(&mut self, id: u64) -> Node<'_> {
        Node(self.inner.node(id).unwrap())
    }

    /// A client of the cluster.
    pub async fn client(&self) -> Client {
        self.builder().connect().await.unwrap()
    }

    /// Waits until a node serves as the leader, and returns its number.
    pub async fn leader(&self) -> u64 {
        self.inner.leader().await.unwrap().id
    }

    /// Waits until one of these nodes serves as the leader, and returns its number.
    pub async fn leader_among(&self, ids: &[u64]) -> u64 {
        self.inner.leader_among(ids).await.unwrap().id
    }

    /// A running voter that does not lead.
    pub async fn follower(&self) -> u64 {
        eventually("a voter that follows", async || {
            let known = self.statuses().await.into_iter();
            let followers = known.filter(|status| status.is_voter() && !status.leads);
            followers.map(|status| status.id).min()
        })
        .await
    }

    /// Waits until a node has applied everything that is committed now.
    pub async fn caught_up(&self, id: u64) {
        // What a client has just been told of is committed; the leader may say so a moment later.
        let leader = self.inner.leader().await.unwrap();
        let what = format!("node {id} catches up with node {}", leader.id);
        eventually(&what, async || {
            let status = self.status(id).await;
            status.filter(|status| status.applied >= leader.last)
        })
        .await;
    }

    /// Waits until all running members that keep data have applied the same, when nobody writes any more.
    pub async fn settled(&self) {
        self.inner.settled().await.unwrap();
    }

    /// Hands leadership to a node, and waits until it serves.
    pub async fn transfer(&self, id: u64) {
        let client = self.client().await;
        eventually("leadership is handed over", async || {
            if self.leader().await == id {
                return Some(());
            }
            // A transfer may fail and be asked for again: nothing else depends on it.
            client.transfer(id).await.ok();
            None
        })
        .await;
    }

    /// Makes a node a voter, however often that has to be asked for while leaders come and go.
    pub async fn promote(&self, id: u64) {
        let client = self.client().await;
        eventually("a voter is made", async || {
            client.assign(id, Role::Voter).await.ok();
            let status = self.status(id).await;
            status.filter(|status| status.is_voter()).map(drop)
        })
        .await;
    }

    /// Removes a node from the cluster, likewise.
    pub async fn remove(&self, id: u64) {
        let client = self.client().await;
        eventually("a node is removed", async || {
            client.remove(id).await.ok();
            let members = client.cluster().await.ok()?;
            members.iter().all(|member| member.id != id).then_some(())
        })
        .await;
    }

    /// Stops all nodes as an operator would, the leader last, so that all have the same.
    pub async fn stop(&mut self) {
        self.inner.stop().await.unwrap();
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            return;
        }
        for node in self.nodes() {
            let log = node.log();
            let lines: Vec<&str> = log.lines().collect();
            let last = &lines[lines.len().saturating_sub(LAST_LINES)..].join("\n");
            let (id, address) = (node.id, &node.address);
            eprintln!("--- node {id} on {address} logged last:\n{last}");
        }
    }
}
