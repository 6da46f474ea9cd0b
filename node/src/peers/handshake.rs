//! How two nodes greet each other: who they are, to which cluster they belong, and what they can do.
//!
//! The first bytes are those of the client protocol (its version, then CONNECT), because both arrive at one
//! port. Then come frames, here as everywhere little-endian:
//!
//! ```text
//! frame    u32 length of the body · u32 CRC-32 of the body · the body
//! hello    (first frame, from the one that dials)
//!          "FRLP" · u16 version = 1 · u16 abilities · u128 cluster (0: none yet) · u64 from · u64 to · u64 incarnation
//!          · u64 log index up to which its database files hold everything
//! answer   (first frame back) u8 1: welcome, or u8 0 and a reason in UTF-8; nothing else comes back
//! message  (every further frame) see `messages`
//! ```
//!
//! The abilities are a set of bits, which [`messages`](crate::messages) lists; a node ignores those that it does not know.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use ferrolite_consensus::{ClusterId, Index, NodeId};
use tokio::sync::watch;

const MAGIC: &[u8; 4] = b"FRLP";
const VERSION: u16 = 1;
const HELLO_BYTES: usize = 56;

/// Who this node is, as its peers are told.
#[derive(Debug)]
pub(crate) struct Identity {
    pub(crate) id: NodeId,
    pub(crate) address: String,
    pub(crate) incarnation: u64,
    /// Whether the cluster is to choose its role.
    pub(crate) leaves_role: bool,
    /// The cluster, once it is known.
    pub(crate) cluster: watch::Receiver<ClusterId>,
}

/// The first frame of a connection: what a node says of itself.
pub(super) struct Hello {
    pub(super) capabilities: u16,
    pub(super) cluster: ClusterId,
    pub(super) from: NodeId,
    pub(super) to: NodeId,
    pub(super) incarnation: u64,
    pub(super) files_done: Index,
}

impl Hello {
    pub(super) fn encode(&self) -> BytesMut {
        let mut hello = BytesMut::with_capacity(HELLO_BYTES);
        hello.put_slice(MAGIC);
        hello.put_u16_le(VERSION);
        hello.put_u16_le(self.capabilities);
        hello.put_u128_le(self.cluster);
        hello.put_u64_le(self.from);
        hello.put_u64_le(self.to);
        hello.put_u64_le(self.incarnation);
        hello.put_u64_le(self.files_done);
        hello
    }

    pub(super) fn decode(mut bytes: Bytes) -> Result<Self, String> {
        if bytes.len() < HELLO_BYTES || !bytes.starts_with(MAGIC) {
            return Err("this is not the greeting of a peer".to_owned());
        }
        bytes.advance(MAGIC.len());
        let version = bytes.get_u16_le();
        if version != VERSION {
            return Err(format!(
                "peer protocol version {version} is not spoken here, only {VERSION}"
            ));
        }
        let capabilities = bytes.get_u16_le();
        let cluster = bytes.get_u128_le();
        let (from, to) = (bytes.get_u64_le(), bytes.get_u64_le());
        Ok(Self {
            capabilities,
            cluster,
            from,
            to,
            incarnation: bytes.get_u64_le(),
            files_done: bytes.get_u64_le(),
        })
    }

    /// Whether the peer belongs to another cluster, and takes this node for one of its members.
    pub(super) fn claims(&self, identity: &Identity) -> bool {
        self.to == identity.id && ![0, *identity.cluster.borrow()].contains(&self.cluster)
    }

    /// Whether this node is the one that is meant, and the peer the one that CONNECT has announced. Says why not.
    pub(super) fn check(&self, identity: &Identity, announced: NodeId) -> Result<(), String> {
        let cluster = *identity.cluster.borrow();
        if self.from == identity.id {
            return Err(format!("node {} is this node itself", self.from));
        }
        if self.from != announced {
            return Err(format!(
                "node {announced} announced itself as node {}",
                self.from
            ));
        }
        if self.to != identity.id {
            return Err(format!(
                "you want node {}, but this is node {}",
                self.to, identity.id
            ));
        }
        if cluster != 0 && self.cluster != 0 && self.cluster != cluster {
            return Err(format!(
                "you belong to cluster {:032x}, this node to {cluster:032x}",
                self.cluster
            ));
        }
        Ok(())
    }
}
