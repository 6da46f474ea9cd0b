//! Prefix queries for which there is no prefix index.
//!
//! Any number of terms can match, so their entries are collected and sorted. To bound memory, that is done for one window
//! of rowids at a time: the window shrinks whenever the buffer is full, and the terms are scanned again for the next one.

use super::cursor::Source;
use super::positions::{self, Position};
use super::storage::Storage;
use super::union::Scan;
use crate::content::orient;
use crate::{Direction, Result, Store, metering, required};

/// The largest and the smallest size of the buffer in bytes. Unit tests use small ones to get several windows.
const CAPACITY: usize = if cfg!(test) { 2 << 10 } else { 16 << 20 };
const MIN_CAPACITY: usize = CAPACITY / 32;

/// Returns the size of each buffer in a query with this many prefixes.
pub(super) fn capacity_among(prefixes: usize) -> usize {
    (CAPACITY / prefixes.max(1)).max(MIN_CAPACITY)
}

#[derive(Debug, Clone, Copy)]
struct Item {
    key: i64,
    start: u32,
    end: u32,
}

impl Item {
    fn new(store: &dyn Store, key: i64, positions: &[u8], buffer: &mut Vec<u8>) -> Result<Self> {
        let start = required(u32::try_from(buffer.len()).ok())?;
        metering::extend(store, buffer, positions)?;
        Ok(Self {
            key,
            start,
            end: required(u32::try_from(buffer.len()).ok())?,
        })
    }

    fn positions(self, buffer: &[u8]) -> &[u8] {
        buffer
            .get(self.start as usize..self.end as usize)
            .unwrap_or_default()
    }
}

/// The live entries of all terms with a prefix, within a range of keys. Keys are rowids after [`orient`].
#[derive(Debug, Default)]
pub(super) struct Window {
    items: Vec<Item>,
    positions: Vec<u8>,
    /// The first item of the current row.
    current: usize,
    /// The last key of the range.
    last: i64,
}

impl Window {
    /// Reads the first window of the keys `first..=last`. It is empty only if they have no entry.
    pub(super) fn read(
        storage: &Storage<'_>,
        sources: &[Source],
        prefix: &[u8],
        direction: Direction,
        first: i64,
        last: i64,
        usual_capacity: usize,
    ) -> Result<Self> {
        let mut window = Self {
            last,
            ..Self::default()
        };
        let mut capacity = usual_capacity;
        let mut scan = Scan::open(storage, sources, prefix)?;
        while first <= last && scan.term().is_some_and(|term| term.starts_with(prefix)) {
            loop {
                let (a, b) = (orient(first, direction), orient(window.last, direction));
                if scan.entries.key() < Some(a.min(b)) {
                    scan.entries.seek(storage, a.min(b))?;
                }
                scan.entries.skip_deleted(storage)?;
                let Some(rowid) = scan.entries.key().filter(|&rowid| rowid <= a.max(b)) else {
                    break;
                };
                let positions = scan.entries.positions(storage)?;
                let key = orient(rowid, direction);
                let item = Item::new(storage.store, key, positions, &mut window.positions)?;
                metering::push(storage.store, &mut window.items, item)?;
                if window.size() > capacity {
                    storage.store.charge(window.items.len())?;
                    window.shrink(storage.store)?;
                    // A single row can exceed the capacity.
                    capacity = usual_capacity.max(window.size().saturating_add(window.size() / 4));
                }
                scan.entries.step(storage)?;
            }
            scan.next_term(storage)?;
        }
        storage.store.charge(window.items.len())?;
        window.items.sort_unstable_by_key(|item| item.key);
        Ok(window)
    }

    fn size(&self) -> usize {
        size_of_val(self.items.as_slice()) + self.positions.len()
    }

    /// Drops the later half of the items, which must not be empty.
    fn shrink(&mut self, store: &dyn Store) -> Result {
        let middle = (self.items.len() - 1) / 2;
        self.last = self
            .items
            .select_nth_unstable_by_key(middle, |item| item.key)
            .1
            .key;
        self.items.retain(|item| item.key <= self.last);
        let old = std::mem::take(&mut self.positions);
        for item in &mut self.items {
            *item = Item::new(store, item.key, item.positions(&old), &mut self.positions)?;
        }
        Ok(())
    }

    pub(super) fn key(&self) -> Option<i64> {
        self.items.get(self.current).map(|item| item.key)
    }

    /// Moves to the first row from the key `target`. Returns `false` if that needs another window.
    pub(super) fn seek(&mut self, target: i64) -> bool {
        while self.key().is_some_and(|key| key < target) {
            self.current += 1;
        }
        target <= self.last
    }

    /// Decodes the positions of all terms in the current row into an empty vector.
    pub(super) fn positions(&self, storage: &Storage<'_>, out: &mut Vec<Position>) -> Result {
        for item in self
            .items
            .iter()
            .skip(self.current)
            .take_while(|item| Some(item.key) == self.key())
        {
            positions::decode(item.positions(&self.positions), storage, out)?;
        }
        metering::sort(storage.store, out.as_mut_slice())?;
        out.dedup();
        Ok(())
    }
}
