//! A model test of transactions that mix frames and unindexed pages.

#![allow(clippy::unwrap_used, clippy::indexing_slicing)]
use std::collections::BTreeMap;

use proptest::prelude::*;

use super::{FRAME_HEADER_BYTES, NoPages, WAL_HEADER_BYTES, WalView};
use crate::backend::{Backend, MemBackend};

const PAGE: usize = 512;
const FRAME: usize = PAGE + FRAME_HEADER_BYTES;
const PAGES: std::ops::Range<u32> = 60..68;

#[derive(Debug, Clone, Copy)]
enum Step {
    Frame(u32),
    Unindexed(u32),
    Commit(u32),
    Savepoint,
    Release,
    RollBackTo,
    RollBack,
    Take,
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        4 => PAGES.prop_map(Step::Frame),
        8 => PAGES.prop_map(Step::Unindexed),
        2 => PAGES.prop_map(Step::Commit),
        3 => Just(Step::Savepoint),
        1 => Just(Step::Release),
        2 => Just(Step::RollBackTo),
        1 => Just(Step::RollBack),
        1 => Just(Step::Take),
    ]
}

/// A frame as the engine has written it.
#[derive(Debug, Clone, Copy)]
struct Written {
    page_no: u32,
    fill: u8,
    is_indexed: bool,
}

fn position(nth: usize) -> u64 {
    (WAL_HEADER_BYTES + nth * FRAME) as u64
}

/// Checks that an engine whose snapshot consists of these frames reads the latest image of each page.
fn assert_reads(view: &WalView, frames: &[Written]) {
    let last_frame = || Some(frames.len() as u64);
    for page_no in PAGES {
        let mut page = [0; PAGE];
        let is_indexed = |it: &Written| it.page_no == page_no && it.is_indexed;
        if let Some(nth) = frames.iter().rposition(is_indexed) {
            let pos = position(nth) + FRAME_HEADER_BYTES as u64;
            view.read_in_snapshot(pos, last_frame, &mut page).unwrap();
        } else {
            view.read_unindexed(page_no, last_frame, &mut page).unwrap();
        }
        let latest = frames.iter().rfind(|it| it.page_no == page_no);
        assert_eq!(page[0], latest.map_or(0, |it| it.fill), "page {page_no}");
    }
}

proptest! {
    #[test]
    fn each_snapshot_has_its_own_images(steps in prop::collection::vec(step(), 0..120)) {
        let file = MemBackend::new().open("spill", true).unwrap();
        let limit_bytes = (PAGES.len() * FRAME) as u64;
        let view = WalView::new(512, limit_bytes, Box::new(NoPages)).with_spill(file.clone(), 2 * PAGE as u64);
        view.write_at(0, &[7; WAL_HEADER_BYTES]).unwrap();
        let mut frames: Vec<Written> = Vec::new();
        let (mut savepoints, mut committed, mut taken, mut snapshots) = (Vec::new(), 0, 0, vec![0]);
        for (step, fill) in steps.into_iter().zip(1..) {
            match step {
                Step::Frame(page_no) | Step::Unindexed(page_no) | Step::Commit(page_no) => {
                    let (commits, is_indexed) = (matches!(step, Step::Commit(_)), !matches!(step, Step::Unindexed(_)));
                    let mut frame = vec![fill; FRAME];
                    frame[..4].copy_from_slice(&page_no.to_be_bytes());
                    frame[4..8].copy_from_slice(&(u32::from(commits) * PAGES.end).to_be_bytes());
                    let write = if is_indexed { WalView::write_at } else { WalView::write_unindexed_frame };
                    write(&view, position(frames.len()), &frame).unwrap();
                    frames.push(Written { page_no, fill, is_indexed });
                    if commits {
                        (committed, savepoints) = (frames.len(), Vec::new());
                        snapshots.push(committed);
                    }
                }
                Step::Savepoint => savepoints.push(frames.len()),
                Step::Release => drop(savepoints.pop()),
                Step::RollBackTo => {
                    frames.truncate(savepoints.last().copied().unwrap_or(frames.len()));
                    view.discard_after(frames.len() as u64);
                }
                Step::RollBack => {
                    frames.truncate(committed);
                    savepoints.clear();
                    view.discard_uncommitted();
                }
                Step::Take => if let Some(transaction) = view.take() {
                    let expected: BTreeMap<_, _> = frames[taken..committed].iter().map(|it| (it.page_no, it.fill)).collect();
                    let pages = view.pages_of(&transaction).map(Result::unwrap);
                    let mut pages: Vec<_> = pages.map(|it| (it.page_no, it.image[0])).collect();
                    pages.sort_unstable();
                    prop_assert_eq!(transaction.pages, pages.len() as u64);
                    prop_assert_eq!(pages, Vec::from_iter(expected));
                    taken = committed;
                },
            }
            view.keep_images_up_to(savepoints.last().map_or(0, |last| *last as u64));
            for end in snapshots.iter().chain([&frames.len()]) {
                assert_reads(&view, &frames[..*end]);
            }
        }
        view.discard_uncommitted();
        let _ = view.take();
        view.set_backfilled(committed as u64);
        prop_assert_eq!(file.len().unwrap(), 0);
    }
}

#[test]
fn writing_a_page_again_takes_no_memory_or_space() {
    let file = MemBackend::new().open("spill", true).unwrap();
    let view = WalView::new(512, 1 << 30, Box::new(NoPages)).with_spill(file.clone(), 0);
    view.write_at(0, &[7; WAL_HEADER_BYTES]).unwrap();
    let mut frame = [0; FRAME];
    for (nth, page_no) in (2..10_002_u32).cycle().take(50_000).enumerate() {
        frame[..4].copy_from_slice(&page_no.to_be_bytes());
        view.write_unindexed_frame(position(nth), &frame).unwrap();
    }
    assert!(view.memory_bytes() < 10_000 * 9, "{}", view.memory_bytes());
    assert_eq!(file.len().unwrap(), 10_000 * PAGE as u64);
}
