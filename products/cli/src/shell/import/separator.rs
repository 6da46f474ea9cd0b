//! Which character stands between the fields of a file.
//!
//! The separator is the one by which the lines, the one with the names among them, fall into the same number
//! of fields. Where two do that equally well, or none of the usual ones does and an unusual one would, the
//! user is asked: a wrong guess would fill a table with halves of values.

use std::cmp::Ordering;

use super::records::{Format, Record, Records};
use crate::error::{Error, Result};

/// The separators of spreadsheets and databases.
const USUAL: [u8; 4] = [b',', b';', b'\t', b'|'];
/// These are in ordinary texts too often.
const UNUSUAL: [u8; 3] = [b':', b'^', b'~'];
/// Separates nothing, as no text has it: each line is one value.
pub const NONE: u8 = 0x1f;
/// Records that are looked at.
const MAX_RECORDS: usize = 1_000;

/// What was found out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Detection {
    /// This is it.
    Certain(u8),
    /// One of these, most likely.
    Either(Vec<u8>),
    /// All is one column.
    None,
}

/// How well a character separates.
#[derive(Debug, Clone, Copy)]
struct Fit {
    separator: u8,
    /// The most frequent number of fields.
    fields: usize,
    /// Records with that number, and all.
    fitting: usize,
    records: usize,
    /// The first record with that number: the names, if nothing stands above them.
    first: usize,
    /// Whether quotes do not fit together so.
    broken: bool,
    /// Records with quotes inside of fields.
    stray_quotes: usize,
    /// Whether a blank follows wherever it stands, and the first line is without it: a list of `Surname, Name` looks so.
    is_like_prose: bool,
}

impl Fit {
    /// Less is better. Shares are compared without a division.
    fn compare(&self, other: &Self) -> Ordering {
        let share = |a: &Self, b: &Self| a.fitting.saturating_mul(b.records);
        (self.broken, self.first)
            .cmp(&(other.broken, other.first))
            .then_with(|| share(other, self).cmp(&share(self, other)))
            .then_with(|| self.stray_quotes.cmp(&other.stray_quotes))
    }
}

/// The separator in Excel's line `sep=;`, if the file begins with one.
pub fn said(start: &[u8]) -> Option<u8> {
    let line = start.split(|byte| matches!(byte, b'\r' | b'\n')).next()?;
    let line = line.strip_prefix(b"\"").unwrap_or(line);
    match line {
        [
            b's' | b'S',
            b'e' | b'E',
            b'p' | b'P',
            b'=',
            separator,
            rest @ ..,
        ] if rest.iter().all(|byte| byte == separator || *byte == b'"') => Some(*separator),
        _ => None,
    }
}

/// The separator that was found, or the question which one it is. What was found is added to `notes`.
///
/// # Errors
/// The question.
pub fn choose(
    found: Detection,
    start: &[u8],
    file: &str,
    tabs: bool,
    notes: &mut Vec<String>,
) -> Result<u8> {
    match found {
        Detection::None => {
            if let Some(separator) = USUAL.iter().find(|byte| start.contains(byte)) {
                let option = option(*separator);
                notes.push(format!(
                    "each line is one value, separators in it or not; else say {option}"
                ));
            }
            Ok(NONE)
        }
        Detection::Certain(separator) => {
            if separator != b',' && !(tabs && separator == b'\t') {
                let name = name(separator);
                notes.push(format!("fields are separated by {name}"));
            }
            Ok(separator)
        }
        Detection::Either(candidates) => {
            let names: Vec<&str> = candidates.iter().map(|s| name(*s)).collect();
            let mut options: Vec<String> = candidates.iter().map(|s| option(*s)).collect();
            let one_column = candidates.len() == 1;
            if one_column {
                options.push("--separator none if each line is one value".to_owned());
            }
            Err(Error::Input {
                message: format!(
                    "{}: it is not clear what separates the fields; it could be {}",
                    file,
                    names.join(" or ")
                ),
                advice: Some(format!("say {}", options.join(" or "))),
            })
        }
    }
}

/// Looks at the beginning of a file. `columns` is how many there should be, if that is known, and `is_cut` whether the
/// file goes on.
pub fn find(
    start: &[u8],
    is_cut: bool,
    quotes: bool,
    columns: Option<usize>,
    tabs: bool,
) -> Detection {
    let fit = |separator| fit(start, is_cut, quotes, separator);
    let mut fits: Vec<Fit> = USUAL.into_iter().filter_map(fit).collect();
    if tabs && fits.iter().any(|fit| fit.separator == b'\t') {
        return Detection::Certain(b'\t');
    }
    if fits.iter().any(|fit| Some(fit.fields) == columns) {
        fits.retain(|fit| Some(fit.fields) == columns);
    }
    let Some(best) = fits.iter().min_by(|a, b| a.compare(b)) else {
        // One column, unless something else cuts all lines alike.
        let others = UNUSUAL.into_iter().filter_map(fit);
        let perfect: Vec<u8> = others
            .filter(|fit| fit.fitting == fit.records && fit.records > 1 && !fit.broken)
            .map(|fit| fit.separator)
            .collect();
        if !perfect.is_empty() && columns != Some(1) {
            return Detection::Either(perfect);
        }
        // The names may have what most rows go without.
        let line = start.split(|byte| matches!(byte, b'\r' | b'\n'));
        let names = line.clone().find(|line| !line.trim_ascii().is_empty());
        let names = USUAL
            .iter()
            .find(|byte| names.is_some_and(|names| names.contains(byte)));
        return names.map_or(Detection::None, |byte| Detection::Certain(*byte));
    };
    if best.is_like_prose {
        return Detection::Either(vec![best.separator]);
    }
    let mut equal: Vec<u8> = fits
        .iter()
        .filter(|fit| fit.compare(best).is_eq())
        .map(|fit| fit.separator)
        .collect();
    if equal.len() > 1 && commas_are_decimal(start) {
        equal.retain(|byte| *byte != b',');
    }
    match equal.as_slice() {
        [one] => Detection::Certain(*one),
        _ => Detection::Either(equal),
    }
}

