//! A write-back cache of the blocks of a checksum file.
//!
//! A sequential scan, as by a snapshot, a backup or the scrubber, needs each block once. The cache therefore starts
//! small and grows by one block with each non-sequential miss, so a large file costs memory only under random access.

use std::collections::{BTreeSet, HashMap};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use ferrolite_wal::backend::BackendFile;

use super::{
    BLOCK_BYTES, BLOCK_PAGES, Block, CHECKSUMS_VERSION, Header, Identity, PageChecksum, header,
    locate, read_header,
};
use crate::directory::Directory;
use crate::error::{Error, named};

/// Maximum number of cached blocks per file.
pub const MAX_BLOCKS: usize = 8192;
/// Initial capacity of the cache, in blocks.
const INITIAL_CAPACITY: usize = 256;
/// A miss within this distance of the last loaded block counts as sequential.
const NEAR_BLOCKS: u32 = 64;
/// Maximum number of blocks per write.
const RUN_BLOCKS: usize = 512;

/// The checksums of one database file. The caller must ensure that no two threads change the same page concurrently.
#[derive(Debug)]
pub(crate) struct ChecksumFile {
    path: PathBuf,
    file: Arc<dyn BackendFile>,
    page_size: u32,
    /// Boxed, because a hash map has about twice as many slots as entries.
    blocks: HashMap<u32, Box<Block>>,
    /// Blocks with unwritten changes. All of them are in `blocks`.
    dirty: BTreeSet<u32>,
    /// The blocks that were found corrupt, and whether the header was.
    damaged: BTreeSet<u32>,
    header_damaged: bool,
    /// Number of blocks in the file.
    in_file: u64,
    /// Whether something was written since [`take_unsynced`](Self::take_unsynced).
    unsynced: bool,
    /// The current capacity in blocks, and its upper limit.
    capacity: usize,
    max_blocks: usize,
    last_loaded: u32,
}

/// Returns the file offset of block `number`. The header precedes block 0.
pub(super) fn position(number: u64) -> u64 {
    (number + 1) * BLOCK_BYTES as u64
}

impl ChecksumFile {
    /// Opens or creates the file `name` in `directory`, and empties it if `truncate` is set. If the file is new, the
    /// caller must sync the directory.
    pub(crate) fn open(
        directory: &Directory,
        name: &str,
        page_size: u32,
        truncate: bool,
    ) -> Result<ChecksumFile, Error> {
        let path = directory.path_of(name);
        let file = directory.create(name)?;
        let failed = |e| Error::io("write", &path, e);
        if truncate && file.len().map_err(failed)? > 0 {
            file.set_len(0).map_err(failed)?;
        }
        let found = read_header(&file, &path)?;
        if let Header::Good(other) = found
            && other != page_size
        {
            return Err(Error::damaged(&path, "it has a different page size"));
        }
        if !matches!(found, Header::Good(_)) {
            file.write_at(0, &header(page_size)).map_err(failed)?;
        }
        let len = file.len().map_err(failed)?;
        Ok(ChecksumFile {
            path,
            file,
            page_size,
            blocks: HashMap::new(),
            dirty: BTreeSet::new(),
            damaged: BTreeSet::new(),
            header_damaged: found == Header::Damaged,
            in_file: len.div_ceil(BLOCK_BYTES as u64).saturating_sub(1),
            unsynced: !matches!(found, Header::Good(_)),
            capacity: INITIAL_CAPACITY,
            max_blocks: MAX_BLOCKS,
            last_loaded: 0,
        })
    }

    fn identity(&self, number: u32) -> Identity {
        Identity {
            version: CHECKSUMS_VERSION,
            page_size: self.page_size,
            number,
        }
    }

    /// Returns the entry of a page if its block is cached.
    pub(crate) fn cached(&self, page_no: u32) -> Option<Option<PageChecksum>> {
        let (number, slot) = locate(page_no);
        self.blocks.get(&number).map(|block| block.get(slot))
    }

    /// Returns the entry of a page, loading its block if necessary.
    pub(crate) fn get(&mut self, page_no: u32) -> io::Result<Option<PageChecksum>> {
        self.shrink()?;
        let (number, slot) = locate(page_no);
        Ok(self.load(number)?.get(slot))
    }

