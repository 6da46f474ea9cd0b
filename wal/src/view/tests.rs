//! Tests of the view under valid and invalid use by an engine and a replica.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::cast_possible_truncation
)]
use std::io;
use std::sync::OnceLock;

use proptest::prelude::*;

use super::spill_tests::Stub;
use super::*;
use crate::backend::{Backend, MemBackend};

pub(super) const PAGE: usize = 512;
const FRAME: usize = PAGE + FRAME_HEADER_BYTES;

/// A source that fills each page with a marker of where it was read from.
pub(super) struct Named;
impl PageSource for Named {
    fn read_from_log(
        &self,
        _: u32,
        location: FrameLocation,
        page: &mut [u8],
    ) -> std::io::Result<()> {
        page.fill(location.index as u8);
        Ok(())
    }
    fn read_from_file(&self, page_no: u32, page: &mut [u8]) -> std::io::Result<()> {
        page.fill(0xf0 | page_no as u8);
        Ok(())
    }
}

/// A source whose page is checkpointed and compacted out of the log during the read.
struct Purged(Arc<OnceLock<Arc<WalView>>>);

impl PageSource for Purged {
    fn read_from_log(&self, _: u32, _: FrameLocation, _: &mut [u8]) -> io::Result<()> {
        self.0.get().unwrap().set_backfilled(1);
        Err(io::Error::other("it is no longer in the log"))
    }
    fn read_from_file(&self, page_no: u32, page: &mut [u8]) -> io::Result<()> {
        Named.read_from_file(page_no, page)
    }
}

/// A page that is being checkpointed can always be read from either the log or the file.
#[test]
fn a_page_that_moves_into_the_file_while_it_is_read() {
    let own = Arc::new(OnceLock::new());
    let source = Box::new(Purged(Arc::clone(&own)));
    let view = Arc::new(WalView::new(PAGE as u32, 1 << 20, source));
    own.set(Arc::clone(&view)).unwrap();
    view.write_at(0, &[7; WAL_HEADER_BYTES]).unwrap();
    view.write_at(at(1), &frame(2, 2, 1)).unwrap();
    view.take().unwrap();
    let location = FrameLocation {
        index: 9,
        offset: 0,
        len: 1,
        encoding: 0,
    };
    view.bind([(1, location)]);
    assert_eq!(page_of(&view, 1), 0xf2);
}

fn view() -> WalView {
    let view = WalView::new(PAGE as u32, 1 << 20, Box::new(Named));
    view.write_at(0, &[7; WAL_HEADER_BYTES]).unwrap();
    view
}

pub(super) fn frame(page_no: u32, db_size: u32, fill: u8) -> Vec<u8> {
    let mut bytes = vec![fill; FRAME];
    bytes[..4].copy_from_slice(&page_no.to_be_bytes());
    bytes[4..8].copy_from_slice(&db_size.to_be_bytes());
    bytes
}

fn pages(view: &WalView, taken: &TakenTransaction) -> Vec<StagedPage> {
    view.pages_of(taken).map(Result::unwrap).collect()
}

pub(super) fn at(frame: u64) -> u64 {
    WAL_HEADER_BYTES as u64 + (frame - 1) * FRAME as u64
}

pub(super) fn page_of(view: &WalView, frame: u64) -> u8 {
    let mut page = [0; PAGE];
    assert_eq!(
        view.read_at(at(frame) + FRAME_HEADER_BYTES as u64, &mut page)
            .unwrap(),
        PAGE
    );
    assert!(page.iter().all(|byte| *byte == page[0]));
    page[0]
}

/// Reads return exactly what was written, across header and page boundaries.
#[test]
fn reads_back_across_borders() {
    let view = view();
    let bytes = [frame(2, 0, 1), frame(3, 3, 2)].concat();
    view.write_at(at(1), &bytes).unwrap();
    let mut all = vec![0; WAL_HEADER_BYTES + bytes.len() + 9];
    let n = view.read_at(0, &mut all).unwrap();
    assert_eq!(n as u64, view.len());
    assert_eq!(all[..WAL_HEADER_BYTES], [7; WAL_HEADER_BYTES]);
    assert_eq!(all[WAL_HEADER_BYTES..n], bytes);
}

