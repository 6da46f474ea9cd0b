//! Writing of JSON text. The engine would convert each value to JSONB and validate it first.

use std::fmt::Write as _;

use ferrolite_sql_text::literal;
use limbo_core::types::{Text, TextSubtype};
use limbo_core::{Numeric, Value, json};

use super::binary::{self, Node};
use super::reals;
use crate::arguments::{Arguments, Result};

/// The engine writes and checks the deeper parts of a document.
pub(super) const MAX_DEPTH: usize = 64;

/// Returns an array of the arguments, or an object of their pairs. `size` is an estimate of its length.
pub(super) fn container(arguments: Arguments<'_>, is_object: bool, size: usize) -> Result<Value> {
    /// The room for a separator and a short number.
    const MEMBER_BYTES: usize = 8;

    let mut text = String::with_capacity(size + arguments.len() * MEMBER_BYTES + 2);
    text.push(if is_object { '{' } else { '[' });
    for (nth, argument) in arguments.iter().enumerate() {
        text.push_str(separator(nth, is_object));
        match argument.to_text() {
            Some(key) if is_object && nth % 2 == 0 => string(&mut text, key),
            _ => value(&mut text, argument)?,
        }
    }
    text.push(if is_object { '}' } else { ']' });
    Ok(Value::Text(Text::json(text)))
}

fn separator(nth: usize, is_object: bool) -> &'static str {
    match nth {
        0 => "",
        _ if is_object && nth % 2 == 1 => ":",
        _ => ",",
    }
}

pub(super) fn value(out: &mut String, value: &Value) -> Result {
    match value {
        Value::Null => out.push_str("null"),
        Value::Text(text) if text.subtype == TextSubtype::Json => out.push_str(text.as_str()),
        Value::Text(text) => string(out, text.as_str()),
        Value::Numeric(Numeric::Integer(integer)) => literal::push_integer(out, *integer),
        Value::Numeric(Numeric::Float(real)) if literal::push_short_real(out, (*real).into()) => {}
        _ if let Some(real) = reals::text(value) => out.push_str(&real),
        // An infinity, or a blob, which must be JSONB.
        _ => {
            let array = json::json_array([value])?;
            let element = array.to_text().and_then(|it| it.get(1..it.len() - 1));
            out.push_str(element.unwrap_or_default());
        }
    }
    Ok(())
}

pub(super) fn string(out: &mut String, mut rest: &str) {
    out.push('"');
    while let Some(at) = rest
        .bytes()
        .position(|it| matches!(it, b'"' | b'\\' | ..b' '))
    {
        let (plain, special) = rest.split_at(at);
        let mut characters = special.chars();
        out.push_str(plain);
        out.push('\\');
        match characters.next().unwrap_or_default() {
            '\u{8}' => out.push('b'),
            '\u{c}' => out.push('f'),
            '\n' => out.push('n'),
            '\r' => out.push('r'),
            '\t' => out.push('t'),
            // Writing to a string cannot fail.
            control @ ..' ' => drop(write!(out, "u{:04x}", u32::from(control))),
            other => out.push(other),
        }
        rest = characters.as_str();
    }
    out.push_str(rest);
    out.push('"');
}

/// Returns a valid JSONB document as text of about `size` bytes.
pub(super) fn document(document: Vec<u8>, size: usize) -> Result<Value> {
    let mut text = String::with_capacity(size + size / 64 + 2);
    match node(&mut text, &document, Node::at(&document, 0)?, 0) {
        Some(()) => Ok(Value::Text(Text::json(text))),
        None => {
            drop(text);
            json::get_json(&Value::Blob(document), None)
        }
    }
}

/// Writes a node, unless it contains JSON5 or invalid text.
pub(super) fn node(out: &mut String, document: &[u8], at: Node, depth: usize) -> Option<()> {
    let payload = || str::from_utf8(document.get(at.payload..at.end)?).ok();
    match at.kind {
        binary::NULL => out.push_str("null"),
        binary::TRUE => out.push_str("true"),
        binary::FALSE => out.push_str("false"),
        binary::INTEGER | binary::FLOAT => out.push_str(payload()?),
        binary::TEXT | binary::TEXT_RAW => string(out, payload()?),
        binary::TEXT_JSON => {
            let escaped = payload().filter(|it| it.bytes().all(|byte| byte >= b' '))?;
            out.extend(["\"", escaped, "\""]);
        }
        binary::ARRAY | binary::OBJECT if depth < MAX_DEPTH => {
            let is_object = at.kind == binary::OBJECT;
            out.push(if is_object { '{' } else { '[' });
            for (nth, child) in at.children(document).enumerate() {
                out.push_str(separator(nth, is_object));
                node(out, document, child, depth + 1)?;
            }
            out.push(if is_object { '}' } else { ']' });
        }
        _ => return None,
    }
    Some(())
}
