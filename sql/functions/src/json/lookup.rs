//! Lookups in short documents, without converting or copying them.
//!
//! For each call, the engine parses the document, copies it into its cache, and copies the selected part twice. That pays
//! only for a long document. A shortcut therefore runs first, which reads standard JSON and JSONB in place. It declines JSON5,
//! unusual paths and every error, and the engine's instruction then runs as if there were no shortcut.

use std::borrow::Cow;
use std::sync::Arc;

use ferrolite_sql_bytecode::programs::{self, goto, target};
use ferrolite_sql_bytecode::{Insn, PreparedProgram, native};
use limbo_core::types::{Text, ValueType};
use limbo_core::{Connection, Value};

use super::binary::{self, Node};
use super::path::{Path, Step};
use super::write::{self, MAX_DEPTH};
use crate::arguments::{Arguments, Result, bytes};

/// A longer document is left to the engine, which parses it only once for several calls.
const MAX_BYTES: usize = 2 << 10;

type Shortcut = fn(Arguments<'_>) -> Option<Value>;

/// A call that has a shortcut.
pub(crate) struct Call {
    shortcut: Shortcut,
    arguments: (usize, usize),
    result: usize,
}

impl Call {
    pub(crate) fn of(instruction: &Insn) -> Option<Self> {
        let Insn::Function {
            start_reg,
            dest,
            ref func,
            ..
        } = *instruction
        else {
            return None;
        };
        let shortcut: Shortcut = match (func.func.to_string().as_str(), func.arg_count) {
            ("->", 2) => |it| Some(select(it, true)?.as_deref().map_or(Value::Null, document)),
            ("->>", 2) => |it| {
                select(it, true)?
                    .as_deref()
                    .map_or(Some(Value::Null), sql_value)
            },
            ("json", 1) => |it| select(it, false)?.as_deref().map(document),
            ("json_extract", 2) => |it| match select(it, false)?.as_deref() {
                Some(found) if found.starts_with(['[', '{']) => Some(document(found)),
                found => found.map_or(Some(Value::Null), sql_value),
            },
            ("json_extract", 3..) => select_several,
            ("json_type", 1 | 2) => {
                |it| Some(select(it, false)?.as_deref().map_or(Value::Null, type_of))
            }
            ("json_array_length", 1 | 2) => |it| {
                let length = |found: &str| i64::try_from(elements(found.as_bytes()).count()).ok();
                Some(
                    (select(it, false)?.as_deref().and_then(length))
                        .map_or(Value::Null, Value::from_i64),
                )
            },
            _ => return None,
        };
        let is_overwritten = (start_reg..start_reg + func.arg_count).contains(&dest);
        (!is_overwritten).then_some(Self {
            shortcut,
            arguments: (start_reg, func.arg_count),
            result: dest,
        })
    }

    /// Puts the shortcut before the instruction at `address`. It declines with a blob, which none of these functions returns.
    pub(crate) fn add(
        self,
        program: &mut PreparedProgram,
        connection: &Arc<Connection>,
        address: usize,
    ) -> Result {
        let run = move |_: &Arc<Connection>, registers: &[_]| {
            let result = (self.shortcut)(Arguments::Registers(registers));
            crate::checked(result.unwrap_or_else(|| Value::Blob(Vec::new())))
        };
        let call = native::call(
            connection,
            crate::guards::NAME,
            self.arguments,
            self.result,
            run,
        )?;
        let declined = Insn::IsType {
            reg: self.result,
            target_pc: target(programs::len(program) + 3),
            value_type: ValueType::Blob,
        };
        programs::insert_before(program, address, [call, declined, goto(address + 1)])
    }
}

/// Whether a text is standard JSON of moderate depth.
pub(super) fn is_standard(text: &str) -> bool {
    skip_value(skip_space(text.as_bytes()), 0).is_some_and(|rest| skip_space(rest).is_empty())
}

/// Returns the text at the path in the second argument, if it exists.
fn select(arguments: Arguments<'_>, is_operator: bool) -> Option<Option<Cow<'_, str>>> {
    Source::of(arguments.get(0))?.select(arguments.optional(1), is_operator)
}

/// Returns an array of the values at several paths.
fn select_several(arguments: Arguments<'_>) -> Option<Value> {
    let (source, mut array) = (Source::of(arguments.get(0))?, String::with_capacity(128));
    for path in arguments.iter().skip(1) {
        array.push(if array.is_empty() { '[' } else { ',' });
        array.push_str(
            source
                .select(Some(path), false)?
                .as_deref()
                .unwrap_or("null"),
        );
    }
    array.push(']');
    Some(document(&array))
}

/// A valid document.
#[derive(Clone, Copy)]
enum Source<'a> {
    Text(&'a str),
    Binary(&'a [u8], Node),
}

impl<'a> Source<'a> {
    fn of(document: &'a Value) -> Option<Self> {
        match document {
            _ if bytes(document).len() > MAX_BYTES => None,
            Value::Blob(blob) => {
                // A shorter blob may also be JSON text.
                let root = Node::read(blob, 0).filter(|it| it.end == blob.len() && it.end > 8)?;
                is_plain(blob, root, 0).then_some(Self::Binary(blob, root))
            }
            _ => document
                .to_text()
                .filter(|it| is_standard(it))
                .map(Self::Text),
        }
    }

    fn select(self, path: Option<&Value>, is_operator: bool) -> Option<Option<Cow<'a, str>>> {
        match self {
            Self::Text(text) => {
                let root = skip_space(text.as_bytes());
                let Some(found) = follow(root, path, is_operator, member, elements)? else {
                    return Some(None);
                };
                let (start, end) = (found.len(), skip_value(found, 0)?.len());
                Some(Some(text.get(text.len() - start..text.len() - end)?.into()))
            }
            Self::Binary(blob, root) => {
                let member = |it: Node, key: &[u8]| match it.kind {
                    binary::OBJECT => Some(it.member(blob, key).ok()?.map(|it| it.1)),
                    _ => Some(None),
                };
                let elements =
                    |it: Node| it.children(blob).filter(move |_| it.kind == binary::ARRAY);
                let Some(found) = follow(root, path, is_operator, member, elements)? else {
                    return Some(None);
                };
                let mut text = String::with_capacity(2 * (found.end - found.start));
                write::node(&mut text, blob, found, 0)?;
                is_standard(&text).then_some(Some(text.into()))
            }
        }
    }
}

/// Whether a node is well formed, and has no JSON5 and no key with an escape.
fn is_plain(blob: &[u8], node: Node, depth: usize) -> bool {
    match node.kind {
        _ if node.payload - node.start > 3 => false,
        binary::NULL | binary::TRUE | binary::FALSE => node.end == node.start + 1,
        binary::INTEGER | binary::FLOAT => node.end > node.payload,
        binary::TEXT | binary::TEXT_JSON | binary::TEXT_RAW => true,
        binary::ARRAY | binary::OBJECT if depth < MAX_DEPTH => {
            let (mut end, mut is_key) = (node.payload, false);
            let are_plain = node.children(blob).all(|child| {
                (end, is_key) = (child.end, node.kind == binary::OBJECT && !is_key);
                (!is_key || matches!(child.kind, binary::TEXT | binary::TEXT_RAW))
                    && is_plain(blob, child, depth + 1)
            });
            are_plain && end == node.end && !is_key
        }
        _ => false,
    }
}

fn is_word(key: &[u8]) -> bool {
    let is_letter = |byte: &u8| byte.is_ascii_alphabetic() || *byte == b'_';
    key.first().is_some_and(is_letter) && key.iter().all(|it| is_letter(it) || it.is_ascii_digit())
}

/// Follows a path, which must be valid to its end. An operator also accepts a bare key or index.
fn follow<V: Copy, E: Iterator<Item = V>>(
    root: V,
    path: Option<&Value>,
    is_operator: bool,
    member: impl Fn(V, &[u8]) -> Option<Option<V>>,
    elements: impl Fn(V) -> E,
) -> Option<Option<V>> {
    let mut path = match path {
        None => return Some(Some(root)),
        Some(path @ Value::Text(_)) if bytes(path).starts_with(b"$") => {
            Path::new(path.to_text()?).ok()?
        }
        Some(key @ Value::Text(_)) if is_operator && is_word(bytes(key)) => {
            return member(root, bytes(key));
        }
        Some(index) if is_operator => {
            return Some(elements(root).nth(u16::try_from(index.as_int()?).ok()?.into()));
        }
        Some(_) => return None,
    };
    let mut found = Some(root);
    while !path.is_at_end() {
        found = match path.step(path.container()).ok()?? {
            Step::Key(key) => {
                let key = key.plain()?.as_bytes();
                found.map_or(Some(None), |parent| member(parent, key))?
            }
            Step::Index(nth) => {
                let nth = u16::try_from(nth).ok()?.into();
                found.and_then(|parent| elements(parent).nth(nth))
            }
            Step::FromEnd(back) => found.and_then(|parent| {
                elements(parent).nth(elements(parent).count().checked_sub(back)?)
            }),
        };
    }
    Some(found)
}

/// Returns the first member with this key. Declines at a key that has an escape. Here and below, a value is the text from its
/// first byte on.
fn member<'t>(value: &'t [u8], key: &[u8]) -> Option<Option<&'t [u8]>> {
    let mut next = value.strip_prefix(b"{");
    while let Some([b'"', candidate @ ..]) = next.map(skip_space) {
        let end = candidate.iter().position(|it| matches!(it, b'"' | b'\\'))?;
        let (candidate, rest) = candidate.split_at_checked(end)?;
        let value = skip_colon(rest.strip_prefix(b"\"")?)?;
        if candidate == key {
            return Some(Some(value));
        }
        next = skip_space(skip_value(value, 0)?).strip_prefix(b",");
    }
    Some(None)
}

