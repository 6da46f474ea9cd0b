//! `ferrolite_joined(x || y)`: the text that two blobs make.

use limbo_core::Value;

pub(crate) const JOINED: &str = "ferrolite_joined";

/// A blob becomes a text, if it can be one.
pub(super) fn as_text(joined: &Value) -> Value {
    let text = match joined {
        Value::Blob(bytes) => std::str::from_utf8(bytes).ok(),
        _ => None,
    };
    text.map_or_else(|| joined.clone(), |text| Value::build_text(text.to_owned()))
}
