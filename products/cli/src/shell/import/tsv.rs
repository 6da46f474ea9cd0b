//! The two dialects of TSV. Spreadsheets quote fields as in CSV. PostgreSQL, MySQL and jq never quote, and write tabs
//! and line breaks as backslash escapes. A file does not always reveal its dialect.

use super::fields::{FieldType, Record};
use super::options::ImportOptions;
use super::reader::{SAMPLE_BYTES, Syntax};
use super::records::TEXT_AFTER_QUOTE;
use super::source::Source;
use crate::error::{Error, Result};

/// Whether `error` comes from a value such as `"Al" Smith` in a TSV file that does not quote its first field.
pub(super) fn may_have_literal_quotes(
    error: &Error,
    source: &Source,
    options: &ImportOptions,
) -> bool {
    error.to_string().ends_with(TEXT_AFTER_QUOTE)
        && source.start(SAMPLE_BYTES).is_ok_and(|start| {
            let syntax =
                Syntax::detect(source, &start, start.len(), options, None, &mut Vec::new());
            !start.starts_with(b"\"") && syntax.is_ok_and(|it| it.separator() == Some(b'\t'))
        })
}

/// Returns the byte that a backslash followed by `letter` stands for.
fn escaped(letter: u8) -> Option<u8> {
    Some(match letter {
        b'\\' => b'\\',
        b'0' => 0,
        b'b' => 0x08,
        b'f' => 0x0c,
        b'n' => b'\n',
        b'r' => b'\r',
        b't' => b'\t',
        b'v' => 0x0b,
        _ => return None,
    })
}

/// Decodes the escapes of all fields. Only `\N` is NULL, and unknown escapes are kept.
pub(super) fn unescape(record: &mut Record, file: &str) -> Result<()> {
    let has_separators = record.count() > 1;
    for field in &mut record.fields {
        let text = field.of(&record.text);
        if field.field_type == FieldType::Plain && text.is_empty() && has_separators {
            field.field_type = FieldType::Quoted;
        }
        if field.field_type != FieldType::Plain || !text.contains(&b'\\') {
            continue;
        }
        if text == b"\\N" {
            field.field_type = FieldType::Null;
            continue;
        }
        let (mut decoded, mut rest) = (Vec::with_capacity(text.len()), text);
        while let [byte, after @ ..] = rest {
            if rest == b"\\" {
                return Err(Error::advised(
                    format!("{file} line {}: a field ends with a backslash", record.line),
                    "write tabs as \\t and line breaks as \\n; in MySQL, use mysql --batch instead of INTO OUTFILE",
                ));
            }
            let escape = after.split_first().filter(|_| *byte == b'\\');
            let escape = escape.and_then(|(letter, after)| Some((escaped(*letter)?, after)));
            let (byte, after) = escape.unwrap_or((*byte, after));
            decoded.push(byte);
            rest = after;
        }
        field.start = record.text.len();
        record.text.append(&mut decoded);
        field.end = record.text.len();
        field.field_type = FieldType::String;
    }
    Ok(())
}

/// The first lines that the other dialect would read differently.
#[derive(Default)]
pub(super) struct Ambiguities {
    merged_rows: Option<u64>,
    escape: Option<u64>,
}

impl Ambiguities {
    pub fn add(&mut self, record: &Record, text: &str) {
        if !text.contains('\\') && !text.contains('\n') {
            return;
        }
        for (field_type, text) in record.typed(text) {
            if text.contains('\n') && text.contains('\t') {
                self.merged_rows.get_or_insert(record.line);
            }
            if field_type == FieldType::Plain
                && ["\\t", "\\n", "\\\\"].iter().any(|it| text.contains(it))
            {
                self.escape.get_or_insert(record.line);
            }
        }
    }

    pub fn warnings(&self) -> impl Iterator<Item = String> {
        let merged = self.merged_rows.map(|line| {
            format!(
                "warning: a quoted value in line {line} contains tabs and line breaks; if these are separate rows, use \
                 --no-quotes"
            )
        });
        let escape = self.escape.map(|line| {
            format!(
                "warning: backslashes are stored as written, first in line {line}; if PostgreSQL, MySQL or jq wrote the \
                 file, use --escapes"
            )
        });
        merged.into_iter().chain(escape)
    }
}
