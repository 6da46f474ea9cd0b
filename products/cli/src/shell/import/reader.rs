//! A reader of records in any supported format.

use std::io::BufRead;

use super::fields::FieldType;
use super::json::{JsonRecords, Key, Layout};
use super::options::ImportOptions;
use super::records::{Format, Record, Records};
use super::separator;
use super::source::{Content, Source};
use super::types::is_missing_marker;
use crate::error::Result;

/// The size of the sample in which the separator and the header are detected.
pub(super) const SAMPLE_BYTES: u64 = 256 << 10;

/// How a source is split into records.
#[derive(Debug, Clone)]
pub(super) enum Syntax {
    Delimited(Format),
    Json(Layout),
}

impl Syntax {
    /// Detects the syntax from the start of the table, which is the end of a sample. `columns` is the width of the table, if it exists.
    pub fn detect(
        source: &Source,
        start: &[u8],
        sampled_bytes: usize,
        options: &ImportOptions,
        columns: Option<usize>,
        notes: &mut Vec<String>,
    ) -> Result<Self> {
        let tabs = match &source.content {
            Content::Sheet { .. } => return Ok(Self::Json(Layout::Sequence)),
            Content::Json { array: Some(key) } => {
                return Ok(Self::Json(Layout::Member(key.clone())));
            }
            Content::Json { array: None } => return Ok(Self::Json(Layout::detect(start))),
            Content::Delimited { tabs } => *tabs,
        };
        let quotes = !options.no_quotes;
        let separator = match options.separator.or(separator::said(start)) {
            Some(separator) => separator,
            None => {
                let is_cut = sampled_bytes as u64 >= SAMPLE_BYTES;
                let found = separator::find(start, is_cut, quotes, columns, tabs);
                separator::choose(found, start, &source.name, tabs, notes)?
            }
        };
        Ok(Self::Delimited(Format {
            separator,
            quotes,
            keep_blanks: options.keep_blanks,
        }))
    }

    pub fn separator(&self) -> Option<u8> {
        match self {
            Self::Delimited(format) => Some(format.separator),
            Self::Json(_) => None,
        }
    }
}

enum Parser {
    Delimited(Records<Box<dyn BufRead + Send>>),
    Json(JsonRecords),
}

/// Reads the records of a source.
///
/// A *position* is a line number, except in JSON. There it is the number of a row, because rows can share a line.
pub(super) struct Reader<'s> {
    source: &'s Source,
    parser: Parser,
    first_position: u64,
    /// The position after the latest record.
    pub position: u64,
}

impl<'s> Reader<'s> {
    pub fn new(source: &'s Source, syntax: &Syntax, first_position: u64) -> Result<Self> {
        let parser = match syntax {
            Syntax::Delimited(format) => {
                let mut records = Records::new(source.text()?, *format, &source.name);
                records.skip_to(first_position)?;
                Parser::Delimited(records)
            }
            Syntax::Json(layout) => Parser::Json(JsonRecords::new(
                source.text()?,
                layout.clone(),
                &source.name,
            )),
        };
        Ok(Self {
            source,
            parser,
            first_position,
            position: 1,
        })
    }

    /// Reads the next record. Returns false at the end.
    pub fn read(&mut self, record: &mut Record) -> Result<bool> {
        let records = match &mut self.parser {
            Parser::Delimited(records) => return records.read(record),
            Parser::Json(records) => records,
        };
        while records.read(record)? {
            self.position += 1;
            if let Content::Sheet {
                margin,
                width,
                marks_strings,
            } = self.source.content
            {
                self.position = record.line + 1;
                record.crop(margin, width);
                if !marks_strings {
                    record.retype(FieldType::String, FieldType::Quoted, is_missing_marker);
                }
            }
            if self.position > self.first_position {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the keys seen so far, if the rows are JSON objects.
    pub fn keys(&self) -> Option<&[Key]> {
        match &self.parser {
            Parser::Delimited(_) => None,
            Parser::Json(records) => records.keys(),
        }
    }
}
