//! The correctly rounded value of a string with an extreme exponent.

use std::ops::Range;

use ferrolite_sql_bytecode::affinity::is_space;
use limbo_core::Value;

/// Between these magnitudes the engine parses a decimal as exactly as SQLite does.
pub const MODERATE: Range<f64> = 1e-80..1e110;

/// How much of a string must be a number for it to be converted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Extent {
    /// All of it, as for an affinity.
    Whole,
    /// Its beginning, as for arithmetic and CAST. A blob counts as a string.
    Prefix,
}

impl Extent {
    /// Returns the number if a value is an [extreme] string, and otherwise the value.
    pub fn convert(self, value: &Value) -> Value {
        let real = match value {
            Value::Text(text) => extreme(text.as_str().as_bytes(), self),
            Value::Blob(blob) if self == Self::Prefix => extreme(blob, self),
            _ => None,
        };
        real.map_or_else(|| value.clone(), Value::from_f64)
    }
}

/// Returns the value of a string if it is a number other than zero, and not [moderate](MODERATE).
pub fn extreme(text: &[u8], extent: Extent) -> Option<f64> {
    let text = text.get(text.iter().position(|it| !is_space(*it))?..)?;
    let (number, rest) = text.split_at_checked(number_length(text))?;
    if extent == Extent::Whole && !rest.iter().all(|it| is_space(*it)) {
        return None;
    }
    let real: f64 = str::from_utf8(number).ok()?.parse().ok()?;
    (real != 0.0 && !MODERATE.contains(&real.abs())).then_some(real)
}

/// Returns the length of the decimal at the start of a string.
fn number_length(text: &[u8]) -> usize {
    let skip =
        |at: usize, set: &[u8]| at + usize::from(text.get(at).is_some_and(|it| set.contains(it)));
    let digits = |at: usize| {
        at + text
            .iter()
            .skip(at)
            .take_while(|it| it.is_ascii_digit())
            .count()
    };
    let mantissa = digits(skip(digits(skip(0, b"+-")), b"."));
    let letter = skip(mantissa, b"eE");
    let sign = skip(letter, b"+-");
    match digits(sign) {
        end if letter > mantissa && end > sign => end,
        _ => mantissa,
    }
}
