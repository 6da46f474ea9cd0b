//! Whose data directory it is, and what the consensus must never forget: two slot files.

use std::path::Path;

use ferrolite_consensus::HardState;
use ferrolite_wal::backend::{Backend, DirBackend};
use ferrolite_wal::slot::{SlotFile, SlotKind};

use crate::environment::Random;
use crate::error::Error;

pub(crate) const IDENTITY: SlotKind = SlotKind {
    name: "identity",
    magic: *b"FRLT-id\0",
    version: 1,
};
pub(crate) const HARD_STATE: SlotKind = SlotKind {
    name: "hard-state",
    magic: *b"FRLT-hs\0",
    version: 1,
};

/// Bytes of a node's number and incarnation.
const IDENTITY_BYTES: usize = 16;
/// Stands behind them once the node leaves its role to the cluster.
const AUTOMATIC_ROLE: u8 = 1;

/// The node whose directory this is, and its incarnation, if it is anyone's.
fn identity(root: &dyn Backend) -> Result<Option<(u64, u64)>, Error> {
    let Some((_, payload)) = SlotFile::open(root, IDENTITY)? else {
        return Ok(None);
    };
    let identity = identity_of(&payload).ok_or_else(|| damaged(IDENTITY.name))?;
    Ok(Some(identity))
}

/// Number and incarnation of a node, as the file [`IDENTITY`] has them.
pub(crate) fn identity_of(payload: &[u8]) -> Option<(u64, u64)> {
    Some((u64_at(payload, 0)?, u64_at(payload, 8)?))
}

/// The node whose data directory this is; `None` if it is no data directory.
pub(crate) fn owner(directory: &Path) -> Result<Option<u64>, Error> {
    // Opening makes what is missing, and nobody who asks wants that.
    if !is_data_directory(directory) {
        return Ok(None);
    }
    Ok(identity(&DirBackend::open(directory)?)?.map(|(id, _)| id))
}

/// Whether there is the data of a node.
pub(crate) fn is_data_directory(directory: &Path) -> bool {
    directory.join(IDENTITY.name).exists()
}

/// Checks that the directory is node `id`'s, or makes it so; returns its incarnation.
pub(super) fn identify(root: &dyn Backend, id: u64, random: &dyn Random) -> Result<u64, Error> {
    if let Some((found, incarnation)) = identity(root)? {
        if found != id {
            return Err(ferrolite_wal::Error::WrongNode {
                found,
                expected: id,
            }
            .into());
        }
        return Ok(incarnation);
    }
    renew(root, id, random)
}

/// Makes the directory node `id`'s, whoever had it, with an incarnation that nobody knows yet, which is returned.
pub(super) fn renew(root: &dyn Backend, id: u64, random: &dyn Random) -> Result<u64, Error> {
    let incarnation = random.next()?.max(1);
    let payload = [id.to_le_bytes(), incarnation.to_le_bytes()].concat();
    SlotFile::create(root, IDENTITY, &payload)?;
    Ok(incarnation)
}

pub(super) fn open_hard_state(root: &dyn Backend) -> Result<(SlotFile, HardState), Error> {
    match SlotFile::open(root, HARD_STATE)? {
        Some((slot, payload)) => {
            let state = HardState::decode(&payload).map_err(|_| damaged(HARD_STATE.name))?;
            // What was read may be in the system's cache only, from a save that the crash cut short. Nothing
            // may be built on it before it is durable.
            slot.save(&payload)?;
            Ok((slot, state))
        }
        None => {
            let state = HardState::default();
            Ok((SlotFile::create(root, HARD_STATE, &state.encode())?, state))
        }
    }
}

/// Whether the node leaves its role to the cluster: it is `asked` to now, or was at an earlier start.
pub(super) fn leaves_role(root: &dyn Backend, asked: bool) -> Result<bool, Error> {
    let Some((slot, payload)) = SlotFile::open(root, IDENTITY)? else {
        return Ok(asked);
    };
    let (identity, was_asked) = payload.split_at(payload.len().min(IDENTITY_BYTES));
    if asked && was_asked.is_empty() {
        slot.save(&[identity, &[AUTOMATIC_ROLE]].concat())?;
    }
    Ok(asked || was_asked == [AUTOMATIC_ROLE])
}

fn damaged(file: &str) -> ferrolite_wal::Error {
    ferrolite_wal::Error::Damaged {
        file: file.to_owned(),
        offset: 0,
        index: None,
        term: None,
    }
}

fn u64_at(bytes: &[u8], at: usize) -> Option<u64> {
    Some(u64::from_le_bytes(*bytes.get(at..)?.first_chunk()?))
}
