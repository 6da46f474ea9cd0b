//! Several nodes, and what is asked of and done to all of them.

use std::collections::BTreeMap;

use ferrolite_client::{Builder, Client};
use tokio::task::JoinSet;

use crate::{Node, Result, Status, eventually};

/// Nodes. Their processes are killed when it is dropped.
#[derive(Debug)]
pub struct Cluster {
    nodes: BTreeMap<u64, Node>,
    clients: Builder,
    /// Asks single nodes; it does not matter which of them it takes for the leader.
    status_client: Option<Client>,
}

impl Cluster {
    /// A cluster without nodes. Its clients are made as `clients` says, which names no servers.
    #[must_use]
    pub fn new(clients: Builder) -> Self {
        Self {
            nodes: BTreeMap::new(),
            clients,
            status_client: None,
        }
    }

    /// Takes in a node, and does not start it.
    pub fn add(&mut self, node: Node) -> &mut Node {
        self.nodes.entry(node.id).insert_entry(node).into_mut()
    }

    /// Takes in a node and starts it: the first founds the cluster, the others join it.
    ///
    /// # Errors
    /// When it does not start.
    pub async fn start(&mut self, node: Node) -> Result<()> {
        let servers = self.addresses().join(",");
        let node = self.add(node);
        match servers.is_empty() {
            true => node.spawn(&["--bootstrap"])?,
            false => node.spawn(&["--join", &servers])?,
        }
        node.ready().await?;
        if self.status_client.is_none() {
            self.status_client = Some(self.builder().connect().await?);
        }
        Ok(())
    }

    /// Kills a node's process and forgets the node.
    pub fn discard(&mut self, id: u64) {
        drop(self.nodes.remove(&id));
    }

    /// The nodes, by their numbers.
    pub fn nodes(&self) -> impl Iterator<Item = &Node> {
        self.nodes.values()
    }

    /// Likewise.
    pub fn nodes_mut(&mut self) -> impl Iterator<Item = &mut Node> {
        self.nodes.values_mut()
    }

    /// A node.
    ///
    /// # Errors
    /// When there is none of that number.
    pub fn node(&mut self, id: u64) -> Result<&mut Node> {
        let found = self.nodes.get_mut(&id);
        found.ok_or_else(|| format!("there is no node {id}").into())
    }

    /// The numbers of the nodes whose processes run.
    #[must_use]
    pub fn running(&self) -> Vec<u64> {
        let running = self.nodes().filter(|node| node.is_running());
        running.map(|node| node.id).collect()
    }

    /// The addresses of the nodes.
    #[must_use]
    pub fn addresses(&self) -> Vec<String> {
        self.nodes().map(|node| node.address.clone()).collect()
    }

    /// A client of the cluster, in the making.
    pub fn builder(&self) -> Builder {
        self.clients.clone().servers(self.addresses())
    }

    /// A client to ask single nodes with. There is one once the first node serves.
    #[must_use]
    pub fn status_client(&self) -> Option<&Client> {
        self.status_client.as_ref()
    }

    /// What a node says about itself, if it answers.
    pub async fn status(&self, id: u64) -> Option<Status> {
        let node = self.nodes.get(&id).filter(|node| node.is_running())?;
        Status::ask(self.status_client()?, id, &node.address).await
    }

    /// What the nodes say about themselves that answer.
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

    /// The node that says it serves as the leader, if one does.
    pub async fn leader_now(&self) -> Option<Status> {
        self.leader_now_among(&self.running()).await
    }

    /// The same among some nodes: after a recovery there can be two clusters, each with its leader.
    async fn leader_now_among(&self, ids: &[u64]) -> Option<Status> {
        let known = self.statuses().await.into_iter();
        let serving = known.filter(|status| status.serves && ids.contains(&status.id));
        serving.max_by_key(|status| status.term)
    }

    /// Waits until a node serves as the leader, and returns what it says about itself.
    ///
    /// # Errors
    /// When none does in time.
    pub async fn leader(&self) -> Result<Status> {
        self.leader_among(&self.running()).await
    }

    /// Waits until one of these nodes serves as the leader, and returns what it says about itself.
    ///
    /// # Errors
    /// When none does in time.
    pub async fn leader_among(&self, ids: &[u64]) -> Result<Status> {
        eventually("a leader that serves", async || {
            Ok(self.leader_now_among(ids).await)
        })
        .await
    }

    /// Waits until all running nodes that keep data have applied the same, when nobody writes any more.
    ///
    /// # Errors
    /// When that does not come about.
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

    /// Ends all that was done to processes, and waits until all are ready.
    ///
    /// # Errors
    /// When a node does not start, or has ended by itself.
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

    /// Stops all nodes as an operator would, the leader last, so that all have the same in their files.
    ///
    /// # Errors
    /// When one does not end as it should.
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
