//! Reads a column from the pages of the session's snapshot, without the engine's cursors and page cache.
//!
//! A vector fills about one page, so a search through the engine spends most of its time on one system call and one
//! cache eviction for each row. This scan reads consecutive pages of the database file in batches.
//!
//! No checkpoint passes an open snapshot. The file therefore has the snapshot's version of every page, except those
//! with a frame between the last checkpoint and the snapshot. The engine reads these.

use std::sync::Arc;
use std::{fmt, io};

use ferrolite_pager::content::{Content, Value, values};
use ferrolite_pager::format::Header;
use ferrolite_pager::validate::PageReader;
use ferrolite_search::{Error, ValueRef};
use ferrolite_sql_runtime::budget;
use ferrolite_sql_runtime::context::Result;
use ferrolite_sql_runtime::engine::io::EngineIo;
use ferrolite_sql_runtime::virtual_tables::State;
use ferrolite_sql_runtime::virtual_tables::store::engine_error;
use ferrolite_sql_syntax::ast::tables::has_rowid;
use ferrolite_wal::view::{FRAME_HEADER_BYTES, WAL_HEADER_BYTES};
use limbo_core::{Connection, LimboError};
use parking_lot::Mutex;

use super::VectorIndex;
use super::row_query::{Visitor, charge};

/// The largest batch, which fits into a processor's second-level cache.
const BATCH_BYTES: u32 = 128 << 10;
/// Listing this many frames costs as much as reading one page through the engine.
const FRAMES_PER_PAGE: u64 = 64;
/// A leaf and its overflow pages are adjacent, but not in the order of reading. Jumps up to this length are sequential.
const MAX_GAP: u32 = 4;

/// Visits all rows. Returns `false` instead if only a query can do that.
pub(super) fn scan(
    connection: &Arc<Connection>,
    index: &VectorIndex,
    visit: Visitor<'_>,
) -> Result<bool> {
    let pager = connection.get_pager();
    // A writer's changes are only in its page cache, and rows that predate a column lack its default.
    let is_possible = pager.holds_read_lock()
        && !pager.holds_write_lock()
        && !index.is_temporary
        && index.condition.is_none()
        && index.column.default.is_none()
        && has_rowid(&index.table);
    let (true, Some(field), Some(io)) = (is_possible, index.field, State::of(connection)?.io.get())
    else {
        return Ok(false);
    };
    let snapshot = Snapshot::new(connection, io)?;
    let content = Content::open(&snapshot as &dyn PageReader).map_err(cause)?;
    let mut tree = content.tree(index.table.root_page.try_into().map_err(corrupt)?);
    let mut record = Vec::new();
    while tree.advance().map_err(cause)? {
        budget::check_interrupt()?;
        let size = tree.record_bytes();
        if size > u64::from(BATCH_BYTES).max(record.capacity() as u64) {
            budget::admit_memory(size)?;
        }
        tree.gather_into(size, &mut record).map_err(cause)?;
        let vector = match values(&record).map_err(corrupt)?.get(field).copied() {
            None | Some(Value::Null) => continue,
            Some(Value::Blob(blob)) => ValueRef::Blob(blob),
            Some(Value::Text(text)) => ValueRef::Text(str::from_utf8(text).map_err(corrupt)?),
            Some(Value::Integer(integer)) => ValueRef::Integer(integer),
            Some(Value::Real(real)) => ValueRef::Real(real),
        };
        let rowid = tree.row_id().ok_or_else(|| corrupt(()))?;
        visit(ValueRef::Integer(rowid), vector).map_err(engine_error)?;
    }
    Ok(true)
}

fn corrupt<E>(_: E) -> LimboError {
    engine_error(Error::Corrupt)
}

/// Returns the error of the read that has failed. Any other failure is due to corruption.
fn cause(error: ferrolite_pager::Error) -> LimboError {
    match error {
        ferrolite_pager::Error::Io { source, .. } => {
            let cause = source
                .get_ref()
                .and_then(|it| it.downcast_ref::<LimboError>());
            cause.cloned().unwrap_or_else(|| corrupt(()))
        }
        other => corrupt(other),
    }
}

struct Snapshot<'a> {
    connection: &'a Connection,
    io: &'a EngineIo,
    pages: u32,
    /// The frames of the snapshot that may not be in the file, counted from 0.
    frames: std::ops::Range<u64>,
    state: Mutex<ReadAhead>,
}

