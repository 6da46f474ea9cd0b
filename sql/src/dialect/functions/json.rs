//! The sizes of JSON results.
//!
//! Before a call, a lower bound of the result's size is admitted, so that no result that fits is refused. The true size is at most six
//! times that bound, and is checked after the call.

mod binary;
mod edit;
mod path;

use limbo_core::json::{self, Conv, JsonCacheCell};
use limbo_core::types::TextSubtype;
use limbo_core::{Connection, Numeric, Value};

use super::arguments::{Arguments, Result, account, admit_scratch, bytes, sum};
use crate::budget::{admit_value, max_value_bytes};
use binary::Node;

pub(super) use edit::{BINARY, TEXT, insert, patch, remove, replace, set};

/// The string, if a value is one that did not come from a JSON function.
fn plain_string(value: &Value) -> Option<&str> {
    match value {
        Value::Text(text) if text.subtype != TextSubtype::Json => Some(text.as_str()),
        _ => None,
    }
}

/// The size of a string in JSON text.
fn quoted_size(string: &[u8]) -> usize {
    let escaped = string.iter().map(|byte| match byte {
        b'"' | b'\\' | 0x08 | 0x0c | b'\n' | b'\r' | b'\t' => 2,
        ..b' ' => 6,
        _ => 1,
    });
    sum(escaped).saturating_add(2)
}

/// A lower bound of what a value adds to a document. JSONB can be longer than the same document as text, and the reverse.
fn embedded_size(value: &Value) -> usize {
    plain_string(value).map_or(bytes(value).len() / 2, str::len)
}

/// Admits `jsonb_array()` and `jsonb_object()`.
pub(super) fn admit_binary(arguments: Arguments<'_>) -> Result {
    admit_value(sum(arguments.iter().map(embedded_size)))
}

/// Admits `json_array()`, `json_object()` and `json_quote()`.
pub(super) fn admit_text(arguments: Arguments<'_>) -> Result {
    /// Escapes in shorter strings are not worth counting.
    const SHORT: usize = 4096;

    admit_value(sum(arguments.iter().map(|value| {
        match plain_string(value) {
            Some(string) if string.len() > SHORT => quoted_size(string.as_bytes()),
            _ => embedded_size(value),
        }
    })))
}

/// Admits the lookup of paths, which follow the document in the arguments.
pub(super) fn admit_paths(arguments: Arguments<'_>) -> Result {
    /// What the engine allocates for each byte of a path, and for each element of an array that it indexes from the end.
    const SCRATCH_BYTES: usize = 40;

    let document = arguments.get(0);
    for path in arguments.iter().skip(1) {
        let is_from_end = match path {
            Value::Numeric(Numeric::Integer(index)) => !(0..=i64::from(i32::MAX)).contains(index),
            _ => bytes(path).contains(&b'#'),
        };
        let elements = match document {
            Value::Text(text) if is_from_end => text.as_str().matches(',').count(),
            Value::Blob(blob) if is_from_end => binary::count_nodes(blob),
            _ => 0,
        };
        admit_scratch(sum([bytes(path).len(), elements]).saturating_mul(SCRATCH_BYTES))?;
    }
    Ok(())
}

/// Admits `json_extract()`, where each path can select the whole document.
pub(super) fn admit_extract(arguments: Arguments<'_>) -> Result {
    admit_paths(arguments)?;
    let (document, paths) = (arguments.get(0), arguments.len().saturating_sub(1));
    if paths < 2 || bytes(document).len().saturating_mul(paths) <= max_value_bytes() {
        return Ok(());
    }
    let cache = JsonCacheCell::new();
    let mut size = 0_usize;
    for path in arguments.iter().skip(1) {
        let selected = json::json_arrow_extract(document, path, &cache)?;
        size = size.saturating_add(embedded_size(&selected));
        admit_value(size)?;
        account(bytes(document).len())?;
    }
    Ok(())
}

pub(super) fn pretty(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    let document = arguments.get(0);
    if matches!(document, Value::Null) {
        return Ok(Value::Null);
    }
    let indent = arguments.get(1).cast_text_ref().unwrap_or("    ".into());
    let document = json::convert_dbtype_to_raw_jsonb(document, Conv::Strict)?;
    let indents = count_indents(&document)?;
    admit_value(indents.saturating_mul(indent.len()))?;
    json::get_json(&Value::Blob(document), Some(&indent))
}

/// How often `json_pretty()` writes its indent: each member and each closing bracket is on a line of its own.
fn count_indents(document: &[u8]) -> Result<usize> {
    // The end of each open container, and whether it is an object.
    let mut open: Vec<(usize, bool)> = Vec::new();
    // An object has two nodes on each line, so this counts halves.
    let (mut at, mut halves) = (0, 0_usize);
    while at < document.len() {
        while open.last().is_some_and(|(end, _)| *end <= at) {
            open.pop();
        }
        let node = Node::at(document, at)?;
        let in_object = open.last().is_some_and(|(_, is_object)| *is_object);
        halves = halves.saturating_add(open.len() * if in_object { 1 } else { 2 });
        at = node.end;
        if node.is_container() && node.payload < node.end {
            halves = halves.saturating_add(open.len() * 2);
            open.push((node.end, node.kind == binary::OBJECT));
            at = node.payload;
        }
    }
    Ok(halves / 2)
}
