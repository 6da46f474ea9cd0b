//! The hash table of a segment's deleted rows, for `contentless_delete`.
//!
//! ```text
//! page = key_size:u8 has_rowid_zero:u8 unused:u16 keys:u32 slot*
//! ```
//!
//! A key is a rowid as an unsigned big-endian number; all pages of a table use 4 or all use 8 bytes. With `n` pages, it
//! belongs to page `key % n`, in the first free slot from `key / n % slots`. A free slot is zero.
//!
//! Pages may differ in size. The table grows by an integer factor, so each page is redistributed on its own.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use super::storage::{MAX_PAGE, Storage, tombstone_id};
use super::structure::Segment;
use crate::{Result, ensure, required};

const HEADER: usize = 8;
const MIN_SLOTS: usize = 32;
/// The average number of keys on a page at which the table grows.
const PAGE_KEYS: u64 = 500;
/// A prime that is an unusual distance between rowids.
const GROWTH: u32 = 7;
/// The number of keys that a reader caches for a segment.
const CACHED_KEYS: usize = 1 << 21;

fn page_of(key: u64, pages: u32) -> u32 {
    u32::try_from(key % u64::from(pages)).unwrap_or(0)
}

fn home_slot(key: u64, pages: u32, slots: usize) -> usize {
    usize::try_from(key / u64::from(pages) % slots as u64).unwrap_or(0)
}

#[derive(Debug, Default)]
struct Page {
    wide: bool,
    has_zero: bool,
    slots: Vec<u64>,
}

impl Page {
    fn read(storage: &Storage<'_>, segment: &Segment, page: u32) -> Result<Self> {
        if segment.tombstone_pages == 0 {
            return Ok(Self::default());
        }
        let block = storage.read(tombstone_id(segment.id, page))?;
        let (&[key_size, has_zero, ..], slots) = required(block.split_first_chunk::<HEADER>())?;
        ensure(matches!(key_size, 4 | 8))?;
        // The slots, and the copies of their keys that callers make.
        storage.store.reserve(8 * slots.len())?;
        let slots = match key_size {
            4 => slots
                .as_chunks()
                .0
                .iter()
                .map(|&it| u32::from_be_bytes(it).into())
                .collect(),
            _ => slots
                .as_chunks()
                .0
                .iter()
                .map(|&it| u64::from_be_bytes(it))
                .collect(),
        };
        Ok(Self {
            wide: key_size == 8,
            has_zero: has_zero != 0 && page == 0,
            slots,
        })
    }

    fn keys(&self) -> Vec<u64> {
        self.slots
            .iter()
            .copied()
            .filter(|&key| key != 0)
            .chain(self.has_zero.then_some(0))
            .collect()
    }
}

/// Encodes distinct keys as one of `pages` pages, at most half full.
fn encode(keys: &[u64], pages: u32, wide: bool) -> Vec<u8> {
    let count = (keys.len() * 2).max(MIN_SLOTS) + 1;
    let mut homes: Vec<_> = keys
        .iter()
        .filter(|&&key| key != 0)
        .map(|&key| (home_slot(key, pages, count), key))
        .collect();
    // In this order, no slot is probed more than twice however the keys collide.
    homes.sort_unstable();
    let mut slots = vec![0; count];
    let mut next = 0;
    for (home, key) in homes {
        next = next.max(home);
        while let Some(slot) = slots.get_mut(next % count) {
            next += 1;
            if *slot == 0 {
                *slot = key;
                break;
            }
        }
    }
    let key_size = if wide { 8 } else { 4 };
    let mut block = vec![key_size, keys.contains(&0).into(), 0, 0];
    block.extend(u32::try_from(keys.len()).unwrap_or(u32::MAX).to_be_bytes());
    for key in slots {
        block.extend(key.to_be_bytes().iter().skip(usize::from(8 - key_size)));
    }
    block
}

/// Returns the keys of a page, from keys that are sorted by page.
fn keys_of(keys: &[u64], page: u32, pages: u32) -> &[u64] {
    let (_, rest) = keys.split_at(keys.partition_point(|&key| page_of(key, pages) < page));
    rest.split_at(rest.partition_point(|&key| page_of(key, pages) == page))
        .0
}

