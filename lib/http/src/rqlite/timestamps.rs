//! Timestamps: parsed like the Go SQLite driver does, and formatted like Go does, as RFC 3339.

use std::fmt::Write;

use ferrolite_wire::changes::json::date_time;
use jiff::civil::Date;

/// Numbers of greater magnitude are interpreted as milliseconds.
const MAX_SECONDS: i64 = 1_000_000_000_000;
/// Go's zero time, which is returned for a string that is not a timestamp.
pub(crate) const ZERO: &str = "0001-01-01T00:00:00Z";

/// Converts a string in a timestamp column. Returns [`ZERO`] if it cannot be parsed.
pub(crate) fn of_text(text: &str) -> String {
    read(text).unwrap_or_else(|| ZERO.to_owned())
}

/// Parses `YYYY-MM-DD[( |T)HH:MM[:SS[.FRACTION]][±HH:MM]][Z]`.
fn read(text: &str) -> Option<String> {
    let text = text.strip_suffix('Z').unwrap_or(text);
    let (date, time) = text.split_at_checked(10)?;
    let (year, month, day) = (field(date, 0, 4)?, field(date, 5, 2)?, field(date, 8, 2)?);
    let is_date = date.get(4..5) == Some("-") && date.get(7..8) == Some("-");
    if !is_date || Date::new(year, month.try_into().ok()?, day.try_into().ok()?).is_err() {
        return None;
    }
    if time.is_empty() {
        return Some(format!("{date}T00:00:00Z"));
    }
    let time = time.strip_prefix([' ', 'T'])?;
    let (clock, offset) = time.split_at(time.find(['+', '-']).unwrap_or(time.len()));
    let (minutes, seconds) = clock.split_at_checked(5)?;
    let is_clock =
        field(minutes, 0, 2)? < 24 && minutes.get(2..3) == Some(":") && field(minutes, 3, 2)? < 60;
    let (seconds, fraction) = match seconds.strip_prefix(':') {
        // An offset is allowed only after seconds.
        None if seconds.is_empty() && offset.is_empty() => ("00", ""),
        None => return None,
        Some(seconds) => seconds.split_at_checked(2)?,
    };
    let digits = fraction.strip_prefix('.').unwrap_or_default();
    let is_fraction = fraction.is_empty()
        || (!digits.is_empty() && digits.bytes().all(|digit| digit.is_ascii_digit()));
    if !is_clock || field(seconds, 0, 2)? >= 60 || !is_fraction {
        return None;
    }
    let offset = match offset {
        "" | "+00:00" | "-00:00" => "Z",
        offset if offset.len() == 6 && offset.get(3..4) == Some(":") => {
            (field(offset, 1, 2)? <= 24 && field(offset, 4, 2)? < 60).then_some(offset)?
        }
        _ => return None,
    };
    let digits = digits.get(..9).unwrap_or(digits).trim_end_matches('0');
    let point = if digits.is_empty() { "" } else { "." };
    Some(format!("{date}T{minutes}:{seconds}{point}{digits}{offset}"))
}

/// Parses the `length` digits at offset `at`.
fn field(text: &str, at: usize, length: usize) -> Option<i16> {
    let digits = text.get(at..at + length)?;
    let is_number = digits.bytes().all(|digit| digit.is_ascii_digit());
    is_number.then(|| digits.parse().ok())?
}

/// Converts a number in a timestamp column: Unix time in seconds, or in milliseconds beyond [`MAX_SECONDS`].
pub(crate) fn of_number(number: i64) -> String {
    let is_milliseconds = !(-MAX_SECONDS..=MAX_SECONDS).contains(&number);
    if is_milliseconds {
        write(number.div_euclid(1000), number.rem_euclid(1000) * 1_000_000)
    } else {
        write(number, 0)
    }
}

/// Formats a Unix time.
pub(crate) fn write(seconds: i64, nanoseconds: i64) -> String {
    let mut text = date_time(seconds).to_string();
    if nanoseconds > 0 {
        let digits = format!("{nanoseconds:09}");
        // Writing to a `String` cannot fail.
        let _ = write!(text, ".{}", digits.trim_end_matches('0'));
    }
    text.push('Z');
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    /// All formats that SQLite and its drivers store. Trailing zeros of a fraction are removed, and an offset is kept.
    #[test]
    fn texts() {
        for (text, expected) in [
            ("2004-02-14", "2004-02-14T00:00:00Z"),
            ("2004-02-14 07:15", "2004-02-14T07:15:00Z"),
            ("2004-02-14T07:15:09Z", "2004-02-14T07:15:09Z"),
            ("2004-02-14 07:15:00.500", "2004-02-14T07:15:00.5Z"),
            ("2004-02-14 07:15:00.000", "2004-02-14T07:15:00Z"),
            (
                "2024-07-06 19:39:32.016087+00:00",
                "2024-07-06T19:39:32.016087Z",
            ),
            ("2024-07-06 19:39:32+02:00", "2024-07-06T19:39:32+02:00"),
            ("2024-02-29", "2024-02-29T00:00:00Z"),
        ] {
            assert_eq!(of_text(text), expected);
        }
    }

    /// Any invalid string becomes Go's zero time.
    #[test]
    fn texts_that_are_no_times() {
        for text in [
            "",
            "now",
            "2023-02-29",
            "2023-13-01",
            "2023-01-01x",
            "2023-01-01 24:00",
            "2023-01-01 1:00",
            "2023-01-01 10:00:60",
            "2023-01-01 10:00:00.",
            "2023-01-01 10:00+02:00",
            "ääääääääää",
            "2023-01-0ä",
            "2023-01-01 10:00:00.1x",
            "2023-01-01 10:00:0ä",
            "2023-01-01 10:00:00+2",
        ] {
            assert_eq!(of_text(text), ZERO, "{text}");
        }
    }

    /// Numbers are seconds, and very large ones are milliseconds.
    #[test]
    fn numbers() {
        for (number, expected) in [
            (0, "1970-01-01T00:00:00Z"),
            (-1, "1969-12-31T23:59:59Z"),
            (951_782_400, "2000-02-29T00:00:00Z"),
            (1_076_742_909, "2004-02-14T07:15:09Z"),
            (1_076_742_909_250, "2004-02-14T07:15:09.25Z"),
            (-62_135_596_800, ZERO),
            (253_402_300_800, "10000-01-01T00:00:00Z"),
            (MAX_SECONDS, "33658-09-27T01:46:40Z"),
            (i64::MAX, "292278994-08-17T07:12:55.807Z"),
            (i64::MIN, "-292275055-05-16T16:47:04.192Z"),
        ] {
            assert_eq!(of_number(number), expected);
        }
    }
}
