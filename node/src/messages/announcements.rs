//! What peers announce about themselves in their handshakes.
//!
//! An announcement stays known while its node is down, until this node restarts. No feature depends on it: what a cluster may
//! use is decided by its replicated [cluster version](CLUSTER_VERSION).

use std::collections::BTreeMap;

use bytes::{BufMut, BytesMut};
use ferrolite_consensus::{Configuration, NodeId};
use parking_lot::Mutex;

/// The highest cluster version that this release supports, and that of a new cluster. `node/FORMATS.md` lists the versions.
pub(crate) const CLUSTER_VERSION: u32 = 2;

const MAX_BYTES: usize = 64;

/// A version, in the alphabet of semantic versioning. It is safe to print.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Version(String);

impl Version {
    pub(crate) fn own() -> Self {
        Self(env!("CARGO_PKG_VERSION").to_owned())
    }

    pub(crate) fn encode(&self, hello: &mut BytesMut) {
        hello.put_u8(u8::try_from(self.0.len()).unwrap_or(u8::MAX));
        hello.put_slice(self.0.as_bytes());
    }

    /// Decodes the rest of a hello. Returns `None` if it is malformed.
    pub(crate) fn decode(rest: &[u8]) -> Option<Self> {
        let (&length, rest) = rest.split_first()?;
        let text = std::str::from_utf8(rest.get(..usize::from(length))?).ok()?;
        let is_allowed = |it: char| it.is_ascii_alphanumeric() || ".-+".contains(it);
        let is_valid = (1..=MAX_BYTES).contains(&text.len()) && text.chars().all(is_allowed);
        is_valid.then(|| Self(text.to_owned()))
    }
}

/// What one peer has announced.
#[derive(Debug, Clone)]
pub(crate) struct Announcement {
    /// Its release, which is only reported.
    pub(crate) version: Option<Version>,
    /// The highest cluster version that it supports.
    pub(crate) cluster_version: u32,
}

/// The latest announcement of each peer.
#[derive(Debug, Default)]
pub(crate) struct Announcements(Mutex<BTreeMap<NodeId, Announcement>>);

impl Announcements {
    /// Replaces what is known about a peer.
    pub(crate) fn note(&self, peer: NodeId, announcement: Announcement) {
        self.0.lock().insert(peer, announcement);
    }

    /// `None` if the peer has not connected.
    pub(crate) fn cluster_version(&self, peer: NodeId) -> Option<u32> {
        Some(self.0.lock().get(&peer)?.cluster_version)
    }

    /// The last release of each member that has connected.
    pub(crate) fn versions(&self, members: Option<&Configuration>) -> BTreeMap<NodeId, String> {
        let known = self.0.lock();
        let version = |id| Some((id, known.get(&id)?.version.clone()?.0));
        let members = members.into_iter().flat_map(Configuration::members);
        members.filter_map(|member| version(member.id)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_printable_versions_are_accepted() {
        let decoded = |bytes: &[u8]| Version::decode(bytes).map(|version| version.0);
        assert_eq!(
            decoded(b"\x0c1.0.0-rc.1+a").as_deref(),
            Some("1.0.0-rc.1+a")
        );
        assert_eq!(decoded(b"\x030.3 later field").as_deref(), Some("0.3"));
        let long = [&[65][..], &[b'1'; 65]].concat();
        for bytes in [
            &b""[..],
            b"\x00",
            b"\x050.3",
            b"\x04\x1b[2J",
            b"\x01\xff",
            &long,
        ] {
            assert_eq!(decoded(bytes), None, "{bytes:?}");
        }
    }
}
