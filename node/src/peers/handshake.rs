//! The peer handshake, which exchanges node ids, cluster ids, capabilities and versions.
//!
//! The first bytes are those of the client protocol (its version, then CONNECT), because both protocols share a port.
//! Frames follow; all numbers are little-endian:
//!
//! ```text
//! frame    u32 length of the body · u32 CRC-32 of the body · the body
//! hello    (first frame, from the connecting node)
//!          "FRLP" · u16 version = 1 · u16 capabilities · u128 cluster (0: none yet) · u64 from · u64 to · u64 incarnation
//!          · u64 log index up to which its database files hold everything
//!          · u32 checksum of its application's SQL functions (0: it has none)
//!          · u8 length · its Ferrolite version in ASCII
//!          · u32 directory · u32 process · u64 starts · u64 last log index · u64 its term (absent if its start is not recorded yet)
//!          · u32 highest cluster version that it supports (absent: 1)
//! answer   (the only frame back) u8 1: accepted, or u8 0 and a reason in UTF-8
//!          or, to a hello with a run: u8 2 and why the caller is a copy, or u8 3 and u64 starts that it has had
//! message  (every further frame) see `messages`
//! ```
//!
//! The capabilities are a bit set, listed in [`messages`](crate::messages). A node ignores unknown bits, and
//! further bytes at the end of a hello.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use ferrolite_consensus::{ClusterId, Configuration, Index, NodeId, Position};
use tokio::sync::watch;

use crate::messages::REQUIRED_CAPABILITIES;
use crate::messages::announcements::{Announcement, Version};
use crate::messages::history::{position, put_positions};
use crate::storage::proof::superblock::Run;

const MAGIC: &[u8; 4] = b"FRLP";
const VERSION: u16 = 1;
/// The size of a hello without the checksum and the version.
const MIN_HELLO_BYTES: usize = 56;

/// This node's identity, as announced to its peers.
#[derive(Debug)]
pub(crate) struct Identity {
    pub(crate) id: NodeId,
    pub(crate) address: String,
    pub(crate) incarnation: u64,
    /// Whether the cluster may assign this node's role.
    pub(crate) leaves_role: bool,
    /// The cluster, once it is known.
    pub(crate) cluster: watch::Receiver<ClusterId>,
}

/// The first frame of a connection, in which a node describes itself.
pub(crate) struct Hello {
    pub(super) capabilities: u16,
    pub(super) cluster: ClusterId,
    pub(super) from: NodeId,
    pub(super) to: NodeId,
    pub(super) incarnation: u64,
    pub(super) files_done: Index,
    /// See [`functions_checksum`].
    pub(super) functions: u32,
    /// `None` if it is malformed, which is no reason to refuse the peer.
    pub(crate) version: Option<Version>,
    /// The node's run, and the end of its log.
    pub(super) standing: Option<(Run, Position)>,
    /// The highest cluster version that the node supports.
    pub(super) cluster_version: u32,
}

/// The response to a [`Hello`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Answer {
    Accepted,
    /// The caller may try again.
    Refused(String),
    /// The caller runs on a copy of a member's data directory, and must stop.
    Copy(String),
    /// The caller's data directory was rolled back from one with this many starts.
    RolledBack(u64),
}

impl Answer {
    pub(crate) fn encode(&self) -> Vec<u8> {
        match self {
            Self::Refused(reason) => [&[0], reason.as_bytes()].concat(),
            Self::Accepted => vec![1],
            Self::Copy(reason) => [&[2], reason.as_bytes()].concat(),
            Self::RolledBack(starts) => [&[3][..], &starts.to_le_bytes()].concat(),
        }
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        Some(match bytes.split_first()? {
            (0, reason) => Self::Refused(String::from_utf8_lossy(reason).into()),
            (1, _) => Self::Accepted,
            (2, reason) => Self::Copy(String::from_utf8_lossy(reason).into()),
            (3, mut starts) => Self::RolledBack(starts.try_get_u64_le().ok()?),
            _ => return None,
        })
    }

    /// Why the connection is not accepted.
    pub(crate) fn refusal(&self) -> Option<&str> {
        match self {
            Self::Accepted => None,
            Self::Refused(reason) | Self::Copy(reason) => Some(reason),
            Self::RolledBack(_) => Some("the caller's data directory is an older copy"),
        }
    }
}

/// The CRC-32 of a line `name min max` for each SQL function of the application. It is 0 if there are none.
pub(super) fn functions_checksum(functions: &ferrolite_sql::Functions) -> u32 {
    // Counts are limited so that "any number" is the same on 32-bit and 64-bit machines.
    let count = |count: &usize| u32::try_from(*count).unwrap_or(u32::MAX);
    let lines: String = functions
        .signatures()
        .map(|(name, arity)| format!("{name} {} {}\n", count(arity.start()), count(arity.end())))
        .collect();
    crc32fast::hash(lines.as_bytes())
}

impl Hello {
    pub(crate) fn encode(&self) -> BytesMut {
        let mut hello = BytesMut::new();
        hello.put_slice(MAGIC);
        hello.put_u16_le(VERSION);
        hello.put_u16_le(self.capabilities);
        hello.put_u128_le(self.cluster);
        hello.put_u64_le(self.from);
        hello.put_u64_le(self.to);
        hello.put_u64_le(self.incarnation);
        hello.put_u64_le(self.files_done);
        hello.put_u32_le(self.functions);
        if let Some(version) = &self.version {
            version.encode(&mut hello);
            if let Some((run, last)) = self.standing {
                run.encode(&mut hello);
                put_positions(&mut hello, &[last]);
            }
            hello.put_u32_le(self.cluster_version);
        }
        hello
    }