    /// Sets the entry of a page. The entry is set even on error, unless its block could not be read.
    pub(crate) fn set(&mut self, page_no: u32, entry: Option<PageChecksum>) -> io::Result<()> {
        let (number, slot) = locate(page_no);
        let block = self.load(number)?;
        if block.get(slot) != entry {
            block.set(slot, entry);
            self.dirty.insert(number);
        }
        self.shrink()
    }

    /// Removes the entries of all pages after the first `pages`.
    pub(crate) fn cut(&mut self, pages: u32) -> io::Result<()> {
        self.shrink()?;
        let (number, slot) = (pages / BLOCK_PAGES, pages % BLOCK_PAGES);
        let mut first_gone = number;
        if slot > 0 {
            first_gone += 1;
            if self.load(number)?.cut(slot) {
                self.dirty.insert(number);
            }
        }
        self.blocks.retain(|number, _| *number < first_gone);
        self.dirty.split_off(&first_gone);
        self.damaged.split_off(&first_gone);
        let keep = u64::from(first_gone);
        if self.in_file > keep {
            self.file
                .set_len(position(keep))
                .map_err(|e| named("truncate", &self.path, e))?;
            self.in_file = keep;
            self.unsynced = true;
        }
        Ok(())
    }

    /// Returns the last page that has an entry, or 0.
    pub(crate) fn known_pages(&mut self) -> io::Result<u32> {
        let in_memory = self.dirty.last().map_or(0, |last| u64::from(*last) + 1);
        let mut blocks = self.in_file.max(in_memory);
        while let Some(number) = blocks.checked_sub(1).and_then(|n| u32::try_from(n).ok()) {
            self.shrink()?;
            if let Some(slot) = self.load(number)?.last() {
                let before = number.saturating_mul(BLOCK_PAGES);
                return Ok(before.saturating_add(slot + 1));
            }
            blocks -= 1;
        }
        Ok(0)
    }

    /// Writes all dirty blocks.
    pub(crate) fn flush(&mut self) -> io::Result<()> {
        while let Some(first) = self.dirty.first().copied() {
            let mut run = Vec::new();
            let mut next = first;
            for number in &self.dirty {
                if *number != next || run.len() >= RUN_BLOCKS * BLOCK_BYTES {
                    break;
                }
                let block = self.blocks.get(number).ok_or_else(|| {
                    let lost = io::Error::other("modified checksums are no longer in memory");
                    named("write", &self.path, lost)
                })?;
                run.extend_from_slice(&block.encode(self.identity(*number)));
                next += 1;
            }
            self.unsynced = true;
            self.file
                .write_at(position(first.into()), &run)
                .map_err(|e| named("write", &self.path, e))?;
            self.in_file = self.in_file.max(next.into());
            self.dirty = self.dirty.split_off(&next);
        }
        Ok(())
    }

    /// Returns the file if it was written since the last call. The caller must then sync it.
    pub(crate) fn take_unsynced(&mut self) -> Option<Arc<dyn BackendFile>> {
        std::mem::take(&mut self.unsynced).then(|| Arc::clone(&self.file))
    }

    /// Notes that the file has unsynced writes from before it was opened.
    pub(crate) fn resume_unsynced(&mut self) {
        self.unsynced = true;
    }

    /// Returns whether all entries are synced and no corruption was found.
    pub(crate) fn is_clean(&self) -> bool {
        let is_whole = self.damaged.is_empty() && !self.header_damaged;
        is_whole && self.dirty.is_empty() && !self.unsynced
    }

    /// Returns the offsets of the sectors that were found corrupt.
    pub(crate) fn damaged_sectors(&self) -> Vec<u64> {
        let header = self.header_damaged.then_some(0);
        let blocks = self.damaged.iter().map(|number| position((*number).into()));
        header.into_iter().chain(blocks).collect()
    }

    fn load(&mut self, number: u32) -> io::Result<&mut Block> {
        if !self.blocks.contains_key(&number) {
            let mut block = Block::EMPTY;
            if u64::from(number) < self.in_file {
                let mut bytes = [0; BLOCK_BYTES];
                self.file
                    .read_at(position(number.into()), &mut bytes)
                    .map_err(|e| named("read", &self.path, e))?;
                match Block::decode(self.identity(number), &bytes) {
                    Some(found) => block = found,
                    None => {
                        self.damaged.insert(number);
                    }
                }
            }
            self.blocks.insert(number, Box::new(block));
            if std::mem::replace(&mut self.last_loaded, number).abs_diff(number) > NEAR_BLOCKS {
                self.capacity = self.max_blocks.min(self.capacity + 1);
            }
        }
        Ok(self
            .blocks
            .entry(number)
            .or_insert_with(|| Box::new(Block::EMPTY)))
    }

