//! The file in which a node records how far it has uploaded.
//!
//! Every log object names the data directory that wrote it. An object that names this directory, but goes beyond the record, was
//! written by a copy of the directory. That reveals a clone or a restored disk even when the log no longer has the entries to compare.

use bytes::{Buf, BufMut};
use ferrolite_backup::{Cluster, History};
use ferrolite_consensus::Index;
use ferrolite_wal::Error;
use ferrolite_wal::backend::Backend;
use ferrolite_wal::slot::{SlotFile, SlotKind};
use parking_lot::Mutex;

const KIND: SlotKind = SlotKind {
    name: "backup-position",
    magic: *b"FRLT-bp\0",
    version: 1,
};

/// The last entry that this node has tried to upload.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Uploaded {
    pub(super) cluster: Cluster,
    pub(super) history: History,
    pub(super) through: Index,
}

impl Uploaded {
    /// Whether this node may have uploaded the entry `index` to `history`.
    pub(super) fn covers(self, history: History, index: Index) -> bool {
        self.history == history && index <= self.through
    }

    fn encode(self) -> Vec<u8> {
        let mut bytes = Vec::new();
        bytes.put_u128_le(self.cluster.0);
        bytes.put_u64_le(self.history.0);
        bytes.put_u64_le(self.through);
        bytes
    }

    fn decode(mut bytes: &[u8]) -> Option<Self> {
        Some(Self {
            cluster: Cluster(bytes.try_get_u128_le().ok()?),
            history: History(bytes.try_get_u64_le().ok()?),
            through: bytes.try_get_u64_le().ok()?,
        })
    }
}

/// Serialises access to the file: a write of an earlier term may still be running.
#[derive(Debug, Default)]
pub(super) struct UploadRecord(Mutex<()>);

impl UploadRecord {
    /// `None` if this node has never uploaded for `cluster`.
    pub(super) fn read(
        &self,
        directory: &dyn Backend,
        cluster: Cluster,
    ) -> Result<Option<Uploaded>, Error> {
        let _access = self.0.lock();
        let recorded = SlotFile::open(directory, KIND)?;
        let recorded = recorded.and_then(|(_, payload)| Uploaded::decode(&payload));
        Ok(recorded.filter(|recorded| recorded.cluster == cluster))
    }

    /// Records an upload durably, before it starts.
    pub(super) fn advance(&self, directory: &dyn Backend, upload: Uploaded) -> Result<(), Error> {
        let _access = self.0.lock();
        let opened = match SlotFile::open(directory, KIND) {
            Err(error) if error.is_damaged() => None,
            opened => opened?,
        };
        let Some((slot, payload)) = opened else {
            return SlotFile::create(directory, KIND, &upload.encode()).map(drop);
        };
        let is_further = |recorded: &Uploaded| {
            recorded.cluster == upload.cluster && recorded.covers(upload.history, upload.through)
        };
        // Saved even if unchanged: what was read may not be durable.
        let furthest = Uploaded::decode(&payload).filter(is_further);
        slot.save(&furthest.unwrap_or(upload).encode())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use ferrolite_wal::backend::MemBackend;

    use super::*;

    /// The layout is the documented one, and the position only falls when the history changes.
    #[test]
    fn advances_within_a_history() {
        let (disk, record) = (MemBackend::new(), UploadRecord::default());
        let at = |history, through| Uploaded {
            cluster: Cluster(1),
            history: History(history),
            through,
        };
        let layout = [1_u64, 0, 2, 3].map(u64::to_le_bytes).concat();
        assert_eq!(Uploaded::decode(&layout), Some(at(2, 3)));
        assert_eq!(record.read(&disk, Cluster(1)).unwrap(), None);
        for (upload, recorded) in [
            (at(0, 9), at(0, 9)),
            (at(0, 5), at(0, 9)),
            (at(2, 3), at(2, 3)),
        ] {
            record.advance(&disk, upload).unwrap();
            assert_eq!(record.read(&disk, Cluster(1)).unwrap(), Some(recorded));
        }
        assert_eq!(record.read(&disk, Cluster(2)).unwrap(), None);
    }
}
