//! Snapshots for the [backup](crate::backup), which requests chunks as fast as it can upload them.

use ferrolite_consensus::{Index, Term};
use tokio::sync::oneshot;

use super::{ChunkRead, Snapshots, trailer};
use crate::error::Error;

/// A request to read a chunk for the backup.
#[derive(Debug)]
pub(crate) struct CopyChunk {
    /// The snapshot to continue, if any.
    pub(crate) id: Option<u64>,
    /// A new snapshot has the pages changed since this entry, or all pages if it is 0.
    pub(crate) base: Index,
    pub(crate) offset: u64,
    pub(crate) max_bytes: u64,
    /// Dropped without a response if the snapshot has no such chunk.
    pub(crate) answer: oneshot::Sender<Result<CopiedChunk, Error>>,
}

/// A chunk and the metadata of its snapshot.
#[derive(Debug)]
pub(crate) struct CopiedChunk {
    pub(crate) chunk: ChunkRead,
    /// The term of the entry at the snapshot's index.
    pub(crate) term: Term,
    /// The snapshot has the pages changed since this entry.
    pub(crate) base: Index,
    /// With the last chunk: the entry up to which its pages may be newer.
    pub(crate) newest: Option<Index>,
}

impl CopyChunk {
    /// Reads the chunk.
    pub(crate) fn answer(self, snapshots: &mut Snapshots) {
        if let Some(copied) = snapshots.copy(&self).transpose() {
            // The requester may no longer be the leader.
            drop(self.answer.send(copied));
        }
    }
}

impl Snapshots {
    /// Reads the chunk; `None` if the stream has none at that offset.
    fn copy(&mut self, copy: &CopyChunk) -> Result<Option<CopiedChunk>, Error> {
        let known = copy.id.filter(|id| self.sending.contains_key(id));
        let (id, offset) = match known {
            Some(id) => (id, copy.offset),
            None => (self.begin(0, copy.base)?, 0),
        };
        let Some(chunk) = self.chunk(0, id, offset, copy.max_bytes)? else {
            return Ok(None);
        };
        let base = self.sending.get(&id).map(|sending| sending.source.base());
        Ok(Some(CopiedChunk {
            term: self.store.log.term(chunk.index)?,
            base: base.unwrap_or_default(),
            newest: chunk.done.then(|| trailer(&chunk.data)).flatten(),
            chunk,
        }))
    }
}
