//! SQL literals and quoted identifiers that read back as exactly the original value.
//!
//! Text, blobs, integers and names are simple. Doubles are not: SQLite parses a decimal in extended precision and
//! rounds twice, so a decimal close to the midpoint between two doubles may become the wrong one, depending on the
//! version. With 3.40 this affects one in a few thousand doubles in their shortest representation. Eighteen digits stay
//! far from the midpoint and are always parsed exactly, except for magnitudes below 1e-280. A double is therefore
//! written in the first of these forms that applies:
//!
//! 1. the shortest representation, if the magnitude is moderate and the decimal is well away from the midpoint, as it
//!    is for 19 values in 20: `19.99`;
//! 2. 18 digits: `3.00000000000000044e-01`;
//! 3. for tiny values, a larger double divided twice by 2²⁰⁰; every step of that is exact.

use std::fmt::Write as _;

/// Below this magnitude SQLite does not parse decimals exactly, whatever the number of digits.
const TINY: f64 = 1e-280;

/// Between these magnitudes every version of SQLite parses a decimal to within a hundredth of a unit in the last place.
const EVERYDAY: std::ops::Range<f64> = 1e-20..1e20;

/// Between these magnitudes Ferrolite's engine parses 18 digits exactly.
const EXACT_IN_ENGINE: std::ops::Range<f64> = 1e-80..1e110;

/// 2²⁰⁰ in a form that SQLite parses exactly.
const TWO_TO_200: &str = "1.60693804425899028e+60";

/// Returns a string literal: `'it''s'`.
pub fn text(value: &str) -> String {
    quoted(value, '\'')
}

/// Encloses a string in quotes, and doubles those within it.
fn quoted(value: &str, quote: char) -> String {
    let mut quoted = String::with_capacity(value.len() + value.len() / 4 + 2);
    let mut start = 0;
    quoted.push(quote);
    for (at, byte) in value.bytes().enumerate() {
        if char::from(byte) == quote {
            // The quote ends this piece and begins the next.
            quoted.push_str(value.get(start..=at).unwrap_or_default());
            start = at;
        }
    }
    quoted.push_str(value.get(start..).unwrap_or_default());
    quoted.push(quote);
    quoted
}

/// Returns an expression that evaluates to `value` when sqlite3 reads it from a script. A [plain literal](text) does
/// not always do so.
///
/// sqlite3 treats a NUL as the end of the line and loses the closing quote, so that the following lines would be read
/// as SQL. It also drops a carriage return at the end of a line. Both characters are therefore written as a
/// placeholder that the expression replaces.
pub fn text_in_script(value: &str) -> String {
    let mut escapes = [('\0', "\\0"), ('\r', "\\r")].into_iter();
    let Some((special, escape)) = escapes.find(|(it, _)| value.contains(*it)) else {
        return text(value);
    };
    let mut stand_in = escape.to_owned();
    while value.contains(&stand_in) {
        stand_in.push('_');
    }
    let masked = text_in_script(&value.replace(special, &stand_in));
    format!(
        "replace({masked},'{stand_in}',char({}))",
        u32::from(special)
    )
}

/// Returns a name as a double-quoted identifier: `"order"`.
pub fn identifier(name: &str) -> String {
    quoted(name, '"')
}

/// Returns a blob literal: `X'00FF'`.
pub fn blob(value: &[u8]) -> String {
    let mut literal = String::with_capacity(value.len().saturating_mul(2).saturating_add(3));
    literal.push_str("X'");
    push_hex(&mut literal, value);
    literal.push('\'');
    literal
}

/// Appends two upper-case hexadecimal digits per byte.
pub fn push_hex(text: &mut String, bytes: &[u8]) {
    for byte in bytes {
        for nibble in [byte >> 4, byte & 15] {
            text.push(char::from(
                nibble + if nibble < 10 { b'0' } else { b'A' - 10 },
            ));
        }
    }
}

/// Returns an expression that evaluates to exactly this double; see the [module documentation](self). An infinity is
/// written as a number that overflows, as in SQLite's own dumps. NaN, which SQLite does not store, is written as
/// `NULL`.
pub fn real(value: f64) -> String {
    if value.is_nan() {
        return "NULL".to_owned();
    }
    if value.is_infinite() {
        return if value > 0.0 { "9.0e+999" } else { "-9.0e+999" }.to_owned();
    }
    if value == 0.0 || value.abs() >= TINY {
        return if value == 0.0 || is_off_the_middle(value) {
            format_real(value)
        } else {
            scientific(&format!("{value:.17e}"))
        };
    }
    let scale = 2f64.powi(200);
    let scaled = real(value * scale * scale);
    format!("({scaled}/{TWO_TO_200}/{TWO_TO_200})")
}

