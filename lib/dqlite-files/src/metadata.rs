//! What a node has promised: its term, and its vote in it.

use std::path::Path;
use std::sync::Arc;

use crate::error::Result;
use crate::reader::Reader;

const BYTES: u64 = 32;

/// A node's term and vote.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Vote {
    /// The highest term that the node has heard of.
    pub term: u64,
    /// The id of the node that it has voted for in this term.
    pub candidate: Option<u64>,
}

/// Reads the newer one of the two files.
pub(crate) fn read(files: &[Arc<Path>]) -> Result<Option<Vote>> {
    let mut newest = None;
    for path in files {
        let mut reader = Reader::open(path)?;
        // It was being written for the first time.
        if reader.end() < BYTES {
            continue;
        }
        reader.format()?;
        let version = reader.u64()?;
        let term = reader.u64()?;
        let candidate = Some(reader.u64()?).filter(|id| *id != 0);
        let vote = Vote { term, candidate };
        if newest.is_none_or(|(newest, _)| version > newest) {
            newest = Some((version, vote));
        }
    }
    Ok(newest.map(|(_, vote)| vote))
}
