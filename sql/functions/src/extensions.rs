//! Checks for functions that the engine has beyond SQLite's: decimals, times, vectors and arrays.

pub(crate) mod vectors;

use limbo_core::vector::vector_types::{Vector, VectorType};
use limbo_core::{LimboError, Value};

use super::arguments::{Arguments, Result, admit_scratch, bytes, sum, text_size};
use super::refuse;

/// Admits a call with at least `COUNT` arguments. The engine reads that many registers, however many were given.
fn admit_count<const COUNT: usize>(arguments: Arguments<'_>) -> Result {
    if arguments.len() < COUNT {
        return refuse(format!(
            "wrong number of arguments to a function that requires {COUNT}"
        ));
    }
    Ok(())
}

/// Admits the name of a sequence. For NULL the engine repeats the instruction forever.
pub(crate) fn admit_sequence(arguments: Arguments<'_>) -> Result {
    if matches!(arguments.get(0), Value::Null) {
        return refuse("the name of a sequence must not be NULL");
    }
    Ok(())
}

/// The most digits of a decimal that is written without an exponent. Arithmetic and formatting take quadratic time.
const MAX_DECIMAL_DIGITS: u64 = 50_000;

/// Admits the operands of the `numeric_*` functions.
pub(crate) fn admit_decimals(arguments: Arguments<'_>) -> Result {
    // The third argument of `numeric_encode()` is a scale.
    let scale = arguments.get(2).as_int().unwrap_or(0);
    let mut digits = arguments.iter().take(2).map(decimal_digits);
    if digits.any(|digits| digits > MAX_DECIMAL_DIGITS) || scale > MAX_DECIMAL_DIGITS.cast_signed()
    {
        return Err(LimboError::TooBig);
    }
    Ok(())
}

fn decimal_digits(value: &Value) -> u64 {
    let length = bytes(value).len() as u64;
    match value {
        Value::Text(text) => {
            let exponent = text.as_str().split_once(['e', 'E']);
            let exponent = exponent.and_then(|(_, exponent)| exponent.parse::<i128>().ok());
            let exponent = u64::try_from(exponent.unwrap_or(0).unsigned_abs());
            length.saturating_add(exponent.unwrap_or(u64::MAX))
        }
        // A version, flags, the scale, and the magnitude in binary.
        Value::Blob(blob) => {
            let scale = blob.get(2..).and_then(<[u8]>::first_chunk);
            let scale = scale.map_or(0, |scale| i64::from_le_bytes(*scale).unsigned_abs());
            scale.saturating_add(length * 5 / 2)
        }
        Value::Null | Value::Numeric(_) => 0,
    }
}

const DAY: u64 = 24 * 60 * 60;
const MONTH: u64 = 31 * DAY;
const YEAR: u64 = 366 * DAY;
/// The engine's time functions panic near the year 262,000. They are called through the C ABI, so that would abort the process.
const MAX_SECONDS: u64 = 260_000 * YEAR;

/// Admits arithmetic with a time and a duration. A duration has at most 292 years.
pub(crate) fn admit_time(arguments: Arguments<'_>) -> Result {
    admit_span(arguments, &[])
}

/// Admits `time_date(year, month, day, hour, minute, second, nanosecond, offset)`.
pub(crate) fn admit_time_fields(arguments: Arguments<'_>) -> Result {
    admit_span(arguments, &[YEAR, MONTH, DAY, 3600, 60, 1, 0, 1])
}

/// Admits `time_add_date(time, years, months, days)`.
pub(crate) fn admit_time_offsets(arguments: Arguments<'_>) -> Result {
    admit_span(arguments, &[0, YEAR, MONTH, DAY])
}

/// Checks the sum of the times and integers among the arguments. `units` has the seconds of each argument's unit.
fn admit_span(arguments: Arguments<'_>, units: &[u64]) -> Result {
    let seconds = arguments
        .iter()
        .enumerate()
        .map(|(index, value)| match value {
            // A version, the seconds since the year 1, and nanoseconds.
            Value::Blob(blob) => match blob.as_slice() {
                [1, seconds @ .., _, _, _, _] => <[u8; 8]>::try_from(seconds)
                    .map_or(0, |it| i64::from_be_bytes(it).unsigned_abs()),
                _ => 0,
            },
            _ => {
                let amount = value.as_int().unwrap_or(0).unsigned_abs();
                amount.saturating_mul(units.get(index).copied().unwrap_or(0))
            }
        });
    let seconds = if units.is_empty() {
        seconds.max().unwrap_or(0)
    } else {
        seconds.fold(0, u64::saturating_add)
    };
    if seconds > MAX_SECONDS {
        return refuse("time out of range");
    }
    Ok(())
}

fn vector(value: &Value) -> Option<Vector<'_>> {
    match value {
        Value::Blob(blob) => Vector::from_slice(blob).ok(),
        _ => None,
    }
}

/// Admits the conversion to a sparse vector, which has an index and a value for each dimension that is not zero.
pub(crate) fn admit_sparse(arguments: Arguments<'_>) -> Result {
    vectors::require_little_endian()?;
    match vector(arguments.get(0)) {
        Some(vector) if vector.vector_type != VectorType::Float32Sparse => {
            admit_scratch(vector.dims.saturating_mul(8))
        }
        _ => Ok(()),
    }
}

/// Admits the array functions, which unpack each element into a value and recurse into each dimension.
pub(crate) fn admit_arrays(arguments: Arguments<'_>) -> Result {
    admit_count::<2>(arguments)?;
    admit_elements(arguments)
}

fn admit_elements(arguments: Arguments<'_>) -> Result {
    let total = sum(arguments.iter().map(text_size));
    admit_scratch(total.saturating_mul(2 * size_of::<Value>()))
}

/// Admits `array_length(array, dimension)`.
pub(crate) fn admit_array_dimension(arguments: Arguments<'_>) -> Result {
    const MAX_DIMENSIONS: i64 = 32;

    admit_count::<1>(arguments)?;
    let dimension = arguments.get(1).as_int().unwrap_or(1);
    if dimension > MAX_DIMENSIONS {
        return refuse(format!("an array has at most {MAX_DIMENSIONS} dimensions"));
    }
    admit_elements(arguments)
}

/// Admits `array_to_string(array, separator, null)`. An element has at least one byte.
pub(crate) fn admit_array_text(arguments: Arguments<'_>) -> Result {
    admit_arrays(arguments)?;
    let per_element = sum(arguments.iter().skip(1).map(text_size));
    admit_scratch(bytes(arguments.get(0)).len().saturating_mul(per_element))
}
