//! Conversions of values to the types of other crates. `ferrolite_wire::convert` has the opposite direction.

/// Implements `FromValue` and `FromRow` with a closure from `&Value` to an option.
#[cfg(any(
    feature = "chrono",
    feature = "time",
    feature = "jiff",
    feature = "uuid",
    feature = "json"
))]
macro_rules! from_value {
    ($($target:ty => |$v:ident| $value:expr;)*) => {
        $(impl crate::FromValue for $target {
            fn from_value(value: crate::Value) -> Result<Self, crate::Value> {
                fn convert($v: &crate::Value) -> Option<$target> {
                    $value
                }
                convert(&value).ok_or(value)
            }
        }

        impl crate::FromRow for $target {
            fn from_row(row: crate::Row) -> crate::Result<Self> {
                <($target,) as crate::FromRow>::from_row(row).map(|(value,)| value)
            }
        })*
    };
}

#[cfg(feature = "uuid")]
from_value! {
    uuid::Uuid => |v| match v {
        crate::Value::Blob(bytes) => uuid::Uuid::from_slice(bytes).ok(),
        crate::Value::Text(text) => uuid::Uuid::try_parse(text).ok(),
        _ => None,
    };
}

#[cfg(feature = "json")]
from_value! {
    serde_json::Value => |v| super::json::parse(v).ok();
}

#[cfg(feature = "jiff")]
mod to_jiff {
    use ferrolite_wire::convert::Temporal;
    use jiff::civil::{Date, DateTime, Time};
    use jiff::tz::Offset;

    from_value! {
        Date => |v| Temporal::of_value(v)?.date();
        Time => |v| Temporal::of_value(v)?.time();
        DateTime => |v| Temporal::of_value(v)?.utc();
        jiff::Timestamp => |v| Offset::UTC.to_timestamp(Temporal::of_value(v)?.utc()?).ok();
    }
}

#[cfg(feature = "chrono")]
mod to_chrono {
    use chrono::{DateTime, FixedOffset, NaiveDate, NaiveDateTime, NaiveTime, Utc};
    use ferrolite_wire::convert::Temporal;
    use jiff::civil;

    fn date(v: civil::Date) -> Option<NaiveDate> {
        NaiveDate::from_yo_opt(v.year().into(), v.day_of_year().try_into().ok()?)
    }

    fn time(v: civil::Time) -> Option<NaiveTime> {
        let [hour, minute, second] = [v.hour(), v.minute(), v.second()].map(i8::unsigned_abs);
        let nanos = v.subsec_nanosecond().unsigned_abs();
        NaiveTime::from_hms_nano_opt(hour.into(), minute.into(), second.into(), nanos)
    }

    fn datetime(v: civil::DateTime) -> Option<NaiveDateTime> {
        Some(date(v.date())?.and_time(time(v.time())?))
    }

    from_value! {
        NaiveDate => |v| date(Temporal::of_value(v)?.date()?);
        NaiveTime => |v| time(Temporal::of_value(v)?.time()?);
        NaiveDateTime => |v| datetime(Temporal::of_value(v)?.utc()?);
        DateTime<Utc> => |v| Some(datetime(Temporal::of_value(v)?.utc()?)?.and_utc());
        DateTime<FixedOffset> => |v| {
            let (local, offset) = Temporal::of_value(v)?.instant()?;
            datetime(local)?.and_local_timezone(FixedOffset::east_opt(offset)?).single()
        };
    }
}

#[cfg(feature = "time")]
mod to_time {
    use ferrolite_wire::convert::Temporal;
    use jiff::civil;
    use time::{Date, OffsetDateTime, PrimitiveDateTime, Time, UtcDateTime, UtcOffset};

    fn date(v: civil::Date) -> Option<Date> {
        Date::from_ordinal_date(v.year().into(), v.day_of_year().unsigned_abs()).ok()
    }

    fn clock(v: civil::Time) -> Option<Time> {
        let [hour, minute, second] = [v.hour(), v.minute(), v.second()].map(i8::unsigned_abs);
        Time::from_hms_nano(hour, minute, second, v.subsec_nanosecond().unsigned_abs()).ok()
    }

    fn datetime(v: civil::DateTime) -> Option<PrimitiveDateTime> {
        Some(date(v.date())?.with_time(clock(v.time())?))
    }

    from_value! {
        Date => |v| date(Temporal::of_value(v)?.date()?);
        Time => |v| clock(Temporal::of_value(v)?.time()?);
        PrimitiveDateTime => |v| datetime(Temporal::of_value(v)?.utc()?);
        UtcDateTime => |v| Some(datetime(Temporal::of_value(v)?.utc()?)?.as_utc());
        OffsetDateTime => |v| {
            let (local, offset) = Temporal::of_value(v)?.instant()?;
            Some(datetime(local)?.assume_offset(UtcOffset::from_whole_seconds(offset).ok()?))
        };
    }
}
