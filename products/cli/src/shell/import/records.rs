//! A CSV parser that tracks the line of each record.
//!
//! It follows RFC 4180 as spreadsheets write it, and is strict where data could be lost: an unclosed quote, or text
//! after a closing quote, is an error with a line number and does not consume the rest of the file. Unquoted whitespace
//! around a field can be trimmed.

use std::io::BufRead;

pub use super::fields::Record;
use super::fields::{Field, FieldType};
use crate::error::{Error, Result};

/// The maximum size of a record. A longer one indicates an unclosed quote or missing line ends.
pub(super) const MAX_RECORD_BYTES: usize = 256 << 20;
/// The maximum number of columns of a table.
pub(super) const MAX_COLUMNS: usize = 2_000;
/// The maximum number of fields in a record. Spreadsheets pad rows with up to 16,384 empty fields.
const MAX_FIELDS: usize = 100_000;
/// The end of the error message for a field such as `"a"b`.
pub(super) const TEXT_AFTER_QUOTE: &str = "has unexpected text after its closing quote";

/// A CSV dialect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Format {
    /// The field separator.
    pub separator: u8,
    /// Whether fields can be quoted.
    pub quotes: bool,
    /// Whether whitespace around a field is kept.
    pub keep_blanks: bool,
}

/// The parser's state within a field.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Start,
    Plain,
    Quoted,
    /// After a quote, which closes the field unless another quote follows.
    Closed,
    /// After a closed field and whitespace.
    AfterQuoted,
}

/// Reads records.
pub struct Records<R> {
    source: R,
    format: Format,
    /// The file's name, for messages.
    file: String,
    line: u64,
    after_return: bool,
}

impl<R: BufRead> Records<R> {
    /// Creates a reader of UTF-8 text that starts at line 1.
    pub fn new(source: R, format: Format, file: &str) -> Self {
        Self {
            source,
            format,
            file: file.to_owned(),
            line: 1,
            after_return: false,
        }
    }

    /// The line that the next record begins on.
    pub fn line(&self) -> u64 {
        self.line
    }

    /// Skips to this line, or to the end of a shorter file.
    ///
    /// # Errors
    /// Fails if the file cannot be read.
    pub fn skip_to(&mut self, line: u64) -> Result<()> {
        while self.line < line {
            let buffer = self.source.fill_buf();
            let buffer = buffer.map_err(Error::file("cannot read", &self.file))?;
            if buffer.is_empty() {
                return Ok(());
            }
            let mut used = 0usize;
            for &byte in buffer {
                used = used.saturating_add(1);
                count(byte, &mut self.line, &mut self.after_return);
                if self.line == line {
                    break;
                }
            }
            self.source.consume(used);
        }
        Ok(())
    }

    /// Reads the next record into `record`. Returns false at the end of the file.
    ///
    /// # Errors
    /// Fails if the file cannot be read or its quotes are unbalanced.
    pub fn read(&mut self, record: &mut Record) -> Result<bool> {
        record.clear(self.line);
        if self.read_simple(record).is_some() {
            return Ok(true);
        }
        record.clear(self.line);
        let mut state = State::Start;
        let mut start = 0usize;
        let mut opened = self.line;
        let mut began = false;
        loop {
            let buffer = self.source.fill_buf();
            let buffer = buffer.map_err(|error| Error::file("cannot read", &self.file)(error))?;
            if buffer.is_empty() {
                break;
            }
            let mut used = 0usize;
            let mut ended = false;
            for &byte in buffer {
                used = used.saturating_add(1);
                let ends_pair = byte == b'\n' && self.after_return;
                count(byte, &mut self.line, &mut self.after_return);
                if ends_pair && !began {
                    // The `\n` of the previous record's `\r\n`.
                    continue;
                }
                began = true;
                if state == State::Quoted {
                    match byte {
                        b'"' => state = State::Closed,
                        _ => record.text.push(byte),
                    }
                    continue;
                }
                let ends_record = matches!(byte, b'\r' | b'\n');
                if ends_record || byte == self.format.separator {
                    end_field(record, self.format, start, state);
                    // Keep the fields apart, so that two halves of a character do not pass as valid UTF-8.
                    record.text.push(b',');
                    start = record.text.len();
                    state = State::Start;
                    if ends_record {
                        ended = true;
                        break;
                    }
                    continue;
                }
                state = match (state, byte) {
                    (State::Start, b'"') if self.format.quotes => {
                        // Discard whitespace before the quote.
                        record.trimmed |= record.text.len() > start;
                        record.text.truncate(start);
                        opened = self.line;
                        State::Quoted
                    }
                    (State::Closed, b'"') => {
                        record.text.push(byte);
                        State::Quoted
                    }
                    (State::Closed | State::AfterQuoted, b' ' | b'\t') => State::AfterQuoted,
                    (State::Closed | State::AfterQuoted, _) => {
                        return Err(self.quote_error(self.line, record, TEXT_AFTER_QUOTE));
                    }
                    (State::Start, b' ' | b'\t') => {
                        record.text.push(byte);
                        State::Start
                    }
                    _ => {
                        record.text.push(byte);
                        State::Plain
                    }
                };
            }
            self.source.consume(used);
            if ended {
                return Ok(true);
            }
            if record.fields.len() > MAX_FIELDS {
                return Err(too_many_columns(&self.file, record.line));
            }
            if record.text.len() > MAX_RECORD_BYTES {
                return Err(self.quote_error(opened, record, "is longer than 256 MiB"));
            }
        }
        if state == State::Quoted {
            return Err(self.quote_error(opened, record, "has an unterminated quote"));
        }
        if began {
            end_field(record, self.format, start, state);
        }
        Ok(began)
    }

