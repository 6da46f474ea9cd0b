//! Dates and times in the text formats of SQLite's date functions.

use std::fmt;

use jiff::SignedDuration;
use jiff::civil::{Date, DateTime, Time, date};

use super::{IntoValue, ValueError};
use crate::Value;

/// The largest offset from UTC that SQLite parses, in seconds.
const MAX_OFFSET: u32 = 14 * 3600 + 59 * 60;

/// A date, a time or both: the form that the conversions of all time libraries share.
///
/// It is displayed as `2024-02-29 10:30:00.250+00:00`, or a part of that. The fraction has 0, 3, 6 or 9 digits. With
/// equal offsets, this text sorts chronologically, also against `CURRENT_TIMESTAMP`.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Temporal {
    Date(Date),
    Time(Time),
    DateTime(DateTime),
    /// A local date and time, and its offset from UTC in seconds.
    Instant(DateTime, i32),
}

impl Temporal {
    /// Interprets text, or an integer as seconds since the Unix epoch. A float is rejected, because it could be a
    /// Julian day or a Unix time.
    pub fn of_value(value: &Value) -> Option<Self> {
        match value {
            Value::Text(text) | Value::Iso8601(text) => Self::parse(text),
            Value::Integer(seconds) | Value::UnixTime(seconds) => {
                let epoch = DateTime::from_parts(date(1970, 1, 1), Time::midnight());
                let utc = epoch.checked_add(SignedDuration::from_secs(*seconds));
                Some(Self::Instant(utc.ok()?, 0))
            }
            _ => None,
        }
    }

    /// Parses `YYYY-MM-DD`, `HH:MM[:SS[.F]]`, or both separated by a space or `T`, with an optional `Z` or `±HH:MM`.
    pub fn parse(text: &str) -> Option<Self> {
        let mut rest = Cursor(text);
        if text.as_bytes().get(2) == Some(&b':') {
            let time = rest.time()?;
            return rest.0.is_empty().then_some(Self::Time(time));
        }
        let day = Date::new(
            rest.number("", 4)?,
            rest.number("-", 2)?,
            rest.number("-", 2)?,
        );
        let day = day.ok()?;
        if rest.0.is_empty() {
            return Some(Self::Date(day));
        }
        rest.0 = rest.0.strip_prefix([' ', 'T', 't'])?;
        let local = DateTime::from_parts(day, rest.time()?);
        rest.0 = rest.0.trim_start_matches(' ');
        match rest.0 {
            "" => Some(Self::DateTime(local)),
            "Z" | "z" => Some(Self::Instant(local, 0)),
            _ => Some(Self::Instant(local, rest.offset()?)),
        }
    }

    /// Builds a date from a year and the one-based day of that year.
    pub fn ordinal_date(year: i64, day: i64) -> Result<Date, ValueError> {
        let built = || {
            let first = Date::new(year.try_into().ok()?, 1, 1).ok()?;
            first.with().day_of_year(day.try_into().ok()?).build().ok()
        };
        built().ok_or_else(|| unsupported_year(year))
    }

    /// Builds a time from its hour, minute, second and nanosecond.
    pub fn clock([hour, minute, second, nanos]: [i64; 4]) -> Result<Time, ValueError> {
        let built = || {
            let [hour, minute, second] = [hour, minute, second].map(|n| n.try_into().ok());
            Time::new(hour?, minute?, second?, nanos.try_into().ok()?).ok()
        };
        built()
            .ok_or_else(|| ValueError::new("SQLite's date functions do not support leap seconds"))
    }

    /// Returns the date, unless that would drop a time other than midnight.
    pub fn date(self) -> Option<Date> {
        let (local, _) = self.instant()?;
        (local.time() == Time::midnight()).then_some(local.date())
    }

    /// Returns the time, if there is no date.
    pub fn time(self) -> Option<Time> {
        match self {
            Self::Time(time) => Some(time),
            _ => None,
        }
    }

    /// Returns the date and time in UTC, like SQLite's `datetime()`.
    pub fn utc(self) -> Option<DateTime> {
        let (local, offset) = self.instant()?;
        let offset = SignedDuration::from_secs(offset.into());
        local.checked_sub(offset).ok()
    }

    /// Returns the local date and time and its offset. A missing time is midnight, and a missing offset is UTC.
    pub fn instant(self) -> Option<(DateTime, i32)> {
        match self {
            Self::Date(day) => Some((DateTime::from_parts(day, Time::midnight()), 0)),
            Self::Time(_) => None,
            Self::DateTime(local) => Some((local, 0)),
            Self::Instant(local, offset) => Some((local, offset)),
        }
    }
}

fn unsupported_year(year: i64) -> ValueError {
    ValueError::new(format_args!(
        "the year {year} is outside the range of SQLite's date functions, 0 to 9999"
    ))
}

