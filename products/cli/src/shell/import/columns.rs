//! Column type inference from all values of a column.

use std::fmt;

use super::numbers::{Kind, localized};
use crate::render::cell;

/// The width to which an example value is truncated in a message.
const SHOWN_WIDTH: usize = 40;

/// A value and its line, for a message.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Example {
    text: String,
    line: u64,
}

impl Example {
    fn shown(&self) -> String {
        format!(
            "{:?}",
            cell::truncate(self.text.as_str().into(), SHOWN_WIDTH)
        )
    }
}

impl fmt::Display for Example {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} in line {}", self.shown(), self.line)
    }
}

/// Number statistics under one assumed decimal separator.
#[derive(Debug, Clone, Copy, Default)]
struct Localized {
    numbers: u64,
    some_have_fractions: bool,
}

/// Statistics of the values seen in a column.
#[derive(Debug, Clone, Default)]
pub struct ColumnStats {
    integers: u64,
    reals: u64,
    codes: u64,
    texts: u64,
    /// The statistics if the decimal separator is a comma, and if it is a point.
    with_comma: Localized,
    with_point: Localized,
    /// The first value that would not round-trip as a number.
    odd: Option<Example>,
    /// The first value that is not numeric at all.
    text: Option<Example>,
    /// The first value with a point that may be a thousands separator.
    grouped: Option<Example>,
    some_have_commas: bool,
    /// The line of the first empty value.
    empty: Option<u64>,
    /// The last number and its line. `sum` is the sum of the numbers before it.
    last: (f64, u64),
    sum: f64,
}

impl ColumnStats {
    /// Records an empty value.
    pub fn add_empty(&mut self, line: u64) {
        self.empty.get_or_insert(line);
    }

    /// Records a non-empty value.
    pub fn add(&mut self, text: &str, line: u64) {
        let kind = Kind::of(text);
        let example = || Example {
            text: text.to_owned(),
            line,
        };
        let count = match kind {
            Kind::Integer => &mut self.integers,
            Kind::Real => &mut self.reals,
            Kind::Code => &mut self.codes,
            Kind::Text => &mut self.texts,
        };
        *count = count.saturating_add(1);
        if matches!(kind, Kind::Integer | Kind::Real)
            && let Ok(number) = text.parse()
        {
            self.sum += self.last.0;
            self.last = (number, line);
        }
        if kind == Kind::Integer {
            // An integer is a number under either decimal separator.
            for found in [&mut self.with_comma, &mut self.with_point] {
                found.numbers = found.numbers.saturating_add(1);
            }
            return;
        }
        // Skip ordinary text, which cannot be a localized number.
        if kind != Kind::Text || text.starts_with(|c: char| c.is_ascii_digit() || c == '-') {
            let assumptions = [(b',', &mut self.with_comma), (b'.', &mut self.with_point)];
            for (decimal, found) in assumptions {
                if let Some(number) = localized(text, decimal) {
                    found.numbers = found.numbers.saturating_add(1);
                    let has_fraction = number.contains('.');
                    found.some_have_fractions |= has_fraction;
                    self.some_have_commas |= decimal == b',' && has_fraction;
                    if decimal == b',' && text.contains('.') {
                        self.grouped.get_or_insert_with(example);
                    }
                }
            }
        }
        if kind == Kind::Text {
            self.text.get_or_insert_with(example);
        }
        if matches!(kind, Kind::Code | Kind::Text) {
            self.odd.get_or_insert_with(example);
        }
    }

    /// Whether the column is numeric except for one string in `line`, its first line.
    pub fn begin_with_name(&self, line: u64) -> bool {
        let text = self.text.as_ref().filter(|_| self.texts == 1);
        self.numbers() > 0 && text.is_some_and(|text| text.line == line)
    }

    /// Whether the number in `line`, the last line, is the sum of those above it. Returns `None` if that line has no
    /// number.
    pub fn ends_with_sum(&self, line: u64) -> Option<bool> {
        let (last, last_line) = self.last;
        let difference = (last - self.sum).abs();
        (last_line == line).then_some(last != 0.0 && difference <= self.sum.abs() * 1e-9)
    }

    /// Whether this column indicates that the file uses decimal commas.
    pub fn have_commas(&self) -> bool {
        self.some_have_commas && self.with_comma.numbers == self.all()
    }

    fn numbers(&self) -> u64 {
        self.integers.saturating_add(self.reals)
    }

    fn all(&self) -> u64 {
        let others = self.codes.saturating_add(self.texts);
        self.numbers().saturating_add(others)
    }

    fn localized(&self, decimal: u8) -> Localized {
        match decimal {
            b',' => self.with_comma,
            _ => self.with_point,
        }
    }

    /// Whether all values are numbers, either as written or with this decimal separator.
    pub fn are_numbers(&self, decimal: Option<u8>) -> bool {
        let numbers = match decimal {
            Some(decimal) => self.localized(decimal).numbers,
            None => self.numbers(),
        };
        self.all() > 0 && numbers == self.all()
    }

