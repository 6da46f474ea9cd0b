//! Functions that control the JSON subtype of a value.

use limbo_core::types::TextSubtype;
use limbo_core::{LimboError, Value};

/// `ferrolite_with_subtype(x, n)` returns `x` with a subtype that `subtype()` has returned.
pub const WITH_SUBTYPE: &str = "ferrolite_with_subtype";
/// `ferrolite_cast_to_text(x)` is `CAST(x AS TEXT)`, and keeps the subtype.
pub const CAST_TO_TEXT: &str = "ferrolite_cast_to_text";

pub(crate) fn set(value: &Value, subtype: Option<&Value>) -> Value {
    let mut value = value.clone();
    if let Value::Text(text) = &mut value {
        let subtype = subtype.and_then(|it| TextSubtype::try_from(it.as_int()?).ok());
        text.subtype = subtype.unwrap_or(TextSubtype::Text);
    }
    value
}

pub(crate) fn cast_to_text(value: &Value) -> Result<Value, LimboError> {
    if matches!(value, Value::Text(_)) {
        return Ok(value.clone());
    }
    ferrolite_sql_runtime::budget::admit_value(crate::arguments::text_size(value))?;
    Ok(value.exec_cast("TEXT")?)
}
