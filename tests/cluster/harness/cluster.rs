//! A cluster wrapper for tests, which panics on errors.

use std::ops::{Deref, DerefMut};
use std::path::{Path, PathBuf};

use ferrolite_client::{Client, Role};
use tempfile::TempDir;

use super::{Node, eventually, ferrolite};

/// The number of lines of each node's log that are printed when a test fails.
const LAST_LINES: usize = 60;

/// A cluster of processes. Dropping it kills them and removes their files.
#[derive(Debug)]
pub struct Cluster {
    inner: ferrolite_harness::Cluster,
    options: Vec<String>,
    root: TempDir,
}

impl Deref for Cluster {
    type Target = ferrolite_harness::Cluster;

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
    /// Starts `count` nodes: the first bootstraps the cluster, and the others join it. They use long timeouts, so that
    /// leadership is stable on a busy machine.
    pub async fn start(count: u64) -> Self {
        Self::with_options(count, &["--latency-ms", "50"]).await
    }

    /// Starts `count` nodes with these options of `ferrolite serve`.
    pub async fn with_options(count: u64, options: &[&str]) -> Self {
        let clients = Client::builder().retry_deadline(super::WAIT_TIMEOUT);
        let mut cluster = Self {
            inner: ferrolite_harness::Cluster::new(clients),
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

    /// Returns a directory for the test's own files.
    pub fn root(&self) -> &Path {
        self.root.path()
    }

    /// Creates a node with this cluster's options, without adding it.
    pub fn make(&self, id: u64) -> ferrolite_harness::Node {
        let root = self.root.path();
        let mut node = ferrolite_harness::Node::on_loopback(id, root, ferrolite()).unwrap();
        node.arguments.clone_from(&self.options);
        // Ctrl-C then also stops the nodes.
        node.has_own_process_group = false;
        node
    }

    /// Adds a node without starting it.
    pub fn add(&mut self, id: u64) -> Node<'_> {
        let node = self.make(id);
        Node(self.inner.add(node))
    }

    /// Starts a new node, which joins the cluster or, if it is the first, bootstraps it.
    pub async fn join(&mut self, id: u64) {
        let node = self.make(id);
        self.inner.start(node).await.unwrap();
    }

    /// Returns the `TMPDIR` of the nodes that [use it](Self::join_with_temporary_directory).
    pub fn temporary_directory(&self) -> PathBuf {
        self.root().join("tmp")
    }

    /// Like [`join`](Self::join), for a node whose temporary files the test examines.
    pub async fn join_with_temporary_directory(&mut self, id: u64) {
        let temporary = self.temporary_directory();
        std::fs::create_dir_all(&temporary).unwrap();
        let mut node = self.make(id);
        node.environment
            .push(("TMPDIR".to_owned(), temporary.into()));
        self.inner.start(node).await.unwrap();
    }

    /// Returns a node.
    pub fn node(&mut self, id: u64) -> Node<'_> {
        Node(self.inner.node(id).unwrap())
    }

    /// Connects a new client.
    pub async fn client(&self) -> Client {
        self.builder().connect().await.unwrap()
    }

    /// Waits for a serving leader and returns its ID.
    pub async fn leader(&self) -> u64 {
        self.inner.leader().await.unwrap().id
    }

    /// Waits until one of these nodes is a serving leader, and returns its ID.
    pub async fn leader_among(&self, ids: &[u64]) -> u64 {
        self.inner.leader_among(ids).await.unwrap().id
    }

    /// Returns the ID of a running voter that is not the leader.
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
        // Wait for the leader's last index: its reported commit index may lag behind a commit that a client has just
        // seen.
        let leader = self.inner.leader().await.unwrap();
        let what = format!("node {id} catches up with node {}", leader.id);
        eventually(&what, async || {
            let status = self.status(id).await;
            status.filter(|status| status.applied >= leader.last)
        })
        .await;
    }

    /// Waits until all running members that store data have applied the whole log. Writes must have stopped.
    pub async fn settled(&self) {
        self.inner.settled().await.unwrap();
    }

    /// Transfers leadership to a node and waits until it serves.
    pub async fn transfer(&self, id: u64) {
        let client = self.client().await;
        eventually("leadership is handed over", async || {
            if self.leader().await == id {
                return Some(());
            }
            // A failed transfer is harmless and is retried.
            client.transfer(id).await.ok();
            None
        })
        .await;
    }

    /// Promotes a node to voter, retrying across leadership changes.
    pub async fn promote(&self, id: u64) {
        let client = self.client().await;
        eventually("a voter is made", async || {
            client.assign(id, Role::Voter).await.ok();
            let status = self.status(id).await;
            status.filter(|status| status.is_voter()).map(drop)
        })
        .await;
    }

    /// Removes a node from the cluster, retrying across leadership changes.
    pub async fn remove(&self, id: u64) {
        let client = self.client().await;
        eventually("a node is removed", async || {
            client.remove(id).await.ok();
            let members = client.cluster().await.ok()?;
            members.iter().all(|member| member.id != id).then_some(())
        })
        .await;
    }

    /// Shuts all nodes down gracefully, the leader last, so that their files are identical.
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