    pub(crate) fn decode(mut bytes: Bytes) -> Result<Self, String> {
        if bytes.len() < MIN_HELLO_BYTES || !bytes.starts_with(MAGIC) {
            return Err("invalid peer handshake".to_owned());
        }
        bytes.advance(MAGIC.len());
        let version = bytes.get_u16_le();
        if version != VERSION {
            return Err(format!(
                "unsupported peer protocol version {version}; this node supports {VERSION}"
            ));
        }
        let capabilities = bytes.get_u16_le();
        let cluster = bytes.get_u128_le();
        let (from, to) = (bytes.get_u64_le(), bytes.get_u64_le());
        let (incarnation, files_done) = (bytes.get_u64_le(), bytes.get_u64_le());
        let functions = bytes.try_get_u32_le().unwrap_or(0);
        let text_bytes = bytes.first().map_or(0, |length| usize::from(*length) + 1);
        let mut rest = bytes.get(text_bytes..).unwrap_or_default();
        let mut after = rest;
        let standing = Run::decode(&mut after).zip(position(&mut after));
        if standing.is_some() {
            rest = after;
        }
        Ok(Self {
            capabilities,
            cluster,
            from,
            to,
            incarnation,
            files_done,
            functions,
            version: Version::decode(&bytes),
            standing,
            cluster_version: rest
                .try_get_u32_le()
                .unwrap_or(Configuration::FIRST_CLUSTER_VERSION),
        })
    }

    pub(super) fn announcement(&self) -> Announcement {
        Announcement {
            version: self.version.clone(),
            cluster_version: self.cluster_version,
        }
    }

    /// Whether the peer belongs to another cluster, and considers this node one of its members.
    pub(super) fn claims(&self, identity: &Identity) -> bool {
        self.to == identity.id && ![0, *identity.cluster.borrow()].contains(&self.cluster)
    }

    /// Checks that this node is the intended receiver, that the peer is the node that CONNECT announced, and that it
    /// supports the cluster's version. The error gives the reason.
    pub(super) fn check(
        &self,
        identity: &Identity,
        announced: NodeId,
        cluster_version: Option<u32>,
    ) -> Result<(), String> {
        let cluster = *identity.cluster.borrow();
        if self.capabilities & REQUIRED_CAPABILITIES != REQUIRED_CAPABILITIES {
            return Err(format!(
                "node {} runs a release before 0.3.0, which cannot share a cluster with this one; upgrade all nodes to \
                 0.3.0 first, or stop all nodes and upgrade them together",
                self.from
            ));
        }
        if self.from == identity.id {
            return Err(format!("the peer has this node's own id, {}", self.from));
        }
        if self.from != announced {
            return Err(format!(
                "node {announced} announced itself as node {}",
                self.from
            ));
        }
        if self.to != identity.id {
            return Err(format!(
                "the connection is for node {}, but this is node {}",
                self.to, identity.id
            ));
        }
        if cluster != 0 && self.cluster != 0 && self.cluster != cluster {
            return Err(format!(
                "the caller belongs to cluster {:032x}, but this node belongs to {cluster:032x}",
                self.cluster
            ));
        }
        if let Some(needed) = cluster_version.filter(|it| *it > self.cluster_version) {
            return Err(format!(
                "node {} runs an older release than the rest of the cluster, which has cluster version {needed}; upgrade that node",
                self.from
            ));
        }
        Ok(())
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn encoded(functions: u32) -> BytesMut {
        let hello = Hello {
            capabilities: 1,
            cluster: 2,
            from: 3,
            to: 4,
            incarnation: 5,
            files_done: 6,
            functions,
            version: Some(Version::own()),
            standing: None,
            cluster_version: 8,
        };
        hello.encode()
    }

    fn last_fields(hello: BytesMut) -> (Index, u32, Option<Version>) {
        let hello = Hello::decode(hello.freeze()).unwrap();
        (hello.files_done, hello.functions, hello.version)
    }

    #[test]
    fn the_cluster_version_follows_an_optional_run() {
        let mut hello = Hello::decode(encoded(0).freeze()).unwrap();
        let run = Run::decode(&mut &[9; 16][..]).unwrap();
        for standing in [None, Some((run, Position::new(1, 2)))] {
            hello.standing = standing;
            let bytes = hello.encode().freeze();
            // 0.3.0 sends no cluster version.
            for (bytes, version) in [(bytes.slice(..bytes.len() - 4), 1), (bytes, 8)] {
                let decoded = Hello::decode(bytes).unwrap();
                assert_eq!(
                    (decoded.standing, decoded.cluster_version),
                    (standing, version)
                );
            }
        }
    }

    /// The hello of an earlier release is read far enough to refuse it, and a field of a later release is ignored.
    #[test]
    fn hellos_of_other_releases() {
        let none = functions_checksum(&ferrolite_sql::Functions::default());
        let mut earlier = encoded(7);
        earlier.truncate(56);
        assert_eq!(last_fields(earlier), (6, none, None));
        for functions in [none, 7] {
            let mut later = encoded(functions);
            later.put_u64_le(u64::MAX);
            assert_eq!(last_fields(later), (6, functions, Some(Version::own())));
        }
    }
}
