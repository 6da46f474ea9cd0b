//! A segment of the log: batches of entries, each with a checksum for its header and one for its data.

use std::path::Path;
use std::sync::Arc;

use crate::error::{Error, Location, Result};
use crate::reader::{FileReader, Reader};

/// Most entries in a batch. dqlite reads no more either: as many of the smallest kind fill a segment.
const MAX_BATCH_ENTRIES: u64 = (8 << 20) / 32;

/// What an entry is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Command,
    Barrier,
    Configuration,
}

/// An entry, whose payload the reader stands before, and may not read beyond.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Entry {
    pub index: u64,
    pub term: u64,
    pub kind: Kind,
}

/// A segment with the entries that are in it.
#[derive(Debug, Clone)]
pub(crate) struct Segment {
    pub path: Arc<Path>,
    pub first: u64,
    pub last: u64,
    /// Whether it has to end with its last entry.
    pub is_closed: bool,
}

struct EntryHeader {
    term: u64,
    kind: Kind,
    bytes: u32,
}

/// What is where a batch may begin.
enum Found {
    Batch(Vec<EntryHeader>),
    /// The end of the file, or zeros.
    Nothing,
}

impl Segment {
    /// Gives every entry to `visit`.
    pub fn read(&self, mut visit: impl FnMut(Entry, &mut FileReader) -> Result<()>) -> Result<()> {
        let mut reader = Reader::open(&self.path)?;
        reader.format()?;
        let mut index = self.first;
        while index <= self.last {
            let place = reader.location();
            let Found::Batch(headers) = batch(&mut reader)? else {
                let missing = self.last - index + 1;
                return Err(place.expected(format!("{missing} more entries")));
            };
            if headers.len() as u64 > self.last - index + 1 {
                return Err(place.expected(format!("no entry after that with index {}", self.last)));
            }
            index = visit_batch(&mut reader, headers, index, &mut visit)?;
        }
        if self.is_closed && reader.left() > 0 {
            return Err(reader.location().expected("the end of the file"));
        }
        Ok(())
    }

    /// Looks for the entries of a segment that was being written, whose first entry has the index `first`, and gives them to `visit`.
    /// There is no segment if it has none. Where something else than nothing follows them, that is told too.
    pub fn recover(
        path: &Arc<Path>,
        first: u64,
        mut visit: impl FnMut(Entry, &mut FileReader) -> Result<()>,
    ) -> Result<(Option<Self>, Option<Location>)> {
        let mut reader = Reader::open(path)?;
        let place = reader.location();
        if reader.end() < 8 {
            return Ok((None, (reader.end() > 0).then_some(place)));
        }
        match reader.u64()? {
            0 => return Ok((None, None)),
            1 => {}
            other => return Err(place.expected(format!("format 1, not {other}"))),
        }
        let mut next = first;
        let torn_write = loop {
            let place = reader.location();
            match batch(&mut reader) {
                Ok(Found::Batch(headers)) => {
                    next = visit_batch(&mut reader, headers, next, &mut visit)?;
                }
                Ok(Found::Nothing) => break None,
                // A crash has cut the last write off, which was promised to nobody.
                Err(Error::Damaged { .. }) => break Some(place),
                Err(error) => return Err(error),
            }
        };
        let segment = (next > first).then(|| Self {
            path: Arc::clone(path),
            first,
            last: next - 1,
            is_closed: false,
        });
        Ok((segment, torn_write))
    }
}

/// Reads a batch's header, checks all of the batch, and stops before its data.
fn batch(reader: &mut FileReader) -> Result<Found> {
    if reader.left() == 0 {
        return Ok(Found::Nothing);
    }
    let place = reader.location();
    let header_sum = reader.u32()?;
    let data_sum = reader.u32()?;
    let counted = reader.location();
    let count = reader.u64()?;
    if (header_sum, data_sum, count) == (0, 0, 0) {
        return Ok(Found::Nothing);
    }
    if !(1..=MAX_BATCH_ENTRIES).contains(&count) {
        return Err(counted.expected(format!(
            "from 1 to {MAX_BATCH_ENTRIES} entries, not {count}"
        )));
    }
    let header_bytes = 8 + count * 16;
    reader.seek(counted.offset)?;
    if reader.checksum(header_bytes)? != header_sum {
        return Err(place.expected("the checksum of the header that follows"));
    }
    reader.seek(counted.offset + 8)?;
    let mut headers = Vec::new();
    let mut data_bytes = 0;
    for _ in 0..count {
        let place = reader.location();
        let term = reader.u64()?;
        let [kind, ..] = reader.array::<4>()?;
        let bytes = reader.u32()?;
        let kind = match kind {
            1 => Kind::Command,
            2 => Kind::Barrier,
            3 => Kind::Configuration,
            other => {
                return Err(place.expected(format!("an entry of type 1, 2 or 3, not {other}")));
            }
        };
        data_bytes += u64::from(bytes);
        headers.push(EntryHeader { term, kind, bytes });
    }
    if reader.checksum(data_bytes)? != data_sum {
        return Err(place.expected("the checksum of the data that follows"));
    }
    Ok(Found::Batch(headers))
}

/// Gives the entries of a batch to `visit`. Returns the index after the last one.
fn visit_batch(
    reader: &mut FileReader,
    headers: Vec<EntryHeader>,
    first: u64,
    visit: &mut impl FnMut(Entry, &mut FileReader) -> Result<()>,
) -> Result<u64> {
    let mut index = first;
    for EntryHeader { term, kind, bytes } in headers {
        let end = reader.offset() + u64::from(bytes);
        let end_of_file = reader.set_end(end);
        visit(Entry { index, term, kind }, reader)?;
        reader.set_end(end_of_file);
        reader.seek(end)?;
        index = index
            .checked_add(1)
            .ok_or_else(|| reader.location().expected("an index below 2^64"))?;
    }
    Ok(index)
}
