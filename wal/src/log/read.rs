//! Reading entries, with optimistic validation.
//!
//! A location is looked up under the lock and read without it. Meanwhile the entry may be superseded or dropped, and
//! its file recycled. A file is overwritten only after the entry has left the map, so if the map still has the entry at
//! the same location *after* the read, the bytes belong to that entry.

use bytes::Bytes;

use super::Log;
use super::map::Location;
use crate::backend::read_exact_at;
use crate::error::{Error, check_limit};
use crate::record::{HEADER_BYTES, Record, RecordAddress, RecordHeader};

impl Log {
    pub(super) fn read_entry(&self, index: u64) -> Result<Record, Error> {
        loop {
            let location = self.map.read().locate(index)?;
            let len = HEADER_BYTES as usize + location.len as usize;
            let read = self
                .read_bytes(&location, len)
                .and_then(|bytes| check(index, &location, &bytes));
            if self.map.read().still_at(index, &location) {
                return read.map_err(|e| self.with_term(e, index));
            }
        }
    }

    pub(super) fn read_range(
        &self,
        lo: u64,
        hi: u64,
        max_bytes: usize,
    ) -> Result<Vec<Record>, Error> {
        let mut records: Vec<Record> = Vec::new();
        let mut left = max_bytes;
        let mut next = lo;
        while next < hi.min(self.last_index().saturating_add(1)) && (records.is_empty() || left > 0)
        {
            match self.read_batch(next, hi, left, records.is_empty()) {
                Ok(batch) if batch.is_empty() => break,
                Ok(batch) => {
                    next += batch.len() as u64;
                    left = left.saturating_sub(batch.iter().map(|r| r.payload.len()).sum());
                    records.extend(batch);
                }
                Err(e) if records.is_empty() => return Err(e),
                // The caller gets the error when it requests that entry first.
                Err(_) => break,
            }
        }
        Ok(records)
    }

    /// Reads consecutive entries of one segment with a single read.
    fn read_batch(
        &self,
        lo: u64,
        hi: u64,
        max_bytes: usize,
        at_least_one: bool,
    ) -> Result<Vec<Record>, Error> {
        let map = self.map.read();
        let location = map.locate(lo)?;
        let mut left = max_bytes;
        let mut extents = Vec::new();
        for (offset, len) in map.neighbours(lo, hi) {
            let fits = left.checked_sub(len as usize);
            if fits.is_none() && !(at_least_one && extents.is_empty()) {
                break;
            }
            left = fits.unwrap_or(0);
            extents.push((offset, len));
        }
        drop(map);
        let Some((last_offset, last_len)) = extents.last().copied() else {
            return Ok(Vec::new());
        };
        let total = u64::from(last_offset - location.address.offset)
            + u64::from(HEADER_BYTES)
            + u64::from(last_len);
        let total = usize::try_from(total).unwrap_or(usize::MAX);
        let bytes = match self.read_bytes(&location, total) {
            Ok(bytes) => bytes,
            // A bad sector must not hide the intact entries before it.
            Err(_) => return Ok(vec![self.read_entry(lo)?]),
        };
        let mut records = Vec::with_capacity(extents.len());
        for ((offset, len), index) in extents.into_iter().zip(lo..) {
            let start = (offset - location.address.offset) as usize;
            let end = start + HEADER_BYTES as usize + len as usize;
            let address = RecordAddress {
                offset,
                ..location.address
            };
            let own = Location {
                address,
                len,
                ..location.clone()
            };
            let checked = check(
                index,
                &own,
                &bytes.slice(start.min(bytes.len())..end.min(bytes.len())),
            );
            match checked {
                Ok(record) if self.map.read().still_at(index, &own) => records.push(record),
                // Superseded, dropped or corrupt. Read the entry on its own to determine which.
                _ if records.is_empty() => records.push(self.read_entry(index)?),
                _ => break,
            }
        }
        Ok(records)
    }

    /// Fills `buf` from `offset` within the payload of entry `index`, reading only those bytes. The record's checksum
    /// is *not* verified.
    ///
    /// # Errors
    /// Returns [`Error::TooLarge`] if the range extends past the payload. Otherwise the same as [`entry`](Log::entry).
    pub fn read_payload_at(&self, index: u64, offset: u32, buf: &mut [u8]) -> Result<(), Error> {
        self.check()?;
        loop {
            let location = self.map.read().locate(index)?;
            let end = u64::from(offset) + buf.len() as u64;
            check_limit("piece of an entry", end, location.len.into())?;
            let at =
                u64::from(location.address.offset) + u64::from(HEADER_BYTES) + u64::from(offset);
            let read = read_exact_at(&*location.file, at, buf)
                .map_err(|e| Error::at("read", &location.name, e));
            if self.map.read().still_at(index, &location) {
                return read;
            }
        }
    }

    fn read_bytes(&self, location: &Location, len: usize) -> Result<Bytes, Error> {
        let mut bytes = vec![0; len];
        read_exact_at(
            &*location.file,
            u64::from(location.address.offset),
            &mut bytes,
        )
        .map_err(|e| Error::at("read", &location.name, e))?;
        Ok(Bytes::from(bytes))
    }

    /// Adds the entry's term to a corruption error. The map has it even if the record is unreadable.
    fn with_term(&self, mut error: Error, index: u64) -> Error {
        if let Error::Damaged { term, .. } = &mut error {
            *term = self.map.read().term(index).ok();
        }
        error
    }
}

/// Decodes a record, and verifies its checksums and that it is entry `index`.
fn check(index: u64, location: &Location, bytes: &Bytes) -> Result<Record, Error> {
    let payload = bytes.slice(bytes.len().min(HEADER_BYTES as usize)..);
    let (header, _) = RecordHeader::decode(location.address, bytes)
        .filter(|(header, _)| header.index == index && header.len == location.len)
        .filter(|(header, _)| crc32fast::hash(&payload) == header.payload_crc)
        .ok_or_else(|| location.damaged(index))?;
    Ok(Record {
        index,
        term: header.term,
        kind: header.kind,
        payload,
    })
}
