//! The state of a database is the same however it is obtained.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use ferrolite_pager::state::{self, DatabaseState, StateHasher, StateTracker};
use ferrolite_pager::{CheckpointMark, Directory, PageFile, blank_page, write_transaction};
use ferrolite_wal::backend::MemBackend;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

const PAGE: u32 = 512;

fn open() -> (Directory, Arc<PageFile>) {
    let disk = Arc::new(MemBackend::new());
    let mark = Arc::new(CheckpointMark::open(&*disk).unwrap());
    let directory = Directory::on(disk, Path::new("databases"));
    let file = PageFile::open_checked_in(&directory, "a", PAGE, mark).unwrap();
    (directory, Arc::new(file))
}

/// A page that declares no size if it is the first.
fn page(byte: u8) -> Vec<u8> {
    [vec![0; 100], vec![byte; PAGE as usize - 100]].concat()
}

fn write(file: &PageFile, pages: &[Vec<u8>]) {
    let numbered = (1..).zip(pages.iter().map(Vec::as_slice));
    write_transaction(file, PAGE, numbered, pages.len() as u32).unwrap();
    file.sync().unwrap();
}

fn hashed(pages: &[Vec<u8>]) -> DatabaseState {
    let mut hasher = StateHasher::default();
    pages.iter().for_each(|page| hasher.push(page));
    hasher.replacement().to
}

/// Nodes of all releases must agree on this value. It follows from the formula in `FORMATS.md`.
#[test]
fn the_checksum_is_fixed() {
    assert_eq!(hashed(&[page(1), page(2)]).checksum, 0x87a1_9bff_3f56_62ab);
    assert_ne!(hashed(&[page(2), page(1)]), hashed(&[page(1), page(2)]));
    assert_eq!(hashed(&[blank_page(PAGE)]), DatabaseState::EMPTY);
}

#[test]
fn a_file_that_changes_underneath_is_an_error() {
    let (_, file) = open();
    write(&file, &[page(1), page(2)]);
    let mut tracker = StateTracker::measure(&file, None).unwrap();
    write(&file, &[page(1), page(3)]);
    let error = tracker.write(1, 1, &page(4)).unwrap_err().to_string();
    assert!(error.contains("modified while in use"), "{error}");
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    /// Transactions grow and shrink the database, and write beyond its end. Checkpoints lag behind them.
    #[test]
    fn tracking_equals_measuring(
        transactions in prop::collection::vec(
            (1..130_u32, prop::collection::vec(1..140_u32, 0..6), any::<u8>(), 0..4_usize),
            1..20,
        ),
    ) {
        let (directory, file) = open();
        let mut tracker = StateTracker::measure(&file, None).unwrap();
        let (mut history, mut checkpointed) = (vec![Vec::new()], 0);
        for (number, (size, changed, byte, lag)) in (1..).zip(transactions) {
            let mut pages = history.last().unwrap().clone();
            let new = pages.len() as u32 + 1..=size;
            pages.resize(140, Vec::new());
            for page_no in changed.into_iter().chain(new) {
                pages[page_no as usize - 1] = page(byte);
                tracker.write(number as u64, page_no, &page(byte)).unwrap();
            }
            pages.truncate(size as usize);
            let state = hashed(&pages);
            prop_assert_eq!(tracker.commit(number as u64, size).unwrap(), state);

            let unwritten = (0..pages.len()).filter(|at| history[checkpointed].get(*at) != pages.get(*at));
            let replayed: BTreeMap<_, _> = unwritten.map(|at| (at as u32 + 1, crc32fast::hash(&pages[at]))).collect();
            prop_assert_eq!(state::measure_offline(&directory, "a", PAGE, size, &replayed).unwrap(), state);

            history.push(pages);
            if number > checkpointed + lag {
                checkpointed = number - lag;
                write(&file, &history[checkpointed]);
                tracker.checkpointed(checkpointed as u64);
                let measured = StateTracker::measure(&file, None).unwrap().state();
                prop_assert_eq!(measured, hashed(&history[checkpointed]));
            }
        }
    }
}
