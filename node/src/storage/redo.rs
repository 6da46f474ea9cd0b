//! Redo: writes committed transactions from the log into the database files that no engine has open.
//!
//! The entries are read in order, and the last image of each page is assembled in memory. A page that a hundred
//! transactions each changed a little is thus written once, and each delta is applied to the image in memory instead of
//! to one rebuilt from the log. When there are too many pages they are written out, and the next delta on one of them
//! finds its base in the log, as any reader does.
//!
//! Redo is idempotent, so after a crash it is simply repeated, whatever the files hold. For that reason a delta is
//! never applied to a page read from a file, which may stem from any entry up to the mark's target.
//!
//! A [deleted](crate::storage::deletion) database starts over: its file is truncated, and removed unless another
//! transaction follows.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use ferrolite_consensus::{Entry, EntryKind, Index};
use ferrolite_pager::write_outcome;
use ferrolite_wal::frames::{self, Assembler, Frame, Part};
use ferrolite_wal::view::FrameLocation;

use crate::error::Error;
use crate::storage::deletion;
use crate::storage::store::Store;

/// Maximum bytes of pages buffered in memory. Tests use a small limit, so that it is often exceeded.
const MAX_BUFFERED_BYTES: usize = if cfg!(test) { 20 << 10 } else { 4 << 20 };