fn elements(value: &[u8]) -> impl Iterator<Item = &[u8]> {
    let first = value.strip_prefix(b"[").map(skip_space);
    std::iter::successors(first.filter(|it| !it.starts_with(b"]")), |element| {
        let next = skip_space(skip_value(element, 0)?).strip_prefix(b",");
        next.map(skip_space)
    })
}

/// Returns a value as JSON, without white space.
fn document(value: &str) -> Value {
    let mut text = String::with_capacity(value.len());
    let (mut rest, mut start) = (value.as_bytes(), 0);
    while let [first, after @ ..] = rest {
        let at = value.len() - rest.len();
        rest = after;
        if *first == b'"' {
            rest = skip_string(after).unwrap_or_default();
        } else if *first <= b' ' {
            text.push_str(value.get(start..at).unwrap_or_default());
            start = at + 1;
        }
    }
    text.push_str(value.get(start..).unwrap_or_default());
    Value::Text(Text::json(text))
}

fn sql_value(value: &str) -> Option<Value> {
    Some(match value.as_bytes() {
        [b'n', ..] => Value::Null,
        [truth @ (b't' | b'f'), ..] => Value::from_i64((*truth == b't').into()),
        [b'"', string @ .., _] if string.contains(&b'\\') => {
            Value::from_text(String::from_utf8(binary::unescape(string).ok()?).ok()?)
        }
        [b'"', ..] => Value::from_text(value.get(1..value.len() - 1)?.to_owned()),
        [b'[' | b'{', ..] => Value::from_text(document(value).to_text()?.to_owned()),
        _ => match value.parse() {
            Ok(integer) => Value::from_i64(integer),
            Err(_) => Value::from_f64(value.parse().ok()?),
        },
    })
}

