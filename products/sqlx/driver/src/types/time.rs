//! The types of `time`, which are stored as text.

use sqlx_core::error::BoxDynError;
use time::format_description::BorrowedFormatItem;
use time::format_description::well_known::Rfc3339;
use time::macros::format_description;
use time::{Date, OffsetDateTime, PrimitiveDateTime, Time};

use super::timestamp::{Timestamp, split_time};
use crate::FerroliteValueRef;

const DATE: &[BorrowedFormatItem<'_>] = format_description!("[year]-[month]-[day]");
const TIME: &[BorrowedFormatItem<'_>] =
    format_description!("[hour]:[minute]:[second][optional [.[subsecond]]]");

typed! {
    [] OffsetDateTime: Datetime | Text | Integer | Int4 | Float;
    [] PrimitiveDateTime: Datetime | Text | Integer | Int4 | Float;
    [] Date: Date | Text;
    [] Time: Time | Text;
}

encoded! {
    [] OffsetDateTime: |it| Text(it.format(&Rfc3339)?);
    [] PrimitiveDateTime: |it| Text(format!("{} {}", it.format(DATE)?, it.format(TIME)?));
    [] Date: |it| Text(it.format(DATE)?);
    [] Time: |it| Text(it.format(TIME)?);
}

decoded! {
    ['r] OffsetDateTime: |value| moment(value);
    ['r] PrimitiveDateTime: |value| moment(value).map(|it| Self::new(it.date(), it.time()));
    ['r] Date: |value| Self::parse(value.str()?, DATE);
    ['r] Time: |value| Self::parse(&split_time(value.str()?).0, TIME);
}

fn moment(value: FerroliteValueRef<'_>) -> Result<OffsetDateTime, BoxDynError> {
    Ok(match Timestamp::of(value)? {
        Timestamp::Rfc3339(text) => OffsetDateTime::parse(&text, &Rfc3339)?,
        Timestamp::Unix {
            seconds,
            nanoseconds,
        } => OffsetDateTime::from_unix_timestamp(seconds)?.replace_nanosecond(nanoseconds)?,
    })
}
