//! A parser for durations in Go's notation, such as `1h30m`, which rqlite's parameters and settings files use.
//!
//! `jiff`'s format is no substitute: it rejects `.5s`, `30m1h` and a fraction in any unit but the last.
//!
//! ```
//! use ferrolite_time::{Units, parse_nanos};
//!
//! assert_eq!(parse_nanos("1m.5s", Units::UpToHours), Some(60_500_000_000));
//! assert_eq!(parse_nanos("1d", Units::UpToHours), None);
//! ```

const SECOND: u128 = 1_000_000_000;

/// The units that a duration may use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Units {
    /// Go's units: `ns`, `us` or `µs`, `ms`, `s`, `m` and `h`.
    UpToHours,
    /// Go's units, `d` for 24 hours, and `w` for seven days.
    UpToWeeks,
}

impl Units {
    fn nanos(self, unit: &str) -> Option<u128> {
        Some(match (unit, self) {
            ("ns", _) => 1,
            // The micro sign and the Greek letter mu.
            ("us" | "\u{b5}s" | "\u{3bc}s", _) => 1_000,
            ("ms", _) => 1_000_000,
            ("s", _) => SECOND,
            ("m", _) => 60 * SECOND,
            ("h", _) => 3_600 * SECOND,
            ("d", Self::UpToWeeks) => 86_400 * SECOND,
            ("w", Self::UpToWeeks) => 604_800 * SECOND,
            _ => return None,
        })
    }
}

/// Parses one or more unsigned decimal numbers, each followed by a unit, and returns their sum in nanoseconds.
///
/// Each term is rounded down, and the sum saturates. The caller handles a sign and checks the range. Returns `None` if
/// the string is malformed.
#[must_use]
pub fn parse_nanos(text: &str, units: Units) -> Option<u128> {
    let is_numeric = |c: char| c == '.' || c.is_ascii_digit();
    let (mut sum, mut rest) = (0_u128, text);
    loop {
        let (number, tail) = rest.split_at(rest.find(|c| !is_numeric(c))?);
        let (unit, tail) = tail.split_at(tail.find(is_numeric).unwrap_or(tail.len()));
        sum = sum.saturating_add(multiply(number, units.nanos(unit)?)?);
        if tail.is_empty() {
            return Some(sum);
        }
        rest = tail;
    }
}

/// Multiplies a decimal number by `unit` exactly, and rounds down.
fn multiply(number: &str, unit: u128) -> Option<u128> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    if whole.is_empty() && fraction.is_empty() {
        return None;
    }
    let scaled = |digit: char| Some(u128::from(digit.to_digit(10)?) * unit);
    let whole = whole.chars().try_fold(0_u128, |sum, digit| {
        Some(sum.saturating_mul(10).saturating_add(scaled(digit)?))
    })?;
    let mut digits = fraction.chars().rev();
    let fraction = digits.try_fold(0, |sum, digit| Some((sum + scaled(digit)?) / 10))?;
    Some(whole.saturating_add(fraction))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Terms may repeat, come in any order, and have any number of digits.
    #[test]
    fn valid_durations() {
        for (text, nanos) in [
            ("0s", 0),
            ("1ns1us1\u{b5}s1\u{3bc}s1ms", 1_003_001),
            ("30m1h", 5_400 * SECOND),
            ("1.5h.5s1.s", 5_401 * SECOND + SECOND / 2),
            ("1.9ns", 1),
            (&format!("0.{}s", "9".repeat(60)), SECOND - 1),
            (&format!("{}1s", "0".repeat(60)), SECOND),
            (&format!("{}.5h1s", "9".repeat(60)), u128::MAX),
        ] {
            for units in [Units::UpToHours, Units::UpToWeeks] {
                assert_eq!(parse_nanos(text, units), Some(nanos), "{text}");
            }
        }
    }

    #[test]
    fn days_and_weeks_are_optional() {
        for (text, days) in [("2d", 2), ("1w", 7)] {
            let nanos = days * 86_400 * SECOND;
            assert_eq!(parse_nanos(text, Units::UpToWeeks), Some(nanos));
            assert_eq!(parse_nanos(text, Units::UpToHours), None);
        }
    }

    #[test]
    fn malformed_durations() {
        for text in [
            "", "0", "s", ".s", "1.2.3s", "1s5", "1e9h", "5 s", "1S", "1y", "+1s", "-1s",
        ] {
            assert_eq!(parse_nanos(text, Units::UpToWeeks), None, "{text}");
        }
    }
}
