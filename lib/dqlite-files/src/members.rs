//! Configurations: who belongs to a cluster.

use std::io::Read;

use crate::error::Result;
use crate::reader::Reader;

/// Longest configuration that is read, in bytes. Clusters have a handful of members, of some 30 bytes each.
pub(crate) const MAX_BYTES: u64 = 1 << 20;

/// A member of the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// Its id.
    pub id: u64,
    /// Where the others reach it, as they were told; not always something that can be resolved.
    pub address: String,
    /// What it does.
    pub role: Role,
}

/// What a member does. The numbers in the files are not those of dqlite's client protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// It has the log, and votes.
    Voter,
    /// It has the log.
    Standby,
    /// It has neither.
    Spare,
}

/// Reads a configuration, up to the end that is set.
pub(crate) fn read<R: Read>(reader: &mut Reader<R>) -> Result<Vec<Member>> {
    if reader.left() > MAX_BYTES {
        let place = reader.location();
        return Err(place.expected(format!("a configuration of at most {MAX_BYTES} bytes")));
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