fn type_of(value: &str) -> Value {
    Value::from_text(match value.as_bytes() {
        [b'n', ..] => "null",
        [b't', ..] => "true",
        [b'f', ..] => "false",
        [b'"', ..] => "text",
        [b'[', ..] => "array",
        [b'{', ..] => "object",
        _ if value.contains(['.', 'e', 'E']) => "real",
        _ => "integer",
    })
}

/// Returns the text after a valid value.
fn skip_value(value: &[u8], depth: usize) -> Option<&[u8]> {
    let (mut rest, close) = match value {
        [b'"', rest @ ..] => return skip_string(rest),
        [b'[', rest @ ..] if depth < MAX_DEPTH => (skip_space(rest), b']'),
        [b'{', rest @ ..] if depth < MAX_DEPTH => (skip_space(rest), b'}'),
        [b'n', b'u', b'l', b'l', rest @ ..]
        | [b't', b'r', b'u', b'e', rest @ ..]
        | [b'f', b'a', b'l', b's', b'e', rest @ ..] => return Some(rest),
        [b'-', digits @ ..] | digits => return skip_number(digits),
    };
    if rest.first() == Some(&close) {
        return rest.get(1..);
    }
    loop {
        if close == b'}' {
            let [b'"', key @ ..] = rest else { return None };
            rest = skip_colon(skip_string(key)?)?;
        }
        match skip_space(skip_value(rest, depth + 1)?) {
            [b',', next @ ..] => rest = skip_space(next),
            [end, after @ ..] if *end == close => return Some(after),
            _ => return None,
        }
    }
}

/// Skips what follows the opening quote of a string.
fn skip_string(mut rest: &[u8]) -> Option<&[u8]> {
    loop {
        let end = rest
            .iter()
            .position(|it| matches!(it, b'"' | b'\\' | ..b' '))?;
        rest = match rest.get(end..)? {
            [b'"', after @ ..] => return Some(after),
            [
                b'\\',
                b'"' | b'\\' | b'/' | b'b' | b'f' | b'n' | b'r' | b't',
                after @ ..,
            ] => after,
            [b'\\', b'u', after @ ..] if after.get(..4)?.iter().all(u8::is_ascii_hexdigit) => after,
            _ => return None,
        };
    }
}

fn skip_number(number: &[u8]) -> Option<&[u8]> {
    let mut rest = match number {
        [b'0', rest @ ..] => rest,
        _ => skip_digits(number)?,
    };
    if let [b'.', fraction @ ..] = rest {
        rest = skip_digits(fraction)?;
    }
    match rest {
        [b'e' | b'E', b'+' | b'-', digits @ ..] | [b'e' | b'E', digits @ ..] => skip_digits(digits),
        _ => Some(rest),
    }
}

fn skip_digits(text: &[u8]) -> Option<&[u8]> {
    let count = text.iter().take_while(|it| it.is_ascii_digit()).count();
    text.get(count..).filter(|_| count > 0)
}

fn skip_colon(text: &[u8]) -> Option<&[u8]> {
    match skip_space(text) {
        [b':', rest @ ..] => Some(skip_space(rest)),
        _ => None,
    }
}

#[inline]
fn skip_space(mut text: &[u8]) -> &[u8] {
    while let [b' ' | b'\t' | b'\n' | b'\r', rest @ ..] = text {
        text = rest;
    }
    text
}
