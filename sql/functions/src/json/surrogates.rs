//! Finds strings with an unpaired surrogate, such as `"\ud800"`. The engine drops it, and may drop the rest of the string.

use limbo_core::Value;
use limbo_core::json::{self, JsonCacheCell};

use crate::arguments::bytes;

/// Whether the part of a document at `path` has such a string within `depth` levels. At depth 0, it is that string.
pub(crate) fn selects(document: &Value, path: &Value, depth: usize) -> bool {
    let is_escape = |it: &[u8]| it.eq_ignore_ascii_case(br"\ud");
    let whole = bytes(document);
    // The function itself reports a malformed document or path.
    whole.contains(&b'\\')
        && whole.windows(3).any(is_escape)
        && json::json_arrow_extract(document, path, &JsonCacheCell::new())
            .is_ok_and(|selected| has_unpaired(bytes(&selected), depth))
}

fn has_unpaired(mut text: &[u8], max_depth: usize) -> bool {
    let (mut depth, mut is_in_string) = (0_usize, false);
    while let Some((first, rest)) = text.split_first() {
        let mut length = 1;
        match first {
            b'"' => is_in_string = !is_in_string,
            b'[' | b'{' if !is_in_string => depth += 1,
            b']' | b'}' if !is_in_string => depth = depth.saturating_sub(1),
            b'\\' => match (code_unit(text), rest.get(5..).and_then(code_unit)) {
                (Some(0xd800..0xdc00), Some(0xdc00..0xe000)) => length = 12,
                (Some(0xd800..0xe000), _) if depth <= max_depth => return true,
                _ => length = 2,
            },
            _ => {}
        }
        text = text.get(length..).unwrap_or_default();
    }
    false
}

/// Reads the escape `\uXXXX` at the start of a text.
fn code_unit(text: &[u8]) -> Option<u16> {
    let digits = text.strip_prefix(br"\u")?.get(..4)?;
    u16::from_str_radix(str::from_utf8(digits).ok()?, 16).ok()
}