#[test]
fn a_frame_names_its_transaction_or_a_later_one() {
    let view = view();
    let frames = [
        frame(1, 0, 1),
        frame(2, 9, 1),
        frame(3, 9, 2),
        frame(4, 0, 3),
        frame(5, 9, 3),
        frame(6, 0, 4),
    ];
    view.write_at(at(1), &frames.concat()).unwrap();
    let origins = |count: u64| {
        (1..=count)
            .map(|frame| view.origin_of(at(frame)))
            .collect::<Vec<_>>()
    };
    assert_eq!(
        (origins(6), view.origin_of_first_page()),
        (vec![1, 1, 2, 3, 3, 3], 1)
    );
    // The last commit is undone, and replaced by one with the first page.
    view.write_at(at(4), &frame(1, 9, 5)).unwrap();
    assert_eq!(
        (origins(4), view.origin_of_first_page()),
        (vec![1, 1, 2, 3], 3)
    );
    for nth in 5..200 {
        view.write_at(at(nth), &frame(7, 9, 6)).unwrap();
    }
    let exact = [1].into_iter().chain(1..199);
    assert!(
        origins(199)
            .into_iter()
            .zip(exact)
            .all(|(found, exact)| found == exact.max(198 - 63))
    );
    view.set_backfilled(view.take().unwrap().last_frame);
    view.write_at(0, &[7; WAL_HEADER_BYTES]).unwrap();
    view.write_at(at(1), &frame(2, 9, 1)).unwrap();
    assert_eq!((origins(1), view.origin_of_first_page()), (vec![199], 0));
    view.close();
    assert_eq!((origins(1), view.origin_of_first_page()), (vec![199], 199));
}

/// Offsets beyond 4 GiB work on 32-bit targets. All frames are for the same page, so the test needs little memory.
#[test]
fn reads_and_writes_beyond_4_gib() {
    const LARGE: usize = 1 << 20;
    let view = WalView::new(LARGE as u32, u64::MAX, Box::new(Named))
        .with_spill(Stub::new(LARGE as u64), 4 * LARGE as u64);
    view.write_at(0, &[7; WAL_HEADER_BYTES]).unwrap();
    let mut frame = vec![1; LARGE + FRAME_HEADER_BYTES];
    frame[..4].copy_from_slice(&2_u32.to_be_bytes());
    frame[4..8].fill(0);
    while view.len() <= 1 << 32 {
        view.write_at(view.len(), &frame).unwrap();
    }
    frame[4..8].copy_from_slice(&2_u32.to_be_bytes());
    frame[FRAME_HEADER_BYTES..].fill(3);
    let pos = view.len();
    assert!(pos > 1 << 32);
    view.write_at(pos, &frame).unwrap();
    let mut page = vec![0; LARGE];
    let read = view.read_at(pos + FRAME_HEADER_BYTES as u64, &mut page);
    assert_eq!(read.unwrap(), LARGE);
    assert!(page.iter().all(|byte| *byte == 3));
    assert_eq!(view.read_at(view.len(), &mut page).unwrap(), 0);
    let taken = view.take().unwrap();
    assert_eq!((taken.last_frame, taken.db_size), (view.frame_count(), 2));
}

/// A transaction is taken once and completely, with one image per page.
#[test]
fn takes_each_transaction_once() {
    let view = view();
    view.write_at(
        at(1),
        &[frame(2, 0, 1), frame(5, 0, 2), frame(2, 9, 3)].concat(),
    )
    .unwrap();
    let tx = view.take().unwrap();
    assert_eq!((tx.first_frame, tx.last_frame, tx.db_size), (1, 3, 9));
    let pages: Vec<_> = pages(&view, &tx)
        .iter()
        .map(|p| (p.frame, p.page_no, p.image[0]))
        .collect();
    assert_eq!(pages, [(2, 5, 2), (3, 2, 3)]);
    assert!(view.take().is_none());
}

