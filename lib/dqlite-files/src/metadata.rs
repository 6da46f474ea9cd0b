//! The metadata files, which store a node's term and vote.

use std::path::Path;
use std::sync::Arc;

use crate::error::Result;
use crate::reader::Reader;

const BYTES: u64 = 32;

/// A node's term and vote.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Vote {
    /// The highest term that the node has seen.
    pub term: u64,
    /// The id of the candidate that the node voted for in this term.
    pub candidate: Option<u64>,
}

/// Reads the newer of the two metadata files.
pub(crate) fn read(files: &[Arc<Path>]) -> Result<Option<Vote>> {
    let mut newest = None;
    for path in files {
        let mut reader = Reader::open(path)?;
        // The first write of this file was interrupted.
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