/// Whether each comma stands between digits.
fn commas_are_decimal(start: &[u8]) -> bool {
    let mut around = start.windows(3).filter(|three| three.get(1) == Some(&b','));
    around.all(|three| matches!(three, [b'0'..=b'9', _, b'0'..=b'9']))
}

/// How a character would separate; nothing if most lines are whole then.
fn fit(start: &[u8], is_cut: bool, quotes: bool, separator: u8) -> Option<Fit> {
    let format = Format {
        separator,
        quotes,
        keep_blanks: false,
    };
    let mut records = Records::new(start, format, "");
    let mut record = Record::default();
    let mut lengths = Vec::new();
    let (mut broken, mut stray_quotes) = (false, 0usize);
    let mut always_blanks = true;
    while lengths.len() < MAX_RECORDS {
        match records.read(&mut record) {
            Ok(true) if record.is_blank() => {}
            Ok(true) => {
                lengths.push(record.count());
                always_blanks &= record.count() == 1 || record.trimmed;
                let is_stray = quotes && record.has_stray_quotes();
                stray_quotes = stray_quotes.saturating_add(usize::from(is_stray));
            }
            Ok(false) => break,
            Err(_) => {
                // An open quote at the end may be closed behind it.
                broken = !is_cut;
                break;
            }
        }
    }
    if is_cut && lengths.len() > 1 && lengths.len() < MAX_RECORDS {
        lengths.pop();
    }
    let fields = most_frequent(&lengths);
    let fitting = lengths.iter().filter(|length| **length == fields).count();
    let first = lengths.iter().position(|length| *length == fields);
    let first = first.unwrap_or(0);
    (fields > 1).then_some(Fit {
        separator,
        fields,
        fitting,
        records: lengths.len(),
        first,
        broken,
        stray_quotes,
        is_like_prose: always_blanks && first > 0,
    })
}

/// The number that is there most often, the largest of several; 0 if there is none.
pub fn most_frequent(numbers: &[usize]) -> usize {
    let mut sorted = numbers.to_vec();
    sorted.sort_unstable();
    let runs = sorted.chunk_by(|a, b| a == b);
    let longest = runs.max_by_key(|run| run.len());
    longest.and_then(|run| run.first().copied()).unwrap_or(0)
}

/// A separator for people.
pub fn name(separator: u8) -> &'static str {
    match separator {
        b',' => "commas",
        b';' => "semicolons",
        b'\t' => "tabs",
        b'|' => "vertical bars",
        b' ' => "blanks",
        b':' => "colons",
        _ => "an unusual character",
    }
}

/// The option that says so.
pub fn option(separator: u8) -> String {
    match separator {
        b'\t' => "--separator \\t".to_owned(),
        b';' | b'|' | b' ' | b'^' | b'~' => format!("--separator '{}'", char::from(separator)),
        _ => format!("--separator {}", char::from(separator)),
    }
}

// Former names, kept for compatibility.
#[doc(hidden)]
pub use self::Detection as Found;

#[cfg(test)]
mod tests {
    use super::*;

    fn found(text: &str, columns: Option<usize>) -> Detection {
        find(text.as_bytes(), false, true, columns, false)
    }

    /// Protects: a whole line from going into one column, or a value into two.
    #[test]
    fn separators_are_recognised() {
        for (text, expected) in [
            ("name,city\nAna,x;y\nBob,z;w\n", b','),
            ("name;price\nAna;1,5\nBob;2,75\n", b';'),
            (
                "name;price;city\nAna;1,5;\"K;x\"\nBob;7;Dublin, Ireland\n",
                b';',
            ),
            ("a\tb\nx, y\tz\n", b'\t'),
            ("a|b|c\n1|2|3\n", b'|'),
            ("Report; 2024\n\na,b,c\n1,2,3\n4,5,6\n", b','),
            ("a,b,c,tags\n1,2,3,x|y\n1,2,3\n1,2,3,x|y\n1,2,3,x|y\n", b','),
            ("id;name;city\n", b';'),
            ("a;b\n1\n2\n3\n", b';'),
            ("1;Ana;12,5\n2;Bob;7,25\n", b';'),
            ("0,\"t;0\"\n1,\"t;1\"\n", b','),
            ("\"a\";\"b\"\n\"1,5\";\"2,5\"\n", b';'),
        ] {
            assert_eq!(found(text, None), Detection::Certain(expected), "{text}");
        }
        assert_eq!(found("word\none\ntwo words\n", None), Detection::None);
        assert_eq!(found("", None), Detection::None);
    }

    /// Protects: a guess where there are two answers.
    #[test]
    fn ambiguity_is_reported() {
        let both = "a,b;c,d\nx,y;z,w\n";
        assert_eq!(found(both, None), Detection::Either(vec![b',', b';']));
        assert_eq!(found(both, Some(2)), Detection::Certain(b';'));
        let names = "name\nMuster, Erika\nMeier, Hans\n";
        assert_eq!(found(names, None), Detection::Either(vec![b',']));
        assert_eq!(found("a:b:c\n1:2:3\n", None), Detection::Either(vec![b':']));
        assert_eq!(found("a:b\n1:2\n", Some(1)), Detection::None);
        let tabs = find(b"a,x\tb\n1,y\t2\n", false, true, None, true);
        assert_eq!(tabs, Detection::Certain(b'\t'));
    }
}
