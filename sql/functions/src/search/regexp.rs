//! REGEXP. The engine's version returns NULL for a pattern that it cannot compile, and compiles it for every row.

use std::borrow::Cow;
use std::cell::Cell;

use limbo_core::{Connection, LimboError, Numeric, Value};
use regex::Regex;

use crate::arguments::{Arguments, Result, bytes};
use crate::pattern::MAX_PATTERN_BYTES;

/// The most steps of a function that cannot be interrupted, in its worst case. Typical input needs far fewer.
const MAX_STEPS: u64 = 10_000_000_000;

thread_local! {
    /// The pattern of the previous call.
    static LAST: Cell<Option<Regex>> = const { Cell::new(None) };
}

/// `regexp(pattern, text)`.
pub(crate) fn run(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    if arguments.len() != 2 {
        return Err(crate::wrong_count("regexp"));
    }
    let [Some(pattern), subject] = [0, 1].map(|index| text(arguments.get(index))) else {
        return Ok(Value::Null);
    };
    let found = with_compiled(&pattern, bytes(arguments.get(1)).len(), |regex| {
        subject.map(|subject| regex.is_match(&subject))
    })?;
    Ok(found.map_or(Value::Null, |found| Value::from_i64(found.into())))
}

/// Calls `search` with a compiled pattern, for a text of the given size.
pub(crate) fn with_compiled<T>(
    pattern: &str,
    text_bytes: usize,
    search: impl FnOnce(&Regex) -> T,
) -> Result<T> {
    admit(pattern.as_bytes(), text_bytes)?;
    let regex = match LAST.take().filter(|last| last.as_str() == pattern) {
        Some(last) => last,
        None => Regex::new(pattern).map_err(refusal)?,
    };
    let found = search(&regex);
    LAST.set(Some(regex));
    Ok(found)
}

/// Converts an operand as the engine does, because existing indexes may hold the results.
fn text(value: &Value) -> Option<Cow<'_, str>> {
    match value {
        Value::Null => None,
        Value::Numeric(Numeric::Integer(integer)) => Some(integer.to_string().into()),
        Value::Numeric(Numeric::Float(real)) => Some(f64::from(*real).to_string().into()),
        Value::Text(text) => Some(text.as_str().into()),
        Value::Blob(blob) => std::str::from_utf8(blob).ok().map(Cow::from),
    }
}

fn refusal(error: regex::Error) -> LimboError {
    let regex::Error::Syntax(report) = error else {
        return too_complex();
    };
    // The report quotes the pattern, and ends with the cause.
    let cause = report.rsplit("error: ").next().unwrap_or_default();
    LimboError::ParseError(format!("invalid REGEXP pattern: {cause}"))
}

fn too_complex() -> LimboError {
    LimboError::ParseError("REGEXP pattern too complex".to_owned())
}

/// Refuses a regular expression that could take minutes to compile or match. The matcher cannot be interrupted.
fn admit(pattern: &[u8], text_bytes: usize) -> Result {
    if pattern.len() > MAX_PATTERN_BYTES
        || expanded_length(pattern).saturating_mul(text_bytes as u64) > MAX_STEPS
    {
        return Err(too_complex());
    }
    Ok(())
}

/// An estimate of the states of a regular expression: its length with counted repetitions written out.
fn expanded_length(pattern: &[u8]) -> u64 {
    /// A pattern with more does not compile.
    const MAX_STATES: u64 = 500_000;

    // The total length at each open group, and the length of what a repetition would repeat.
    let (mut groups, mut length, mut atom) = (Vec::new(), 0_u64, 1_u64);
    let mut rest = pattern.iter();
    while let Some(byte) = rest.next() {
        match byte {
            b'(' => groups.push(length),
            b')' => atom = length - groups.pop().unwrap_or(0),
            b'{' => {
                let inside: Vec<u8> = rest.by_ref().copied().take_while(|b| *b != b'}').collect();
                let inside = String::from_utf8_lossy(&inside);
                let counts = inside.split(',').filter_map(|n| n.trim().parse().ok());
                atom = atom.saturating_mul(counts.max().unwrap_or(1));
                length = length.saturating_add(atom.max(inside.len() as u64));
            }
            _ => {
                if *byte == b'\\' {
                    rest.next();
                }
                (length, atom) = (length.saturating_add(1), 1);
            }
        }
    }
    length.min(MAX_STATES)
}
