//! The date and time functions that Django's SQL for SQLite calls.
//!
//! Dates and times are text without a time zone, as Python's `str()` writes them. Durations are microseconds. A function
//! with time zones receives the zone of the result, and then the zone of the stored value.

mod values;

use jiff::SignedDuration;
use jiff::civil::{Date, DateTime, Time};
use limbo_core::{Connection, LimboError, Numeric, Value};

use self::values::{Operand, in_zone, parse_date_time, parse_time, text, write_time};
use super::{invalid, shown};
use crate::arguments::{Arguments, Result};

fn unknown_unit(unit: &Value) -> LimboError {
    let unit = shown(text(unit).unwrap_or_default());
    invalid(format!("unsupported unit {unit}"))
}

fn out_of_range<E>(_: E) -> LimboError {
    invalid("the result is out of range")
}

/// Reads the argument at `index`, and converts it between the two zones that follow it.
fn local(arguments: Arguments<'_>, index: usize) -> Result<Option<DateTime>> {
    let [value, zone, stored_zone] = [0, 1, 2].map(|next| text(arguments.get(index + next)));
    let parsed = value.and_then(parse_date_time);
    parsed.map(|it| in_zone(it, zone, stored_zone)).transpose()
}

fn time_field(time: Time, unit: &Value) -> Result<Value> {
    Ok(Value::from_i64(match text(unit) {
        Some("hour") => time.hour().into(),
        Some("minute") => time.minute().into(),
        Some("second") => time.second().into(),
        Some("microsecond") => (time.subsec_nanosecond() / 1000).into(),
        _ => return Err(unknown_unit(unit)),
    }))
}

/// `(unit, value)` or `(unit, value, zone, stored zone)`.
pub(super) fn extract(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    let Some(moment) = local(arguments, 1)? else {
        return Ok(Value::Null);
    };
    Ok(Value::from_i64(match text(arguments.get(0)) {
        Some("year") => moment.year().into(),
        Some("iso_year") => moment.iso_week_date().year().into(),
        Some("quarter") => ((moment.month() + 2) / 3).into(),
        Some("month") => moment.month().into(),
        Some("week") => moment.iso_week_date().week().into(),
        Some("week_day") => moment.weekday().to_sunday_one_offset().into(),
        Some("iso_week_day") => moment.weekday().to_monday_one_offset().into(),
        Some("day") => moment.day().into(),
        _ => return time_field(moment.time(), arguments.get(0)),
    }))
}

/// `(unit, time)`.
pub(super) fn extract_from_time(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    let time = text(arguments.get(1)).and_then(parse_time);
    time.map_or(Ok(Value::Null), |time| time_field(time, arguments.get(0)))
}

/// Returns the first day of the period that contains `date`, if `unit` is at least a day.
fn first_day(date: Date, unit: &Value) -> Result<Option<Date>> {
    let first = match text(unit) {
        Some("year") => Ok(date.first_of_year()),
        Some("quarter") => Date::new(date.year(), (date.month() - 1) / 3 * 3 + 1, 1),
        Some("month") => Ok(date.first_of_month()),
        Some("week") => {
            let days = date.weekday().to_monday_zero_offset();
            date.checked_sub(SignedDuration::from_hours(24 * i64::from(days)))
        }
        Some("day") => Ok(date),
        _ => return Ok(None),
    };
    first.map(Some).map_err(out_of_range)
}

fn truncated(time: Time, unit: &Value) -> Result<String> {
    let (minute, second) = match text(unit) {
        Some("hour") => (0, 0),
        Some("minute") => (time.minute(), 0),
        Some("second") => (time.minute(), time.second()),
        _ => return Err(unknown_unit(unit)),
    };
    Ok(format!("{:02}:{minute:02}:{second:02}", time.hour()))
}

