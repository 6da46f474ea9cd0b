//! Texts that are not what the header says they are, UTF-8 (section 1.3.13).
//!
//! SQLite itself never looks: whatever bytes a program has given it as a text it stores and returns. Not every engine does.

use std::ops::Range;

use super::page_usage::PageUsage;
use super::tree::{self, Row};
use crate::error::Error;

/// Rows of which is said where such a text is.
const MAX_REPORTED: usize = 5;

/// The texts of a database that are not UTF-8.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct InvalidTexts {
    /// How many there are.
    pub count: u64,
    /// Where the first one is that was found.
    pub first: Option<InvalidText>,
    /// Where those are that were found first.
    pub named: Vec<InvalidText>,
}

/// A text that is not UTF-8, and where it is.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct InvalidText {
    /// The table's name.
    pub table: String,
    /// The row, unless the table is one without row ids.
    pub row_id: Option<i64>,
    /// Its place among the values that are stored of the row, from 0.
    pub column: usize,
}

/// Looks at the texts of a row.
pub(super) fn check_row(
    usage: &mut PageUsage<'_>,
    table: &str,
    row: &Row<'_>,
) -> Result<(), Error> {
    let mut texts = Vec::new();
    // It was found to be a record.
    let _ = tree::columns(usage, row, |column, serial_type, place| {
        if serial_type >= 13 && serial_type % 2 == 1 {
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

/// Reads texts, one after the other, that come in parts.
struct Reader<T> {
    texts: T,
    current: Option<(usize, Range<u64>)>,
    /// The beginning of a character whose end is in the next part.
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

    /// Takes the part that begins at `at`.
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
