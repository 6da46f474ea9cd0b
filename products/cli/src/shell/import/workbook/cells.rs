//! Conversion of a cell to JSON, according to its number format.

use calamine::{DataRef, DataType, ExcelDateTime, Style};
use serde_json::Value;

use crate::render::type_markers::{self, LITERAL_FORMAT, NULL_FORMAT, REAL_FORMAT, STRING_FORMAT};
use crate::shell::import::{numbers, types};
use crate::sql::literal;

pub(super) fn number_format(style: &Style) -> String {
    let format = style.number_format.as_ref();
    format.map(|it| it.format_code.clone()).unwrap_or_default()
}

/// Returns `None` for a cell without a value.
pub(super) fn to_json(cell: &DataRef<'_>, format: &str) -> Option<String> {
    let value = match (value(cell, zero_padding(format)), format) {
        (Value::Null, STRING_FORMAT) => "".into(),
        (Value::Null, NULL_FORMAT) => Value::Null,
        (Value::Null, _) => return None,
        (Value::Number(_), REAL_FORMAT) => cell.as_f64().into(),
        (Value::String(text), LITERAL_FORMAT) => return Some(literal_to_json(&text)),
        (value, _) => value,
    };
    Some(value.to_string())
}

/// Converts a string that an export wrote in place of another value. A user may have edited it.
fn literal_to_json(text: &str) -> String {
    match (text, text.parse::<i64>(), types::blob_digits(text)) {
        ("Inf", ..) => literal::real(f64::INFINITY),
        ("-Inf", ..) => literal::real(f64::NEG_INFINITY),
        (_, Ok(integer), _) => integer.to_string(),
        (.., Some(digits)) => type_markers::blob_to_json(&types::from_hex(digits)),
        _ => Value::from(text).to_string(),
    }
}

/// Returns the number of digits of a format such as `00000` or `000\-00\-0000`, which displays a code with leading zeros,
/// or 0.
fn zero_padding(format: &str) -> usize {
    let localized = format
        .strip_prefix("[$-")
        .and_then(|rest| rest.split_once(']'));
    let mask = localized.map_or(format, |(_, mask)| mask);
    let is_mask =
        mask.starts_with("00") && mask.len() <= 32 && mask.chars().all(|c| "0- \\\"".contains(c));
    if is_mask {
        mask.matches('0').count()
    } else {
        0
    }
}

fn value(cell: &DataRef<'_>, padding: usize) -> Value {
    let text = |text: &str| {
        if text.is_empty() {
            Value::Null
        } else {
            text.into()
        }
    };
    match cell {
        DataRef::Int(number) => (*number).into(),
        DataRef::Float(number)
            if number.fract() == 0.0 && number.abs() <= numbers::EXACT_INTEGERS =>
        {
            #[expect(
                clippy::cast_possible_truncation,
                reason = "the number is an integer in range"
            )]
            let integer = *number as i64;
            match padding {
                0 => integer.into(),
                _ => format!("{integer:0padding$}").into(),
            }
        }
        DataRef::Float(number) => (*number).into(),
        DataRef::Bool(truth) => (*truth).into(),
        DataRef::SharedString(string) => text(string),
        DataRef::String(string) | DataRef::DateTimeIso(string) | DataRef::DurationIso(string) => {
            text(string)
        }
        DataRef::DateTime(moment) => date(moment),
        DataRef::Error(_) | DataRef::Empty => Value::Null,
    }
}

/// Formats a date, time or duration as SQLite's date functions expect it.
fn date(moment: &ExcelDateTime) -> Value {
    /// The serial number of 10000-01-01.
    const END: f64 = 2_958_466.0;
    let days = moment.as_f64();
    if !(0.0..END).contains(&days) {
        return days.into();
    }
    let time = |milliseconds: i64| {
        let seconds = milliseconds / 1000;
        let time = format!(
            "{:02}:{:02}:{:02}",
            seconds / 3600,
            seconds / 60 % 60,
            seconds % 60
        );
        match milliseconds % 1000 {
            0 => time,
            fraction => format!("{time}.{fraction:03}"),
        }
    };
    if moment.is_duration() || days < 1.0 {
        #[expect(
            clippy::cast_possible_truncation,
            reason = "the number is an integer in range"
        )]
        return time((days * 86_400_000.0).round() as i64).into();
    }
    let (year, month, day, hour, minute, second, millisecond) = moment.to_ymd_hms_milli();
    let date = format!("{year:04}-{month:02}-{day:02}");
    let seconds = i64::from(hour) * 3600 + i64::from(minute) * 60 + i64::from(second);
    match seconds * 1000 + i64::from(millisecond) {
        0 => date.into(),
        milliseconds => format!("{date} {}", time(milliseconds)).into(),
    }
}