/// The log gets only the last image of a page, but a reader's snapshot may end at any commit.
#[test]
fn commits_that_are_taken_together_stay_readable() {
    let view = view();
    let frames = [frame(2, 0, 1), frame(5, 9, 2), frame(2, 9, 3)];
    view.write_at(at(1), &frames.concat()).unwrap();
    let together = view.take().unwrap();
    assert_eq!((together.number, together.pages), (2, 2));
    assert_eq!([1, 2, 3].map(|frame| page_of(&view, frame)), [1, 2, 3]);
    let pages = pages(&view, &together);
    let logged: Vec<_> = pages.iter().map(|it| (it.frame, it.image[0])).collect();
    assert_eq!(logged, [(2, 2), (3, 3)]);
    view.set_backfilled(3);
    assert_eq!(view.frames.lock().image_bytes(), 0);
}

/// Commits are counted when they are written, not when they are taken. An overwritten commit is not counted.
#[test]
fn counts_commits_as_they_are_written() {
    let view = view();
    view.write_at(at(1), &frame(2, 0, 1)).unwrap();
    assert_eq!(view.commits(), 0);
    view.write_at(at(2), &frame(3, 3, 1)).unwrap();
    assert_eq!(view.commits(), 1);
    view.write_at(at(2), &frame(3, 0, 1)).unwrap();
    assert_eq!(view.commits(), 0);
    view.write_at(at(3), &frame(4, 4, 1)).unwrap();
    assert_eq!(view.take().unwrap().number, 1);
    view.write_at(at(4), &frame(5, 5, 1)).unwrap();
    assert_eq!((view.commits(), view.take().unwrap().number), (2, 2));
    view.set_backfilled(4);
    view.truncate(0).unwrap();
    view.write_at(0, &[7; WAL_HEADER_BYTES]).unwrap();
    assert_eq!(
        view.commits(),
        2,
        "starting over forgets frames, not the count"
    );
}

/// A rollback leaves uncommitted frames, which the next transaction overwrites.
#[test]
fn rewritten_positions_drop_what_was_staged() {
    let view = view();
    view.write_at(at(1), &[frame(2, 0, 1), frame(3, 0, 1)].concat())
        .unwrap();
    assert!(view.take().is_none());
    view.write_at(at(1), &frame(4, 4, 9)).unwrap();
    let tx = view.take().unwrap();
    assert_eq!((tx.last_frame, tx.pages), (1, 1));
    assert_eq!(pages(&view, &tx)[0].page_no, 4);
    assert_eq!(view.frame_count(), 1);
}

/// Taken frames cannot be overwritten or discarded before they are backfilled, because that would lose a committed
/// page.
#[test]
fn taken_frames_are_kept_until_backfilled() {
    let view = view();
    view.write_at(at(1), &frame(2, 2, 1)).unwrap();
    view.take().unwrap();
    assert!(matches!(
        view.write_at(at(1), &frame(2, 2, 8)),
        Err(ViewError::Refused(_))
    ));
    assert!(matches!(
        view.write_at(0, &[0; 32]),
        Err(ViewError::Refused(_))
    ));
    assert!(matches!(view.truncate(0), Err(ViewError::Refused(_))));
    assert_eq!(page_of(&view, 1), 1);
    view.bind([(
        1,
        FrameLocation {
            index: 42,
            offset: 0,
            len: 512,
            encoding: 0,
        },
    )]);
    assert_eq!(
        (page_of(&view, 1), view.oldest_needed_index()),
        (42, Some(42))
    );
    view.set_backfilled(1);
    assert_eq!(
        (page_of(&view, 1), view.oldest_needed_index()),
        (0xf2, None)
    );
    view.truncate(0).unwrap();
    assert!(view.is_empty());
}

