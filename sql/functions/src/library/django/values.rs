//! Dates, times, durations and time zones in the forms that Django stores and sends.

use std::fmt;
use std::str::FromStr;

use jiff::SignedDuration;
use jiff::civil::{Date, DateTime, Time};
use jiff::tz::TimeZone;
use limbo_core::{Numeric, Value};

use super::out_of_range;
use crate::arguments::Result;
use crate::library::{invalid, shown};

const DAY_MICROSECONDS: i128 = 24 * 60 * 60 * 1_000_000;
/// No date and no name of a time zone is longer.
const MAX_TEXT_BYTES: usize = 256;

pub(super) fn text(value: &Value) -> Option<&str> {
    match value {
        Value::Text(text) if text.as_str().len() <= MAX_TEXT_BYTES => Some(text.as_str()),
        _ => None,
    }
}

fn number<T: FromStr>(digits: &str) -> Option<T> {
    let is_unsigned = digits.bytes().all(|it| it.is_ascii_digit());
    digits.parse().ok().filter(|_| is_unsigned)
}

fn three_parts(text: &str, separator: char) -> Option<[&str; 3]> {
    let (first, rest) = text.split_once(separator)?;
    let (second, third) = rest.split_once(separator)?;
    Some([first, second, third])
}

fn parse_date(text: &str) -> Option<Date> {
    let [year, month, day] = three_parts(text, '-')?;
    let date = Date::new(number(year)?, number(month)?, number(day)?);
    date.ok().filter(|date| date.year() > 0)
}

/// Digits after the microseconds are dropped.
pub(super) fn parse_time(text: &str) -> Option<Time> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let [hour, minute, second] = three_parts(whole, ':')?;
    let nanoseconds = number::<i32>(&format!("{fraction:0<6.6}"))? * 1000;
    Time::new(number(hour)?, number(minute)?, number(second)?, nanoseconds).ok()
}

/// A date alone means midnight. An offset is ignored, as Django ignores it.
pub(super) fn parse_date_time(text: &str) -> Option<DateTime> {
    let Some((date, time)) = text.split_once(' ') else {
        return parse_date(text).map(DateTime::from);
    };
    let time = parse_time(time.split(['+', '-']).next()?.trim())?;
    Some(parse_date(date)?.to_datetime(time))
}

/// The fraction has six digits, or is omitted.
pub(super) fn write_time(time: Time) -> String {
    match time.subsec_nanosecond() {
        0 => format!("{time:.0}"),
        _ => format!("{time:.6}"),
    }
}

fn zone(name: &str) -> Result<TimeZone> {
    if name == "UTC" {
        return Ok(TimeZone::UTC);
    }
    let unknown = |_| {
        let name = shown(name);
        invalid(format!(
            "the node has no time zone {name}; check the name, or install tzdata"
        ))
    };
    TimeZone::get(name).map_err(unknown)
}

/// Splits `UTC+05:30`, `+0530` or `-03` into a name, which may be empty, and an offset.
fn split_offset(zone: &str) -> Option<(&str, SignedDuration)> {
    let (name, offset) = zone.split_at(zone.rfind(['+', '-'])?);
    let (sign, offset) = offset.split_at_checked(1)?;
    let (hours, minutes) = match (offset.split_once(':'), offset.len()) {
        (Some(parts), _) => parts,
        (None, 2) => (offset, "0"),
        (None, 4) => offset.split_at_checked(2)?,
        (None, _) => return None,
    };
    let minutes = i64::from(number::<u8>(hours)?) * 60 + i64::from(number::<u8>(minutes)?);
    let minutes = if sign == "-" { -minutes } else { minutes };
    // In the names of these zones, the sign is reversed.
    (name != "Etc/GMT").then(|| (name, SignedDuration::from_mins(minutes)))
}

