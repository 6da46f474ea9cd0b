//! UTF-8 validation of the strings in a database that declares this encoding (section 1.3.13).
//!
//! SQLite stores and returns any bytes as TEXT without checking them. Not every engine does.

use std::ops::Range;

use super::page_usage::PageUsage;
use super::tree::{self, Row};
use crate::error::Error;

/// Maximum number of rows whose location is reported.
const MAX_REPORTED: usize = 5;

/// The strings in a database that are not valid UTF-8.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct InvalidTexts {
    /// The number of invalid strings.
    pub count: u64,
    /// The location of the first one found.
    pub first: Option<InvalidText>,
    /// The locations of the first few found.
    pub named: Vec<InvalidText>,
}

/// The location of a string that is not valid UTF-8.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct InvalidText {
    /// The table's name.
    pub table: String,
    /// The row id, unless the table is WITHOUT ROWID.
    pub row_id: Option<i64>,
    /// The 0-based position among the row's stored values.
    pub column: usize,
}

/// Checks the strings of a row.
pub(super) fn check_row(
    usage: &mut PageUsage<'_>,
    table: &str,
    row: &Row<'_>,
) -> Result<(), Error> {
    // Only the strings that are invalid, or continue in an overflow page.
    let mut texts = Vec::new();
    let is_valid = |place: &Range<u64>| {
        let range = usize::try_from(place.start).ok()?..usize::try_from(place.end).ok()?;
        row.local
            .get(range)
            .map(|it| it.is_ascii() || str::from_utf8(it).is_ok())
    };
    // The record was already validated.
    let _ = tree::columns(usage, row, |column, serial_type, place| {
        if serial_type >= 13 && serial_type % 2 == 1 && is_valid(&place) != Some(true) {
            texts.push((column, place));
        }
    })?;
    let Some((_, last)) = texts.last() else {
        return Ok(());
    };
    let end = last.end;
    let mut reader = Reader::new(texts.iter().cloned());
    tree::read(usage, row, |at, bytes| {
        reader.read(at, bytes);
        at + (bytes.len() as u64) < end
    })?;
    let Some(found) = usage.texts.as_mut().filter(|_| reader.count > 0) else {
        return Ok(());
    };
    found.count += reader.count;
    if found.named.len() < MAX_REPORTED
        && let Some(column) = reader.first
    {
        let text = InvalidText {
            table: table.to_owned(),
            row_id: row.key,
            column,
        };
        found.first.get_or_insert_with(|| text.clone());
        found.named.push(text);
    }
    Ok(())
}

/// Validates consecutive strings in a payload that arrives in chunks.
struct Reader<T> {
    texts: T,
    current: Option<(usize, Range<u64>)>,
    /// The first bytes of a character that continues in the next chunk.
    partial: Vec<u8>,
    count: u64,
    first: Option<usize>,
}

impl<T: Iterator<Item = (usize, Range<u64>)>> Reader<T> {
    fn new(mut texts: T) -> Self {
        Self {
            current: texts.next(),
            texts,
            partial: Vec::new(),
            count: 0,
            first: None,
        }
    }

    /// Processes the chunk at offset `at`.
    fn read(&mut self, at: u64, bytes: &[u8]) {
        let until = at + bytes.len() as u64;
        while let Some((column, text)) = self.current.clone() {
            let place = |edge: u64| usize::try_from(edge.clamp(at, until) - at).unwrap_or(0);
            let part = bytes.get(place(text.start)..place(text.end));
            let continues = text.end > until;
            if !self.is_utf8(part.unwrap_or_default(), continues) {
                self.count += 1;
                self.first.get_or_insert(column);
            } else if continues {
                return;
            }
            self.partial.clear();
            self.current = self.texts.next();
        }
    }

    fn is_utf8(&mut self, part: &[u8], continues: bool) -> bool {
        let joined;
        let bytes = if self.partial.is_empty() {
            part
        } else {
            joined = [self.partial.as_slice(), part].concat();
            &joined
        };
        match std::str::from_utf8(bytes) {
            Ok(_) => {
                self.partial.clear();
                true
            }
            Err(error) if error.error_len().is_none() && continues => {
                self.partial = bytes
                    .get(error.valid_up_to()..)
                    .unwrap_or_default()
                    .to_vec();
                true
            }
            Err(_) => false,
        }
    }
}
