//! Timestamps, and their text forms in object names and user input.

use std::fmt;
use std::str::FromStr;
use std::time::{Duration, SystemTime};

use jiff::civil::{Date, DateTime};

/// Calendar arithmetic uses civil times, because `jiff::Timestamp` ends before [`LAST`].
const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);
const SECOND: u64 = 1_000_000;
const DAY: u64 = 86_400 * SECOND;
/// The last microsecond of the year 9999. The limit keeps years at four digits.
const LAST: u64 = 253_402_300_800 * SECOND - 1;

/// Clocks that differ by no more than this are treated as agreeing. A larger difference is a clock step.
pub const CLOCK_TOLERANCE: Duration = Duration::from_secs(2);

/// A timestamp in microseconds since the Unix epoch, taken from a node's clock.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Time(u64);

/// The error for a string that is not a valid time.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0:?} is not a valid time: expected a UTC time such as 2026-12-17 14:03:05, or a time with an offset such as \
     2026-12-17T15:03:05+01:00"
)]
pub struct InvalidTime(String);

impl Time {
    /// Creates a time from microseconds since the Unix epoch, saturating at the end of the year 9999.
    #[must_use]
    pub const fn from_micros(micros: u64) -> Self {
        Self(if micros < LAST { micros } else { LAST })
    }

    /// Returns the microseconds since the Unix epoch.
    #[must_use]
    pub const fn micros(self) -> u64 {
        self.0
    }

    /// Subtracts a duration, saturating at the Unix epoch.
    #[must_use]
    pub fn before(self, time: Duration) -> Self {
        let micros = u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        Self(self.0.saturating_sub(micros))
    }

    /// Whether this time is later than `other` by more than [`CLOCK_TOLERANCE`].
    #[must_use]
    pub fn is_step_after(self, other: Self) -> bool {
        self.before(CLOCK_TOLERANCE) > other
    }

    /// Formats the time for object names: `20261217T140305.123456Z`.
    pub(crate) fn compact(self) -> String {
        format!("{}.{:06}Z", self.seconds("", "T", ""), self.0 % SECOND)
    }

    /// Parses the output of [`compact`](Self::compact).
    pub(crate) fn from_compact(text: &str) -> Option<Self> {
        let (date, clock) = text.strip_suffix('Z')?.split_once('T')?;
        let (clock, micros) = clock.split_once('.')?;
        let days = days(field(date, 0, 4)?, field(date, 4, 2)?, field(date, 6, 2)?)?;
        let seconds = seconds(
            field(clock, 0, 2)?,
            field(clock, 2, 2)?,
            field(clock, 4, 2)?,
        )?;
        let time = Self(days * DAY + seconds * SECOND + field(micros, 0, 6)?);
        (time.compact() == text).then_some(time)
    }

    /// Formats the time in UTC and whole seconds, with these separators within the date, after it and within the time of day.
    fn seconds(self, dash: &str, space: &str, colon: &str) -> String {
        let t = EPOCH.saturating_add(Duration::from_micros(self.0));
        let date = format!("{:04}{dash}{:02}{dash}{:02}", t.year(), t.month(), t.day());
        let (hour, minute, second) = (t.hour(), t.minute(), t.second());
        format!("{date}{space}{hour:02}{colon}{minute:02}{colon}{second:02}")
    }
}

impl From<SystemTime> for Time {
    /// Times before the Unix epoch saturate to it.
    fn from(time: SystemTime) -> Self {
        let since = time.duration_since(SystemTime::UNIX_EPOCH);
        let micros = since.map_or(0, |since| since.as_micros());
        Self::from_micros(u64::try_from(micros).unwrap_or(u64::MAX))
    }
}

impl fmt::Display for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let fraction = format!(".{:06}", self.0 % SECOND);
        let fraction = fraction.trim_end_matches('0').trim_end_matches('.');
        f.pad(&format!("{}{fraction}Z", self.seconds("-", " ", ":")))
    }
}

impl FromStr for Time {
    type Err = InvalidTime;

    /// Parses `YYYY-MM-DD[( |T)HH:MM[:SS[.FRACTION]]][Z|±HH:MM]`. The default offset is UTC.
    fn from_str(text: &str) -> Result<Self, InvalidTime> {
        read(text.trim()).ok_or_else(|| InvalidTime(text.to_owned()))
    }
}

fn read(text: &str) -> Option<Time> {
    let (day, rest) = text.split_at_checked(10)?;
    if day.get(4..5) != Some("-") || day.get(7..8) != Some("-") {
        return None;
    }
    let days = days(field(day, 0, 4)?, field(day, 5, 2)?, field(day, 8, 2)?)?;
    let Some(rest) = rest.strip_prefix([' ', 'T', 't']) else {
        return rest.is_empty().then(|| Time(days * DAY));
    };
    let (clock, offset) = match rest.strip_suffix(['Z', 'z']) {
        Some(clock) => (clock, ""),
        None => rest.split_at(rest.find(['+', '-']).unwrap_or(rest.len())),
    };
    let mut parts = clock.trim_end().splitn(3, ':');
    let (hour, minute) = (number(parts.next()?, 2)?, number(parts.next()?, 2)?);
    let second = parts.next().unwrap_or("00");
    let (second, fraction) = second.split_once('.').unwrap_or((second, "0"));
    if fraction.is_empty() || !fraction.bytes().all(|digit| digit.is_ascii_digit()) {
        return None;
    }
    // Truncate to microseconds.
    let micros: u64 = format!("{fraction:0<6.6}").parse().ok()?;
    let seconds = seconds(hour, minute, number(second, 2)?)?;
    let local = days * DAY + seconds * SECOND + micros;
    let ahead = offset.starts_with('+');
    let offset = match offset.get(1..) {
        None => 0,
        Some(offset) => {
            let (hours, minutes) = offset
                .split_once(':')
                .or_else(|| offset.split_at_checked(2))?;
            let minutes = if minutes.is_empty() { "00" } else { minutes };
            self::seconds(number(hours, 2)?, number(minutes, 2)?, 0)? * SECOND
        }
    };
    let utc = if ahead {
        local.checked_sub(offset)?
    } else {
        local + offset
    };
    (utc <= LAST).then_some(Time(utc))
}

