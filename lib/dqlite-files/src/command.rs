//! Commands: the log entries that change databases.
//!
//! In current dqlite, each command is one transaction. Before version 1.6, a large transaction was split into several
//! commands, of which the last commits. Until that commit, only the file offsets of its pages are kept.

use std::path::Path;
use std::sync::Arc;

use crate::databases::{Databases, Transaction};
use crate::error::Result;
use crate::reader::{FileReader, Reader};

const FRAMES: u8 = 2;
const UNDO: u8 = 3;

/// Maximum number of uncommitted transaction parts. Old dqlite versions wrote only a few, of hundreds of pages each.
const MAX_PENDING: usize = 1 << 16;

/// A `FRAMES` command: pages of a transaction.
#[derive(Debug)]
struct Frames {
    path: Arc<Path>,
    database: String,
    transaction: u64,
    page_bytes: usize,
    count: u64,
    /// File offset of the page numbers. The pages follow them.
    numbers_at: u64,
}

/// Applies commands to databases in log order.
#[derive(Debug)]
pub(crate) struct Commands<'d> {
    databases: &'d mut Databases,
    pending: Vec<Frames>,
}

impl<'d> Commands<'d> {
    pub fn new(databases: &'d mut Databases) -> Self {
        Self {
            databases,
            pending: Vec::new(),
        }
    }

    /// Applies the command at the reader's position.
    pub fn apply(&mut self, reader: &mut FileReader) -> Result<()> {
        let place = reader.location();
        let [format, kind, ..] = reader.array::<8>()?;
        if format != 1 {
            return Err(place.expected(format!("a command of format 1, not {format}")));
        }
        match kind {
            FRAMES => self.frames(reader),
            UNDO => {
                let transaction = reader.u64()?;
                self.pending.retain(|part| part.transaction != transaction);
                Ok(())
            }
            // The open and checkpoint commands have no effect here.
            1 | 4 => Ok(()),
            other => Err(place.expected(format!("a command of type 1 to 4, not {other}"))),
        }
    }

    fn frames(&mut self, reader: &mut FileReader) -> Result<()> {
        let place = reader.location();
        let (frames, commits) = Frames::read(reader)?;
        if !commits {
            if self.pending.len() == MAX_PENDING {
                return Err(place.expected("the end of some transaction"));
            }
            self.pending.push(frames);
            return Ok(());
        }
        let of_database = |part: &mut Frames| part.database == frames.database;
        let mut parts: Vec<Frames> = self.pending.extract_if(.., of_database).collect();
        // Other pending transactions on this database were abandoned.
        parts.retain(|part| part.transaction == frames.transaction);
        let pages = frames.count + parts.iter().map(|part| part.count).sum::<u64>();
        if pages == 0 {
            return Ok(());
        }
        let mut transaction = self.databases.begin(&frames.database, pages, &place)?;
        for part in parts {
            part.write(&mut Reader::open(&part.path)?, &mut transaction)?;
        }
        frames.write(reader, &mut transaction)?;
        transaction.commit(&place)
    }
}

impl Frames {
    /// Reads the command up to its pages. Also returns whether it commits.
    fn read(reader: &mut FileReader) -> Result<(Self, bool)> {
        let database = reader.padded_text()?;
        let transaction = reader.u64()?;
        let _truncate = reader.u32()?;
        let [commits, ..] = reader.array::<4>()?;
        let count = u64::from(reader.u32()?);
        let place = reader.location();
        let page_bytes = reader.u16()?;
        if page_bytes < 512 || !page_bytes.is_power_of_two() {
            let expected = format!("a page size, a power of two of at least 512, not {page_bytes}");
            return Err(place.expected(expected));
        }
        reader.u16()?;
        reader.require(count * (8 + u64::from(page_bytes)))?;
        let frames = Self {
            path: place.path,
            database,
            transaction,
            page_bytes: page_bytes.into(),
            count,
            numbers_at: reader.offset(),
        };
        Ok((frames, commits != 0))
    }

    fn write(&self, reader: &mut FileReader, to: &mut Transaction<'_>) -> Result<()> {
        /// Number of page numbers to read at once.
        const BATCH_PAGES: u16 = 512;
        let mut page = vec![0; self.page_bytes];
        let pages_at = self.numbers_at + self.count * 8;
        for first in (0..self.count).step_by(BATCH_PAGES.into()) {
            reader.seek(self.numbers_at + first * 8)?;
            let numbers: Vec<u64> = (first..self.count.min(first + u64::from(BATCH_PAGES)))
                .map(|_| reader.u64())
                .collect::<Result<_>>()?;
            reader.seek(pages_at + first * self.page_bytes as u64)?;
            for number in numbers {
                let place = reader.location();
                reader.fill(&mut page)?;
                to.write(number, &page, &place)?;
            }
        }
        Ok(())
    }
}
