//! A list of nodes that support virtual tables.
//!
//! ```text
//! u8 'U' · u8 version = 1 · up to 1,024 × (u64 node id · u64 incarnation)
//! ```

use bytes::{Buf, BufMut};
use ferrolite_consensus::{Incarnation, NodeId};

/// The first byte of the message.
pub(super) const UPGRADED: u8 = b'U';
const VERSION: u8 = 1;
/// Maximum number of nodes in a list.
pub(crate) const MAX_NODES: usize = 1024;

/// See the [module](self).
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct UpgradedNodes(pub(crate) Vec<(NodeId, Incarnation)>);

impl UpgradedNodes {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = vec![UPGRADED, VERSION];
        for (id, incarnation) in &self.0 {
            out.put_u64_le(*id);
            out.put_u64_le(*incarnation);
        }
        out
    }

    /// Returns `None` if the message is malformed or of a later version.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let mut rest = bytes.strip_prefix(&[UPGRADED, VERSION])?;
        let mut nodes = Vec::new();
        while !rest.is_empty() && nodes.len() < MAX_NODES {
            nodes.push((rest.try_get_u64_le().ok()?, rest.try_get_u64_le().ok()?));
        }
        rest.is_empty().then_some(Self(nodes))
    }
}