impl IntoValue for Temporal {
    fn into_value(mut self) -> Result<Value, ValueError> {
        if let Self::Instant(local, offset) = self
            && (offset % 60 != 0 || offset.unsigned_abs() > MAX_OFFSET)
        {
            let beyond = i64::from(local.year()) - i64::from(offset.signum());
            self = Self::Instant(self.utc().ok_or_else(|| unsupported_year(beyond))?, 0);
        }
        match self.instant() {
            Some((local, _)) if local.year() < 0 => Err(unsupported_year(local.year().into())),
            _ => Ok(Value::Text(self.to_string())),
        }
    }
}

impl fmt::Display for Temporal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Date(day) => write!(f, "{:04}-{:02}-{:02}", day.year(), day.month(), day.day()),
            Self::Time(time) => {
                let (hour, minute, second) = (time.hour(), time.minute(), time.second());
                write!(f, "{hour:02}:{minute:02}:{second:02}")?;
                match time.subsec_nanosecond() {
                    0 => Ok(()),
                    nanos if nanos % 1_000_000 == 0 => write!(f, ".{:03}", nanos / 1_000_000),
                    nanos if nanos % 1_000 == 0 => write!(f, ".{:06}", nanos / 1_000),
                    nanos => write!(f, ".{nanos:09}"),
                }
            }
            Self::DateTime(at) => write!(f, "{} {}", Self::Date(at.date()), Self::Time(at.time())),
            Self::Instant(local, offset) => {
                let sign = if offset < 0 { '-' } else { '+' };
                let minutes = offset.unsigned_abs() / 60;
                let local = Self::DateTime(local);
                write!(f, "{local}{sign}{:02}:{:02}", minutes / 60, minutes % 60)
            }
        }
    }
}

/// The text that remains to be parsed.
struct Cursor<'t>(&'t str);

impl Cursor<'_> {
    /// Consumes a prefix and a number of exactly `digits` digits, or nothing.
    fn number<T: std::str::FromStr>(&mut self, prefix: &str, digits: usize) -> Option<T> {
        let (number, rest) = self.0.strip_prefix(prefix)?.split_at_checked(digits)?;
        let is_digits = number.bytes().all(|byte| byte.is_ascii_digit());
        let number = number.parse().ok().filter(|_| is_digits)?;
        self.0 = rest;
        Some(number)
    }

    fn time(&mut self) -> Option<Time> {
        let (hour, minute) = (self.number("", 2)?, self.number(":", 2)?);
        let second = self.number(":", 2);
        let mut nanos = 0;
        if second.is_some()
            && let Some(fraction) = self.0.strip_prefix('.')
        {
            let len = fraction.bytes().take_while(u8::is_ascii_digit).count();
            let (digits, rest) = fraction.split_at_checked(len).filter(|_| len > 0)?;
            nanos = format!("{digits:0<9.9}").parse().ok()?;
            self.0 = rest;
        }
        Time::new(hour, minute, second.unwrap_or(0), nanos).ok()
    }

    /// Consumes an offset, which must end the text.
    fn offset(&mut self) -> Option<i32> {
        let (prefix, sign) = match self.0.starts_with('-') {
            true => ("-", -1),
            false => ("+", 1),
        };
        let (hours, minutes): (i32, i32) = (self.number(prefix, 2)?, self.number(":", 2)?);
        let is_valid = self.0.is_empty() && hours < 24 && minutes < 60;
        is_valid.then_some(sign * (hours * 3600 + minutes * 60))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn formats_of_sqlite_are_parsed_and_normalized() {
        for (text, expected) in [
            ("2024-02-29", "2024-02-29"),
            ("10:30", "10:30:00"),
            ("10:30:01.5", "10:30:01.500"),
            ("0001-02-03T04:05", "0001-02-03 04:05:00"),
            ("2024-02-29 10:30:01.0001", "2024-02-29 10:30:01.000100"),
            ("2024-02-29T10:30:01Z", "2024-02-29 10:30:01+00:00"),
            ("2024-02-29 10:30 -00:30", "2024-02-29 10:30:00-00:30"),
            (
                "9999-12-31 23:59:59.1234567891+05:45",
                "9999-12-31 23:59:59.123456789+05:45",
            ),
            // SQLite does not parse this offset.
            ("2024-02-29 10:30+20:00", "2024-02-28 14:30:00+00:00"),
        ] {
            let value = Temporal::parse(text).unwrap().into_value().unwrap();
            assert_eq!(value, Value::from(expected));
        }
    }

    #[test]
    fn other_text_is_rejected() {
        for text in [
            "",
            "now",
            "2023-02-29",
            "2024-2-29",
            "+024-02-29",
            "2024-02-29 ",
            "2024-02-29 24:00",
            "2024-02-29 10:30:60",
            "2024-02-29 10:30.5",
            "2024-02-29 10:30:01.",
            "2024-02-29 10:30+01",
            "2024-02-29 10:30+01:60",
            "2024-02-29 10:30+01:00[Europe/Berlin]",
            "10:30Z",
            "10:3é",
        ] {
            assert_eq!(Temporal::parse(text), None, "{text}");
        }
        assert_eq!(Temporal::of_value(&Value::Integer(i64::MAX)), None);
        assert_eq!(Temporal::of_value(&Value::Float(2_460_000.5)), None);
    }
}
