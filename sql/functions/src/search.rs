//! Functions whose run time is the product of their arguments' lengths.
//!
//! The engine cannot be interrupted inside a function. It gets the calls that are certain to end soon. The others run here, either in
//! linear time or with checks for an interrupt.

pub(crate) mod regexp;

use std::collections::HashSet;

use limbo_core::{Connection, LimboError, Value};

use super::arguments::{Arguments, Result, account, before_nul, bytes};
use super::invalid_text::is_binary;
use super::pattern::{Case, MAX_PATTERN_BYTES, Pattern};
use super::refuse;

/// The most comparisons that are made without a check for an interrupt.
const UNINTERRUPTED_STEPS: usize = 1 << 23;

/// An upper bound of the comparisons that the first two arguments need.
fn steps(arguments: Arguments<'_>) -> usize {
    let [first, second] = [0, 1].map(|index| bytes(arguments.get(index)).len());
    first.saturating_mul(second)
}

fn is_long(arguments: Arguments<'_>) -> bool {
    steps(arguments) > UNINTERRUPTED_STEPS
}

pub(crate) fn like(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    let [Some(pattern), Some(text)] = [0, 1].map(|index| arguments.get(index).cast_text_ref())
    else {
        return Ok(Value::Null);
    };
    let escape = match arguments.optional(2).map(Value::cast_text_ref) {
        None => None,
        Some(None) => return Ok(Value::Null),
        Some(Some(escape)) => Some(escape.parse().map_err(|_| {
            LimboError::Constraint("ESCAPE expression must be a single character".to_owned())
        })?),
    };
    let matches = if is_long(arguments) && pattern.len() <= MAX_PATTERN_BYTES {
        Pattern::like(before_nul(&pattern), escape, Case::Ignored).matches(before_nul(&text))?
    } else {
        Value::exec_like(&pattern, &text, escape)?
    };
    Ok(Value::from_i64(matches.into()))
}

pub(crate) fn glob(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    if arguments.len() != 2 {
        return refuse("wrong number of arguments to function GLOB()");
    }
    let [Some(pattern), Some(text)] = [0, 1].map(|index| arguments.get(index).cast_text_ref())
    else {
        return Ok(Value::Null);
    };
    let matches = if is_long(arguments) && pattern.len() <= MAX_PATTERN_BYTES {
        Pattern::glob(before_nul(&pattern)).matches(before_nul(&text))?
    } else {
        Value::exec_glob(&pattern, &text)?
    };
    Ok(Value::from_i64(matches.into()))
}

/// In SQLite this function exists, but only a virtual table can implement it.
pub(crate) const MATCH: &str = "match";

pub(crate) fn instr(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    match (arguments.get(0), arguments.get(1)) {
        (Value::Blob(haystack), Value::Blob(needle)) if is_long(arguments) => {
            position(haystack, needle, |_| true)
        }
        // SQLite counts characters as if both were valid text.
        (haystack @ Value::Blob(_), needle @ Value::Text(_))
        | (haystack @ Value::Text(_), needle @ Value::Blob(_))
            if arguments.iter().any(is_binary) && !bytes(needle).is_empty() =>
        {
            position(bytes(haystack), bytes(needle), |byte| byte & 0xc0 != 0x80)
        }
        // The search in strings is linear.
        (haystack, needle) => Ok(haystack.exec_instr(needle)),
    }
}

/// Returns the position of a needle that is not empty, or 0. Only the first byte and those for which `is_start` holds are positions.
fn position(haystack: &[u8], needle: &[u8], is_start: fn(u8) -> bool) -> Result<Value> {
    /// Bytes that a comparison of slices handles in one step.
    const COMPARED_AT_ONCE: usize = 32;

    let windows = haystack.windows(needle.len()).enumerate();
    let windows = windows.filter(|(at, it)| *at == 0 || it.first().is_some_and(|it| is_start(*it)));
    let mut unchecked = 0;
    for ((_, window), position) in windows.zip(1..) {
        if window == needle {
            return Ok(Value::from_i64(position));
        }
        unchecked += needle.len();
        if unchecked > UNINTERRUPTED_STEPS {
            account(std::mem::take(&mut unchecked) / COMPARED_AT_ONCE)?;
        }
    }
    Ok(Value::from_i64(0))
}

pub(crate) fn trim(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    Ok(trimmed(arguments, Value::exec_trim, |text, set| {
        text.trim_matches(|character| set.contains(&character))
    }))
}

pub(crate) fn ltrim(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    Ok(trimmed(arguments, Value::exec_ltrim, |text, set| {
        text.trim_start_matches(|character| set.contains(&character))
    }))
}

pub(crate) fn rtrim(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    Ok(trimmed(arguments, Value::exec_rtrim, |text, set| {
        text.trim_end_matches(|character| set.contains(&character))
    }))
}

fn trimmed(
    arguments: Arguments<'_>,
    by_engine: fn(&Value, Option<&Value>) -> Value,
    by_set: for<'a> fn(&'a str, &HashSet<char>) -> &'a str,
) -> Value {
    if !is_long(arguments) {
        return by_engine(arguments.get(0), arguments.optional(1));
    }
    let text = arguments.get(0).cast_text_ref().unwrap_or_default();
    Value::build_text(by_set(&text, &character_set(arguments.get(1))).to_owned())
}

fn character_set(value: &Value) -> HashSet<char> {
    let mut set = HashSet::new();
    // `extend` would reserve capacity for every occurrence.
    for character in value.cast_text_ref().unwrap_or_default().chars() {
        set.insert(character);
    }
    set
}

pub(crate) fn unhex(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    let digits = arguments.get(0);
    if !is_long(arguments) {
        return Ok(digits.exec_unhex(arguments.optional(1)));
    }
    // All separators become the same one.
    let separators = character_set(arguments.get(1));
    let digits = digits.cast_text_ref().unwrap_or_default();
    let uniform = digits.chars().map(|character| {
        if character.is_ascii_hexdigit() {
            Some(character)
        } else {
            separators.contains(&character).then_some(' ')
        }
    });
    let space = Value::build_text(" ");
    Ok(uniform
        .collect::<Option<String>>()
        .map_or(Value::Null, |digits| {
            Value::build_text(digits).exec_unhex(Some(&space))
        }))
}
