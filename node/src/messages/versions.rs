//! The Ferrolite versions that peers announce in their handshakes.
//!
//! A version stays known while its node is down, until this node restarts. It is only reported: what a peer understands
//! is decided by its [capabilities](super).

use std::collections::BTreeMap;

use bytes::{BufMut, BytesMut};
use ferrolite_consensus::{Configuration, NodeId};
use parking_lot::Mutex;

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

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct PeerVersions(Mutex<BTreeMap<NodeId, Version>>);

impl PeerVersions {
    /// Replaces what is known about a peer.
    pub(crate) fn note(&self, peer: NodeId, version: Option<Version>) {
        let mut versions = self.0.lock();
        match version {
            Some(version) => versions.insert(peer, version),
            None => versions.remove(&peer),
        };
    }

    /// The last version of each member that has connected.
    pub(crate) fn of(&self, members: Option<&Configuration>) -> BTreeMap<NodeId, String> {
        let versions = self.0.lock();
        let members = members.into_iter().flat_map(Configuration::members);
        members
            .filter_map(|member| Some((member.id, versions.get(&member.id)?.0.clone())))
            .collect()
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