/// Parses a number of exactly `digits` decimal digits.
fn number(text: &str, digits: usize) -> Option<u64> {
    let is_number = text.len() == digits && text.bytes().all(|digit| digit.is_ascii_digit());
    is_number.then(|| text.parse().ok())?
}

fn field(text: &str, at: usize, digits: usize) -> Option<u64> {
    number(text.get(at..at + digits)?, digits)
}

/// Returns the seconds since midnight, or `None` if a field is out of range.
fn seconds(hour: u64, minute: u64, second: u64) -> Option<u64> {
    (hour < 24 && minute < 60 && second < 60).then_some((hour * 60 + minute) * 60 + second)
}

/// Returns the number of days from 1970-01-01 to a date, or `None` if the date is invalid or earlier.
fn days(year: u64, month: u64, day: u64) -> Option<u64> {
    let date = Date::new(
        year.try_into().ok()?,
        month.try_into().ok()?,
        day.try_into().ok()?,
    );
    u64::try_from(date.ok()?.duration_since(EPOCH.date()).as_hours() / 24).ok()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn parses_user_input() {
        let known = Time::from_micros(1_797_516_185 * SECOND);
        for text in [
            "2026-12-17 14:03:05",
            "2026-12-17T14:03:05Z",
            " 2026-12-17 14:03:05.000 Z",
            "2026-12-17 15:03:05+01:00",
            "2026-12-17T09:33:05.0000009-0430",
            "2026-12-18 00:03:05 +10",
        ] {
            assert_eq!(text.parse(), Ok(known), "{text}");
        }
        assert_eq!(known.to_string(), "2026-12-17 14:03:05Z");
        let finer = "2026-12-17 14:03:05.25".parse::<Time>().unwrap();
        assert_eq!(finer.micros() - known.micros(), SECOND / 4);
        assert_eq!(finer.to_string(), "2026-12-17 14:03:05.25Z");
        let midnight = "2026-12-17".parse::<Time>().unwrap();
        assert_eq!(midnight.to_string(), "2026-12-17 00:00:00Z");
        for text in [
            "",
            "now",
            "2026-12",
            "2026-02-29",
            "2026-12-17 24:00",
            "2026-12-17 14",
            "2026-12-17 14:03:",
            "2026-12-17 14:03:05.",
            "2026-12-17 14:03:05.x",
            "2026-12-17 14:03:05+1:00",
            "2026-12-17 +4:03",
            "1969-12-31 23:59",
            "1970-01-01 00:00+01:00",
            "2026-12-17é14:03",
        ] {
            assert!(text.parse::<Time>().is_err(), "{text}");
        }
    }

    /// The supported range is 1970 through 9999, and the Gregorian leap-year rules apply.
    #[test]
    fn range_limits_and_leap_days() {
        for (micros, text) in [
            (0, "1970-01-01 00:00:00Z"),
            (951_782_400 * SECOND, "2000-02-29 00:00:00Z"),
            (LAST - DAY, "9999-12-30 23:59:59.999999Z"),
            (LAST - 1, "9999-12-31 23:59:59.999998Z"),
            (LAST, "9999-12-31 23:59:59.999999Z"),
        ] {
            let time = Time::from_micros(micros);
            assert_eq!(time.to_string(), text);
            assert_eq!(text.parse(), Ok(time));
            assert_eq!(Time::from_compact(&time.compact()), Some(time));
        }
        for text in [
            "0000-01-01",
            "1969-12-31 23:59-01:00",
            "2100-02-29",
            "2026-00-10",
            "2026-04-31",
            "9999-12-31 23:59-00:01",
        ] {
            assert!(text.parse::<Time>().is_err(), "{text}");
        }
    }

    /// Both text forms round-trip across the whole range, and the compact form sorts chronologically.
    #[test]
    fn written_and_read() {
        let mut last = String::new();
        for day in (0..=LAST / DAY).step_by(2003) {
            let time = Time::from_micros(day * DAY + day * 24_593 % DAY);
            assert_eq!(time.to_string().parse(), Ok(time));
            let compact = time.compact();
            assert_eq!(Time::from_compact(&compact), Some(time));
            assert!(last < compact, "{last} {compact}");
            last = compact;
        }
        assert_eq!(
            Time::from_micros(u64::MAX).compact(),
            "99991231T235959.999999Z"
        );
        assert_eq!(Time::from_compact("20261217T140305.+23456Z"), None);
        assert_eq!(Time::from_compact("20261317T140305.123456Z"), None);
    }
}