/// Like [`real`], but also exact where Ferrolite can miss the last bit of a decimal with an extreme exponent: in earlier
/// releases, and in indexes. Such a value is written as a moderate one, multiplied or divided by powers of two.
pub fn real_in_script(value: f64) -> String {
    let scale = 2f64.powi(200);
    let (mut scaled, mut factors) = (value, String::new());
    while scaled.is_finite() && scaled != 0.0 && !EXACT_IN_ENGINE.contains(&scaled.abs()) {
        let is_large = scaled.abs() > 1.0;
        scaled = if is_large {
            scaled / scale
        } else {
            scaled * scale
        };
        factors.push(if is_large { '*' } else { '/' });
        factors.push_str(TWO_TO_200);
    }
    match factors.is_empty() {
        true => real(value),
        false => format!("({}{factors})", real(scaled)),
    }
}

/// Returns whether the shortest decimal of this double is at least a fortieth of a unit in the last place away from the
/// midpoint to the next double, so that a slightly inexact parser still yields this double.
fn is_off_the_middle(value: f64) -> bool {
    let magnitude = value.abs();
    if !EVERYDAY.contains(&magnitude) {
        return false;
    }
    let half_ulp = (magnitude.next_up() - magnitude) / 2.0;
    // Most stored numbers have few decimals. A fused multiplication gives their distance without formatting them.
    let millionths = (magnitude * 1e6).round();
    if magnitude < 1e9 && millionths / 1e6 == magnitude {
        return magnitude.mul_add(1e6, -millionths).abs() < half_ulp * 1e6 * 0.95;
    }
    let shortest = eighteen_digits(&format!("{magnitude:e}"));
    let precise = eighteen_digits(&format!("{magnitude:.17e}"));
    let (Some((shortest, exponent)), Some((precise, same_exponent))) = (shortest, precise) else {
        return false;
    };
    // Distances are in units of the eighteenth digit; eighteen digits fit in 63 bits.
    let unit = 10f64.powi(exponent.saturating_sub(17));
    let half_ulp_units = half_ulp / unit;
    let distance_units = shortest.abs_diff(precise) as f64;
    exponent == same_exponent && distance_units < half_ulp_units * 0.95
}

/// Returns the digits of a decimal in Rust's scientific notation, padded to 18, and its exponent.
fn eighteen_digits(rust: &str) -> Option<(u64, i32)> {
    let (mantissa, exponent) = rust.split_once('e')?;
    let digits = mantissa.replace('.', "");
    let number = format!("{digits:0<18}").parse().ok()?;
    Some((number, exponent.parse().ok()?))
}

/// Appends an integer, several times faster than `write!`.
pub fn push_integer(text: &mut String, value: i64) {
    if value < 0 {
        text.push('-');
    }
    push_digits(text, value.unsigned_abs(), 1);
}

/// Appends a number with zeros before it, so that it has at least `width` digits.
fn push_digits(text: &mut String, mut number: u64, width: usize) {
    let (mut digits, mut count) = ([b'0'; 20], 0);
    for digit in &mut digits {
        (*digit, number, count) = (b'0' + (number % 10) as u8, number / 10, count + 1);
        if number == 0 {
            break;
        }
    }
    let used = digits.get(..count.max(width)).unwrap_or_default();
    text.extend(used.iter().rev().map(|digit| char::from(digit & 0x7f)));
}

/// Appends a double as [`format_real`] does, if it has at most nine digits before the point and six after it. Most stored
/// numbers do, and need no search for their shortest representation. Returns whether it has appended the number.
pub fn push_short_real(text: &mut String, value: f64) -> bool {
    let (magnitude, millionths) = (value.abs(), (value.abs() * 1e6).round());
    if !(1e-4..1e9).contains(&magnitude) || millionths / 1e6 != magnitude {
        return false;
    }
    #[allow(
        clippy::cast_possible_truncation,
        reason = "it is a whole number of 15 digits"
    )]
    let millionths = (millionths as i64).unsigned_abs();
    let (mut fraction, mut places) = (millionths % 1_000_000, 6);
    while places > 1 && fraction.is_multiple_of(10) {
        (fraction, places) = (fraction / 10, places - 1);
    }
    if value < 0.0 {
        text.push('-');
    }
    push_digits(text, millionths / 1_000_000, 1);
    text.push('.');
    push_digits(text, fraction, places);
    true
}

