//! Cluster configurations: the members and their roles.

use std::io::Read;

use crate::error::Result;
use crate::reader::Reader;

/// Maximum size of a configuration. Clusters have a few members of about 30 bytes each.
pub(crate) const MAX_BYTES: u64 = 1 << 20;

/// A member of the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// The node id.
    pub id: u64,
    /// The configured address, which may not be resolvable.
    pub address: String,
    /// The member's role.
    pub role: Role,
}

/// The role of a member. Its codes in the files differ from those in dqlite's client protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// Replicates the log and votes.
    Voter,
    /// Replicates the log, but does not vote.
    Standby,
    /// Neither replicates nor votes.
    Spare,
}

/// Reads a configuration, bounded by the reader's end.
pub(crate) fn read<R: Read>(reader: &mut Reader<R>) -> Result<Vec<Member>> {
    if reader.left() > MAX_BYTES {
        return Err(reader.expected(format!("a configuration of at most {MAX_BYTES} bytes")));
    }
    let place = reader.location();
    let format = reader.u8()?;
    if format != 1 {
        return Err(place.expected(format!("a configuration of format 1, not {format}")));
    }
    let count = reader.u64()?;
    let mut members = Vec::new();
    for _ in 0..count {
        let id = reader.u64()?;
        let address = reader.text()?;
        let place = reader.location();
        let role = match reader.u8()? {
            0 => Role::Standby,
            1 => Role::Voter,
            2 => Role::Spare,
            other => return Err(place.expected(format!("a role from 0 to 2, not {other}"))),
        };
        members.push(Member { id, address, role });
    }
    Ok(members)
}