#[derive(Default)]
struct ReadAhead {
    reads: u64,
    /// The sorted pages of [`Snapshot::frames`]. Until they are listed, the engine reads all pages.
    in_log: Option<Vec<u32>>,
    /// The two latest batches, so that a jump to an interior page does not end a sequence.
    batches: [Batch; 2],
}

#[derive(Default)]
struct Batch {
    first: u32,
    count: u32,
    bytes: Vec<u8>,
}

impl Batch {
    fn page(&self, number: u32, size: usize) -> Option<&[u8]> {
        let index = number
            .checked_sub(self.first)
            .filter(|&it| it < self.count)?;
        self.bytes.chunks_exact(size).nth(index as usize)
    }
}

impl<'a> Snapshot<'a> {
    fn new(connection: &'a Connection, io: &'a EngineIo) -> Result<Self> {
        let mut first_page = vec![0; io.view.page_size() as usize];
        connection.try_wal_watermark_read_page(1, &mut first_page, None)?;
        Ok(Self {
            connection,
            io,
            pages: Header::parse(&first_page).map_err(corrupt)?.database_pages,
            frames: io.view.backfilled()..connection.wal_state()?.max_frame,
            state: Mutex::default(),
        })
    }

    /// Returns `None` if the pages are unknown, as during and after a large transaction.
    fn pages_in_log(&self) -> Option<Vec<u32>> {
        let view = &self.io.view;
        if view.has_unindexed(0..self.frames.end) {
            return None;
        }
        let frame_size = FRAME_HEADER_BYTES as u64 + u64::from(view.page_size());
        let page_of = |frame| {
            let mut number = [0; 4];
            view.read_at(WAL_HEADER_BYTES as u64 + frame * frame_size, &mut number)
                .ok()?;
            Some(u32::from_be_bytes(number))
        };
        let mut pages: Vec<u32> = self.frames.clone().map(page_of).collect::<Option<_>>()?;
        pages.sort_unstable();
        Some(pages)
    }

    /// Returns `None` if the engine has to read the page. It also reports errors, so an unrelated page in a batch
    /// cannot fail the scan.
    fn read_from_file(&self, number: u32, page: &mut [u8]) -> Option<()> {
        let state = &mut *self.state.lock();
        if state.reads == self.frames.end.saturating_sub(self.frames.start) / FRAMES_PER_PAGE {
            state.in_log = self.pages_in_log();
        }
        state.reads += 1;
        state.in_log.as_ref()?.binary_search(&number).err()?;
        if !state
            .batches
            .iter()
            .any(|it| it.page(number, page.len()).is_some())
        {
            self.read_batch(&mut state.batches, number)?;
        }
        page.copy_from_slice(
            state
                .batches
                .iter()
                .find_map(|it| it.page(number, page.len()))?,
        );
        Some(())
    }

    /// Replaces the older batch. Its size doubles while the reads are sequential.
    fn read_batch(&self, batches: &mut [Batch; 2], number: u32) -> Option<()> {
        let size = self.page_size();
        let continued = batches.iter().filter_map(|batch| {
            let gap = number.checked_sub(batch.first)?.checked_sub(batch.count)?;
            (batch.count > 0 && gap <= MAX_GAP).then(|| {
                (
                    (2 * batch.count).min(BATCH_BYTES / size).max(gap + 1),
                    number - gap,
                )
            })
        });
        let (count, first) = continued.max().unwrap_or((1, number));
        batches.swap(0, 1);
        let [batch, _] = batches;
        (batch.first, batch.count) = (first, 0);
        batch.bytes.resize((count * size) as usize, 0);
        let position = u64::from(first.checked_sub(1)?) * u64::from(size);
        let read = self
            .io
            .view
            .while_open(|| self.io.file.read_at(position, &mut batch.bytes));
        batch.count = u32::try_from(read.ok()?.ok()?).ok()? / size;
        Some(())
    }
}

impl PageReader for Snapshot<'_> {
    fn page_size(&self) -> u32 {
        self.io.view.page_size()
    }

    fn pages(&self) -> u32 {
        self.pages
    }

    fn read_page(&self, number: u32, page: &mut [u8]) -> io::Result<()> {
        charge().map_err(io::Error::other)?;
        let exists = self.read_from_file(number, page).is_some()
            || self
                .connection
                .try_wal_watermark_read_page(number, page, None)
                .map_err(io::Error::other)?;
        exists
            .then_some(())
            .ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
    }
}

impl fmt::Debug for Snapshot<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Snapshot").field(&self.frames).finish()
    }
}
