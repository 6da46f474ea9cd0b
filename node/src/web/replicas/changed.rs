//! Finds the pages of a database that have changed between two log indexes. The result may have pages that have not.

use std::collections::BTreeSet;

use ferrolite_consensus::{EntryKind, Index};
use ferrolite_wal::frames::{Part, PartHeader};

use crate::error::Error;
use crate::storage::store::Store;

/// How often a scan begins again after the log was compacted under it.
const ATTEMPTS: usize = 10;

/// What a stretch of the log has of one database.
#[derive(Default)]
struct Scanned {
    pages: BTreeSet<u32>,
    has_commit: bool,
    /// A transaction has parts before the stretch.
    is_incomplete: bool,
}

fn scan(store: &Store, name: &str, after: Index, through: Index) -> Result<Scanned, Error> {
    let (mut scanned, mut begun) = (Scanned::default(), None);
    store.scan(after + 1, through + 1, |entry| {
        if entry.kind != EntryKind::Normal {
            return Ok(());
        }
        let header = PartHeader::decode(&entry.payload)?;
        if header.database != name {
            return Ok(());
        }
        if header.number == 0 {
            begun = Some(header.id);
        }
        scanned.has_commit |= header.last;
        scanned.is_incomplete |= header.last && begun != Some(header.id);
        let part = Part::decode(entry.payload)?;
        scanned.pages.extend(part.frames().map(|it| it.page_no()));
        Ok(())
    })?;
    Ok(scanned)
}

fn is_compacted(error: &Error) -> bool {
    matches!(error, Error::Storage(error) if error.is_compacted())
}

/// Returns no pages if no transaction has committed. The log must have the entry `through`. Blocks on the disk.
pub(super) fn pages(
    store: &Store,
    name: &str,
    after: Index,
    through: Index,
) -> Result<BTreeSet<u32>, Error> {
    match scan(store, name, after, through) {
        Ok(scanned) if !scanned.has_commit => return Ok(BTreeSet::new()),
        Ok(scanned) if !scanned.is_incomplete => return Ok(scanned.pages),
        Err(error) if !is_compacted(&error) => return Err(error),
        _ => {}
    }
    // The file has every transaction that began up to the checkpoint mark, and its checksums tell when each page was written.
    let mut attempts = 1..ATTEMPTS;
    let mut pages = loop {
        match scan(store, name, store.mark.done(), through) {
            Err(error) if is_compacted(&error) && attempts.next().is_some() => {}
            scanned => break scanned?.pages,
        }
    };
    if let Some(file) = store.files.known(name)? {
        pages.extend(file.changed_since(after)?.into_iter().flatten());
    }
    Ok(pages)
}