/// `(unit, value, zone, stored zone)`, with a date and a time as the result.
pub(super) fn truncate(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    let (unit, Some(moment)) = (arguments.get(0), local(arguments, 1)?) else {
        return Ok(Value::Null);
    };
    Ok(Value::build_text(match first_day(moment.date(), unit)? {
        Some(day) => format!("{day} 00:00:00"),
        None => format!("{} {}", moment.date(), truncated(moment.time(), unit)?),
    }))
}

/// Like [`truncate`], with a date as the result.
pub(super) fn truncate_date(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    let (unit, Some(moment)) = (arguments.get(0), local(arguments, 1)?) else {
        return Ok(Value::Null);
    };
    let day = first_day(moment.date(), unit)?.ok_or_else(|| unknown_unit(unit))?;
    Ok(Value::build_text(day.to_string()))
}

/// Like [`truncate`], with a time as the result. The value may be a time too.
pub(super) fn truncate_time(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    let time = local(arguments, 1)?.map(DateTime::time);
    match time.or_else(|| text(arguments.get(1)).and_then(parse_time)) {
        Some(time) => truncated(time, arguments.get(0)).map(Value::build_text),
        None => Ok(Value::Null),
    }
}

/// `(value, zone, stored zone)`.
pub(super) fn date_part(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    let date = local(arguments, 0)?.map(|it| it.date().to_string());
    Ok(date.map_or(Value::Null, Value::build_text))
}

/// `(value, zone, stored zone)`.
pub(super) fn time_part(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    let time = local(arguments, 0)?.map(|it| write_time(it.time()));
    Ok(time.map_or(Value::Null, Value::build_text))
}

/// Returns the first argument minus the second, in microseconds.
fn subtract<T>(
    arguments: Arguments<'_>,
    parse: fn(&str) -> Option<T>,
    since: fn(T, T) -> SignedDuration,
) -> Result<Value> {
    if arguments.iter().any(|it| matches!(it, Value::Null)) {
        return Ok(Value::Null);
    }
    let [Some(left), Some(right)] = [0, 1].map(|it| text(arguments.get(it)).and_then(parse)) else {
        return Err(invalid("an argument is not a valid date or time"));
    };
    let microseconds = i64::try_from(since(left, right).as_micros());
    microseconds.map(Value::from_i64).map_err(out_of_range)
}

pub(super) fn difference(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    subtract(arguments, parse_date_time, DateTime::duration_since)
}

pub(super) fn time_difference(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    subtract(arguments, parse_time, Time::duration_since)
}

/// `(operator, left, right)`: adds or subtracts dates and durations, or scales a duration.
pub(super) fn combine(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    if arguments.iter().any(|it| matches!(it, Value::Null)) {
        return Ok(Value::Null);
    }
    let (left, right) = (arguments.get(1), arguments.get(2));
    let operator = text(arguments.get(0)).unwrap_or_default().trim();
    let combined = match (operator, Operand::of(left).zip(Operand::of(right))) {
        ("*" | "/", _) => return scale(operator, left, right),
        ("+" | "-", None) => return Ok(Value::Null),
        ("+", Some((left, right))) => left.plus(right),
        ("-", Some((left, right))) => left.minus(right),
        _ => return Err(invalid(format!("unsupported operator {}", shown(operator)))),
    };
    let combined = combined.ok_or_else(|| invalid("the result is not a valid date or duration"))?;
    Ok(Value::build_text(combined.to_string()))
}

fn scale(operator: &str, left: &Value, right: &Value) -> Result<Value> {
    let (Value::Numeric(left), Value::Numeric(right)) = (left, right) else {
        return Err(invalid("only numbers can be multiplied or divided"));
    };
    match (operator, left, right) {
        ("*", Numeric::Integer(left), Numeric::Integer(right)) => {
            let product = left.checked_mul(*right).map(Value::from_i64);
            product.ok_or_else(|| out_of_range(()))
        }
        ("*", ..) => Ok(Value::from_f64(left.to_f64() * right.to_f64())),
        _ if right.to_f64() == 0.0 => Err(invalid("division by zero")),
        _ => Ok(Value::from_f64(left.to_f64() / right.to_f64())),
    }
}
