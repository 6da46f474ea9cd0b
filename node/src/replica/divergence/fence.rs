//! Fencing: stops a node whose data must not be served or overwritten, and keeps it stopped across restarts.
//!
//! The slot file `fenced` holds `u64 incarnation · u8 reason · u128 detail`. It applies only to that incarnation of the
//! data directory, so [recovery](crate::recovery) lifts it.

use bytes::{Buf, BufMut};
use ferrolite_consensus::{ClusterId, Index};
use ferrolite_wal::slot::{SlotFile, SlotKind};

use crate::error::Error;
use crate::replica::Replica;
use crate::storage::store::Store;

const FILE: SlotKind = SlotKind {
    name: "fenced",
    magic: *b"FRLT-fn\0",
    version: 1,
};

/// Why a node is stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::replica) enum Fence {
    /// The leader's history differs from this node's at this entry, or earlier.
    Diverged { index: Index },
    /// This node has bootstrapped a cluster, although it is a member of this older one.
    SecondCluster { older: ClusterId },
}

impl Fence {
    /// Fails if the data directory is fenced.
    pub(in crate::replica) fn check(store: &Store, id: u64) -> Result<(), Error> {
        let Some((_, payload)) = SlotFile::open(store.directory(), FILE)? else {
            return Ok(());
        };
        match Self::decode(&payload, store.incarnation()) {
            Some(fence) => Err(Error::Fenced(fence.explain(store, id))),
            None => Ok(()),
        }
    }

    fn encode(self, incarnation: u64) -> Vec<u8> {
        let (reason, detail) = match self {
            Self::Diverged { index } => (0, index.into()),
            Self::SecondCluster { older } => (1, older),
        };
        let mut payload = incarnation.to_le_bytes().to_vec();
        payload.put_u8(reason);
        payload.put_u128_le(detail);
        payload
    }

    fn decode(payload: &[u8], incarnation: u64) -> Option<Self> {
        let mut rest = payload.strip_prefix(&incarnation.to_le_bytes())?;
        match rest.try_get_u8().ok()? {
            0 => Some(Self::Diverged {
                index: rest.try_get_u64_le().ok()?,
            }),
            1 => Some(Self::SecondCluster {
                older: rest.try_get_u128_le().ok()?,
            }),
            _ => None,
        }
    }

    fn explain(self, store: &Store, id: u64) -> String {
        let directory = store.space.directory().display();
        let rejoin = format!(
            "remove this node from the cluster (ferrolite cluster remove {id}), move {directory} aside, and start the node with --join"
        );
        match self {
            Self::Diverged { index } => format!(
                "the leader's log contradicts entries that this node has committed, at or before entry {index}; a node's disk was \
                 probably restored from an older image. This node's files are kept, and may hold acknowledged writes that the cluster \
                 has lost. To read them, run `ferrolite recover` on a copy of {directory}. To rejoin, {rejoin}"
            ),
            Self::SecondCluster { older } => format!(
                "this node bootstrapped a second cluster: the older cluster {older:032x} lists it as a member, so its data directory \
                 was probably lost or replaced. Writes that it has accepted since are not in that cluster. To rejoin, {rejoin}"
            ),
        }
    }
}

impl Replica {
    pub(in crate::replica) fn fence(&mut self, now: u64, fence: Fence) {
        if self.halted.is_some() {
            return;
        }
        let store = &self.node.store;
        let (reason, payload) = (
            fence.explain(store, self.node.id),
            fence.encode(store.incarnation()),
        );
        if let Err(error) = SlotFile::create(store.directory(), FILE, &payload) {
            log::error!(error:%; "cannot record that this node must stay stopped; do not restart it on this data directory");
        }
        self.halt(now, reason);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fence_applies_to_one_incarnation() {
        for (fence, reason) in [
            (Fence::Diverged { index: 9 }, 0),
            (Fence::SecondCluster { older: 9 }, 1),
        ] {
            let payload = [&5_u64.to_le_bytes()[..], &[reason], &9_u128.to_le_bytes()].concat();
            assert_eq!(fence.encode(5), payload);
            assert_eq!(Fence::decode(&payload, 5), Some(fence));
            assert_eq!(Fence::decode(&payload, 6), None);
        }
    }
}