    /// Returns the declared type for a column of these values.
    pub fn declared_type(&self, decimal: Option<u8>) -> &'static str {
        if !self.are_numbers(decimal) {
            return "TEXT";
        }
        match decimal {
            // An explicit decimal separator means that the user wants a numeric column.
            Some(decimal) if self.localized(decimal).some_have_fractions => "REAL",
            Some(_) => "INTEGER",
            None if self.reals == 0 => "INTEGER",
            None if self.integers == 0 => "REAL",
            // NUMERIC preserves both integers and reals.
            None => "NUMERIC",
        }
    }

    /// Returns the options under which all values would be numbers.
    fn remedies(&self) -> Option<String> {
        let options = [
            (self.with_comma, "--decimal ,"),
            (self.with_point, "--decimal ."),
        ];
        let fitting = options
            .into_iter()
            .filter(|(found, _)| found.numbers == self.all());
        let fitting: Vec<&str> = fitting.map(|(_, option)| option).collect();
        (!fitting.is_empty()).then(|| fitting.join(" or "))
    }

    /// Returns a note if a new column is TEXT although most of its values look like numbers.
    pub fn note_new(&self, name: &str) -> Option<String> {
        let odd = self.odd.as_ref()?;
        if let Some(remedies) = self.remedies() {
            return Some(format!(
                "{name} is a text column to preserve {odd}; to import numbers, use {remedies}"
            ));
        }
        let few = self.numbers() > 1 && self.texts <= (self.numbers() / 10).max(1);
        (few && self.codes == 0).then(|| {
            let shown = odd.shown();
            format!(
                "{name} is a text column because of {odd}; if that marks a missing value, use --null {shown}"
            )
        })
    }

    /// Returns a note if an existing numeric column receives non-numeric values.
    pub fn note_existing(&self, name: &str) -> Option<String> {
        let Some(text) = &self.text else {
            return self.empty.map(|line| {
                format!("{name} is numeric, but the missing value in line {line} is stored as an empty string; to store \
                 NULL, use --null ''")
            });
        };
        let remedy = match self.remedies() {
            Some(remedies) => format!("to import numbers, use {remedies}"),
            None => format!("if that marks a missing value, use --null {}", text.shown()),
        };
        Some(format!(
            "{name} is numeric, but {text} is stored as text; {remedy}"
        ))
    }

    /// Returns a note about ambiguous points in the numbers of a file with decimal commas.
    pub fn doubt(&self, name: &str) -> Option<String> {
        let grouped = self.grouped.as_ref()?;
        (self.with_comma.numbers == self.all()).then(|| {
            format!("{name}: the point in {grouped} is read as a decimal separator; if it separates thousands, use \
             --decimal ,")
        })
    }
}

// Former names, kept for compatibility.
#[doc(hidden)]
pub use self::ColumnStats as Values;

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]
    use super::*;

    fn values(texts: &[&str]) -> ColumnStats {
        let mut values = ColumnStats::default();
        for (line, text) in (2..).zip(texts) {
            values.add(text, line);
        }
        values
    }

    /// A column is numeric only if nothing is lost, and surprising choices get a note.
    #[test]
    fn types_follow_all_values() {
        for (texts, decimal, expected, note) in [
            (["1", "20", "-3"].as_slice(), None, "INTEGER", None),
            (&["1.5", "2.25"], None, "REAL", None),
            (&["1", "2.25"], None, "NUMERIC", None),
            (&["01234", "12345"], None, "TEXT", None),
            (&["+4915", "12"], None, "TEXT", None),
            (&["1e5", "12"], None, "TEXT", None),
            (&["Ana", "Bob"], None, "TEXT", None),
            (&["2024-01-15"], None, "TEXT", None),
            (&[], None, "TEXT", None),
            (
                &["1.10", "2.5"],
                None,
                "TEXT",
                Some("preserve \"1.10\" in line 2; to import numbers, use --decimal ."),
            ),
            (
                &["7", "12,5"],
                None,
                "TEXT",
                Some("preserve \"12,5\" in line 3; to import numbers, use --decimal ,"),
            ),
            (
                &["7", "2,000"],
                None,
                "TEXT",
                Some("--decimal , or --decimal ."),
            ),
            (
                &["1", "2", "n/a"],
                None,
                "TEXT",
                Some(
                    "because of \"n/a\" in line 4; if that marks a missing value, use --null \"n/a\"",
                ),
            ),
            (&["7", "12,5"], Some(b','), "REAL", None),
            (&["1,10", "2,50"], Some(b','), "REAL", None),
            (&["1.10", "2,50"], Some(b','), "TEXT", None),
        ] {
            let values = values(texts);
            assert_eq!(values.declared_type(decimal), expected, "{texts:?}");
            let said = match values.are_numbers(decimal) {
                true => None,
                false => values.note_new("c"),
            };
            match note {
                Some(note) => assert!(said.unwrap().contains(note), "{texts:?}"),
                None => assert_eq!(said, None, "{texts:?}"),
            }
        }
    }

    /// Localized numbers are not silently stored as different numbers or as text in a numeric column.
    #[test]
    fn columns_for_numbers_are_watched() {
        let existing = |texts: &[&str]| values(texts).note_existing("c");
        assert_eq!(existing(&["1", "1.10", "007"]), None);
        let mut with_gap = values(&["1"]);
        with_gap.add_empty(9);
        assert!(
            with_gap
                .note_existing("c")
                .unwrap()
                .ends_with("in line 9 is stored as an empty string; to store NULL, use --null ''")
        );
        assert!(
            existing(&["1", "2,5"]).unwrap().ends_with(
                "\"2,5\" in line 3 is stored as text; to import numbers, use --decimal ,"
            )
        );
        assert!(
            existing(&["1", "-"])
                .unwrap()
                .ends_with("if that marks a missing value, use --null \"-\"")
        );
        assert!(values(&["1,5"]).have_commas() && !values(&["1,5", "x"]).have_commas());
        assert!(
            values(&["10", "2.000"])
                .doubt("c")
                .unwrap()
                .contains("\"2.000\" in line 3")
        );
        assert_eq!(values(&["10", "2.5"]).doubt("c"), None);
    }
}
