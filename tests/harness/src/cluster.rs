//! A cluster of node processes, and operations on all of them.

use std::collections::BTreeMap;

use ferrolite_client::{Builder, Client};
use tokio::task::JoinSet;

use crate::{Node, Result, Status, eventually};

/// A set of nodes, whose processes are killed on drop.
#[derive(Debug)]
pub struct Cluster {
    nodes: BTreeMap<u64, Node>,
    clients: Builder,
    /// A client for requests to individual nodes. Its view of the leader is irrelevant.
    status_client: Option<Client>,
}

impl Cluster {
    /// Creates an empty cluster. `clients` configures its clients and must not name any servers.
    #[must_use]
    pub fn new(clients: Builder) -> Self {
        Self {
            nodes: BTreeMap::new(),
            clients,
            status_client: None,
        }
    }

    /// Adds a node without starting it.
    pub fn add(&mut self, node: Node) -> &mut Node {
        self.nodes.entry(node.id).insert_entry(node).into_mut()
    }

    /// Adds a node and starts it. The first node bootstraps the cluster, and the others join it.
    ///
    /// # Errors
    /// Returns an error if the node does not start.
    pub async fn start(&mut self, node: Node) -> Result<()> {
        let servers = self.addresses().join(",");
        let (own, node) = (node.address.clone(), self.add(node));
        match servers.is_empty() {
            // On a network address, a node admits no others with `--bootstrap` alone.
            true if !own.starts_with("127.") => node.spawn(&["--bootstrap", "--join", &own])?,
            true => node.spawn(&["--bootstrap"])?,
            false => node.spawn(&["--join", &servers])?,
        }
        node.ready().await?;
        if self.status_client.is_none() {
            self.status_client = Some(self.builder().connect().await?);
        }
        Ok(())
    }

    /// Kills a node's process and removes the node from this set.
    pub fn discard(&mut self, id: u64) {
        drop(self.nodes.remove(&id));
    }

    /// Iterates over the nodes in order of ID.
    pub fn nodes(&self) -> impl Iterator<Item = &Node> {
        self.nodes.values()
    }

    /// Iterates mutably over the nodes in order of ID.
    pub fn nodes_mut(&mut self) -> impl Iterator<Item = &mut Node> {
        self.nodes.values_mut()
    }

    /// Returns a node.
    ///
    /// # Errors
    /// Returns an error if there is no node with this ID.
    pub fn node(&mut self, id: u64) -> Result<&mut Node> {
        let found = self.nodes.get_mut(&id);
        found.ok_or_else(|| format!("there is no node {id}").into())
    }

    /// Returns the IDs of the running nodes.
    #[must_use]
    pub fn running(&self) -> Vec<u64> {
        let running = self.nodes().filter(|node| node.is_running());
        running.map(|node| node.id).collect()
    }

    /// Returns the addresses of the nodes.
    #[must_use]
    pub fn addresses(&self) -> Vec<String> {
        self.nodes().map(|node| node.address.clone()).collect()
    }

    /// Returns a client builder for the cluster.
    pub fn builder(&self) -> Builder {
        self.clients.clone().servers(self.addresses())
    }

    /// Returns a client for requests to individual nodes. It exists once the first node is serving.
    #[must_use]
    pub fn status_client(&self) -> Option<&Client> {
        self.status_client.as_ref()
    }

    /// Returns a node's status, if it responds.
    pub async fn status(&self, id: u64) -> Option<Status> {
        let node = self.nodes.get(&id).filter(|node| node.is_running())?;
        Status::ask(self.status_client()?, id, &node.address).await
    }

    /// Returns the status of each node that responds.
    pub async fn statuses(&self) -> Vec<Status> {
        let mut asked = JoinSet::new();
        for node in self.nodes().filter(|node| node.is_running()) {
            if let Some(status_client) = self.status_client().cloned() {
                let (id, address) = (node.id, node.address.clone());
                asked.spawn(async move { Status::ask(&status_client, id, &address).await });
            }
        }
        asked.join_all().await.into_iter().flatten().collect()
    }

    /// Returns the status of the node that reports being the serving leader, if any.
    pub async fn leader_now(&self) -> Option<Status> {
        self.leader_now_among(&self.running()).await
    }

    /// Considers only the given nodes, because after a recovery there can be two clusters, each with a leader.
    async fn leader_now_among(&self, ids: &[u64]) -> Option<Status> {
        let known = self.statuses().await.into_iter();
        let serving = known.filter(|status| status.serves && ids.contains(&status.id));
        serving.max_by_key(|status| status.term)
    }

    /// Waits for a serving leader and returns its status.
    ///
    /// # Errors
    /// Returns an error on timeout.
    pub async fn leader(&self) -> Result<Status> {
        self.leader_among(&self.running()).await
    }

    /// Waits until one of these nodes is a serving leader, and returns its status.
    ///
    /// # Errors
    /// Returns an error on timeout.
    pub async fn leader_among(&self, ids: &[u64]) -> Result<Status> {
        eventually("a leader that serves", async || {
            Ok(self.leader_now_among(ids).await)
        })
        .await
    }

    /// Waits until all running nodes that store data have applied the whole log. Writes must have stopped.
    ///
    /// # Errors
    /// Returns an error on timeout.
    pub async fn settled(&self) -> Result<()> {
        eventually("all nodes have applied everything", async || {
            let leader = self.leader().await?;
            let known = self.statuses().await;
            let even = |status: &Status| !status.keeps_data() || status.applied == leader.last;
            let settled = known.len() == self.running().len() && known.iter().all(even);
            Ok(settled.then_some(()))
        })
        .await
    }

    /// Resumes or restarts all nodes, and waits until they are ready.
    ///
    /// # Errors
    /// Returns an error if a node does not start or has exited unexpectedly.
    pub async fn revive(&mut self) -> Result<()> {
        for node in self.nodes_mut() {
            node.resume()?;
            if node.is_ending() {
                node.kill()?;
            }
            if !node.is_running() {
                node.spawn(&[])?;
            }
        }
        for node in self.nodes_mut() {
            node.ready().await?;
        }
        Ok(())
    }

    /// Shuts all nodes down gracefully, the leader last, so that their files are identical.
    ///
    /// # Errors
    /// Returns an error if a node does not exit successfully in time.
    pub async fn stop(&mut self) -> Result<()> {
        self.settled().await?;
        let leader = self.leader().await?.id;
        let mut ids = self.running();
        ids.sort_by_key(|id| *id == leader);
        for id in ids {
            let node = self.node(id)?;
            node.terminate()?;
            let status = node.ended().await?;
            if !status.success() {
                return Err(format!("node {id} ended with {status}").into());
            }
        }
        Ok(())
    }
}
