//! Conversions from Rust types to values that can fail.
//!
//! They are in this crate because only the crate that defines [`Value`] can implement a trait both for every type that
//! is `Into<Value>` and for further types.

mod temporal;

pub use self::temporal::Temporal;
use crate::Value;

/// The reason why a Rust value has no SQL representation.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ValueError(String);

impl ValueError {
    /// Creates an error with this message.
    pub fn new(message: impl std::fmt::Display) -> Self {
        Self(message.to_string())
    }
}

/// A Rust type that can be bound to a parameter: every type that is `Into<Value>`, all integers, and the types of the
/// features `chrono`, `time`, `jiff`, `uuid` and `json`.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be bound to an SQL parameter",
    note = "times, UUIDs and JSON need the features `chrono`, `time`, `jiff`, `uuid` or `json` of ferrolite-client",
    note = "wrap a type that implements `Serialize` in `Serde`"
)]
pub trait IntoValue {
    /// Whether the type is `Into<Value>`.
    #[doc(hidden)]
    const IS_INFALLIBLE: bool = false;

    /// Converts to a value.
    ///
    /// # Errors
    /// Returns an error if SQLite cannot represent the value.
    fn into_value(self) -> Result<Value, ValueError>;
}

impl<T: Into<Value>> IntoValue for T {
    const IS_INFALLIBLE: bool = true;

    fn into_value(self) -> Result<Value, ValueError> {
        Ok(self.into())
    }
}

impl<T: Clone> IntoValue for &Option<T>
where
    Option<T>: IntoValue,
{
    fn into_value(self) -> Result<Value, ValueError> {
        self.clone().into_value()
    }
}

/// Implements [`IntoValue`] for a reference to a type, and for an optional reference.
macro_rules! references_into_value {
    ([$($generics:tt)*] $source:ty, |$v:ident| $value:expr) => {
        impl<$($generics)*> IntoValue for &$source {
            fn into_value(self) -> Result<Value, ValueError> {
                let $v = self;
                $value
            }
        }

        impl<$($generics)*> IntoValue for Option<&$source> {
            fn into_value(self) -> Result<Value, ValueError> {
                self.map_or(Ok(Value::Null), IntoValue::into_value)
            }
        }
    };
    ($($source:ty),+) => {
        $(references_into_value!([] $source, |v| Ok(v.to_owned().into()));)+
    };
}

/// Implements [`IntoValue`] for a type, its references and their options. The closure takes a reference.
macro_rules! into_value {
    ([$($generics:tt)*] $source:ty, |$v:ident| $value:expr) => {
        references_into_value!([$($generics)*] $source, |$v| $value);

        impl<$($generics)*> IntoValue for $source {
            fn into_value(self) -> Result<Value, ValueError> {
                (&self).into_value()
            }
        }

        impl<$($generics)*> IntoValue for Option<$source> {
            fn into_value(self) -> Result<Value, ValueError> {
                self.as_ref().into_value()
            }
        }
    };
    ($($source:ty),+ => |$v:ident| $value:expr) => {
        $(into_value!([] $source, |$v| $value);)+
    };
}

references_into_value!(i8, i16, i32, i64, u8, u16, u32, f32, f64, bool);
references_into_value!(&str, Vec<u8>, bytes::Bytes, Value);

into_value!(u64, usize, isize, u128, i128 => |v| match i64::try_from(*v) {
    Ok(integer) => Ok(Value::Integer(integer)),
    Err(_) => Err(ValueError(format!("{v} is outside the range of SQLite's 64-bit signed integers"))),
});

#[cfg(feature = "uuid")]
into_value!(uuid::Uuid => |v| Ok(v.as_bytes().into()));

// A number is stored as a number and `null` as NULL, as in rusqlite.
#[cfg(feature = "json")]
into_value!(serde_json::Value => |v| match (v, v.as_i64(), v.as_f64()) {
    (serde_json::Value::Null, ..) => Ok(Value::Null),
    (_, Some(integer), _) => Ok(Value::Integer(integer)),
    (_, _, Some(float)) if v.is_f64() => Ok(Value::Float(float)),
    _ => Ok(Value::Text(v.to_string())),
});

#[cfg(feature = "jiff")]
mod from_jiff {
    use jiff::civil::{Date, DateTime, Time};
    use jiff::tz::Offset;

    use super::{IntoValue, Temporal, Value, ValueError};

    into_value!(Date => |v| Temporal::Date(*v).into_value());
    into_value!(Time => |v| Temporal::Time(*v).into_value());
    into_value!(DateTime => |v| Temporal::DateTime(*v).into_value());
    into_value!(jiff::Timestamp => |v| Temporal::Instant(Offset::UTC.to_datetime(*v), 0).into_value());
}

#[cfg(feature = "chrono")]
mod from_chrono {
    use chrono::{Datelike, NaiveDate, NaiveDateTime, NaiveTime, Offset, TimeZone, Timelike};
    use jiff::civil::{Date, DateTime, Time};

    use super::{IntoValue, Temporal, Value, ValueError};

    fn date(v: &impl Datelike) -> Result<Date, ValueError> {
        Temporal::ordinal_date(v.year().into(), v.ordinal().into())
    }

    fn time(v: &impl Timelike) -> Result<Time, ValueError> {
        Temporal::clock([v.hour(), v.minute(), v.second(), v.nanosecond()].map(i64::from))
    }

    fn datetime(v: &(impl Datelike + Timelike)) -> Result<DateTime, ValueError> {
        Ok(DateTime::from_parts(date(v)?, time(v)?))
    }

    into_value!(NaiveDate => |v| Temporal::Date(date(v)?).into_value());
    into_value!(NaiveTime => |v| Temporal::Time(time(v)?).into_value());
    into_value!(NaiveDateTime => |v| Temporal::DateTime(datetime(v)?).into_value());
    into_value!([Tz: TimeZone] chrono::DateTime<Tz>, |v| {
        Temporal::Instant(datetime(v)?, v.offset().fix().local_minus_utc()).into_value()
    });
}

#[cfg(feature = "time")]
mod from_time {
    use jiff::civil::{Date, DateTime, Time};
    use time::{OffsetDateTime, PrimitiveDateTime, UtcDateTime};

    use super::{IntoValue, Temporal, Value, ValueError};

    fn date(v: time::Date) -> Result<Date, ValueError> {
        Temporal::ordinal_date(v.year().into(), v.ordinal().into())
    }

    fn clock(v: time::Time) -> Result<Time, ValueError> {
        let (hour, minute, second, nanos) = v.as_hms_nano();
        Temporal::clock([hour.into(), minute.into(), second.into(), nanos.into()])
    }

    fn datetime(day: time::Date, time: time::Time) -> Result<DateTime, ValueError> {
        Ok(DateTime::from_parts(date(day)?, clock(time)?))
    }

    into_value!(time::Date => |v| Temporal::Date(date(*v)?).into_value());
    into_value!(time::Time => |v| Temporal::Time(clock(*v)?).into_value());
    into_value!(PrimitiveDateTime => |v| Temporal::DateTime(datetime(v.date(), v.time())?).into_value());
    into_value!(UtcDateTime => |v| Temporal::Instant(datetime(v.date(), v.time())?, 0).into_value());
    into_value!(OffsetDateTime => |v| {
        Temporal::Instant(datetime(v.date(), v.time())?, v.offset().whole_seconds()).into_value()
    });
}