/// Invalid writes are rejected and have no effect.
#[test]
fn refuses_what_no_engine_writes() {
    let view = view();
    for (pos, len) in [
        (at(2), FRAME),
        (at(1) + 1, FRAME),
        (at(1), FRAME - 1),
        (0, 31),
    ] {
        assert!(matches!(
            view.write_at(pos, &vec![0; len]),
            Err(ViewError::Refused(_))
        ));
    }
    assert_eq!(view.len(), WAL_HEADER_BYTES as u64);
    let small = WalView::new(PAGE as u32, 2 * FRAME as u64, Box::new(Named));
    assert!(matches!(
        small.write_at(at(1), &frame(1, 1, 1)),
        Err(ViewError::Refused(_))
    ));
    small.write_at(0, &[0; 32]).unwrap();
    let three = [frame(1, 0, 1), frame(2, 0, 1), frame(3, 3, 1)].concat();
    assert!(matches!(
        small.write_at(at(1), &three),
        Err(ViewError::TooLarge { .. })
    ));
    assert_eq!(small.frame_count(), 0);
}

/// Returns a view with a transaction limit of three pages and a memory limit of two.
fn tight() -> WalView {
    let file = MemBackend::new().open("spill", true).unwrap();
    let view = WalView::new(PAGE as u32, 3 * FRAME as u64, Box::new(Named))
        .with_spill(file, 2 * PAGE as u64);
    view.write_at(0, &[7; WAL_HEADER_BYTES]).unwrap();
    view
}

/// Takes the committed transaction and returns each page's number and fill byte.
fn taken(view: &WalView) -> Vec<(u32, u8)> {
    let taken = view.take().unwrap();
    let pages: Vec<_> = view.pages_of(&taken).map(Result::unwrap).collect();
    assert_eq!(taken.pages, pages.len() as u64);
    pages
        .iter()
        .map(|page| (page.page_no, page.image[0]))
        .collect()
}

/// A transaction that overflows the engine's cache writes pages repeatedly. Its size on disk and in memory is still
/// that of its distinct pages.
#[test]
fn a_page_counts_once_however_often_it_is_written() {
    let view = tight();
    for nth in 0..90_u8 {
        let page_no = 1 + u32::from(nth % 3);
        view.write_at(at(u64::from(nth) + 1), &frame(page_no, 0, nth))
            .unwrap();
        assert!(view.frames.lock().image_bytes() <= 2 * PAGE as u64);
        assert!(view.spilled_bytes() <= PAGE as u64);
        assert_eq!(page_of(&view, u64::from(nth) + 1), nth);
    }
    assert!(matches!(
        view.write_at(at(91), &frame(4, 0, 1)),
        Err(ViewError::TooLarge { .. })
    ));
    view.write_at(at(91), &frame(2, 3, 90)).unwrap();
    assert_eq!(taken(&view), [(1, 87), (3, 89), (2, 90)]);
    // The next transaction has the full limit again, and leaves the committed frames intact.
    let next = [frame(1, 0, 1), frame(5, 0, 5), frame(6, 6, 6)].concat();
    view.write_at(at(92), &next).unwrap();
    assert_eq!(taken(&view), [(1, 1), (5, 5), (6, 6)]);
    assert_eq!(page_of(&view, 91), 90);
}

/// After a rollback to a savepoint, pages that were rewritten unchanged since the savepoint are read from the earlier
/// frames.
#[test]
fn pages_written_out_since_a_savepoint_are_those_from_before_it() {
    let view = tight();
    let before = [frame(1, 0, 1), frame(2, 0, 2), frame(3, 0, 3)].concat();
    view.write_at(at(1), &before).unwrap();
    // The savepoint is here. Page 2 changes, and is in the engine's journal.
    let since = [frame(1, 0, 1), frame(2, 0, 99), frame(1, 0, 1)].concat();
    view.write_at(at(4), &since).unwrap();
    assert_eq!((page_of(&view, 1), page_of(&view, 3)), (1, 3));
    // The engine rolls back and writes the original page 2.
    view.write_at(at(4), &frame(2, 0, 2)).unwrap();
    assert_eq!([1, 3, 4].map(|nth| page_of(&view, nth)), [1, 3, 2]);
    assert_eq!(view.frame_count(), 4);
    view.write_at(at(5), &frame(3, 3, 33)).unwrap();
    assert_eq!(taken(&view), [(1, 1), (2, 2), (3, 33)]);
}