/// Marks rows of a segment as deleted.
pub(super) fn add(storage: &Storage<'_>, segment: &mut Segment, mut added: Vec<u64>) -> Result {
    let Some(&largest) = added.iter().max() else {
        return Ok(());
    };
    segment.tombstones = segment.tombstones.saturating_add(added.len() as u64);
    let old_pages = segment.tombstone_pages.max(1);
    let sample = Page::read(storage, segment, page_of(largest, old_pages))?;
    let wide = sample.wide || largest > u32::MAX.into();
    // The sample keeps a damaged count from inflating the table.
    let total = segment
        .tombstones
        .min(sample.slots.len() as u64 * u64::from(old_pages) + added.len() as u64);
    let mut pages = old_pages;
    while total > u64::from(pages) * PAGE_KEYS && pages < MAX_PAGE / GROWTH {
        pages *= GROWTH;
    }
    added.sort_unstable_by_key(|&key| page_of(key, old_pages));
    let rewrite = |old_page| {
        let mut keys = Page::read(storage, segment, old_page)?.keys();
        keys.extend(keys_of(&added, old_page, old_pages));
        keys.sort_by_cached_key(|&key| (page_of(key, pages), key));
        keys.dedup();
        (old_page..pages)
            .step_by(old_pages as usize)
            .try_for_each(|page| {
                storage.write(
                    tombstone_id(segment.id, page),
                    &encode(keys_of(&keys, page, pages), pages, wide),
                )
            })
    };
    if pages == old_pages && wide == sample.wide {
        let mut changed: Vec<_> = added.iter().map(|&key| page_of(key, pages)).collect();
        changed.dedup();
        changed.into_iter().try_for_each(rewrite)?;
    } else {
        (0..old_pages).try_for_each(rewrite)?;
    }
    segment.tombstone_pages = pages;
    Ok(())
}

pub(super) fn delete(storage: &Storage<'_>, segment: &Segment) -> Result {
    match segment.tombstone_pages {
        0 => Ok(()),
        pages => storage.delete(tombstone_id(segment.id, 0)..=tombstone_id(segment.id, pages - 1)),
    }
}

/// Verifies that probing finds every key.
pub(super) fn check(storage: &Storage<'_>, segment: &Segment) -> Result {
    let pages = segment.tombstone_pages;
    for page in 0..pages {
        let slots = Page::read(storage, segment, page)?.slots;
        let mut occupied = slots.iter().rev().take_while(|&&key| key != 0).count();
        for (slot, &key) in slots.iter().enumerate() {
            occupied = if key == 0 { 0 } else { occupied + 1 };
            let distance = (slot + slots.len() - home_slot(key, pages, slots.len())) % slots.len();
            ensure(key == 0 || page_of(key, pages) == page && distance < occupied)?;
        }
    }
    Ok(())
}

/// The pages of one segment that have been read. All doclists of a query share them.
#[derive(Debug, Default)]
pub(super) struct Tombstones(Mutex<Cache>);

#[derive(Debug, Default)]
struct Cache {
    /// Sorted keys, because probing is slow after a range of rows has been deleted.
    pages: BTreeMap<u32, Vec<u64>>,
    keys: usize,
}

impl Tombstones {
    /// Looks up a row of a segment that has tombstone pages.
    pub(super) fn contains(
        &self,
        storage: &Storage<'_>,
        segment: &Segment,
        rowid: i64,
    ) -> Result<bool> {
        let key = rowid.cast_unsigned();
        let page = page_of(key, segment.tombstone_pages);
        let mut cache = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(keys) = cache.pages.get(&page) {
            return Ok(keys.binary_search(&key).is_ok());
        }
        let mut keys = Page::read(storage, segment, page)?.keys();
        let found = keys.contains(&key);
        if cache.keys < CACHED_KEYS {
            keys.sort_unstable();
            keys.shrink_to_fit();
            cache.keys += keys.len() + MIN_SLOTS;
            cache.pages.insert(page, keys);
        }
        Ok(found)
    }
}
