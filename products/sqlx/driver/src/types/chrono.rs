//! The types of `chrono`, which are stored as text.

use chrono::{
    DateTime, FixedOffset, Local, NaiveDate, NaiveDateTime, NaiveTime, SecondsFormat, TimeZone, Utc,
};
use sqlx_core::error::BoxDynError;

use super::timestamp::{Timestamp, split_time};
use crate::FerroliteValueRef;

typed! {
    [Zone: TimeZone] DateTime<Zone>: Datetime | Text | Integer | Int4 | Float;
    [] NaiveDateTime: Datetime | Text | Integer | Int4 | Float;
    [] NaiveDate: Date | Text;
    [] NaiveTime: Time | Text;
}

encoded! {
    [Zone: TimeZone] DateTime<Zone>: |it| Text(it.to_rfc3339_opts(SecondsFormat::AutoSi, false));
    [] NaiveDateTime: |it| Text(it.to_string());
    [] NaiveDate: |it| Text(it.to_string());
    [] NaiveTime: |it| Text(it.to_string());
}

decoded! {
    ['r] DateTime<FixedOffset>: |value| moment(value);
    ['r] DateTime<Utc>: |value| moment(value).map(Self::from);
    ['r] DateTime<Local>: |value| moment(value).map(Self::from);
    ['r] NaiveDateTime: |value| moment(value).map(|it| it.naive_local());
    ['r] NaiveDate: |value| value.str()?.parse::<Self>();
    ['r] NaiveTime: |value| split_time(value.str()?).0.parse::<Self>();
}

fn moment(value: FerroliteValueRef<'_>) -> Result<DateTime<FixedOffset>, BoxDynError> {
    let moment = match Timestamp::of(value)? {
        // This parser also accepts the years beyond 9999 that are encoded.
        Timestamp::Rfc3339(text) => text.parse().ok(),
        Timestamp::Unix {
            seconds,
            nanoseconds,
        } => DateTime::from_timestamp(seconds, nanoseconds).map(Into::into),
    };
    let text = value.text()?;
    moment.ok_or_else(|| format!("invalid datetime: {text}").into())
}