/// Overwriting a commit frame reopens its transaction, whose earlier frames are still the latest images of their pages.
#[test]
fn a_commit_that_is_written_over_leaves_its_transaction_open() {
    let view = tight();
    let all = [frame(1, 0, 1), frame(2, 0, 2), frame(1, 3, 11)].concat();
    view.write_at(at(1), &all).unwrap();
    view.write_at(at(4), &frame(1, 0, 77)).unwrap();
    assert_eq!((page_of(&view, 3), view.commits()), (11, 1));
    view.write_at(at(3), &frame(3, 0, 3)).unwrap();
    assert_eq!((page_of(&view, 1), view.commits()), (11, 0));
    view.write_at(at(4), &frame(2, 3, 22)).unwrap();
    assert_eq!(taken(&view), [(1, 11), (3, 3), (2, 22)]);
}

/// All reads fail after the view is closed, so no running statement sees its pages change.
#[test]
fn closed_means_closed() {
    let view = view();
    view.write_at(at(1), &frame(1, 1, 1)).unwrap();
    view.close();
    assert!(matches!(
        view.read_at(0, &mut [0; 8]),
        Err(ViewError::Closed)
    ));
    assert!(matches!(
        view.write_at(at(1), &frame(1, 1, 1)),
        Err(ViewError::Closed)
    ));
    assert!(view.take().is_none());
}

/// Closing does not wait for a read, whose result is then discarded.
#[test]
fn a_read_that_overlaps_the_close_fails() {
    let view = view();
    assert!(matches!(
        view.read_if_open(|| view.close()),
        Err(ViewError::Closed)
    ));
}

#[derive(Debug, Clone)]
enum Step {
    Write {
        back: u64,
        frames: Vec<(u32, bool, u8)>,
    },
    Take,
    Bind(u64),
    Backfill(u64),
    StartOver,
}

fn step() -> impl Strategy<Value = Step> {
    let frames = prop::collection::vec((1..6_u32, any::<bool>(), any::<u8>()), 1..5);
    prop_oneof![
        5 => (0..4_u64, frames).prop_map(|(back, frames)| Step::Write { back, frames }),
        3 => Just(Step::Take),
        2 => (0..8_u64).prop_map(Step::Bind),
        1 => (0..8_u64).prop_map(Step::Backfill),
        1 => Just(Step::StartOver),
    ]
}

