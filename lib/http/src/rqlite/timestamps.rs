//! Timestamps: parsed like the Go SQLite driver does, and formatted like Go does, as RFC 3339.

use std::fmt::Write;

use ferrolite_wire::Value;
use ferrolite_wire::changes::json::date_time;
use jiff::civil::Date;

/// The Unix times of the years 1 to 9999.
const SECONDS: std::ops::Range<i64> = -62_135_596_800..253_402_300_800;

/// Converts a value of a timestamp column, if RFC 3339 has its exact time. An integer is Unix time in seconds.
pub(crate) fn of_value(value: &Value) -> Option<String> {
    match value {
        Value::Integer(seconds) if SECONDS.contains(seconds) => Some(write(*seconds, 0)),
        Value::Text(text) => read(text),
        _ => None,
    }
}

/// Parses `YYYY-MM-DD[( |T)HH:MM[:SS[.FRACTION][±HH:MM]]][Z]`, with at most one of the zones.
fn read(text: &str) -> Option<String> {
    let (text, is_utc) = text
        .strip_suffix('Z')
        .map_or((text, false), |it| (it, true));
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
        "" => "Z",
        _ if is_utc => return None,
        "+00:00" | "-00:00" => "Z",
        offset if offset.len() == 6 && offset.get(3..4) == Some(":") => {
            (field(offset, 1, 2)? <= 24 && field(offset, 4, 2)? < 60).then_some(offset)?
        }
        _ => return None,
    };
    // Clients keep nanoseconds at most.
    let digits = Some(digits.trim_end_matches('0')).filter(|it| it.len() <= 9)?;
    let point = if digits.is_empty() { "" } else { "." };
    Some(format!("{date}T{minutes}:{seconds}{point}{digits}{offset}"))
}

/// Parses the `length` digits at offset `at`.
fn field(text: &str, at: usize, length: usize) -> Option<i16> {
    let digits = text.get(at..at + length)?;
    let is_number = digits.bytes().all(|digit| digit.is_ascii_digit());
    is_number.then(|| digits.parse().ok())?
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
            assert_eq!(read(text).as_deref(), Some(expected));
        }
    }

    /// A string that is no time, or that would lose a part, is not converted.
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
            "2023-01-01 10:00:00+0100",
            "2023-01-01 10:00:00+01:00Z",
            "2023-01-01 10:00:00.1234567891",
        ] {
            assert_eq!(read(text), None, "{text}");
        }
    }

    /// Numbers are seconds, and are converted only within the years of RFC 3339.
    #[test]
    fn numbers() {
        for (number, expected) in [
            (0, "1970-01-01T00:00:00Z"),
            (-1, "1969-12-31T23:59:59Z"),
            (951_782_400, "2000-02-29T00:00:00Z"),
            (1_076_742_909, "2004-02-14T07:15:09Z"),
            (SECONDS.start, "0001-01-01T00:00:00Z"),
            (SECONDS.end - 1, "9999-12-31T23:59:59Z"),
        ] {
            assert_eq!(of_value(&number.into()).as_deref(), Some(expected));
        }
        for number in [SECONDS.start - 1, SECONDS.end, 1_076_742_909_250, i64::MIN] {
            assert_eq!(of_value(&number.into()), None);
        }
    }
}
