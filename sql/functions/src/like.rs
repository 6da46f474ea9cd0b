//! Case-sensitive LIKE, for `PRAGMA case_sensitive_like = ON`.
//!
//! ```sql
//! SELECT a LIKE 'x%' FROM t
//! SELECT ferrolite_like('x%', a) FROM t
//! ```
//!
//! The pragma also applies to the function `like`. GLOB is always case-sensitive.

use limbo_core::{LimboError, Value};

use super::invalid_text::characters;
use super::{Case, MAX_PATTERN_BYTES, Pattern, refuse};

/// The name of the case-sensitive function.
pub const FUNCTION: &str = "ferrolite_like";

/// Executes the function. Its arguments are the pattern, the string, and an optional escape character.
pub(crate) fn run(arguments: &[Value]) -> std::result::Result<Value, LimboError> {
    let texts: Vec<_> = arguments.iter().map(characters).collect();
    let (pattern, text, escape) = match texts.as_slice() {
        [Some(pattern), Some(text)] => (pattern, text, None),
        [Some(pattern), Some(text), Some(escape)] => {
            let mut characters = escape.chars();
            match (characters.next(), characters.next()) {
                (Some(escape), None) => (pattern, text, Some(escape)),
                _ => return refuse("ESCAPE expression must be a single character"),
            }
        }
        _ => return Ok(Value::Null),
    };
    if pattern.len() > MAX_PATTERN_BYTES {
        return refuse("LIKE or GLOB pattern too complex");
    }
    let matches = Pattern::like(pattern, escape, Case::Sensitive).matches(text)?;
    Ok(Value::from_i64(matches.into()))
}