proptest! {
    /// A view that spills behaves the same as one with unlimited memory.
    #[test]
    fn spilling_changes_nothing(steps in prop::collection::vec(step(), 1..60), free_bytes in 0..6_usize) {
        let file = MemBackend::new().open("spill", true).unwrap();
        let limit = (free_bytes * PAGE) as u64;
        let unbounded = view();
        let tight = WalView::new(PAGE as u32, 1 << 20, Box::new(Named)).with_spill(Arc::clone(&file), limit);
        tight.write_at(0, &[7; WAL_HEADER_BYTES]).unwrap();
        let mut taken_to = 0;
        for step in steps {
            match step {
                Step::Write { back, frames } => {
                    let first = (unbounded.frame_count() + 1).saturating_sub(back).max(1);
                    let bytes: Vec<u8> = frames
                        .iter()
                        .flat_map(|(page_no, last, fill)| frame(*page_no, u32::from(*last) * 9, *fill))
                        .collect();
                    let (a, b) = (unbounded.write_at(at(first), &bytes), tight.write_at(at(first), &bytes));
                    prop_assert_eq!(a.is_ok(), b.is_ok());
                }
                Step::Take => {
                    let taken = unbounded.take();
                    prop_assert_eq!(taken, tight.take());
                    if let Some(taken) = taken {
                        let pages = pages(&tight, &taken);
                        prop_assert_eq!(taken.pages, pages.len() as u64);
                        prop_assert!(pages == self::pages(&unbounded, &taken));
                        taken_to = taken.last_frame;
                    }
                }
                Step::Bind(count) => {
                    let first = taken_to.saturating_sub(count) + 1;
                    let locations = (first..=taken_to).map(|frame| {
                        (frame, FrameLocation { index: frame % 200, offset: 0, len: 9, encoding: 0 })
                    });
                    unbounded.bind(locations.clone());
                    tight.bind(locations);
                }
                Step::Backfill(behind) => {
                    unbounded.set_backfilled(taken_to.saturating_sub(behind));
                    tight.set_backfilled(taken_to.saturating_sub(behind));
                }
                Step::StartOver => {
                    let (a, b) = (unbounded.write_at(0, &[3; 32]), tight.write_at(0, &[3; 32]));
                    prop_assert_eq!(a.is_ok(), b.is_ok());
                    if a.is_ok() {
                        taken_to = 0;
                    }
                }
            }
            prop_assert_eq!((unbounded.len(), unbounded.commits(), unbounded.backfilled()), (tight.len(), tight.commits(), tight.backfilled()));
            prop_assert_eq!(unbounded.oldest_needed_index(), tight.oldest_needed_index());
            let slots = tight.memory_bytes() - unbounded.memory_bytes().min(tight.memory_bytes());
            prop_assert!(slots <= 2048, "what is held beside pages is the same, but for a list of free places");
            prop_assert!(tight.frames.lock().image_bytes() <= limit);
            for nth in 1..=unbounded.frame_count() {
                let (mut a, mut b) = ([0; FRAME], [0; FRAME]);
                let (found, expected) = (tight.read_at(at(nth), &mut b), unbounded.read_at(at(nth), &mut a));
                prop_assert_eq!(found.is_ok(), expected.is_ok());
                prop_assert!(found.is_err() || a == b, "frame {}", nth);
            }
        }
        tight.close();
        prop_assert_eq!(file.len().unwrap(), 0);
    }
}

#[test]
fn unindexed_pages_are_visible_from_their_transaction_on() {
    let file = MemBackend::new().open("spill", true).unwrap();
    let view = WalView::new(PAGE as u32, 1 << 20, Box::new(Named)).with_spill(Arc::clone(&file), 0);
    view.write_at(0, &[7; WAL_HEADER_BYTES]).unwrap();
    view.write_at(at(1), &frame(5, 9, 1)).unwrap();
    view.take().unwrap();
    let write = |page_no: u32| {
        view.write_unindexed(page_no, &[page_no as u8; PAGE])
            .unwrap()
    };
    assert!(!write(3), "no rewrite is open");
    view.rewrite_database(|| {
        assert!(!write(2), "the transaction has no frame yet");
        view.write_at(at(2), &frame(2, 0, 2)).unwrap();
        assert_eq!(
            [3, 4, 5, 7, 6, 1].map(write),
            [true, true, false, true, false, false]
        );
        assert!(view.write_at(at(3), &frame(4, 0, 0)).is_err());
        view.write_at(at(3), &frame(1, 7, 1)).unwrap();
    });
    let read = |page_no, last_frame| {
        let mut page = [0; PAGE];
        let is_read = view.read_unindexed(page_no, || last_frame, &mut page);
        is_read.ok().map(|is_read| is_read.then_some(page[0]))
    };
    assert_eq!(read(4, Some(1)), Some(None));
    assert_eq!(read(4, Some(3)), Some(Some(4)));
    assert_eq!(read(7, Some(3)), Some(Some(7)));
    assert_eq!(read(4, None), None);
    assert_eq!(read(6, None), Some(None));
    let taken = view.take().unwrap();
    let numbers: Vec<u32> = pages(&view, &taken).iter().map(|it| it.page_no).collect();
    assert_eq!((numbers, taken.pages), (vec![3, 4, 7, 2, 1], 5));
    assert_eq!(view.unindexed_commits(), [3]);
    view.set_backfilled(1);
    assert_eq!(read(4, Some(3)), Some(Some(4)));
    view.set_backfilled(3);
    assert_eq!(read(4, Some(3)), Some(None));
    assert_eq!(file.len().unwrap(), 0);
}
