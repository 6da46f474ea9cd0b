//! `ferrolite_joined(x || y)`: converts the concatenation of two blobs to a string.

use limbo_core::Value;

pub(crate) const JOINED: &str = "ferrolite_joined";

/// Converts a blob to a string if it is valid UTF-8.
pub(super) fn as_text(joined: &Value) -> Value {
    let text = match joined {
        Value::Blob(bytes) => std::str::from_utf8(bytes).ok(),
        _ => None,
    };
    text.map_or_else(|| joined.clone(), |text| Value::build_text(text.to_owned()))
}
