//! Parsing and formatting of timestamps in local time.

use std::str::FromStr;

use ferrolite_node::backup::Time;
use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;

/// Parses a timestamp. It is in local time unless it has a UTC offset.
pub(crate) fn read(text: &str) -> Result<Time, String> {
    let text = text.trim();
    // Skip the date, whose hyphens would look like an offset.
    let clock = text.get(10..).unwrap_or_default();
    if clock.contains(['Z', 'z', '+', '-']) {
        return Time::from_str(text).map_err(|error| error.to_string());
    }
    let expected =
        "expected a time such as '2026-12-17 14:03:05' (local time) or '2026-12-17 14:03:05Z'";
    let local: DateTime = text.parse().map_err(|_| expected.to_owned())?;
    let moment = local
        .to_zoned_datetime(TimeZone::system())
        .map_err(|error| error.to_string())?;
    let micros = u64::try_from(moment.timestamp().as_microsecond());
    micros
        .map(Time::from_micros)
        .map_err(|_| expected.to_owned())
}

/// Formats a timestamp in local time, in a form that [`read`] accepts.
pub(crate) fn local(time: Time) -> String {
    written(time, TimeZone::system())
}

fn written(time: Time, zone: TimeZone) -> String {
    let micros = i64::try_from(time.micros()).ok();
    let moment = micros.and_then(|micros| Timestamp::from_microsecond(micros).ok());
    moment.map_or_else(
        || time.to_string(),
        |moment| {
            let moment = moment.to_zoned_datetime(zone);
            moment.strftime("%Y-%m-%d %H:%M:%S%.6f%:z").to_string()
        },
    )
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// Formatted timestamps parse to the same instant in any time zone.
    #[test]
    fn what_is_shown_is_read() {
        let time = read("2026-12-17 14:03:05.25+01:00").unwrap();
        assert_eq!(time, read("2026-12-17T13:03:05.25Z").unwrap());
        for zone in ["Europe/Berlin", "America/St_Johns", "UTC"] {
            // The machine may not have a time zone database.
            let zone = TimeZone::get(zone).unwrap_or(TimeZone::UTC);
            assert_eq!(read(&written(time, zone)).unwrap(), time);
        }
        assert_eq!(read(&local(time)).unwrap(), time);
        let here = local(time);
        let (here, _) = here.split_at(19);
        assert_eq!(time.micros() - read(here).unwrap().micros(), 250_000);
    }

    #[test]
    fn mistakes() {
        for text in [
            "",
            "yesterday",
            "2026-13-01",
            "2026-12-17 25:00",
            "14:03",
            "2026-12-17 14:03+99:00",
        ] {
            assert!(read(text).is_err(), "{text}");
        }
        assert!(read("2026-12-17").is_ok());
        assert!(read("2026-12-17 14:03").is_ok());
    }
}
