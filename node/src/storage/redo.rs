//! Redo: what committed in the log, brought into the database files of a node on which no engine has them open.
//!
//! The entries are read in their order, and what they come to is put together in memory: of each page the last image. So a
//! page that a hundred transactions changed, each a little, is written once, and each of these changes is applied to the
//! image that the one before has left here, instead of to one that is put together from the log again. When there are too
//! many pages they are written out, and the next difference on one of them finds its base in the log, as any reader does.
//!
//! Doing it twice changes nothing, so a crash in the middle needs no other answer than to do it again; what the files hold
//! in the meantime does not matter. That is why no difference is ever put onto a page of a file, which may be of any entry
//! up to the mark's target.
//!
//! A database that was [deleted](crate::storage::deletion) starts over there: its file is cut to nothing, and removed unless
//! another transaction comes.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use ferrolite_consensus::{Entry, EntryKind, Index};
use ferrolite_pager::write_outcome;
use ferrolite_wal::frames::{self, Assembler, Frame, Part};
use ferrolite_wal::view::FramePlace;

use crate::error::Error;
use crate::storage::deletion;
use crate::storage::store::Store;

/// Maximum bytes of pages that wait in memory to be written; in tests so few that they often do not fit.
const MOST_BYTES: usize = if cfg!(test) { 20 << 10 } else { 4 << 20 };

impl Store {
    /// Brings the files from wherever a checkpoint was when the node stopped to the mark's target.
    pub(crate) fn redo_interrupted_checkpoint(&self) -> Result<(), Error> {
        let (done, target) = (self.mark.done(), self.mark.target());
        // What is left of a log without its end may have been superseded: the consensus compares it first.
        if done < target && target <= self.log.last_index() && !self.has_lost_end() {
            log::info!(from = done, to = target; "finishing an interrupted checkpoint");
            match self.redo(target) {
                Ok(_) => self.mark.settle(),
                // The entries will be fetched again, and the files are not used before they hold everything.
                Err(Error::Storage(error)) if error.is_damaged() => {
                    log::error!(
                        error:%;
                        "the checkpoint cannot be finished before the log is whole again"
                    );
                }
                // It is finished later, once there is room.
                Err(error) if error.is_full() => {
                    log::error!(
                        error:%;
                        "the checkpoint cannot be finished before there is room on the disk"
                    );
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Writes everything committed up to `to` into the files, syncs them, and moves the mark. Returns how
    /// far it got: not into a transaction whose last part comes after `to`.
    pub(crate) fn redo(&self, to: Index) -> Result<Index, Error> {
        self.redo_of(to, |_| true)
    }

    /// The same where no databases are kept but those that are `wanted`.
    pub(crate) fn redo_of(&self, to: Index, wanted: impl Fn(&str) -> bool) -> Result<Index, Error> {
        let from = self.mark.done();
        if to <= from {
            return Ok(from);
        }
        if !self.begin(to)? {
            return Ok(from);
        }
        let open_from = self.write_pages(from, to, wanted)?;
        if !self.sync_pages()? {
            return Ok(from);
        }
        let done = open_from.map_or(to, |open| to.min(open.saturating_sub(1)));
        self.mark.finish(done)?;
        Ok(done.max(from))
    }

    /// Makes what [`write_pages`](Self::write_pages) wrote durable, and the names of new files. The mark may move only if this
    /// returns true: a new leader postpones most of the syncs until it serves.
    pub(crate) fn sync_pages(&self) -> Result<bool, Error> {
        // The files of a snapshot are validated when the mark reaches its end, which must happen before they are served.
        let postpones =
            || self.awaits_takeover.load(Ordering::Relaxed) && self.unexamined().is_none();
        Ok(self.files.sync(postpones)?)
    }

    /// Writes the pages of the transactions that committed in `(from, to]`, of the databases that are `wanted`, without a
    /// sync. Returns the first entry of a transaction of theirs that is not complete, if any.
    pub(crate) fn write_pages(
        &self,
        from: Index,
        to: Index,
        wanted: impl Fn(&str) -> bool,
    ) -> Result<Option<Index>, Error> {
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

/// What the entries of one database have come to, as far as it is not in the file.
struct Outcome {
    page_size: u32,
    pages: BTreeMap<u32, Page>,
    /// Pages of the database now, and the fewest since the file was written; none if it is deleted.
    db_size: u32,
    least_size: u32,
    /// The file does not have the last of it.
    is_unwritten: bool,
}

const UNKNOWN: Error = Error::Bug("redo writes pages of a database that it does not know");

/// The last image of a page.
struct Page {
    image: Vec<u8>,
    /// Where the log has it.
    place: FramePlace,
    /// The entry that committed it.
    committed: Index,
}

struct Redo<'a> {
    store: &'a Store,
    /// The transactions of which some parts have been seen, and not the last.
    open: Assembler,
    files: BTreeMap<String, Outcome>,
    /// Bytes of all pages that wait.
    bytes: usize,
}

impl Redo<'_> {
    fn follow(&mut self, entry: Entry, wanted: &impl Fn(&str) -> bool) -> Result<(), Error> {
        if entry.kind == EntryKind::Noop {
            // A new leader: what the one before did not finish never will be.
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
            // It began before the first entry. The mark stops there only for another transaction that was still
            // open, and this one was complete then and is in the file.
            return Ok(());
        }
        if deletion::is_deletion(&part) {
            return self.resize(&part, 0);
        }
        self.resize(&part, part.db_size())?;
        for index in committed.earlier {
            let earlier = Part::decode(self.store.log.entry(index)?.payload)?;
            self.take_in(name, index, &earlier, entry.index)?;
        }
        self.take_in(name, entry.index, &part, entry.index)
    }

    /// Gives the database the size that it has after the transaction which ends with this part.
    fn resize(&mut self, last: &Part, db_size: u32) -> Result<(), Error> {
        let name = last.database();
        if !self.files.contains_key(name) {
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
            let reason = format!("the pages of {name} change their size in the log");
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

    /// Takes in the pages of a part, which is entry `index`, of the transaction that entry `committed` commits.
    fn take_in(
        &mut self,
        name: &str,
        index: Index,
        part: &Part,
        committed: Index,
    ) -> Result<(), Error> {
        let outcome = self.files.get_mut(name).ok_or(UNKNOWN)?;
        for frame in part.frames() {
            // A page that the same transaction cut off again is not written after the end.
            if frame.page_no() > outcome.db_size {
                continue;
            }
            let before = outcome.pages.remove(&frame.page_no());
            self.bytes -= before.as_ref().map_or(0, |page| page.image.len());
            let page = Page {
                image: image(self.store, index, frame, outcome.page_size, before)?,
                place: frame.place(index),
                committed,
            };
            self.bytes += page.image.len();
            outcome.pages.insert(frame.page_no(), page);
            outcome.is_unwritten = true;
        }
        if self.bytes > MOST_BYTES {
            self.write()?;
        }
        Ok(())
    }

    /// Writes all that waits into the files.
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
                "pages of {name} are newer than the mark allows"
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

/// The image of a frame of entry `index`. `before` is the last image of the page, of which this frame most often is a
/// difference.
fn image(
    store: &Store,
    index: Index,
    frame: &Frame,
    page_size: u32,
    before: Option<Page>,
) -> Result<Vec<u8>, Error> {
    if let Some(difference) = frame.difference(page_size)?
        && let Some(mut page) = before
        && difference.base(index) == Some(page.place)
    {
        frame.change(&mut page.image)?;
        return Ok(page.image);
    }
    Ok(frames::resolve(&store.log, index, frame, page_size)?)
}

#[cfg(test)]
mod tests;
