//! Cuts text into records and fields, and knows the line of each.
//!
//! The rules are those of RFC 4180 as spreadsheets write it, and stricter than most readers where data would
//! be lost: a quote that is never closed, or text behind a closing one, is an error with its line, and does
//! not swallow the rest of the file. Blanks around a field are no part of it unless they stand in quotes.

use std::io::BufRead;

use crate::error::{Error, Result};

/// A record may not be longer: whatever is, has an open quote or no line ends.
const MAX_RECORD_BYTES: usize = 256 << 20;

/// How fields are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Format {
    /// The byte between fields.
    pub separator: u8,
    /// Whether a field can stand in quotes.
    pub quotes: bool,
    /// Whether blanks around a field belong to it.
    pub keep_blanks: bool,
}

/// A line of a table.
#[derive(Debug, Clone, Default)]
pub struct Record {
    /// The line on which it begins, from 1.
    pub line: u64,
    /// Whether blanks were left out.
    pub trimmed: bool,
    text: Vec<u8>,
    fields: Vec<Field>,
}

#[derive(Debug, Clone, Copy)]
struct Field {
    start: usize,
    end: usize,
    quoted: bool,
}

impl Record {
    /// How many fields it has.
    pub fn count(&self) -> usize {
        self.fields.len()
    }

    /// The fields, none of which has to be UTF-8.
    pub fn fields(&self) -> impl Iterator<Item = &[u8]> {
        let text = |field: &Field| self.text.get(field.start..field.end);
        self.fields
            .iter()
            .map(move |field| text(field).unwrap_or_default())
    }

    /// How many fields there are up to the last one that is not empty.
    pub fn width(&self) -> usize {
        let last = self
            .fields
            .iter()
            .rposition(|field| field.end > field.start);
        last.map_or(0, |last| last.saturating_add(1))
    }

    /// Whether a quote stands in a field that has none around it, as when the separator is another one.
    pub fn has_stray_quotes(&self) -> bool {
        let has_quote = |field: &Field| {
            let text = self.text.get(field.start..field.end).unwrap_or_default();
            text.contains(&b'"')
        };
        self.fields
            .iter()
            .any(|field| !field.quoted && has_quote(field))
    }

    /// Whether nothing is in it. An empty text in quotes is something.
    pub fn is_blank(&self) -> bool {
        let mut fields = self.fields.iter();
        fields.all(|field| field.end == field.start && !field.quoted)
    }
}

/// Where in a field the reader is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Start,
    Plain,
    Quoted,
    /// Behind a quote, which closes the field unless another one follows.
    Closed,
    /// Behind a closed field and blanks.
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
    /// Reads UTF-8 from its first line on.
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

    /// Goes on at that line, or at the end if there are not as many.
    ///
    /// # Errors
    /// When the file cannot be read.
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

    /// Reads the next record in the place of the last one. Whether there was one.
    ///
    /// # Errors
    /// When the file cannot be read, or quotes do not fit together.
    pub fn read(&mut self, record: &mut Record) -> Result<bool> {
        record.text.clear();
        record.fields.clear();
        record.trimmed = false;
        record.line = self.line;
        let mut state = State::Start;
        let mut start = 0usize;
        let mut opened = self.line;
        let mut began = false;
        loop {
            let buffer = self.source.fill_buf();
            let buffer = buffer.map_err(Error::file("cannot read", &self.file))?;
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
                    // The second half of the last record's line end.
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
                        // Blanks before the quote.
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
                        let field = record.fields.len().saturating_add(1);
                        return Err(self.quote_error(
                            self.line,
                            field,
                            "goes on behind its closing quote",
                        ));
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
            if record.text.len() > MAX_RECORD_BYTES {
                let field = record.fields.len().saturating_add(1);
                return Err(self.quote_error(opened, field, "is longer than 256 MiB"));
            }
        }
        if state == State::Quoted {
            let field = record.fields.len().saturating_add(1);
            return Err(self.quote_error(
                opened,
                field,
                "begins with a quote that is never closed",
            ));
        }
        if began {
            end_field(record, self.format, start, state);
        }
        Ok(began)
    }

    fn quote_error(&self, line: u64, field: usize, what: &str) -> Error {
        Error::Input {
            message: format!("{} line {line}: field {field} {what}", self.file),
            advice: Some(
                "inside of quotes a quote is written twice; if quotes have no meaning in this file: --no-quotes"
                    .to_owned(),
            ),
        }
    }
}

/// Counts line ends, of which `\r\n` is one.
fn count(byte: u8, line: &mut u64, after_return: &mut bool) {
    if byte == b'\r' || (byte == b'\n' && !*after_return) {
        *line = line.saturating_add(1);
    }
    *after_return = byte == b'\r';
}

fn end_field(record: &mut Record, format: Format, start: usize, state: State) {
    let quoted = matches!(state, State::Closed | State::AfterQuoted);
    let end = record.text.len();
    let mut field = Field { start, end, quoted };
    if !quoted && !format.keep_blanks {
        let text = record.text.get(start..end).unwrap_or_default();
        let kept = text.trim_ascii();
        let before = text.len().saturating_sub(text.trim_ascii_start().len());
        record.trimmed |= kept.len() < text.len() && !kept.is_empty();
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
        // Buffers of one byte, so that each state meets the end of one.
        let source = std::io::BufReader::with_capacity(1, text);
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

    /// Protects: what is a field, with quotes, line breaks and blanks, and the line that a message would name.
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

    /// Protects: the rest of a file from an open quote.
    #[test]
    fn quotes_that_do_not_fit_are_errors() {
        for (text, complaint) in [
            (
                "a,b\n1,\"x\n2,y\n",
                "f.csv line 2: field 2 begins with a quote that is never closed",
            ),
            (
                "a\n\n\"6\" pipe\"\n",
                "f.csv line 3: field 1 goes on behind",
            ),
        ] {
            let error = read(text.as_bytes(), COMMAS).unwrap_err();
            assert!(error.to_string().starts_with(complaint), "{error}");
            assert!(error.advice().unwrap().contains("--no-quotes"));
        }
    }

    /// Protects: that lines which are left out are counted as records count them.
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
        /// Protects: every text, written as spreadsheets write it.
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
