//! Redo while some databases are open for stale reads.

use std::collections::BTreeSet;
use std::sync::Arc;

use ferrolite_consensus::Index;

use super::FollowerReads;
use crate::databases::checkpoint::checkpoint;
use crate::error::Error;
use crate::storage::store::Store;

/// Progress of a redo that had to skip the open databases.
///
/// Readers of an old snapshot hold back the mark, but only their own database is behind. This record keeps the other
/// databases from being rewritten from the mark each time.
#[derive(Debug)]
pub(super) struct Written {
    /// The files of all other databases are complete up to this index.
    through: Index,
    left_out: BTreeSet<String>,
}

/// Runs redo on a follower; databases that are open for stale reads are checkpointed instead. Returns the index up to
/// which the files are complete.
pub(crate) fn redo(store: &Store, following: &FollowerReads, to: Index) -> Result<Index, Error> {
    let open = following.all();
    let done = store.mark.done();
    if open.is_empty() || to <= done {
        return store.redo(to);
    }
    if !store.begin(to)? {
        return Ok(done);
    }
    let names: BTreeSet<_> = open.iter().map(|open| open.live.name.clone()).collect();
    let mut written = following.written.lock();
    let before = written.take();
    let before = before.filter(|before| before.left_out.is_subset(&names));
    let from = before.map_or(done, |before| before.through.max(done));
    let open_from = store.write_pages(from, to, |name| !names.contains(name))?;
    *written = Some(Written {
        through: open_from.map_or(to, |open| to.min(open.saturating_sub(1))),
        left_out: names,
    });
    drop(written);
    // Must be read before the checkpoint queries the engines.
    let needed_from = open.iter().map(|open| open.needed_from());
    let open_from = needed_from.chain(open_from).min();
    let databases: Vec<_> = open.iter().map(|open| Arc::clone(&open.live)).collect();
    checkpoint(store, &databases, to, open_from)
}
