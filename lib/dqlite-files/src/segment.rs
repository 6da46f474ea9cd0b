//! Log segments. A segment holds batches of entries, each with a header checksum and a data checksum.

use std::path::Path;
use std::sync::Arc;

use crate::error::{Error, Location, Result};
use crate::reader::{FileReader, Reader};

/// Maximum number of entries in a batch, as in dqlite: the number of minimal entries that fill a segment.
const MAX_BATCH_ENTRIES: u64 = (8 << 20) / 32;

/// The type of an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Command,
    Barrier,
    Configuration,
}

/// The metadata of an entry. Visitors receive it with a reader that is limited to the entry's payload.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Entry {
    pub index: u64,
    pub term: u64,
    pub kind: Kind,
}

/// A segment and the range of its entries.
#[derive(Debug, Clone)]
pub(crate) struct Segment {
    pub path: Arc<Path>,
    pub first: u64,
    pub last: u64,
    /// Whether the file must end after its last entry.
    pub is_closed: bool,
}

struct EntryHeader {
    term: u64,
    kind: Kind,
    bytes: u32,
}

impl Segment {
    /// Calls `visit` for every entry.
    pub fn read(&self, mut visit: impl FnMut(Entry, &mut FileReader) -> Result<()>) -> Result<()> {
        let mut reader = Reader::open(&self.path)?;
        reader.format()?;
        let mut index = self.first;
        while index <= self.last {
            let place = reader.location();
            let Some(headers) = batch(&mut reader)? else {
                let missing = self.last - index + 1;
                return Err(place.expected(format!("{missing} more entries")));
            };
            if headers.len() as u64 > self.last - index + 1 {
                return Err(place.expected(format!("no entry after that with index {}", self.last)));
            }
            index = visit_batch(&mut reader, headers, index, &mut visit)?;
        }
        if self.is_closed && reader.left() > 0 {
            return Err(reader.expected("the end of the file"));
        }
        Ok(())
    }

    /// Scans an open segment whose first entry has the index `first`, and calls `visit` for every entry. Returns the
    /// segment, unless it is empty, and the location of any torn write after its entries.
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
                Ok(Some(headers)) => {
                    next = visit_batch(&mut reader, headers, next, &mut visit)?;
                }
                Ok(None) => break None,
                // A crash tore the last write, which was never acknowledged.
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

/// Reads a batch header and verifies the whole batch. Leaves the reader at the batch's data. Returns `None` at
/// the end of the file, or at zeros.
fn batch(reader: &mut FileReader) -> Result<Option<Vec<EntryHeader>>> {
    if reader.left() == 0 {
        return Ok(None);
    }
    let place = reader.location();
    let header_sum = reader.u32()?;
    let data_sum = reader.u32()?;
    let counted = reader.location();
    let count = reader.u64()?;
    if (header_sum, data_sum, count) == (0, 0, 0) {
        return Ok(None);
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
    Ok(Some(headers))
}

/// Calls `visit` for every entry of a batch. Returns the index after the last entry.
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
            .ok_or_else(|| reader.expected("an index below 2^64"))?;
    }
    Ok(index)
}
