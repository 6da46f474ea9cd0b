//! LIKE tells capitals apart where the client has asked for it with `PRAGMA case_sensitive_like = ON`.
//!
//! ```sql
//! SELECT a LIKE 'x%' FROM t
//! SELECT ferrolite_like('x%', a) FROM t
//! ```
//!
//! So does the function `like`. GLOB always does.

use limbo_core::{LimboError, Value};

use super::{Case, MAX_PATTERN_BYTES, Pattern};

/// The function that stands for it.
pub(crate) const FUNCTION: &str = "ferrolite_like";

/// Runs the function: the pattern, the text, and the character that takes away the meaning of the one behind it.
pub(crate) fn run(arguments: &[Value]) -> std::result::Result<Value, LimboError> {
    let fail = |words: &str| Err(LimboError::ParseError(words.to_owned()));
    let texts: Vec<Option<String>> = arguments
        .iter()
        .map(|value| (!matches!(value, Value::Null)).then(|| value.to_string()))
        .collect();
    let (pattern, text, escape) = match texts.as_slice() {
        [Some(pattern), Some(text)] => (pattern, text, None),
        [Some(pattern), Some(text), Some(escape)] => {
            let mut characters = escape.chars();
            match (characters.next(), characters.next()) {
                (Some(escape), None) => (pattern, text, Some(escape)),
                _ => return fail("ESCAPE expression must be a single character"),
            }
        }
        _ => return Ok(Value::Null),
    };
    if pattern.len() > MAX_PATTERN_BYTES {
        return fail("LIKE or GLOB pattern too complex");
    }
    let matches = Pattern::like(pattern, escape, Case::Sensitive).matches(text)?;
    Ok(Value::from_i64(matches.into()))
}
