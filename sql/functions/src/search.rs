//! Functions whose run time is the product of their arguments' lengths.
//!
//! The engine cannot be interrupted inside a function. It gets the calls that are certain to end soon. The others run here, either in
//! linear time or with checks for an interrupt.

pub(crate) mod regexp;

use std::collections::HashSet;

use limbo_core::{Connection, LimboError, Value};

use super::arguments::{Arguments, Result, account, before_nul, bytes, content};
use super::invalid_text::{characters, is_binary, text_or_blob};
use super::pattern::{self, Case, MAX_PATTERN_BYTES, Pattern};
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
    let [Some(pattern), Some(text)] = [0, 1].map(|index| characters(arguments.get(index))) else {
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
    } else if escape.is_none() && pattern.len() <= MAX_PATTERN_BYTES {
        pattern::is_like(pattern.as_bytes(), text.as_bytes())
    } else {
        Value::exec_like(&pattern, &text, escape)?
    };
    Ok(Value::from_i64(matches.into()))
}

pub(crate) fn glob(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    if arguments.len() != 2 {
        return refuse("wrong number of arguments to function GLOB()");
    }
    let [Some(pattern), Some(text)] = [0, 1].map(|index| characters(arguments.get(index))) else {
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
        (haystack @ Value::Blob(_), needle @ (Value::Text(_) | Value::Numeric(_)))
        | (haystack @ (Value::Text(_) | Value::Numeric(_)), needle @ Value::Blob(_))
            if arguments.iter().any(is_binary) =>
        {
            match [haystack, needle].map(|it| content(it).unwrap_or_default()) {
                [_, needle] if needle.is_empty() => Ok(Value::from_i64(1)),
                [haystack, needle] => position(&haystack, &needle, |byte| byte & 0xc0 != 0x80),
            }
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

/// `trim()`, `ltrim()` and `rtrim()`, which remove characters from the `START`, the `END` or both.
pub(crate) fn trim<const START: bool, const END: bool>(
    _: &Connection,
    arguments: Arguments<'_>,
) -> Result<Value> {
    let (value, characters) = (arguments.get(0), arguments.optional(1));
    if let (Value::Blob(blob), None) = (value, characters) {
        let mut rest = blob.as_slice();
        while START && let [b' ', after @ ..] = rest {
            rest = after;
        }
        while END && let [before @ .., b' '] = rest {
            rest = before;
        }
        return Ok(text_or_blob(rest.to_vec()));
    }
    if !is_long(arguments) {
        return Ok(match (START, END) {
            (true, true) => value.exec_trim(characters),
            (true, false) => value.exec_ltrim(characters),
            (false, _) => value.exec_rtrim(characters),
        });
    }
    let (text, set) = (value.cast_text_ref(), character_set(arguments.get(1)));
    let text = text.unwrap_or_default();
    let text = text.trim_start_matches(|it| START && set.contains(&it));
    let text = text.trim_end_matches(|it| END && set.contains(&it));
    Ok(Value::build_text(text.to_owned()))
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
