//! A streaming reader of JSON and JSON Lines.
//!
//! The rows are the elements of a top-level array, or a sequence of top-level values. This module only finds the end of
//! each row and counts lines; `serde_json` parses the row. Nested values are kept as JSON text.

use std::borrow::Cow;
use std::collections::HashMap;
use std::fmt;
use std::io::BufRead;

use ferrolite_wire::Value;
use serde::Deserialize;
use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;

use super::fields::FieldType;
use super::records::{MAX_COLUMNS, MAX_RECORD_BYTES, Record, too_many_columns};
use crate::error::{Error, Result};
use crate::render::{cell, type_markers};

/// The maximum nesting depth of a row, which is also the limit of SQLite's JSON functions.
const MAX_DEPTH: usize = 1_000;

/// The location of the rows in a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Layout {
    /// A sequence of values, as in JSON Lines.
    Sequence,
    /// An array, or several in succession.
    Array,
    /// The array under this key or path of an object, or of several objects in succession.
    Member(String),
}

impl Layout {
    /// Detects the layout from the start of a file.
    pub fn detect(start: &[u8]) -> Self {
        let Some(inside) = start.trim_ascii_start().strip_prefix(b"[") else {
            return Self::Sequence;
        };
        let has_scalars = !matches!(inside.trim_ascii_start().first(), Some(b'{' | b'[' | b']'));
        let values = serde_json::Deserializer::from_slice(start).into_iter::<&RawValue>();
        match has_scalars && values.take(2).flatten().count() == 2 {
            true => Self::Sequence,
            false => Self::Array,
        }
    }
}

/// The JSON type of the rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Shape {
    Object,
    Array,
    Scalar,
}

/// Splits text into JSON values.
struct Scanner {
    source: Box<dyn BufRead + Send>,
    file: String,
    line: u64,
    /// The latest value.
    value: Vec<u8>,
    /// The line on which the latest value begins.
    value_line: u64,
}

impl Scanner {
    fn error(&self, line: u64, what: impl fmt::Display) -> Error {
        Error::input(format!("{} line {line}: {what}", self.file))
    }

    /// Skips whitespace, and returns the next byte without consuming it.
    fn peek(&mut self) -> Result<Option<u8>> {
        loop {
            let buffer = self.source.fill_buf();
            let buffer = buffer.map_err(|error| Error::file("cannot read", &self.file)(error))?;
            match buffer.first().copied() {
                Some(b'\n') => self.line += 1,
                Some(b' ' | b'\t' | b'\r') => {}
                other => return Ok(other),
            }
            self.source.consume(1);
        }
    }

    /// Consumes the next byte if it is `byte`.
    fn accept(&mut self, byte: u8) -> Result<bool> {
        let found = self.peek()? == Some(byte);
        self.source.consume(usize::from(found));
        Ok(found)
    }

    fn require(&mut self, byte: u8) -> Result<()> {
        if self.accept(byte)? {
            return Ok(());
        }
        Err(match self.peek()? {
            Some(_) => self.error(
                self.line,
                format!("invalid JSON: expected `{}`", char::from(byte)),
            ),
            None => self.error(self.line, "invalid JSON: unexpected end of file"),
        })
    }

    /// Copies the next value to `self.value`. The caller's parser rejects it if it is incomplete.
    fn next_value(&mut self) -> Result<()> {
        self.peek()?;
        self.value.clear();
        self.value_line = self.line;
        let (mut depth, mut in_string, mut escaped) = (0usize, false, false);
        let (mut next_check, mut has_non_finite) = (100_000, false);
        loop {
            let buffer = self.source.fill_buf();
            let buffer = buffer.map_err(|error| Error::file("cannot read", &self.file)(error))?;
            let mut end = buffer.is_empty().then_some(0);
            let mut scanned = buffer.len();
            for (at, &byte) in buffer.iter().enumerate() {
                if in_string {
                    in_string = escaped || byte != b'"';
                    escaped = !escaped && byte == b'\\';
                    continue;
                }
                match byte {
                    b',' | b':' | b']' | b'}' | b' ' | b'\r' | b'\n' if depth == 0 => {
                        end = Some(at)
                    }
                    b']' | b'}' if depth == 1 => end = Some(at + 1),
                    b']' | b'}' => depth -= 1,
                    b'[' | b'{' => depth += 1,
                    b'"' => in_string = true,
                    b'N' | b'I' => has_non_finite = true,
                    b'\n' => self.line += 1,
                    _ => {}
                }
                if end.is_some() || depth > MAX_DEPTH {
                    // What follows the value may be in the buffer too.
                    scanned = at + 1;
                    break;
                }
            }
            let used = end.unwrap_or(scanned);
            self.value.extend_from_slice(buffer.split_at(used).0);
            self.source.consume(used);
            if has_non_finite && (end.is_some() || self.value.len() > next_check) {
                self.value = replace_non_finite(&self.value);
            }
            if end.is_some() {
                return Ok(());
            }
            // A missing quote or bracket must not pull the rest of the file into memory.
            if self.value.len() > next_check || depth > MAX_DEPTH {
                next_check *= 4;
                let error =
                    serde_json::from_slice::<&RawValue>(self.without_partial_number()).err();
                if let Some(error) = error.filter(|error| !error.is_eof()) {
                    return Err(self.syntax_error(&error));
                }
            }
            if depth > MAX_DEPTH {
                return Err(self.error(
                    self.line,
                    format!("the JSON is nested deeper than {MAX_DEPTH} levels"),
                ));
            }
            if self.value.len() > MAX_RECORD_BYTES {
                let what = "the row is longer than 256 MiB; if the rows are in an array inside it, use --array KEY";
                return Err(self.error(self.value_line, what));
            }
        }
    }

