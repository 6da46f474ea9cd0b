//! The forms in which SQLite's date and time functions accept a moment.

use ferrolite_client::Value;
use sqlx_core::error::BoxDynError;

use crate::FerroliteValueRef;

const UNIX_EPOCH_JULIAN_DAY: f64 = 2_440_587.5;
const SECONDS_PER_DAY: f64 = 86_400.0;

pub(super) enum Timestamp {
    /// With all optional parts filled in. Text without an offset is in UTC.
    Rfc3339(String),
    /// From an integer of Unix time, or from a real number of Julian days.
    Unix { seconds: i64, nanoseconds: u32 },
}

impl Timestamp {
    #[allow(
        clippy::cast_possible_truncation,
        reason = "the callers check the range"
    )]
    pub(super) fn of(value: FerroliteValueRef<'_>) -> Result<Self, BoxDynError> {
        let (seconds, nanoseconds) = match value.value {
            Value::Integer(seconds) => (*seconds, 0),
            Value::Float(days) => {
                let seconds = (days - UNIX_EPOCH_JULIAN_DAY) * SECONDS_PER_DAY;
                (
                    seconds.floor() as i64,
                    (seconds.rem_euclid(1.0) * 1e9) as u32,
                )
            }
            _ => {
                let text = value.str()?;
                let (date, time) = text.split_once([' ', 'T', 't']).unwrap_or((text, "00:00"));
                let (clock, offset) = split_time(time);
                return Ok(Self::Rfc3339(format!("{date}T{clock}{offset}")));
            }
        };
        Ok(Self::Unix {
            seconds,
            nanoseconds,
        })
    }
}

/// Returns the time of day with its seconds, and the offset with its minutes.
pub(super) fn split_time(text: &str) -> (String, String) {
    let (clock, offset) = text.split_at(text.find(['Z', 'z', '+', '-']).unwrap_or(text.len()));
    let clock = clock.trim();
    let seconds = if clock.len() == "HH:MM".len() {
        ":00"
    } else {
        ""
    };
    let offset = match offset.split_at_checked("+HH".len()) {
        _ if offset.is_empty() => "Z".to_owned(),
        Some((hours, minutes)) => format!("{hours}:{:0>2}", minutes.trim_start_matches(':')),
        None => offset.to_owned(),
    };
    (format!("{clock}{seconds}"), offset)
}
