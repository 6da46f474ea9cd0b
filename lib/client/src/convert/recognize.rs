//! Recognition of time types under serde.
//!
//! A field must be stored exactly like the same value as a plain parameter, or `WHERE at = ?` would not find it. The
//! serde forms of the time libraries differ from SQLite's formats and carry no type, so the types are recognized by
//! their names. This is independent of Cargo features, which therefore never change what is stored. A field with
//! `#[serde(with = …)]` keeps the format that it asks for.

use ferrolite_wire::convert::Temporal;
use jiff::civil::DateTime;

use crate::ValueError;

/// The parts that a time type has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Parts {
    Date,
    Time,
    DateTime,
    /// A date and time that is in UTC by definition.
    Utc,
    /// A date and time with an offset.
    Instant,
}

/// The serde form of a time type.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TimeForm {
    /// ISO 8601 text, in `chrono` and `jiff`.
    Text(Parts),
    /// A tuple of integers, in `time`.
    Tuple(Parts),
}

impl TimeForm {
    /// Returns the form of `T`, if it is a time type or a reference to one.
    pub(super) fn of<T: ?Sized>() -> Option<Self> {
        let name = std::any::type_name::<T>().trim_start_matches('&');
        let (library, path) = name.split_once("::")?;
        if !matches!(library, "chrono" | "jiff" | "time") {
            return None;
        }
        let last = path.split('<').next()?.rsplit("::").next()?;
        Some(match (library, last) {
            ("chrono", "NaiveDate") | ("jiff", "Date") => Self::Text(Parts::Date),
            ("chrono", "NaiveTime") | ("jiff", "Time") => Self::Text(Parts::Time),
            ("chrono", "NaiveDateTime") | ("jiff", "DateTime") => Self::Text(Parts::DateTime),
            ("chrono", "DateTime") | ("jiff", "Timestamp") => Self::Text(Parts::Instant),
            ("time", "Date") => Self::Tuple(Parts::Date),
            ("time", "Time") => Self::Tuple(Parts::Time),
            ("time", "PrimitiveDateTime" | "PlainDateTime") => Self::Tuple(Parts::DateTime),
            ("time", "UtcDateTime") => Self::Tuple(Parts::Utc),
            ("time", "OffsetDateTime") => Self::Tuple(Parts::Instant),
            _ => return None,
        })
    }
}

/// Whether `T`, as passed to `collect_str`, is the default serde form of a `chrono` or `jiff` type.
pub(super) fn displays_time<T: ?Sized>() -> bool {
    let name = std::any::type_name::<T>().trim_start_matches('&');
    let is_chrono_wrapper = name.starts_with("chrono::") && name.contains("Serialize for ");
    is_chrono_wrapper || matches!(TimeForm::of::<T>(), Some(TimeForm::Text(_)))
}

impl Parts {
    /// Converts a time to one with exactly these parts.
    fn select(self, time: Temporal) -> Option<Temporal> {
        match self {
            Self::Date => time.date().map(Temporal::Date),
            Self::Time => time.time().map(Temporal::Time),
            Self::DateTime | Self::Utc => time.utc().map(Temporal::DateTime),
            Self::Instant => (time.instant()).map(|(at, offset)| Temporal::Instant(at, offset)),
        }
    }

    /// Returns the text that `chrono` and `jiff` deserialize.
    pub(super) fn to_text(self, time: Temporal) -> Option<String> {
        Some(self.select(time)?.to_string().replace(' ', "T"))
    }

    /// Returns the tuple that `time` deserializes.
    pub(super) fn to_tuple(self, time: Temporal) -> Option<Vec<i32>> {
        let (date, clock, offset) = match self.select(time)? {
            Temporal::Date(date) => (Some(date), None, None),
            Temporal::Time(clock) => (None, Some(clock), None),
            Temporal::DateTime(at) => (Some(at.date()), Some(at.time()), None),
            Temporal::Instant(at, offset) => (Some(at.date()), Some(at.time()), Some(offset)),
        };
        let mut tuple = Vec::new();
        if let Some(date) = date {
            tuple.extend([date.year(), date.day_of_year()].map(i32::from));
        }
        if let Some(clock) = clock {
            tuple.extend([clock.hour(), clock.minute(), clock.second()].map(i32::from));
            tuple.push(clock.subsec_nanosecond());
        }
        if let Some(offset) = offset {
            tuple.extend([offset / 3600, offset / 60 % 60, offset % 60]);
        }
        Some(tuple)
    }

    /// Interprets the tuple that `time` serializes.
    pub(super) fn read_tuple(self, tuple: &[i64]) -> Result<Temporal, ValueError> {
        let unknown = || ValueError::new("this version of the crate `time` is not supported");
        let clock = |fields: &[i64]| Temporal::clock(fields.try_into().map_err(|_| unknown())?);
        let datetime = |fields: &[i64]| match *fields {
            [year, day, ref time @ ..] => Ok(DateTime::from_parts(
                Temporal::ordinal_date(year, day)?,
                clock(time)?,
            )),
            _ => Err(unknown()),
        };
        Ok(match (self, tuple) {
            (Self::Date, &[year, day]) => Temporal::Date(Temporal::ordinal_date(year, day)?),
            (Self::Time, _) => Temporal::Time(clock(tuple)?),
            (Self::DateTime, _) => Temporal::DateTime(datetime(tuple)?),
            (Self::Utc, _) => Temporal::Instant(datetime(tuple)?, 0),
            (Self::Instant, &[ref local @ .., hours, minutes, seconds]) => {
                let offset = i32::try_from(hours * 3600 + minutes * 60 + seconds);
                Temporal::Instant(datetime(local)?, offset.map_err(|_| unknown())?)
            }
            _ => return Err(unknown()),
        })
    }
}

/// Whether `T` is `U` or a reference to it. Unlike `TypeId`, this works for types that borrow.
pub(super) fn is<T: ?Sized, U>() -> bool {
    std::any::type_name::<T>().trim_start_matches('&') == std::any::type_name::<U>()
}