    /// Returns an incomplete value without a final `1.`, `-` or `Inf`, which the parser would report as a syntax error.
    fn without_partial_number(&self) -> &[u8] {
        let partial = self
            .value
            .iter()
            .rev()
            .take_while(|byte| b"+-.".contains(byte) || byte.is_ascii_alphabetic());
        self.value.split_at(self.value.len() - partial.count()).0
    }

    fn parse<'s, T: Deserialize<'s>>(&'s self) -> Result<T> {
        if self.value.is_empty() {
            return Err(self.error(self.value_line, "invalid JSON: expected a value"));
        }
        let text = std::str::from_utf8(&self.value).map_err(|_| {
            self.error(
                self.value_line,
                "invalid character; specify the file's encoding with --encoding",
            )
        })?;
        serde_json::from_str(text).map_err(|error| self.syntax_error(&error))
    }

    fn syntax_error(&self, error: &serde_json::Error) -> Error {
        let message = error.to_string();
        let what = message
            .rsplit_once(" at line ")
            .map_or(&*message, |(what, _)| what);
        let place = match error.line() as u64 {
            lines @ 2.. if !error.is_eof() => format!(" in line {}", self.value_line + lines - 1),
            _ => String::new(),
        };
        self.error(self.value_line, format!("invalid JSON: {what}{place}"))
    }

    /// Skips members up to the value at `path`, whose keys are separated by points and may contain them. Returns false at the end of the
    /// outermost object. For each open object, `open` has the offset of the rest of the path.
    fn find_member(
        &mut self,
        path: &str,
        open: &mut Vec<usize>,
        mut is_first: bool,
    ) -> Result<bool> {
        while let Some(rest) = open.last().and_then(|at| path.get(*at..)) {
            let has_comma = !std::mem::take(&mut is_first);
            if self.accept(b'}')? {
                open.pop();
                continue;
            }
            if has_comma {
                self.require(b',')?;
            }
            self.next_value()?;
            self.require(b':')?;
            match rest.strip_prefix(&self.parse::<String>()?) {
                Some("") => return Ok(true),
                Some(inner) if inner.starts_with('.') && self.accept(b'{')? => {
                    open.push(path.len() - inner.len() + 1);
                    is_first = true;
                }
                _ => {
                    self.next_value()?;
                    self.parse::<&RawValue>()?;
                }
            }
        }
        Ok(false)
    }

    /// Stores a value as a field of `record`.
    fn store(&self, value: &RawValue, record: &mut Record, index: usize) -> Result<()> {
        if index >= MAX_COLUMNS {
            return Err(too_many_columns(&self.file, self.value_line));
        }
        let text = value.get();
        match text.as_bytes().first() {
            Some(b'n') => record.set(index, FieldType::Null, ""),
            Some(b't' | b'f') => record.set(index, FieldType::Boolean, text),
            Some(b'[' | b'{') => {
                let text = minify(text);
                match type_markers::blob_from_json(&text) {
                    Some(blob) => record.set(
                        index,
                        FieldType::Blob,
                        &cell::sql(&Value::Blob(blob.into())),
                    ),
                    None => record.set(index, FieldType::String, &text),
                }
            }
            Some(b'"') => {
                let string = serde_json::from_str(text);
                let Text(string) = string.map_err(|error| self.syntax_error(&error))?;
                record.set(index, FieldType::String, &string);
            }
            _ => record.set(index, FieldType::Number, text),
        }
        Ok(())
    }
}

/// Replaces Python's `NaN` and `Infinity`, which are not JSON, with the values that SQLite reads them as.
fn replace_non_finite(json: &[u8]) -> Vec<u8> {
    let (mut in_string, mut escaped) = (false, false);
    let mut text = Vec::with_capacity(json.len());
    for &byte in json {
        in_string ^= byte == b'"' && !escaped;
        escaped = !escaped && byte == b'\\';
        text.push(byte);
        for (word, value) in [("NaN", "null"), ("Infinity", "9.0e+999")] {
            if !in_string && text.ends_with(word.as_bytes()) {
                text.splice(text.len() - word.len().., value.bytes());
            }
        }
    }
    text
}

/// Removes the whitespace between the tokens of valid JSON. Unlike parsing and printing, this preserves all digits.
fn minify(json: &str) -> String {
    let (mut in_string, mut escaped) = (false, false);
    let mut text = json.to_owned();
    text.retain(|c| {
        in_string ^= c == '"' && !escaped;
        escaped = !escaped && c == '\\';
        in_string || !c.is_ascii_whitespace()
    });
    text
}

