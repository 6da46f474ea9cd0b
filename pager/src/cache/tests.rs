//! Tests of the page cache, alone and in front of a file.

#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

use std::path::Path;

use ferrolite_wal::backend::{FaultBackend, FaultKind, Operation};
use proptest::prelude::*;

use super::*;
use crate::{CheckpointMark, Directory, PageFile};

const PAGE: usize = 512;

fn cache_of(pages: usize, compares: bool) -> Arc<PageCache> {
    PageCache::new((pages * (PAGE + OVERHEAD_BYTES)) as u64, compares)
}

/// Reads a page whose source holds `stored`, and returns its first byte.
fn read(scope: &CacheScope, page_no: u32, version: u64, stored: u8) -> u8 {
    let mut page = [0; PAGE];
    let load = |page: &mut [u8]| {
        page.fill(stored);
        Ok(true)
    };
    assert!(scope.read(page_no, (version, 0), &mut page, load).unwrap());
    page[0]
}

fn file_in(disk: &FaultBackend, cache: &Arc<PageCache>) -> PageFile {
    let mark = Arc::new(CheckpointMark::open(disk).unwrap());
    let directory = Directory::on(Arc::new(disk.directory("d")), Path::new("d"));
    let file = PageFile::open_checked_in(&directory, "a", 512, mark).unwrap();
    file.with_cache(cache)
}

#[test]
fn a_hit_needs_the_same_scope_page_and_version() {
    let cache = cache_of(64, false);
    let (one, other) = (cache.scope(), cache.scope());
    assert_eq!([read(&one, 5, 2, 10), read(&one, 5, 2, 99)], [10, 10]);
    assert_eq!([read(&other, 5, 2, 11), read(&one, 6, 2, 12)], [11, 12]);
    // An older image does not replace a newer one.
    assert_eq!([read(&one, 5, 1, 13), read(&one, 5, 2, 99)], [13, 10]);
    assert_eq!([read(&one, 5, 3, 14), read(&one, 5, 3, 99)], [14, 14]);
    read(&one, 70_000, 0, 1);
    drop(one);
    assert_eq!(cache.bytes(), PAGE + OVERHEAD_BYTES);
}

#[test]
fn a_page_that_changes_during_its_load_is_not_kept() {
    let scope = cache_of(64, false).scope();
    let overtaken = |page: &mut [u8]| {
        page.fill(1);
        scope.change(5..=5, || ());
        Ok(true)
    };
    scope.read(5, (0, 0), &mut [0; PAGE], overtaken).unwrap();
    assert_eq!(read(&scope, 5, 0, 2), 2);
    scope.change(6..=6, || read(&scope, 6, 0, 3));
    assert_eq!(read(&scope, 6, 0, 4), 4);
}

#[test]
fn a_scan_leaves_the_hot_pages_and_respects_the_limit() {
    let cache = cache_of(256, false);
    let scope = cache.scope();
    for page_no in 1..=64 {
        read(&scope, page_no, 0, 1);
    }
    for round in 0..40 {
        assert!((1..=64).all(|page_no| read(&scope, page_no, 0, 0) == 1));
        for page_no in 1000 + round * 500..1500 + round * 500 {
            read(&scope, page_no, 0, 2);
        }
        assert_eq!(cache.bytes(), 256 * (PAGE + OVERHEAD_BYTES));
    }
    // Pages that become hot get into the full cache.
    for page_no in (0..200).flat_map(|_| 100..164) {
        read(&scope, page_no, 0, 3);
    }
    assert!((100..164).all(|page_no| read(&scope, page_no, 0, 0) == 3));
}

#[test]
#[should_panic(expected = "differs from the stored page")]
fn a_comparison_finds_a_stale_page() {
    let scope = cache_of(64, true).scope();
    read(&scope, 1, 0, 1);
    read(&scope, 1, 0, 2);
}

#[test]
fn only_reads_that_ask_for_the_cache_miss_corruption() {
    let (disk, cache) = (FaultBackend::new(), cache_of(64, false));
    let (file, mut page) = (file_in(&disk, &cache), [0; PAGE]);
    file.write_at(0, &[7; 2 * PAGE]).unwrap();
    file.read_cached(0, &mut page).unwrap();
    for byte in [0, 512] {
        disk.directory("d").flip_bit("a", byte * 8);
    }
    assert!(file.read_at(0, &mut page).is_err() && file.read_page(1).is_err());
    assert!((0..2).all(|_| file.read_cached(512, &mut page).is_err()));
    assert_eq!(file.read_cached(0, &mut page).unwrap(), PAGE);
    assert_eq!(page, [7; PAGE]);
}

proptest! {
    #[test]
    fn cached_reads_equal_the_file(steps in prop::collection::vec((0..8_u8, 0..40_u64, 0..1300_usize, any::<u8>()), 0..120)) {
        let (disk, cache) = (FaultBackend::new(), cache_of(32, false));
        let file = file_in(&disk, &cache);
        for (action, nth, len, fill) in steps {
            let pos = nth * 512;
            match action {
                0 => drop(file.write_at(pos, &[fill; 3 * PAGE])),
                1 => drop(file.write_at(pos + len as u64, &vec![fill; len])),
                2 if fill < 64 => drop(file.truncate(pos + len as u64)),
                3 if fill < 64 => disk.inject(Operation::Write, 0, FaultKind::Fails(io::ErrorKind::StorageFull)),
                _ => for pos in (pos..).step_by(PAGE).take(8) {
                    let (mut cached, mut stored) = ([0; PAGE], [0; PAGE]);
                    prop_assert_eq!(file.read_cached(pos, &mut cached).unwrap(), file.read_at(pos, &mut stored).unwrap());
                    prop_assert_eq!(cached, stored);
                },
            }
        }
    }
}