    /// The fast path for a record that is completely buffered and has no line break inside a quoted field.
    /// Returns `None` without consuming input for any other record.
    fn read_simple(&mut self, record: &mut Record) -> Option<()> {
        let Format {
            separator, quotes, ..
        } = self.format;
        let buffer = self.source.fill_buf().ok()?;
        let mut start = usize::from(self.after_return && buffer.first() == Some(&b'\n'));
        let mut has_escapes = false;
        loop {
            let is_quoted = quotes && *buffer.get(start)? == b'"';
            let stop = if is_quoted { b'"' } else { separator };
            start += usize::from(is_quoted);
            let mut end = start;
            loop {
                let mut rest = buffer.get(end..)?.iter();
                end += rest.position(|&byte| byte == stop || byte == b'\n' || byte == b'\r')?;
                if !is_quoted || buffer.get(end..end + 2)? != b"\"\"" {
                    break;
                }
                (end, has_escapes) = (end + 2, true);
            }
            let text = buffer.get(start..end)?;
            if is_quoted {
                buffer.get(end).filter(|byte| **byte == b'"')?;
                record
                    .fields
                    .push(Field::new(start, end, FieldType::Quoted));
                end += 1;
            } else if text.trim_ascii().len() == text.len() {
                record.fields.push(Field::new(start, end, FieldType::Plain));
            } else {
                return None;
            }
            start = end + 1;
            match *buffer.get(end)? {
                byte @ (b'\r' | b'\n') => {
                    record.text.extend_from_slice(buffer.get(..end)?);
                    if has_escapes {
                        unescape(record);
                    }
                    self.source.consume(start);
                    (self.line, self.after_return) = (self.line + 1, byte == b'\r');
                    return Some(());
                }
                byte if byte == separator && (1..128).contains(&byte) => {}
                _ => return None,
            }
        }
    }

    /// The error for the field that follows those in `record`.
    fn quote_error(&self, line: u64, record: &Record, what: &str) -> Error {
        let field = record.fields.len().saturating_add(1);
        Error::advised(
            format!("{} line {line}: field {field} {what}", self.file),
            "write a quote inside a quoted field twice; to treat quotes as ordinary characters, use --no-quotes; \
             if the fields are split wrongly, use --separator",
        )
    }
}

pub(super) fn too_many_columns(file: &str, line: u64) -> Error {
    Error::input(format!(
        "{file} line {line}: more than {MAX_COLUMNS} columns"
    ))
}

/// Removes the second of each pair of quotes in the quoted fields. Commas fill the gaps, so the text remains valid UTF-8.
fn unescape(record: &mut Record) {
    for field in (record.fields.iter_mut()).filter(|it| it.field_type == FieldType::Quoted) {
        let text = record
            .text
            .get_mut(field.start..field.end)
            .unwrap_or_default();
        let (mut read, mut written) = (0, 0);
        while let Some(&byte) = text.get(read)
            && let Some(place) = text.get_mut(written)
        {
            *place = byte;
            (read, written) = (read + 1 + usize::from(byte == b'"'), written + 1);
        }
        text.get_mut(written..).unwrap_or_default().fill(b',');
        field.end = field.start + written;
    }
}

/// Counts line ends. `\r\n` counts as one.
fn count(byte: u8, line: &mut u64, after_return: &mut bool) {
    if byte == b'\r' || (byte == b'\n' && !*after_return) {
        *line = line.saturating_add(1);
    }
    *after_return = byte == b'\r';
}