/// A string that is borrowed unless it has escapes.
#[derive(Deserialize)]
struct Text<'j>(#[serde(borrow)] Cow<'j, str>);

/// The members of an object in order, including duplicates.
struct Members<'j>(Vec<(Text<'j>, &'j RawValue)>);

impl<'j> Deserialize<'j> for Members<'j> {
    fn deserialize<D: Deserializer<'j>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self(Vec::with_capacity(16)))
    }
}

impl<'j> Visitor<'j> for Members<'j> {
    type Value = Self;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<A: MapAccess<'j>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some(member) = map.next_entry()? {
            self.0.push(member);
        }
        Ok(self)
    }
}

/// A key of the row objects.
#[derive(Debug, Clone)]
pub(super) struct Key {
    pub name: String,
    /// The line of the first row with this key.
    pub line: u64,
}

/// The keys seen so far, in the order of their first occurrence.
#[derive(Default)]
struct Keys {
    list: Vec<Key>,
    indexes: HashMap<String, usize>,
}

impl Keys {
    fn index(&mut self, name: &str, likely: usize, line: u64) -> usize {
        if self.list.get(likely).is_some_and(|key| key.name == name) {
            return likely;
        }
        self.indexes.get(name).copied().unwrap_or_else(|| {
            let (index, name) = (self.list.len(), name.to_owned());
            self.indexes.insert(name.clone(), index);
            self.list.push(Key { name, line });
            index
        })
    }
}

/// Reads rows as records. A key always maps to the same field.
pub(super) struct JsonRecords {
    scanner: Scanner,
    layout: Layout,
    in_array: bool,
    /// The objects around the array; see [`Scanner::find_member`].
    open: Vec<usize>,
    shape: Option<Shape>,
    keys: Keys,
}

impl JsonRecords {
    pub fn new(source: Box<dyn BufRead + Send>, layout: Layout, file: &str) -> Self {
        Self {
            scanner: Scanner {
                source,
                file: file.to_owned(),
                line: 1,
                value: Vec::new(),
                value_line: 1,
            },
            layout,
            in_array: false,
            open: Vec::new(),
            shape: None,
            keys: Keys::default(),
        }
    }

    /// Returns the keys seen so far, or `None` if the rows are arrays.
    pub fn keys(&self) -> Option<&[Key]> {
        (self.shape != Some(Shape::Array)).then_some(&self.keys.list)
    }

    /// Moves to the next row. Returns false at the end of the file.
    fn advance(&mut self) -> Result<bool> {
        let scanner = &mut self.scanner;
        loop {
            if self.in_array {
                if !scanner.accept(b']')? {
                    return scanner.require(b',').map(|()| true);
                }
                self.in_array = false;
                if let Layout::Member(key) = &self.layout
                    && scanner.find_member(key, &mut self.open, false)?
                {
                    return Err(
                        scanner.error(scanner.line, format!("the key {key:?} occurs twice"))
                    );
                }
            }
            match &self.layout {
                _ if scanner.peek()?.is_none() => return Ok(false),
                Layout::Sequence => return Ok(true),
                Layout::Array => scanner.require(b'[')?,
                Layout::Member(key) => {
                    self.open = vec![0];
                    if !(scanner.accept(b'{')?
                        && scanner.find_member(key, &mut self.open, true)?
                        && scanner.accept(b'[')?)
                    {
                        let what =
                            format!("expected an object with an array under the key {key:?}");
                        return Err(scanner.error(scanner.line, what));
                    }
                }
            }
            self.in_array = true;
            if scanner.peek()? != Some(b']') {
                return Ok(true);
            }
        }
    }

    /// Reads the next row into `record`. Returns false at the end of the file.
    pub fn read(&mut self, record: &mut Record) -> Result<bool> {
        if !self.advance()? {
            return Ok(false);
        }
        self.scanner.next_value()?;
        let (scanner, line) = (&self.scanner, self.scanner.value_line);
        record.clear(line);
        let shape = match scanner.value.first() {
            Some(b'{') => Shape::Object,
            Some(b'[') => Shape::Array,
            _ => Shape::Scalar,
        };
        match shape {
            Shape::Object => {
                let mut likely = 0;
                for (Text(name), value) in scanner.parse::<Members<'_>>()?.0 {
                    let index = self.keys.index(&name, likely, line);
                    if record.has_value(index) {
                        return Err(scanner.error(line, format!("the key {name:?} occurs twice")));
                    }
                    scanner.store(value, record, index)?;
                    likely = index + 1;
                }
            }
            Shape::Array => {
                for (index, value) in scanner.parse::<Vec<&RawValue>>()?.iter().enumerate() {
                    scanner.store(value, record, index)?;
                }
            }
            Shape::Scalar => {
                scanner.store(scanner.parse()?, record, self.keys.index("value", 0, line))?
            }
        }
        let expected = match *self.shape.get_or_insert(shape) {
            first if first == shape => return Ok(true),
            Shape::Object => "an object",
            Shape::Array => "an array",
            Shape::Scalar => "a string, number or boolean",
        };
        Err(scanner.error(line, format!("expected {expected}, like the first row")))
    }
}
