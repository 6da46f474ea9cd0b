//! Comment lines at the start of a file, such as the terms of use above an agency's table.

use super::first_row::{self, Verdict};
use super::records::{Format, Record, Records};
use super::separator::{self, Detection};

const MARKS: [&[u8]; 3] = [b"#", b"%", b"//"];
/// The number of rows by which the first one is judged.
const ROWS: usize = 100;

/// The leading lines of a text that belong to no table.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Comments {
    pub(super) lines: u64,
    pub(super) bytes: usize,
}

/// `#ff0000` and `#1` are values, and a lone `#` before a separator is the name of a column.
fn is_comment(line: &[u8]) -> bool {
    let line = line.strip_prefix(b"\"").unwrap_or(line);
    let mut rests = MARKS.iter().filter_map(|mark| line.strip_prefix(*mark));
    rests.any(|rest| {
        rest.first().is_none_or(|it| b" #%/-=*\r\n".contains(it))
            || rest.iter().all(|it| b",;\t\"\r\n".contains(it))
            || rest.windows(2).any(|it| it == b": ")
    })
}

impl Comments {
    /// The last comment is left over if it may be the header row, as in `# year,month`.
    pub(super) fn of(start: &[u8]) -> Self {
        let (mut all, mut before_last) = (Self::default(), None);
        for line in start.split_inclusive(|it| *it == b'\n') {
            let is_blank = line.trim_ascii().is_empty();
            // A carriage return inside counts as a line end for the reader.
            if line.trim_ascii_end().contains(&b'\r') || !is_blank && !is_comment(line) {
                break;
            }
            before_last = if is_blank { before_last } else { Some(all) };
            all.lines += 1;
            all.bytes += line.len();
        }
        let rest = start.get(all.bytes..).unwrap_or_default();
        let last = before_last.and_then(|it| start.get(it.bytes..all.bytes));
        let has_prose = |text: &[u8]| text.windows(2).any(|it| it == b", " || it == b": ");
        let is_header_below = || match judge_first_row(rest) {
            Some(Verdict::Unknown) => {
                last.is_some_and(has_prose) && !rest.split(|it| *it == b'\n').take(1).any(has_prose)
            }
            verdict => verdict == Some(Verdict::Header),
        };
        match before_last {
            Some(_) if is_header_below() => all,
            Some(others) if !rest.is_empty() => others,
            _ => Self::default(),
        }
    }
}

fn judge_first_row(text: &[u8]) -> Option<Verdict> {
    let separator = match separator::find(text, true, true, None, false) {
        Detection::Certain(separator) => separator,
        _ => separator::NONE,
    };
    let format = Format {
        separator,
        quotes: true,
        keep_blanks: false,
    };
    let (mut records, mut record) = (Records::new(text, format, ""), Record::default());
    let mut rows: Vec<Vec<String>> = Vec::new();
    while rows.len() < ROWS && records.read(&mut record).unwrap_or(false) {
        let field = |it| String::from_utf8_lossy(it).trim().to_owned();
        rows.push(record.fields().map(field).collect());
    }
    let (first, below) = rows.split_first()?;
    Some(first_row::judge(first, below.iter().map(Vec::as_slice)))
}
