//! Random parameters and literals for each column type.

use crate::grammar::builder::StatementBuilder;
use crate::grammar::production::Production;
use crate::grammar::statement::Value;

/// Larger values do not fit on a page and need overflow pages.
const PAGE_BYTES: usize = 4096;
/// The maximum size of a text or blob value.
const LARGEST_BYTES: usize = 20 * 1024;
/// Sizes near the largest payload that a table or index leaf cell holds without overflow pages. Values around these
/// boundaries are the most useful ones to test.
const EDGES: [usize; 4] = [489, 1002, 4061, 4096];
/// The number of keys for which clients contend.
const CONTENDED_KEYS: i64 = 48;
/// The total number of keys.
const KEYS: i64 = 1_000_000;

const TEXTS: [&str; 8] = ["", "a", "abc", "ABC", "it's", "été", "b%_c", "line\nbreak"];
const LITERALS: [&str; 12] = [
    "0", "1", "-1", "7", "0.5", "1e3", "NULL", "''", "'abc'", "'it''s'", "x''", "x'00ff'",
];

impl StatementBuilder {
    /// Chooses the length of a text or blob value.
    fn length(&mut self) -> usize {
        if self.rng.u32(0..1000) < self.profile.big_values_per_mille {
            return match self.rng.u8(0..4) {
                0 => {
                    let edge = self.one(&EDGES).unwrap_or(PAGE_BYTES);
                    (edge + self.rng.usize(0..=40)).saturating_sub(20)
                }
                1 => self.rng.usize(0..PAGE_BYTES),
                _ => self.rng.usize(PAGE_BYTES..=LARGEST_BYTES),
            };
        }
        match self.rng.u8(0..10) {
            0 => 0,
            1..=7 => self.rng.usize(1..=24),
            _ => self.rng.usize(24..=300),
        }
    }

    fn text(&mut self) -> String {
        if self.percent(50) {
            let number = self.rng.u32(0..200);
            let word = self.one(&TEXTS).unwrap_or_default();
            return match self.percent(50) {
                true => word.to_owned(),
                false => format!("{word}{number}"),
            };
        }
        let length = self.length();
        (0..length).map(|_| self.rng.lowercase()).collect()
    }

    fn blob(&mut self) -> Vec<u8> {
        let mut bytes = vec![0; self.length()];
        // Some blobs are compressible, and some are not.
        match self.percent(50) {
            true => self.rng.fill(&mut bytes),
            false => bytes.fill(self.rng.u8(..)),
        }
        bytes
    }

    /// Chooses a key, which may be a contended one.
    pub(crate) fn key(&mut self) -> i64 {
        match self.percent(40) {
            true => self.rng.i64(0..CONTENDED_KEYS),
            false => self.rng.i64(CONTENDED_KEYS..KEYS),
        }
    }

    fn real(&mut self) -> f64 {
        match self.rng.u8(0..8) {
            0 => 0.0,
            1 => 1e300,
            2 => -1e-300,
            _ => f64::from(self.rng.i32(-100_000..100_000)) / 8.0,
        }
    }

    /// Chooses a parameter that usually has the column's type.
    pub(crate) fn value(&mut self, column: u8) -> Value {
        match self.any_value(column) {
            // Values in the text column must be valid UTF-8.
            Value::Blob(mut bytes) if column == 2 => {
                bytes.iter_mut().for_each(|byte| *byte &= 0x7f);
                Value::Blob(bytes)
            }
            value => value,
        }
    }

    fn any_value(&mut self, column: u8) -> Value {
        let suits = if self.percent(4) {
            self.rng.u8(1..6)
        } else {
            column
        };
        if column > 1 && self.percent(6) {
            return Value::Null;
        }
        match suits {
            0 => Value::Integer(self.key()),
            1 => Value::Integer(match self.rng.u8(0..40) {
                0 => i64::MAX,
                1 => i64::MIN,
                2 => self.rng.i64(..),
                _ => self.rng.i64(0..CONTENDED_KEYS),
            }),
            2 => Value::Text(self.text()),
            3 => Value::Real(self.real()),
            4 => Value::Blob(self.blob()),
            _ => match self.rng.u8(0..5) {
                0 => Value::Null,
                1 => Value::Integer(self.rng.i64(-10..10)),
                2 => Value::Real(self.real()),
                3 => Value::Text(self.text()),
                _ => Value::Blob(self.blob()),
            },
        }
    }

    /// Appends a value for a column, usually as a parameter.
    pub(crate) fn push_value(&mut self, column: u8) {
        match self.rng.u8(0..40) {
            0 if column == 1 && !self.in_schema => {
                self.note(Production::Random);
                self.push("random()");
            }
            0 | 1 if column == 4 && !self.in_schema => {
                self.note(Production::Random);
                let bytes = self.length();
                self.push(format_args!("randomblob({bytes})"));
            }
            2 | 3 if column == 4 => {
                self.note(Production::Zeroblob);
                let bytes = self.length();
                self.push(format_args!("zeroblob({bytes})"));
            }
            4 => self.push_literal(column),
            _ => {
                let value = self.value(column);
                let bytes = match &value {
                    Value::Text(text) => text.len(),
                    Value::Blob(bytes) => bytes.len(),
                    _ => 0,
                };
                if self.in_schema {
                    self.push_literal(column);
                } else {
                    if bytes > PAGE_BYTES {
                        self.note(Production::BigValue);
                    }
                    self.bind(value);
                }
            }
        }
    }

    /// Appends a literal for a column.
    pub(crate) fn push_literal(&mut self, column: u8) {
        match column {
            0 => {
                let key = self.key();
                self.push(key);
            }
            1 => {
                let number = self.rng.i64(-5..CONTENDED_KEYS);
                self.push(number);
            }
            2 => self.push_one(&["'abc'", "'it''s'", "''", "'zz'"]),
            3 => self.push_one(&["0.5", "-1.25", "1e10", "3"]),
            4 => self.push_one(&["x''", "x'00'", "x'c0ffee'"]),
            _ => self.push_one(&LITERALS),
        }
    }
}
