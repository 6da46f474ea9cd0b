//! The file `spare`, which exists while the node is a spare. After a restart, it lets the node find the leader, and
//! keeps it from serving its outdated databases.
//!
//! ```text
//! "FRLTSPAR" · u32 version = 1 · u32 CRC-32 of what follows
//! u8 1 if the cluster has users, or else 0 · the members, as the consensus encodes a configuration
//! ```

use std::io;

use bytes::Buf;
use ferrolite_consensus::{Configuration, NodeId, Role};
use ferrolite_wal::backend::Backend;

use crate::environment::record_file;

const FILE: &str = "spare";
const MAGIC: &[u8; 8] = b"FRLTSPAR";
const VERSION: u32 = 1;
const MAX_BYTES: u64 = 4 << 20;

/// See the [module](self).
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::node) struct Record {
    pub(in crate::node) has_users: bool,
    pub(in crate::node) members: Configuration,
}

impl Record {
    /// The recorded role of a node.
    pub(in crate::node) fn role(&self, id: NodeId) -> Option<Role> {
        self.members.member(id).map(|member| member.role)
    }

    pub(super) fn read(directory: &dyn Backend) -> io::Result<Option<Self>> {
        let Some(bytes) = record_file::read(directory, FILE, MAX_BYTES)? else {
            return Ok(None);
        };
        let invalid = "the file `spare` is corrupt, or a newer version wrote it";
        let record = Self::decode(&bytes).map(Some);
        record.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, invalid))
    }

    /// Replaces or removes the file; durable on return.
    pub(super) fn write(record: Option<&Self>, directory: &dyn Backend) -> io::Result<()> {
        if let Some(record) = record {
            return record_file::replace(directory, FILE, &record.encode());
        }
        match directory.remove(FILE) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            removed => removed?,
        }
        directory.sync()
    }

    fn encode(&self) -> Vec<u8> {
        let body = [&[u8::from(self.has_users)], &self.members.encode()[..]].concat();
        record_file::frame(MAGIC, VERSION, &body)
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let mut rest = record_file::unframe(MAGIC, VERSION, bytes)?;
        Some(Self {
            has_users: rest.try_get_u8().ok()? != 0,
            members: Configuration::decode(rest).ok()?,
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing)]
    use super::*;

    /// The golden file is read and written alike, and every flipped bit is detected.
    #[test]
    fn version_1_stays_readable() {
        let golden = include_bytes!("../../../tests/golden/spare-1");
        let record = Record::decode(golden).unwrap();
        assert!(record.has_users);
        assert_eq!(record.role(4), Some(Role::Spare));
        assert_eq!(record.encode(), golden);
        for bit in 0..golden.len() * 8 {
            let mut bad = golden.to_vec();
            bad[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(Record::decode(&bad), None, "bit {bit}");
        }
    }
}