/// Converts a value of the zone `stored` to the zone `wanted`.
pub(super) fn in_zone(
    moment: DateTime,
    wanted: Option<&str>,
    stored: Option<&str>,
) -> Result<DateTime> {
    let Some(wanted) = wanted.filter(|_| wanted != stored) else {
        return Ok(moment);
    };
    let stored = zone(stored.unwrap_or("UTC"))?;
    let (wanted, offset) = match split_offset(wanted) {
        Some(("", offset)) => (TimeZone::UTC, offset),
        Some((name, offset)) => (zone(name)?, offset),
        None => (zone(wanted)?, SignedDuration::ZERO),
    };
    let instant = stored.to_timestamp(moment).map_err(out_of_range)?;
    let converted = wanted.to_datetime(instant).checked_add(offset);
    converted.map_err(out_of_range)
}

/// An operand or the result of an addition.
#[derive(Debug, Clone, Copy)]
pub(super) enum Operand {
    /// In microseconds.
    Duration(i128),
    Date(Date),
    DateTime(DateTime),
}

impl Operand {
    pub(super) fn of(value: &Value) -> Option<Self> {
        match value {
            Value::Numeric(Numeric::Integer(it)) => Some(Self::Duration((*it).into())),
            _ if text(value)?.contains(' ') => parse_date_time(text(value)?).map(Self::DateTime),
            _ => parse_date(text(value)?).map(Self::Date),
        }
    }

    pub(super) fn plus(self, other: Self) -> Option<Self> {
        let duration = |it: i128| i64::try_from(it).ok().map(SignedDuration::from_micros);
        match (self, other) {
            (Self::Duration(left), Self::Duration(right)) => Some(Self::Duration(left + right)),
            (Self::Duration(_), moment) => moment.plus(self),
            (Self::Date(date), Self::Duration(it)) => {
                let sum = date.checked_add(duration(whole_days(it))?);
                sum.ok().filter(|sum| sum.year() > 0).map(Self::Date)
            }
            (Self::DateTime(moment), Self::Duration(it)) => {
                let sum = moment.checked_add(duration(it)?);
                sum.ok().filter(|sum| sum.year() > 0).map(Self::DateTime)
            }
            _ => None,
        }
    }

    pub(super) fn minus(self, other: Self) -> Option<Self> {
        let between = |it: SignedDuration| Some(Self::Duration(it.as_micros()));
        match (self, other) {
            (Self::Date(_), Self::Duration(it)) => self.plus(Self::Duration(-whole_days(it))),
            (_, Self::Duration(it)) => self.plus(Self::Duration(-it)),
            (Self::Date(left), Self::Date(right)) => between(left.duration_since(right)),
            (Self::DateTime(left), Self::DateTime(right)) => between(left.duration_since(right)),
            _ => None,
        }
    }
}

/// Rounds microseconds down to whole days, as Python does before it adds them to a date.
fn whole_days(microseconds: i128) -> i128 {
    microseconds - microseconds.rem_euclid(DAY_MICROSECONDS)
}

impl fmt::Display for Operand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let microseconds = match *self {
            Self::Date(date) => return write!(f, "{date}"),
            Self::DateTime(it) => return write!(f, "{} {}", it.date(), write_time(it.time())),
            Self::Duration(microseconds) => microseconds,
        };
        match microseconds.div_euclid(DAY_MICROSECONDS) {
            0 => {}
            days @ (1 | -1) => write!(f, "{days} day, ")?,
            days => write!(f, "{days} days, ")?,
        }
        let rest = microseconds.rem_euclid(DAY_MICROSECONDS);
        let (seconds, fraction) = (rest / 1_000_000, rest % 1_000_000);
        let (hours, minutes) = (seconds / 3600, seconds / 60 % 60);
        write!(f, "{hours}:{minutes:02}:{:02}", seconds % 60)?;
        match fraction {
            0 => Ok(()),
            _ => write!(f, ".{fraction:06}"),
        }
    }
}
