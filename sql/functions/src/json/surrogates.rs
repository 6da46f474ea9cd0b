//! Finds strings with an unpaired surrogate, such as `"\ud800"`. The engine drops it, and may drop the rest of the string.

use limbo_core::Value;
use limbo_core::json::{self, JsonCacheCell};

use crate::arguments::{Result, bytes};
use crate::invalid_text::refuse_if;

/// Checks a string that is about to be unescaped.
pub(super) fn check(string: &[u8]) -> Result {
    refuse_if(
        may_have_unpaired(string) && has_unpaired(string),
        "a JSON string has an unpaired surrogate; select it with -> to keep its escapes, or remove the escape with replace()",
    )
}

/// Checks the strings that a lookup unescapes: the path, the keys, and with `returns_text` the string that it finds.
pub(crate) fn check_lookup(document: &Value, path: &Value, returns_text: bool) -> Result {
    check(bytes(path))?;
    if !may_have_unpaired(bytes(document)) {
        return Ok(());
    }
    // The function itself reports a malformed document or path.
    let whole = json::get_json(document, None).unwrap_or(Value::Null);
    keys(bytes(&whole)).try_for_each(check)?;
    match json::json_arrow_extract(document, path, &JsonCacheCell::new()) {
        Ok(selected) if returns_text && bytes(&selected).starts_with(b"\"") => {
            check(bytes(&selected))
        }
        _ => Ok(()),
    }
}

/// Returns the keys in JSON text that has no white space.
fn keys(mut text: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        loop {
            text = text.get(memchr::memchr(b'"', text)? + 1..)?;
            let mut is_escaped = false;
            let length = text.iter().position(|byte| {
                let is_end = *byte == b'"' && !is_escaped;
                is_escaped = *byte == b'\\' && !is_escaped;
                is_end
            })?;
            let (string, rest) = text.split_at_checked(length)?;
            text = rest.get(1..)?;
            if text.starts_with(b":") {
                return Some(string);
            }
        }
    })
}

/// A fast test that also suits JSONB, where the byte before an escape may look like a backslash.
fn may_have_unpaired(text: &[u8]) -> bool {
    let mut pair_end = 0;
    memchr::memchr_iter(b'\\', text).any(|at| match code_unit(text, at) {
        _ if at < pair_end => false,
        Some(0xd800..0xdc00) if is_pair(text, at) => {
            pair_end = at + 12;
            text.get(..at).is_some_and(|it| it.ends_with(b"\\"))
        }
        unit => matches!(unit, Some(0xd800..0xe000)),
    })
}

fn has_unpaired(string: &[u8]) -> bool {
    let mut escape_end = 0;
    memchr::memchr_iter(b'\\', string).any(|at| {
        if at < escape_end {
            return false;
        }
        let is_pair = is_pair(string, at);
        escape_end = at + if is_pair { 12 } else { 2 };
        !is_pair && matches!(code_unit(string, at), Some(0xd800..0xe000))
    })
}

fn is_pair(text: &[u8], at: usize) -> bool {
    matches!(code_unit(text, at), Some(0xd800..0xdc00))
        && matches!(code_unit(text, at + 6), Some(0xdc00..0xe000))
}

/// Reads the escape `\uXXXX` at an offset, if it may be a surrogate.
fn code_unit(text: &[u8], at: usize) -> Option<u16> {
    let [b'\\', b'u', digits @ ..] = text.get(at..at + 6)? else {
        return None;
    };
    digits.first().filter(|it| matches!(it, b'd' | b'D'))?;
    u16::from_str_radix(str::from_utf8(digits).ok()?, 16).ok()
}
