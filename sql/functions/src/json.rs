//! JSON functions, and size checks for those of the engine.
//!
//! The size of a result is computed from the arguments and admitted before the call. Where only parsing would reveal
//! it, the call is admitted for the most memory that it can need, and the size is checked afterwards.

mod binary;
pub mod each;
mod edit;
pub(crate) mod group;
pub(crate) mod hidden_columns;
pub(crate) mod lookup;
mod path;
pub(crate) mod reals;
pub mod subtype;
pub(crate) mod surrogates;
mod valid;
mod write;

use std::borrow::Cow;

use ferrolite_sql_runtime::budget::{admit_value, max_value_bytes};
use limbo_core::json::{self, Conv, JsonCacheCell};
use limbo_core::types::TextSubtype;
use limbo_core::{Connection, Numeric, Value};

use super::arguments::{Arguments, Result, account, admit_scratch, bytes, sum};
use binary::Node;
use reals::exact;

pub(crate) use binary::is_valid_document;
pub(crate) use edit::{BINARY, Mode, TEXT, patch, remove, write};
pub(crate) use valid::valid;

/// JSONB is at most this many times as long as the same document as text.
const BINARY_GROWTH: usize = 2;

/// A shorter document cannot grow to a size that matters.
const SHORT_BYTES: usize = 16 << 10;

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

/// What a value adds to a document as text.
fn embedded_size(value: &Value) -> usize {
    match (value, plain_string(value)) {
        (_, Some(string)) => quoted_size(string.as_bytes()),
        (Value::Blob(blob), _) if binary::is_document(blob) => binary::text_size(blob),
        _ => bytes(value).len(),
    }
}

pub(crate) fn array<const JSONB: bool>(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    let size = admit_embedded::<JSONB>(arguments)?;
    if !JSONB {
        return write::container(arguments, false, size);
    }
    let values: Vec<_> = arguments.iter().map(exact).collect();
    json::jsonb_array(values.iter().map(|it| &**it))
}

pub(crate) fn object<const JSONB: bool>(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    let size = admit_embedded::<JSONB>(arguments)?;
    let mut labels = arguments.iter().step_by(2);
    // The engine reports the errors.
    if !JSONB && arguments.len().is_multiple_of(2) && labels.all(|it| it.to_text().is_some()) {
        return write::container(arguments, true, size);
    }
    // A label that is a number must remain an error.
    let members = arguments.iter().enumerate().map(|(nth, it)| match nth % 2 {
        0 => Cow::Borrowed(it),
        _ => exact(it),
    });
    let members: Vec<_> = members.collect();
    json::jsonb_object(members.iter().map(|it| &**it))
}

pub(crate) fn quote(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    admit_embedded::<TEXT>(arguments)?;
    json::json_quote(&*exact(arguments.get(0)))
}

/// Admits a document that consists of the arguments, and returns an estimate of its size.
fn admit_embedded<const JSONB: bool>(arguments: Arguments<'_>) -> Result<usize> {
    let size = |value| bytes(value).len();
    let total = sum(arguments.iter().map(size));
    if total < SHORT_BYTES {
        return Ok(total);
    }
    if !JSONB {
        let total = sum(arguments.iter().map(embedded_size));
        return admit_value(total).map(|()| total);
    }
    let is_parsed =
        |value: &&Value| matches!(value, Value::Text(_)) && plain_string(value).is_none();
    let parsed = sum(arguments.iter().filter(is_parsed).map(size));
    admit_value(total - parsed)?;
    admit_scratch(parsed.saturating_mul(BINARY_GROWTH)).map(|()| total)
}

/// Admits `jsonb()`.
pub(crate) fn admit_parsed(arguments: Arguments<'_>) -> Result {
    admit_scratch(bytes(arguments.get(0)).len().saturating_mul(BINARY_GROWTH))
}

/// Admits `json()`. Text can shrink by its white space, and grow by the escapes and quotes that JSON5 leaves out.
pub(crate) fn admit_rendered(arguments: Arguments<'_>) -> Result {
    match arguments.get(0) {
        short if bytes(short).len() < SHORT_BYTES => Ok(()),
        Value::Blob(blob) if binary::is_document(blob) => admit_value(binary::text_size(blob)),
        text => admit_scratch(quoted_size(bytes(text)).max(bytes(text).len().saturating_mul(2))),
    }
}

/// Admits the end of the engine's `json_group_array()` and `json_group_object()`, which accumulate JSONB.
pub(crate) fn admit_accumulated(arguments: Arguments<'_>) -> Result {
    let document = arguments.accumulator().first().map(bytes);
    admit_value(binary::text_size(document.unwrap_or_default()))
}

/// Admits a function that returns a part of a document as text.
pub(crate) fn admit_selected(arguments: Arguments<'_>) -> Result {
    admit_paths(arguments)?;
    match arguments.get(0) {
        document @ Value::Blob(blob) if blob.len() >= SHORT_BYTES => {
            admit_scratch(embedded_size(document))
        }
        _ => admit_rendered(arguments),
    }
}

/// Admits the lookup of paths, which follow the document in the arguments.
pub(crate) fn admit_paths(arguments: Arguments<'_>) -> Result {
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
pub(crate) fn admit_extract<const JSONB: bool>(arguments: Arguments<'_>) -> Result {
    admit_selected(arguments)?;
    let (document, paths) = (arguments.get(0), arguments.len().saturating_sub(1));
    if paths < 2 || bytes(document).len().saturating_mul(paths) <= max_value_bytes() {
        return Ok(());
    }
    let cache = JsonCacheCell::new();
    let mut size = 0_usize;
    for path in arguments.iter().skip(1) {
        let selected = json::json_arrow_extract(document, path, &cache)?;
        size = size.saturating_add(embedded_size(&selected));
        if JSONB {
            admit_scratch(size.saturating_mul(BINARY_GROWTH))?;
        } else {
            admit_value(size)?;
        }
        account(bytes(document).len())?;
    }
    Ok(())
}

pub(crate) fn pretty(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    let document = arguments.get(0);
    if matches!(document, Value::Null) {
        return Ok(Value::Null);
    }
    let indent = arguments.get(1).cast_text_ref().unwrap_or("    ".into());
    let document = json::convert_dbtype_to_raw_jsonb(&exact(document), Conv::Strict)?;
    let indents = count_indents(&document)?;
    admit_value(sum([
        indents.saturating_mul(indent.len()),
        binary::text_size(&document),
    ]))?;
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