impl Store {
    /// Finishes a checkpoint that was interrupted when the node stopped, up to the mark's target.
    pub(crate) fn redo_interrupted_checkpoint(&self) -> Result<(), Error> {
        let (done, target) = (self.mark.done(), self.mark.target());
        // The rest of a log that has lost its end may have been superseded, so Raft must compare it first.
        if done < target && target <= self.log.last_index() && !self.has_lost_end() {
            log::info!(from = done, to = target; "finishing an interrupted checkpoint");
            match self.redo(target) {
                Ok(_) => {}
                // The entries will be fetched again, and the files are not used before they are complete.
                Err(Error::Storage(error)) if error.is_damaged() => {
                    log::error!(
                        error:%;
                        "cannot finish the checkpoint until the log is repaired"
                    );
                }
                // The checkpoint is finished later, once there is space.
                Err(error) if error.is_full() => {
                    log::error!(
                        error:%;
                        "cannot finish the checkpoint until disk space is freed"
                    );
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Writes everything committed up to `to` into the files, syncs them, and advances the mark. Returns the index
    /// reached, which is before any transaction whose last part comes after `to`.
    pub(crate) fn redo(&self, to: Index) -> Result<Index, Error> {
        self.redo_of(to, |_| true)
    }

    /// Like [`redo`](Self::redo), for a store that keeps only the `wanted` databases.
    pub(crate) fn redo_of(&self, to: Index, wanted: impl Fn(&str) -> bool) -> Result<Index, Error> {
        let from = self.mark.done();
        if to <= from {
            return Ok(from);
        }
        if !self.begin(to)? {
            return Ok(from);
        }
        let open_from = self.write_pages(from, to, &wanted)?;
        self.settle(to, &wanted)?;
        if !self.sync_pages()? {
            return Ok(from);
        }
        let done = open_from.map_or(to, |open| to.min(open.saturating_sub(1)));
        self.finish(done, wanted)?;
        Ok(done.max(from))
    }

    /// Makes the writes of [`write_pages`](Self::write_pages), and the names of new files, durable. The mark may
    /// advance only if this returns true: a new leader postpones most of the syncs until it serves.
    pub(crate) fn sync_pages(&self) -> Result<bool, Error> {
        // The files of a snapshot are validated when the mark reaches its end, which must happen before they are served.
        let postpones =
            || self.awaits_takeover.load(Ordering::Relaxed) && self.unexamined().is_none();
        Ok(self.files.sync(postpones)?)
    }

    /// Writes the pages of the `wanted` databases' transactions that committed in `(from, to]`, without a sync. Returns
    /// the first entry of an incomplete transaction of theirs, if any.
    pub(crate) fn write_pages(
        &self,
        from: Index,
        to: Index,
        wanted: impl Fn(&str) -> bool,
    ) -> Result<Option<Index>, Error> {
        self.extend_chain(to)?;
        let mut redo = Redo {
            store: self,
            open: Assembler::default(),
            files: BTreeMap::new(),
            bytes: 0,
        };
        self.scan(from.saturating_add(1), to.saturating_add(1), |entry| {
            redo.follow(entry, &wanted)
        })?;
        redo.write()?;
        Ok(redo.open.oldest_whole())
    }
}

/// The accumulated changes of one database that are not in its file yet.
struct Outcome {
    page_size: u32,
    pages: BTreeMap<u32, Page>,
    /// The current size in pages, and the smallest since the file was written; 0 if the database is deleted.
    db_size: u32,
    least_size: u32,
    /// Whether the file lacks the latest changes.
    is_unwritten: bool,
}

const UNKNOWN: Error = Error::Bug("redo found pages of an unknown database");

/// The last image of a page.
struct Page {
    image: Vec<u8>,
    /// Its position in the log.
    place: FrameLocation,
    /// The entry that committed it.
    committed: Index,
}

struct Redo<'a> {
    store: &'a Store,
    /// The transactions whose last part has not been seen yet.
    open: Assembler,
    files: BTreeMap<String, Outcome>,
    /// Total bytes of the buffered pages.
    bytes: usize,
}

impl Redo<'_> {
    fn follow(&mut self, entry: Entry, wanted: &impl Fn(&str) -> bool) -> Result<(), Error> {
        if entry.kind == EntryKind::Noop {
            // A new leader: an incomplete transaction of its predecessor will never be completed.
            self.open.new_leader();
        }
        if entry.kind != EntryKind::Normal {
            return Ok(());
        }
        let part = Part::decode(entry.payload)?;
        let name = part.database();
        if !wanted(name) {
            return Ok(());
        }
        let Some(committed) = self.open.take(entry.index, part.header()) else {
            return Ok(());
        };
        if !committed.whole {
            // The transaction began before the first entry. The mark stops there only for another transaction that was
            // still open; this one was complete then and is in the file.
            return Ok(());
        }
        if deletion::is_deletion(&part) {
            return self.resize(&part, 0);
        }
        self.resize(&part, part.db_size())?;
        for index in committed.earlier {
            let earlier = Part::decode(self.store.log.entry(index)?.payload)?;
            self.buffer_part(name, index, &earlier, entry.index)?;
        }
        self.buffer_part(name, entry.index, &part, entry.index)
    }

    /// Sets the database's size to that after the transaction that ends with this part.
    fn resize(&mut self, last: &Part, db_size: u32) -> Result<(), Error> {
        let name = last.database();
        if !self.files.contains_key(name) {
            // This fails if the file is lost. The pages would make a new one with holes.
            self.store.has_file(name)?;
            let outcome = Outcome {
                page_size: last.page_size(),
                pages: BTreeMap::new(),
                db_size,
                least_size: db_size,
                is_unwritten: true,
            };
            self.files.insert(name.to_owned(), outcome);
        }
        let outcome = self.files.get_mut(name).ok_or(UNKNOWN)?;
        if outcome.page_size != last.page_size() {
            let reason = format!("the page size of {name} changes within the log");
            return Err(Error::io("redo", std::io::Error::other(reason)));
        }
        if db_size < outcome.db_size {
            let cut = outcome.pages.split_off(&db_size.saturating_add(1));
            self.bytes -= cut
                .into_values()
                .map(|page| page.image.len())
                .sum::<usize>();
        }
        outcome.db_size = db_size;
        outcome.least_size = outcome.least_size.min(db_size);
        outcome.is_unwritten = true;
        Ok(())
    }

    /// Buffers the pages of the part in entry `index`, of the transaction that entry `committed` commits.
    fn buffer_part(
        &mut self,
        name: &str,
        index: Index,
        part: &Part,
        committed: Index,
    ) -> Result<(), Error> {
        for frame in part.frames() {
            let outcome = self.files.get_mut(name).ok_or(UNKNOWN)?;
            // Skip pages that the same transaction truncated away.
            if frame.page_no() > outcome.db_size {
                continue;
            }
            let before = outcome.pages.remove(&frame.page_no());
            self.bytes -= before.as_ref().map_or(0, |page| page.image.len());
            let page = Page {
                image: image(self.store, index, frame, outcome.page_size, before)?,
                place: frame.location(index),
                committed,
            };
            self.bytes += page.image.len();
            outcome.pages.insert(frame.page_no(), page);
            outcome.is_unwritten = true;
            // One part can hold a hundred megabytes of pages that compress well.
            if self.bytes > MAX_BUFFERED_BYTES {
                self.write()?;
            }
        }
        Ok(())
    }

    /// Writes all buffered pages into the files.
    fn write(&mut self) -> Result<(), Error> {
        let target = self.store.mark.target();
        for (name, outcome) in &mut self.files {
            if !outcome.is_unwritten {
                continue;
            }
            if outcome.db_size == 0 {
                self.store.remove_file(name)?;
                (outcome.least_size, outcome.is_unwritten) = (0, false);
                continue;
            }
            debug_assert!(
                outcome.pages.values().all(|page| page.committed <= target),
                "pages of {name} are newer than the checkpoint mark allows"
            );
            let pages = outcome.pages.iter();
            let pages =
                pages.map(|(page_no, page)| (*page_no, page.image.as_slice(), page.committed));
            let numbers = outcome.pages.keys().copied();
            self.store.files.write(name, numbers, |file| {
                write_outcome(
                    file,
                    outcome.page_size,
                    pages,
                    outcome.least_size,
                    outcome.db_size,
                )
            })?;
            outcome.pages.clear();
            outcome.least_size = outcome.db_size;
            outcome.is_unwritten = false;
        }
        self.bytes = 0;
        Ok(())
    }
}

/// Resolves the image of a frame of entry `index`. `before` is the page's last image, which is usually the base of this
/// frame's delta.
fn image(
    store: &Store,
    index: Index,
    frame: &Frame,
    page_size: u32,
    before: Option<Page>,
) -> Result<Vec<u8>, Error> {
    if let Some(difference) = frame.delta(page_size)?
        && let Some(mut page) = before
        && difference.base(index) == Some(page.place)
    {
        frame.apply_delta(&mut page.image)?;
        return Ok(page.image);
    }
    Ok(frames::resolve(&store.log, index, frame, page_size)?)
}

#[cfg(test)]
mod tests;
