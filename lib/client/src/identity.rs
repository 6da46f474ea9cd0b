//! Keeps a client with its cluster, although another one may get the address of a member.
//!
//! Neither silence nor an address proves that a cluster has been replaced: the new one may be a copy. A client therefore stays with the
//! first cluster that it uses, and moves only to one that an operator has declared its successor.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

use crate::connection::Connection;
use crate::{Error, Result};

/// The cluster of the clients that one builder has made, or 0 until a server has named one.
#[derive(Debug, Clone, Default)]
pub(crate) struct Identity(Arc<AtomicU64>);

impl Identity {
    pub(crate) fn cluster(&self) -> Option<u64> {
        Some(self.0.load(SeqCst)).filter(|it| *it != 0)
    }

    /// Stays with the cluster of a server for stale reads, which need not know a leader, unless the client has one already.
    pub(crate) fn keep(&self, connection: &Connection) {
        let its = connection.cluster().unwrap_or(0);
        self.0.compare_exchange(0, its, SeqCst, SeqCst).ok();
    }

    /// Whether the client has moved to a successor since it opened this connection.
    pub(crate) fn has_left(&self, connection: &Connection) -> bool {
        connection
            .cluster()
            .zip(self.cluster())
            .is_some_and(|(its, own)| its != own)
    }

    /// Fails for a server of another cluster, unless the client moves to that one. `leader` is the address that the server reports.
    pub(crate) fn check(&self, connection: &Connection, leader: &str) -> Result<()> {
        let reason = match connection.cluster() {
            // A remnant of another cluster must not hide the one that has a leader.
            Some(_) if leader.is_empty() && self.cluster().is_none() => return Ok(()),
            Some(its) => {
                // The application has chosen the directory of its embedded node.
                let accepts = |own| {
                    [0, its].contains(&own)
                        || connection.predecessors.contains(&own)
                        || connection.is_in_memory()
                };
                let Err(own) = self
                    .0
                    .fetch_update(SeqCst, SeqCst, |own| accepts(own).then_some(its))
                else {
                    return Ok(());
                };
                format!(
                    "it belongs to another cluster. If that one replaces this client's cluster, run \
                     `ferrolite cluster successor-of {own:016x} --servers {}`",
                    connection.address()
                )
            }
            // A node that is waiting to join names no cluster either, but does not lead.
            None if leader == connection.address() && self.cluster().is_some() => {
                "it belongs to another cluster, which does not run Ferrolite".to_owned()
            }
            None => return Ok(()),
        };
        Err(Error::Connect {
            address: connection.address().to_owned(),
            source: std::io::Error::other(reason),
        })
    }
}