    /// Evicts blocks if the cache is full.
    fn shrink(&mut self) -> io::Result<()> {
        if self.blocks.len() < self.capacity {
            return Ok(());
        }
        if self.dirty.len() > self.capacity / 2 {
            self.flush()?;
        }
        let dirty = &self.dirty;
        self.blocks.retain(|number, _| dirty.contains(number));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::collections::BTreeMap;
    use std::path::Path;

    use ferrolite_wal::backend::MemBackend;
    use proptest::prelude::*;

    use super::*;

    fn entry(n: u32) -> PageChecksum {
        PageChecksum {
            sum: n,
            index: u64::from(n) << 32,
            adopted: n.is_multiple_of(3),
        }
    }

    /// Sequential scans, as in backups and snapshots, keep the cache small. Random lookups grow it and stay fast.
    #[test]
    fn only_random_reads_grow_the_cache() {
        const BLOCKS: u32 = 2000;
        let directory = Directory::on(Arc::new(MemBackend::new()), Path::new("d"));
        let mut checksums = ChecksumFile::open(&directory, "s", 512, false).unwrap();
        let page = |block: u32| block % BLOCKS * BLOCK_PAGES + 1;
        for page in (0..BLOCKS).map(page) {
            checksums.set(page, Some(entry(page))).unwrap();
            assert!(checksums.blocks.len() <= INITIAL_CAPACITY);
        }
        for page in (0..BLOCKS).map(page) {
            assert_eq!(checksums.get(page).unwrap(), Some(entry(page)));
            assert!(checksums.blocks.len() <= INITIAL_CAPACITY + 1);
        }
        for nth in 0..2 * BLOCKS {
            checksums.get(page(nth * 777)).unwrap();
        }
        assert_eq!(checksums.blocks.len(), BLOCKS as usize);
    }

    #[derive(Debug, Clone)]
    enum Step {
        Set(u32, u32),
        Forget(u32),
        Get(u32),
        Cut(u32),
        Flush,
        Reopen,
    }

    fn step() -> impl Strategy<Value = Step> {
        let page = 1..1000_u32;
        prop_oneof![
            8 => (page.clone(), any::<u32>()).prop_map(|(page, n)| Step::Set(page, n)),
            1 => page.clone().prop_map(Step::Forget),
            4 => page.clone().prop_map(Step::Get),
            1 => (0..1000_u32).prop_map(Step::Cut),
            1 => Just(Step::Flush),
            1 => Just(Step::Reopen),
        ]
    }

    proptest! {
        /// For any sequence of operations and any cache size, the file behaves like a map.
        #[test]
        fn matches_a_map(steps in prop::collection::vec(step(), 0..120), most in 1..6_usize) {
            let directory = Directory::on(Arc::new(MemBackend::new()), Path::new("d"));
            let open = || {
                let mut checksums = ChecksumFile::open(&directory, "s", 512, false).unwrap();
                (checksums.capacity, checksums.max_blocks) = (most, most);
                checksums
            };
            let mut checksums = open();
            let mut model = BTreeMap::new();
            for step in steps {
                match step {
                    Step::Set(page, n) => {
                        checksums.set(page, Some(entry(n))).unwrap();
                        model.insert(page, entry(n));
                    }
                    Step::Forget(page) => {
                        checksums.set(page, None).unwrap();
                        model.remove(&page);
                    }
                    Step::Get(page) => {
                        prop_assert_eq!(checksums.get(page).unwrap(), model.get(&page).copied());
                        prop_assert_eq!(checksums.cached(page), Some(model.get(&page).copied()));
                    }
                    Step::Cut(pages) => {
                        checksums.cut(pages).unwrap();
                        model.retain(|page, _| *page <= pages);
                    }
                    Step::Flush => checksums.flush().unwrap(),
                    Step::Reopen => {
                        checksums.flush().unwrap();
                        checksums = open();
                    }
                }
                prop_assert!(checksums.blocks.len() <= most + 1);
                prop_assert_eq!(checksums.damaged_sectors(), Vec::<u64>::new());
            }
            for page in 1..1000 {
                prop_assert_eq!(checksums.get(page).unwrap(), model.get(&page).copied());
            }
        }
    }
}
