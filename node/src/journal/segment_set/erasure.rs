//! Erases the changes of a feed that has ended from the segments, which all feeds share.
//!
//! A segment is replaced by a copy in which those records are padding of the same length, so the cursors of other feeds stay valid.

use std::io;
use std::sync::Arc;

use super::SegmentSet;
use crate::journal::segment::{Kind, Record};

/// An empty file that exists from before a feed ends until its changes are erased.
pub(super) const PENDING: &str = "erasing";
/// The copy of a segment, until it is complete.
pub(super) const COPY: &str = "copy";

impl SegmentSet {
    /// Makes the next start resume an erasure that is due.
    pub(super) fn record_erasure(&self) -> io::Result<()> {
        if !self.state.lock().has_ended_feeds {
            return Ok(());
        }
        self.directory.open(PENDING, true)?;
        self.directory.sync()
    }

    /// Erases the changes of the feeds that have ended, if there are any. The journal must not end within a transaction.
    pub(in crate::journal) fn erase(&self) -> io::Result<()> {
        let (segments, databases) = match &*self.state.lock() {
            state if state.has_ended_feeds => (state.segments.clone(), state.databases.clone()),
            _ => return Ok(()),
        };
        // After a crash, a feed must not continue without some of its changes.
        self.sync()?;
        let has_ended = |record: &Record| {
            let since = databases.get(&*String::from_utf8_lossy(&record.name));
            matches!(record.kind, Kind::Changes | Kind::Part)
                && since.is_none_or(|since| record.index <= *since)
        };
        for (number, segment) in segments {
            if let Some(copy) = segment.without(&*self.directory, COPY, has_ended)? {
                self.state.lock().segments.insert(number, Arc::new(copy));
            }
        }
        self.directory.sync()?;
        self.state.lock().has_ended_feeds = false;
        self.remove_if_present(PENDING)
    }

    pub(super) fn remove_if_present(&self, name: &str) -> io::Result<()> {
        match self.directory.remove(name) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        }
    }
}