fn end_field(record: &mut Record, format: Format, start: usize, state: State) {
    let quoted = matches!(state, State::Closed | State::AfterQuoted);
    let end = record.text.len();
    let field_type = if quoted {
        FieldType::Quoted
    } else {
        FieldType::Plain
    };
    let mut field = Field::new(start, end, field_type);
    let text = field.of(&record.text);
    let kept = text.trim_ascii();
    record.trimmed |= !quoted && kept.len() < text.len() && !kept.is_empty();
    if !quoted && !format.keep_blanks {
        let before = text.len().saturating_sub(text.trim_ascii_start().len());
        field.start = start.saturating_add(before);
        field.end = field.start.saturating_add(kept.len());
    }
    record.fields.push(field);
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]
    use super::*;
    use proptest::prelude::*;

    const COMMAS: Format = Format {
        separator: b',',
        quotes: true,
        keep_blanks: false,
    };

    fn read(text: &[u8], format: Format) -> Result<Vec<(u64, Vec<String>)>> {
        // A one-byte buffer exercises a buffer boundary in every state, and a large one the fast path.
        let (slow, fast) = (
            read_buffered(text, format, 1),
            read_buffered(text, format, 4096),
        );
        assert_eq!(format!("{slow:?}"), format!("{fast:?}"));
        slow
    }

    #[test]
    fn the_fast_path_agrees_with_the_state_machine() {
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..3000 {
            let text: Vec<u8> = (0..12)
                .map(|_| *random.choice(b"aa,,\"\" \r\n\n").unwrap())
                .collect();
            let _ = read(
                &text,
                Format {
                    quotes: random.bool(),
                    keep_blanks: random.bool(),
                    ..COMMAS
                },
            );
        }
    }

    fn read_buffered(
        text: &[u8],
        format: Format,
        capacity: usize,
    ) -> Result<Vec<(u64, Vec<String>)>> {
        let source = std::io::BufReader::with_capacity(capacity, text);
        let mut records = Records::new(source, format, "f.csv");
        let (mut record, mut all) = (Record::default(), Vec::new());
        while records.read(&mut record)? {
            let fields = record
                .fields()
                .map(|field| String::from_utf8_lossy(field).into_owned());
            all.push((record.line, fields.collect()));
        }
        Ok(all)
    }

    fn row(line: u64, fields: &[&str]) -> (u64, Vec<String>) {
        (line, fields.iter().map(|&field| field.to_owned()).collect())
    }

    /// Quotes, line breaks and whitespace are parsed correctly, and each record has the right line.
    #[test]
    fn records_know_their_line() {
        let text = b"a,\"b \"\"x\"\"\"\r\n\"two\r\nlines\",\n last , \" q \" \r\r5\" pipe,";
        let expected = [
            row(1, &["a", "b \"x\""]),
            row(2, &["two\r\nlines", ""]),
            row(4, &["last", " q "]),
            row(5, &[""]),
            row(6, &["5\" pipe", ""]),
        ];
        assert_eq!(read(text, COMMAS).unwrap(), expected);
        let kept = Format {
            keep_blanks: true,
            quotes: false,
            separator: b';',
        };
        assert_eq!(read(b" a ;\"b\n", kept).unwrap(), [row(1, &[" a ", "\"b"])]);
    }

    /// Unbalanced quotes are errors and do not consume the rest of the file.
    #[test]
    fn quotes_that_do_not_fit_are_errors() {
        for (text, complaint) in [
            (
                "a,b\n1,\"x\n2,y\n",
                "f.csv line 2: field 2 has an unterminated quote",
            ),
            (
                "a\n\n\"6\" pipe\"\n",
                "f.csv line 3: field 1 has unexpected text after",
            ),
        ] {
            let error = read(text.as_bytes(), COMMAS).unwrap_err();
            assert!(error.to_string().starts_with(complaint), "{error}");
            assert!(error.advice().unwrap().contains("--no-quotes"));
        }
    }

    /// Skipping counts lines in the same way as reading.
    #[test]
    fn lines_are_skipped() {
        let mut records = Records::new(b"x\r\ny\rz\n1\n".as_slice(), COMMAS, "f");
        let mut record = Record::default();
        records.skip_to(3).unwrap();
        assert!(records.read(&mut record).unwrap());
        assert_eq!(
            (record.line, record.fields().next().unwrap()),
            (3, b"z".as_slice())
        );
        assert_eq!(records.line(), 4);
        records.skip_to(9).unwrap();
        assert!(!records.read(&mut record).unwrap());
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]
        /// Any string round-trips through spreadsheet-style quoting.
        #[test]
        fn any_text_comes_back(rows in proptest::collection::vec(proptest::collection::vec("[a-c \",;\r\n\t]{0,5}", 1..4), 0..5)) {
            let mut written = String::new();
            for row in &rows {
                let fields: Vec<String> = row.iter().map(|field| format!("\"{}\"", field.replace('"', "\"\""))).collect();
                written.push_str(&fields.join(","));
                written.push_str("\r\n");
            }
            let back: Vec<Vec<String>> = read(written.as_bytes(), COMMAS).unwrap().into_iter().map(|(_, row)| row).collect();
            prop_assert_eq!(back, rows);
        }
    }
}
