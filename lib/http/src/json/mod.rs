//! JSON: an incremental writer for responses that may be larger than memory, and the [`Reader`] for requests.

mod long;
mod reader;

use std::fmt::Write;

use base64::Engine;
use base64::engine::GeneralPurpose;
use ferrolite_sql_text::literal;

pub(crate) use self::long::Long;
pub(crate) use self::reader::{Error, Quoted, Reader, Token, real};
use crate::refusal::Refusal;

/// Parsing more than this would delay the other tasks of a thread, such as Raft's heartbeats.
const INLINE_BYTES: usize = 1 << 20;

/// Runs `parse`, which reads `bytes` bytes. A large input is parsed on a blocking thread.
pub(crate) async fn parse_aside<T: Send + 'static>(
    bytes: usize,
    parse: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Refusal> {
    if bytes <= INLINE_BYTES {
        return Ok(parse());
    }
    tokio::task::spawn_blocking(parse)
        .await
        .map_err(|error| Refusal::internal(format!("cannot parse the request: {error}")))
}

/// Writes a quoted and escaped string.
pub(crate) fn text(out: &mut String, text: &str) {
    out.push('"');
    escape(out, text);
    out.push('"');
}

fn escape(out: &mut String, text: &str) {
    let mut rest = text;
    while let Some(at) = rest
        .bytes()
        .position(|it| matches!(it, ..b' ' | b'"' | b'\\'))
    {
        let (plain, special) = rest.split_at(at);
        out.push_str(plain);
        let mut special = special.chars();
        match special.next() {
            Some('\n') => out.push_str("\\n"),
            Some('\r') => out.push_str("\\r"),
            Some('\t') => out.push_str("\\t"),
            Some('"') => out.push_str("\\\""),
            Some('\\') => out.push_str("\\\\"),
            Some(control) => number(out, format_args!("\\u{:04x}", u32::from(control))),
            None => {}
        }
        rest = special.as_str();
    }
    out.push_str(rest);
}

/// Writes a value without quoting or escaping it.
pub(crate) fn number(out: &mut String, number: impl std::fmt::Display) {
    // Writing to a `String` cannot fail.
    let _ = write!(out, "{number}");
}

/// A number that overflows a double, which is how SQLite writes infinity in JSON.
pub(crate) const INFINITY: &str = "9.0e+999";

/// Writes a float in the shortest form that round-trips, as Go and JavaScript do. A whole number looks like an integer only if
/// that integer is the same number.
pub(crate) fn float(out: &mut String, float: f64) {
    const EXACT_INTEGERS: f64 = (1_u64 << f64::MANTISSA_DIGITS) as f64;
    let size = float.abs();
    if float.is_nan() {
        out.push_str("null");
    } else if float.is_infinite() {
        out.extend((float < 0.0).then_some('-'));
        out.push_str(INFINITY);
    } else if size == 0.0 && float.is_sign_negative() {
        out.push_str("-0.0");
    } else if size != 0.0 && size < 1e-6 {
        number(out, format_args!("{float:e}"));
    } else if size > EXACT_INTEGERS {
        let digits = format!("{float:e}");
        out.push_str(&digits.replace('e', "e+"));
    } else if !literal::push_short_real(out, float) {
        number(out, float);
    } else if out.ends_with(".0") {
        out.truncate(out.len() - 2);
    }
}

/// Writes bytes as Base64 in quotes.
pub(crate) fn base64(out: &mut String, alphabet: &GeneralPurpose, bytes: &[u8]) {
    out.push('"');
    alphabet.encode_string(bytes, out);
    out.push('"');
}

/// Adds a field to the object that is being written.
pub(crate) fn field(out: &mut String, name: &str) {
    if !out.ends_with('{') {
        out.push(',');
    }
    text(out, name);
    out.push(':');
}

/// Writes `items` with commas between them.
pub(crate) fn list<T>(
    out: &mut String,
    items: impl IntoIterator<Item = T>,
    mut item: impl FnMut(&mut String, T),
) {
    for (nth, next) in items.into_iter().enumerate() {
        if nth > 0 {
            out.push(',');
        }
        item(out, next);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used)]
    use super::*;

    /// Any string survives a round trip through a JSON parser.
    #[test]
    fn texts_come_back() {
        for sample in [
            "",
            "a\"b\\c",
            "\n\r\t\u{0}\u{1f}\u{7f}",
            "ünï ✓ </script>",
            "\\",
        ] {
            let mut out = String::new();
            text(&mut out, sample);
            assert_eq!(serde_json::from_str::<String>(&out).unwrap(), sample);
        }
    }

    /// Floats are formatted as rqlite clients expect: 1.0 as 1, and exponents as in Go.
    #[test]
    fn floats_as_go_writes_them() {
        let written = |value: f64| {
            let mut out = String::new();
            float(&mut out, value);
            out
        };
        for (value, expected) in [
            (1.0, "1"),
            (-0.5, "-0.5"),
            (0.0, "0"),
            (-0.0, "-0.0"),
            (1e15, "1000000000000000"),
            (2f64.powi(60), "1.152921504606847e+18"),
            (1e21, "1e+21"),
            (1.5e-7, "1.5e-7"),
            (0.000_001, "0.000001"),
            (f64::NEG_INFINITY, "-9.0e+999"),
        ] {
            assert_eq!(written(value), expected);
        }
        assert_eq!(written(f64::MAX).parse::<f64>().unwrap(), f64::MAX);
    }
}
