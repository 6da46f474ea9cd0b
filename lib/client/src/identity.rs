//! Keeps a client with its cluster, although another one may get the address of a former member.
//!
//! `recover` and a restore create a new cluster too. A client accepts such a successor if no server of its own cluster responds, and if
//! it answers at a configured address that had not left the cluster. dqlite names no cluster, and is always accepted.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::connection::Connection;
use crate::{Error, Result};

/// The cluster of the clients that one builder has made.
#[derive(Debug, Clone, Default)]
pub(crate) struct Identity(Arc<Mutex<Known>>);

#[derive(Debug, Default)]
struct Known {
    cluster: Option<u64>,
    seeds: Vec<String>,
    members: Vec<String>,
    /// The addresses that have left the cluster.
    departed: BTreeSet<String>,
    /// The clusters that have been seen beside this one's leader. None of them is its successor.
    neighbors: BTreeSet<u64>,
}

/// The cause of an [`Error::Connect`].
#[derive(Debug, thiserror::Error)]
#[error("it belongs to another cluster")]
struct OtherCluster(u64);

/// The clusters that one round of probes has met.
#[derive(Debug, Default)]
pub(crate) struct Sightings {
    has_own: bool,
    others: Vec<(String, u64)>,
}

impl Sightings {
    pub(crate) fn note(&mut self, probed: Result<&Connection, &Error>) {
        match probed {
            Ok(connection) => self.has_own |= connection.cluster().is_some(),
            Err(Error::Connect { address, source })
                if let Some(OtherCluster(other)) =
                    source.get_ref().and_then(|it| it.downcast_ref()) =>
            {
                self.others.push((address.clone(), *other));
            }
            Err(_) => {}
        }
    }
}

impl Identity {
    pub(crate) fn new(seeds: Vec<String>) -> Self {
        Self(Arc::new(Mutex::new(Known {
            seeds,
            ..Known::default()
        })))
    }

    pub(crate) fn cluster(&self) -> Option<u64> {
        self.0.lock().cluster
    }

    /// Fails for a server of another cluster.
    pub(crate) fn check(&self, connection: &Connection) -> Result<()> {
        let mut known = self.0.lock();
        match (connection.cluster(), known.cluster) {
            (Some(own), _) if connection.is_in_memory() => known.cluster = Some(own),
            (Some(other), Some(own)) if other != own => {
                return Err(Error::Connect {
                    address: connection.address().to_owned(),
                    source: std::io::Error::other(OtherCluster(other)),
                });
            }
            _ => {}
        }
        Ok(())
    }

    /// Records a round that has found the server to use.
    pub(crate) fn found(&self, connection: &Connection, sightings: &Sightings, is_leader: bool) {
        let mut known = self.0.lock();
        known.cluster = known.cluster.or(connection.cluster());
        known
            .neighbors
            .extend(sightings.others.iter().filter(|_| is_leader).map(|it| it.1));
    }

    /// Records a complete round that has found none.
    pub(crate) fn missed(&self, sightings: &Sightings) {
        let known = &mut *self.0.lock();
        let may_succeed = |(address, cluster): &&(String, u64)| {
            known.seeds.contains(address)
                && !known.departed.contains(address)
                && !known.neighbors.contains(cluster)
        };
        let successors: BTreeSet<_> = sightings
            .others
            .iter()
            .filter(may_succeed)
            .map(|it| it.1)
            .collect();
        if !sightings.has_own && successors.len() == 1 {
            known.neighbors.extend(std::mem::replace(
                &mut known.cluster,
                successors.first().copied(),
            ));
        }
    }

    pub(crate) fn set_members(&self, members: Vec<String>) {
        let known = &mut *self.0.lock();
        known
            .departed
            .extend(std::mem::replace(&mut known.members, members));
        known
            .departed
            .retain(|it| known.seeds.contains(it) && !known.members.contains(it));
    }
}
