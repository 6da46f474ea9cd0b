//! Explicit affinity conversions. `ferrolite_as_number(x)` and `ferrolite_as_text(x)` convert a value as a comparison
//! with a numeric or a text column does. `ferrolite_as_real(x)` converts an integer as reading a REAL column does.

use limbo_core::{LimboError, Value};

pub const NUMBER: &str = "ferrolite_as_number";
pub const REAL: &str = "ferrolite_as_real";
pub const TEXT: &str = "ferrolite_as_text";

pub(crate) fn as_number(value: &Value) -> Result<Value, LimboError> {
    match value {
        Value::Text(text) if is_number(text.as_str()) => Ok(value.exec_cast("NUMERIC")?),
        _ => Ok(value.clone()),
    }
}

pub(crate) fn as_real(value: &Value) -> Result<Value, LimboError> {
    match value {
        Value::Numeric(_) => Ok(value.exec_cast("REAL")?),
        _ => Ok(value.clone()),
    }
}

pub(crate) fn as_text(value: &Value) -> Result<Value, LimboError> {
    match value {
        Value::Numeric(_) => Ok(value.exec_cast("TEXT")?),
        _ => Ok(value.clone()),
    }
}

fn is_number(text: &str) -> bool {
    let text = text.trim_matches(|c: char| c.is_ascii_whitespace());
    // Rust also parses words such as "inf" and "nan".
    let is_of_number = |c: char| matches!(c, '0'..='9' | '.' | '+' | '-' | 'e' | 'E');
    text.chars().all(is_of_number) && text.parse::<f64>().is_ok()
}
