//! Statistics of the numeric strings in a column, which distinguish numbers from codes.

use std::fmt;

use super::numbers::{Class, Number};
use super::types::ColumnType;
use crate::render::cell;

/// The width to which an example value is truncated in a message.
const SHOWN_WIDTH: usize = 40;
/// The minimum number of digits of a phone number.
const PHONE_DIGITS: usize = 7;

/// The number of values of some class, and the first of them for messages.
#[derive(Debug, Clone, Default)]
pub(super) struct Seen {
    pub count: u64,
    pub line: u64,
    pub text: String,
}

impl Seen {
    pub fn add(&mut self, text: &str, line: u64) {
        if self.count == 0 {
            (self.text, self.line) = (cell::truncate(text.into(), SHOWN_WIDTH).into(), line);
        }
        self.count += 1;
    }

    pub fn any(&self) -> Option<&Self> {
        (self.count > 0).then_some(self)
    }
}

impl fmt::Display for Seen {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} in line {}", self.text, self.line)
    }
}

/// The values that are numeric under one decimal separator.
#[derive(Debug, Clone, Default)]
pub(super) struct Tally {
    pub count: u64,
    pub integers: u64,
    pub reals: u64,
    pub imprecise: Seen,
    /// Fractions with trailing zeros.
    pub padded: Seen,
    leading_zero: Seen,
    doubtful: Seen,
    plus: Seen,
    has_long_plus: bool,
    has_negatives: bool,
    /// Bit N is set if a fraction has N digits.
    fraction_lengths: u8,
    /// Whether a value cannot be a version or section number.
    pub has_measurements: bool,
}

impl Tally {
    pub fn add(&mut self, number: &Number<'_>, text: &str, line: u64) {
        self.count += 1;
        self.has_negatives |= number.value < 0.0;
        match number.class {
            Class::Integer => self.integers += 1,
            Class::Plus => {
                self.integers += 1;
                self.plus.add(text, line);
                self.has_long_plus |= number.whole.len() >= PHONE_DIGITS;
            }
            Class::Real => {
                self.reals += 1;
                if number.is_padded() {
                    self.padded.add(text, line);
                }
                self.fraction_lengths |= 1 << number.fraction.len().min(7);
                self.has_measurements |= number.has_exponent
                    || !(1..=4).contains(&number.whole.len())
                    || matches!(number.fraction, [b'0', _, ..] | [_, _, _, _, ..]);
            }
            Class::Doubtful => self.doubtful.add(text, line),
            Class::Imprecise => self.imprecise.add(text, line),
            Class::LeadingZero => self.leading_zero.add(text, line),
        }
    }

    /// Returns a value that must stay text. If the user has asked for numbers, only unmistakable codes count.
    pub fn code(&self, wants_numbers: bool) -> Option<&Seen> {
        let is_signed =
            self.has_negatives || self.reals > 0 || (wants_numbers && !self.has_long_plus);
        let certain = self
            .leading_zero
            .any()
            .or(self.plus.any().filter(|_| !is_signed));
        if wants_numbers {
            return certain;
        }
        // Prices are padded to one length, but versions such as 1.9 and 1.10 are not.
        let are_versions =
            self.fraction_lengths.count_ones() > 1 && !self.has_measurements && !self.has_negatives;
        certain
            .or(self.imprecise.any())
            .or(self.doubtful.any().filter(|_| self.reals == 0))
            .or(self.padded.any().filter(|_| are_versions))
    }

    pub fn column_type(&self) -> ColumnType {
        match self.integers {
            0 => ColumnType::Real,
            integers if integers == self.count => ColumnType::Integer,
            // NUMERIC preserves both integers and reals.
            _ => ColumnType::Numeric,
        }
    }
}