/// Formats a double for display: the shortest representation, in SQLite's style (`1.0`, `0.0001`, `1.0e+16`, `Inf`).
pub fn format_real(value: f64) -> String {
    let mut short = String::with_capacity(24);
    if push_short_real(&mut short, value) {
        return short;
    }
    if value.is_nan() {
        return "NaN".to_owned();
    }
    if value.is_infinite() {
        return if value > 0.0 { "Inf" } else { "-Inf" }.to_owned();
    }
    let magnitude = value.abs();
    if magnitude != 0.0 && !(1e-4..1e15).contains(&magnitude) {
        return scientific(&format!("{value:e}"));
    }
    let mut text = format!("{value}");
    if !text.contains('.') {
        text.push_str(".0");
    }
    text
}

/// Turns Rust's `1e16` into SQLite's `1.0e+16`.
fn scientific(rust: &str) -> String {
    let Some((mantissa, exponent)) = rust.split_once('e') else {
        return rust.to_owned();
    };
    let mut text = mantissa.to_owned();
    if !text.contains('.') {
        text.push_str(".0");
    }
    let (sign, digits) = match exponent.strip_prefix('-') {
        Some(digits) => ('-', digits),
        None => ('+', exponent),
    };
    // Writing to a String cannot fail.
    let _ = write!(text, "e{sign}{digits:0>2}");
    text
}

/// Decodes pairs of hexadecimal digits. Returns `None` for any other text.
#[must_use]
pub fn decode_hex(digits: &str) -> Option<Vec<u8>> {
    let mut bytes = Vec::with_capacity(digits.len() / 2);
    for pair in digits.as_bytes().chunks(2) {
        let digit = |at: usize| char::from(*pair.get(at)?).to_digit(16);
        bytes.push(u8::try_from(digit(0)? << 4 | digit(1)?).ok()?);
    }
    Some(bytes)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]
    use super::*;
    use proptest::prelude::*;

    /// Numbers are displayed as by sqlite3, with which users compare them.
    #[test]
    fn doubles_look_like_sqlites() {
        for (value, shown) in [
            (0.0, "0.0"),
            (1.0, "1.0"),
            (-2.5, "-2.5"),
            (0.1, "0.1"),
            (1e-4, "0.0001"),
            (1e-5, "1.0e-05"),
            (123_456_789_012_345.0, "123456789012345.0"),
            (1e15, "1.0e+15"),
            (6.02e23, "6.02e+23"),
            (f64::INFINITY, "Inf"),
        ] {
            assert_eq!(format_real(value), shown);
        }
    }

    /// Characters that would end a literal are escaped.
    #[test]
    fn quotes_are_doubled() {
        assert_eq!(text("it's; '"), "'it''s; '''");
        assert_eq!(identifier("a\"b"), "\"a\"\"b\"");
        assert_eq!(blob(&[0, 0xab, 255]), "X'00ABFF'");
        assert_eq!(real(f64::NEG_INFINITY), "-9.0e+999");
        assert_eq!(real(f64::NAN), "NULL");
        assert_eq!(real(19.99), "19.99");
        assert_eq!(real(-1234.5e10), "-12345000000000.0");
        assert_eq!(real(2.162_235e-13), "2.16223499999999987e-13");
    }

    /// Evaluates the output of `real` with an exact decimal parser.
    fn evaluate(expression: &str) -> f64 {
        let bare = expression.trim_start_matches('(').trim_end_matches(')');
        let mut factors = bare.split('/').map(|factor| factor.parse::<f64>().unwrap());
        let first = factors.next().unwrap();
        factors.fold(first, |value, divisor| value / divisor)
    }

    proptest! {
        /// Every finite double survives a dump, down to the smallest subnormal.
        #[test]
        fn doubles_round_trip(bits in any::<u64>(), tiny in 0u64..0x0600_0000_0000_0000) {
            for value in [f64::from_bits(bits), f64::from_bits(tiny), f64::from_bits(bits & 0xff)] {
                if value.is_finite() {
                    prop_assert_eq!(evaluate(&real(value)).to_bits(), value.to_bits(), "{}", real(value));
                    prop_assert_eq!(format_real(value).parse::<f64>().unwrap().to_bits(), value.to_bits());
                }
            }
        }
    }
}
