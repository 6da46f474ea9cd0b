//! Follows the state of a database through transactions that are not in its file yet.

use std::collections::btree_map::{BTreeMap, Entry};
use std::sync::{Arc, Weak};

use super::{DatabaseState, computed_checksum, declared_pages, lock_page, share, state};
use crate::checksums::{BLOCK_PAGES, locate, page_checksum};
use crate::error::Error;
use crate::page_file::PageFile;

/// The [state](super) of a database, from a measurement of its file and the transactions since.
///
/// A transaction needs the previous checksums of its pages. Those that changed since the last checkpoint are in memory.
/// The others are read from the file in blocks, and compared with the block's known total, so that a file that changes
/// underneath causes an error instead of a wrong state.
#[derive(Debug)]
pub struct StateTracker {
    file: Weak<PageFile>,
    page_size: u32,
    pages: u32,
    checksum: u64,
    /// The sum of the shares in each block.
    totals: Vec<u64>,
    changed: BTreeMap<u32, Box<Block>>,
}

#[derive(Debug)]
struct Block {
    sums: [u32; BLOCK_PAGES as usize],
    /// Bit `n` is set if the page of `sums[n]` exists.
    present: u64,
    /// The last transaction that changed the block.
    transaction: u64,
}

impl Block {
    /// Reads a block of a database of `pages` pages, and returns it with its total.
    fn read(file: &PageFile, number: u32, pages: u32) -> Result<(Self, u64), Error> {
        let page_size = file.page_size().unwrap_or_default();
        let (mut sums, mut present, mut total) = ([0; BLOCK_PAGES as usize], 0, 0_u64);
        for (page_no, sum) in (number * BLOCK_PAGES + 1..=pages).zip(&mut sums) {
            *sum = match file.page_checksum(page_no)? {
                Some(recorded) => recorded.sum,
                None => computed_checksum(page_size, page_no, |pos, page| file.read_at(pos, page))
                    .map_err(|error| file.wrap_error("read", error))?,
            };
            present = present << 1 | 1;
            total = total.wrapping_add(share(page_size, page_no, *sum));
        }
        let block = Self {
            sums,
            present,
            transaction: 0,
        };
        Ok((block, total))
    }
}

impl StateTracker {
    /// Measures the first `pages` pages of a checked file, or as many as its header declares. Only pages without a
    /// recorded checksum are read.
    ///
    /// # Errors
    /// Returns [`Error::Io`] if reading fails, and [`Error::Rot`] if a page that must be read is corrupt.
    pub fn measure(file: &Arc<PageFile>, pages: Option<u32>) -> Result<Self, Error> {
        let pages = match (pages, file.pages()?) {
            (Some(pages), _) => pages,
            (None, 0) => 0,
            (None, in_file) => declared_pages(&file.read_page(1)?.bytes, in_file),
        };
        let blocks = (0..pages.div_ceil(BLOCK_PAGES)).map(|it| Ok(Block::read(file, it, pages)?.1));
        let totals: Vec<u64> = blocks.collect::<Result<_, Error>>()?;
        Ok(Self {
            file: Arc::downgrade(file),
            page_size: file.page_size().unwrap_or_default(),
            pages,
            checksum: totals.iter().fold(0, |sum, it| sum.wrapping_add(*it)),
            totals,
            changed: BTreeMap::new(),
        })
    }

    /// Returns the state after the last [commit](Self::commit). No transaction may be in progress.
    #[must_use]
    pub fn state(&self) -> DatabaseState {
        state(self.page_size, self.pages, self.checksum)
    }

    /// Records a page that `transaction` writes. Transaction numbers must ascend.
    ///
    /// # Errors
    /// Returns [`Error::Damaged`] if the file has changed unexpectedly, and the errors of [`measure`](Self::measure).
    /// The tracker is then unusable.
    pub fn write(&mut self, transaction: u64, page_no: u32, page: &[u8]) -> Result<(), Error> {
        self.update(transaction, page_no, |_| Some(page_checksum(page_no, page)))
    }

    /// Ends a transaction that leaves `pages` pages, and returns the new state.
    ///
    /// # Errors
    /// See [`write`](Self::write).
    pub fn commit(&mut self, transaction: u64, pages: u32) -> Result<DatabaseState, Error> {
        let page_size = self.page_size;
        for page_no in (self.pages..pages).map(|before| before + 1) {
            let zeros = || {
                // The engine's checkpoint would keep the old content of a page that was truncated earlier.
                debug_assert_eq!(page_no, lock_page(page_size), "a new page is not written");
                page_checksum(page_no, &vec![0; page_size as usize])
            };
            self.update(transaction, page_no, |sum| Some(sum.unwrap_or_else(zeros)))?;
        }
        let blocks = pages.div_ceil(BLOCK_PAGES);
        let has_surplus = |block: &Block| block.present >> (pages % BLOCK_PAGES) != 0;
        let last = self.changed.get(&(pages / BLOCK_PAGES));
        if pages < self.pages || last.is_some_and(|block| has_surplus(block)) {
            for before in pages..blocks.saturating_mul(BLOCK_PAGES) {
                self.update(transaction, before + 1, |_| None)?;
            }
        }
        if self.totals.len() > blocks as usize {
            self.changed.split_off(&blocks);
            for total in self.totals.drain(blocks as usize..) {
                self.checksum = self.checksum.wrapping_sub(total);
            }
        }
        self.pages = pages;
        Ok(self.state())
    }

    /// Frees memory, now that the file has all transactions up to this one.
    pub fn checkpointed(&mut self, transaction: u64) {
        self.changed.retain(|_, it| it.transaction > transaction);
    }

    /// Replaces the checksum of a page. `None` stands for a page that does not exist.
    fn update(
        &mut self,
        transaction: u64,
        page_no: u32,
        change: impl FnOnce(Option<u32>) -> Option<u32>,
    ) -> Result<(), Error> {
        let (number, slot) = locate(page_no);
        if self.totals.len() <= number as usize {
            self.totals.resize(number as usize + 1, 0);
        }
        let total = self.totals.get_mut(number as usize);
        let block = match self.changed.entry(number) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(place) => {
                let reason = "the database file is closed";
                let file = self.file.upgrade().ok_or(Error::Refused { reason })?;
                let (block, found) = Block::read(&file, number, self.pages)?;
                if total.as_deref() != Some(&found) {
                    return Err(Error::damaged(file.path(), "it was modified while in use"));
                }
                place.insert(Box::new(block))
            }
        };
        if let (Some(total), Some(sum)) = (total, block.sums.get_mut(slot as usize)) {
            let old = (block.present >> slot & 1 == 1).then_some(*sum);
            let new = change(old);
            let share = |sum: Option<u32>| sum.map_or(0, |sum| share(self.page_size, page_no, sum));
            let difference = share(new).wrapping_sub(share(old));
            *total = total.wrapping_add(difference);
            self.checksum = self.checksum.wrapping_add(difference);
            *sum = new.unwrap_or_default();
            block.present = block.present & !(1 << slot) | u64::from(new.is_some()) << slot;
            block.transaction = transaction;
        }
        Ok(())
    }
}
