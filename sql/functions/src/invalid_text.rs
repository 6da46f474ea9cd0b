//! A statement fails where SQLite would compute text that is not valid UTF-8, unless it needs only the bytes of that text.
//!
//! ```sql
//! SELECT length(CAST(x'ff' AS TEXT)), char(55296), printf('%.1s', 'é')
//! ```
//!
//! The engine's strings are always UTF-8, so it would replace or drop bytes, and different values would become equal.
//! `||`, CAST and the functions that [keep bytes](uses::keeps_bytes) return such text as a blob instead, and fail if its
//! [use](uses) could tell the difference. All other conversions fail if their result is used at all.

mod uses;

use std::borrow::Cow;
use std::cell::Cell;

use ferrolite_sql_bytecode::{Insn, PreparedProgram, programs};
use limbo_core::{LimboError, Value};

use super::arguments::{Arguments, Result, bytes};
use super::json::{is_valid_document, subtype, surrogates};
use super::table::Admit;
use super::{like, printf};
use uses::{Use, Uses};

thread_local! {
    static IS_CHECKED: Cell<bool> = const { Cell::new(false) };
}

/// Enables or disables the checks on this thread, until it is dropped. They are off for the node's own statements, which must
/// reproduce what is stored.
pub struct Scope(bool);

impl Scope {
    pub fn enter(is_checked: bool) -> Self {
        Self(IS_CHECKED.replace(is_checked))
    }
}

impl Drop for Scope {
    fn drop(&mut self) {
        IS_CHECKED.set(self.0);
    }
}

type Test = fn(&Value) -> bool;

/// The checks of an instruction's operands. They fail only within a [`Scope`] that enables them.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Check {
    /// For every call.
    pub(crate) always: Option<Admit>,
    /// For a call whose result passes the test, which is cheaper than the check.
    pub(crate) if_result: Option<(Test, Admit)>,
    /// For each of the first operands, if it is a blob. It costs other values no call.
    pub(crate) if_blob: [Option<(usize, Admit)>; 2],
}

/// Returns the check of each instruction of a program, or nothing if none needs any.
pub(crate) fn checks(program: &PreparedProgram) -> Vec<Option<Check>> {
    if !programs::instructions(program).any(may_compute) {
        return Vec::new();
    }
    let uses = Uses::of(program);
    let needed = |(address, instruction): (usize, &Insn)| {
        let check = check(instruction)?;
        let is_allowed = match uses.of_result(program, address) {
            Use::None => true,
            Use::Bytes => uses::keeps_bytes(instruction),
            Use::Returned | Use::Stored => matches!(instruction, Insn::Concat { .. }),
            Use::Any => false,
        };
        (!is_allowed).then_some(check)
    };
    let instructions = programs::instructions(program);
    instructions.enumerate().map(needed).collect()
}

/// Whether an instruction may compute invalid text.
pub(crate) fn may_compute(instruction: &Insn) -> bool {
    check(instruction).is_some()
}

#[rustfmt::skip]
fn check(instruction: &Insn) -> Option<Check> {
    let always = |check: Admit| Check { always: Some(check), ..Check::default() };
    let if_blob = |if_blob| Check { if_blob, ..Check::default() };
    let blob = |register: usize| Some((register, check_blobs as Admit));
    let document = |register: usize| Some((register, check_documents as Admit));
    let json = |always: Option<Admit>| Check { always, if_result: Some((has_replacement, check_documents)), ..Check::default() };
    Some(match *instruction {
        _ if uses::keeps_bytes(instruction) => {
            let refuse: Admit = match instruction {
                Insn::Concat { .. } => |_| refuse_if(true, "|| joins binary data; write CAST(a || b AS BLOB), or use a and b separately"),
                _ => |_| refuse_blob(true),
            };
            Check { if_result: Some((|it| matches!(it, Value::Blob(_)), refuse)), ..Check::default() }
        }
        Insn::Function { start_reg, ref func, .. } => match func.func.to_string().as_str() {
            "btrim" | "concat" | "concat_ws" | "lpad" | "ltrim" | "regexp" | "repeat" | "replace" | "reverse" | "rpad" | "rtrim"
            | "strftime" | "string_reverse" | "trim" | "unistr" => always(check_blobs),
            "unhex" if func.arg_count > 1 => always(check_blobs),
            "char" | "chr" => always(check_code_points),
            "format" | "printf" => always(check_format),
            "glob" | "like" => always(check_pattern),
            like::FUNCTION => if_blob([Some((start_reg, check_pattern)), blob(start_reg + 2).filter(|_| func.arg_count > 2)]),
            "unicode" | subtype::CAST_TO_TEXT if func.arg_count > 0 => if_blob([blob(start_reg), None]),
            "json_error_position" | "json_valid" => return None,
            "json_array_length" | "json_type" => always(check_paths),
            "->>" | "json_extract" | "jsonb_extract" => json(Some(check_selected)),
            "->" => json(Some(check_paths)),
            "json_pretty" => json(Some(|it| refuse_blob(is_binary(it.get(1))))),
            name if name.starts_with("json") => json(None),
            _ => return None,
        },
        Insn::AggStep { ref data } => if_blob(match data.func.as_str() {
            "group_concat" | "string_agg" => [blob(data.col), blob(data.delimiter)],
            "json_group_object" | "jsonb_group_object" => [blob(data.col), document(data.delimiter)],
            "json_group_array" | "jsonb_group_array" => [document(data.col), None],
            _ => return None,
        }),
        _ => return None,
    })
}

/// Whether a value is a blob that is not valid UTF-8.
pub(crate) fn is_binary(value: &Value) -> bool {
    matches!(value, Value::Blob(bytes) if str::from_utf8(bytes).is_err())
}

/// Returns bytes as text, or as a blob if they are not valid UTF-8.
pub(crate) fn text_or_blob(bytes: Vec<u8>) -> Value {
    String::from_utf8(bytes).map_or_else(|it| Value::Blob(it.into_bytes()), Value::build_text)
}

/// Returns the characters that LIKE and GLOB see in a value. As in SQLite, a first byte takes all continuation bytes after it.
pub(crate) fn characters(value: &Value) -> Option<Cow<'_, str>> {
    if !is_binary(value) {
        return value.cast_text_ref();
    }
    let sequences = bytes(value).chunk_by({
        let mut first = None;
        move |previous, next| {
            let continues = *first.get_or_insert(*previous) >= 0xc0 && next & 0xc0 == 0x80;
            first = first.filter(|_| continues);
            continues
        }
    });
    let decoded = sequences
        .filter_map(<[u8]>::split_first)
        .map(|(first, rest)| {
            if *first < 0xc0 {
                return char::from(*first);
            }
            let high = u32::from(*first) & (0x7f >> first.leading_ones());
            match (rest.iter()).fold(high, |code, next| code << 6 | u32::from(next & 0x3f)) {
                ..0x80 | 0xd800..0xe000 | 0xfffe | 0xffff => char::REPLACEMENT_CHARACTER,
                code => char::from_u32(code).unwrap_or(char::MAX),
            }
        });
    Some(decoded.collect())
}

pub(crate) fn refuse_if(is_invalid: bool, cause: &str) -> Result {
    match is_invalid && IS_CHECKED.get() {
        true => Err(LimboError::ParseError(format!(
            "the statement computes text that is not valid UTF-8: {cause}"
        ))),
        false => Ok(()),
    }
}

pub(crate) fn refuse_blob(is_invalid: bool) -> Result {
    refuse_if(
        is_invalid,
        "a blob is converted to text; use it as a blob, or convert it with hex()",
    )
}

fn check_blobs(arguments: Arguments<'_>) -> Result {
    refuse_blob(arguments.iter().any(is_binary))
}

fn check_code_points(arguments: Arguments<'_>) -> Result {
    let is_surrogate = |it: &Value| {
        let number = (it.as_int()).or_else(|| it.exec_cast("INTEGER").ok()?.as_int());
        matches!(number, Some(0xd800..0xe000))
    };
    refuse_if(
        arguments.iter().any(is_surrogate),
        "char() has received a surrogate; pass the code point of the whole character",
    )
}

fn check_format(arguments: Arguments<'_>) -> Result {
    check_blobs(arguments)?;
    let format = arguments.get(0).cast_text_ref().unwrap_or_default();
    if !format.contains('.') || arguments.iter().skip(1).all(|it| bytes(it).is_ascii()) {
        return Ok(());
    }
    let values: Vec<_> = arguments.iter().skip(1).cloned().collect();
    refuse_if(
        printf::cuts_character(&format, &values)?,
        "a precision in printf() ends within a character; add the flag ! to count characters, as in '%!.10s'",
    )
}

/// The matched value may be any [characters].
fn check_pattern(arguments: Arguments<'_>) -> Result {
    refuse_if(
        is_binary(arguments.get(0)) || is_binary(arguments.get(2)),
        "a pattern is binary data; use instr(), or match the hex() of both operands",
    )
}

/// Whether a value has U+FFFD, which the engine's JSON functions read in place of invalid bytes.
fn has_replacement(value: &Value) -> bool {
    let bytes = bytes(value);
    memchr::memchr_iter(0xef, bytes).any(|at| bytes.get(at + 1..at + 3) == Some(&[0xbf, 0xbd]))
}

pub(crate) fn check_documents(arguments: Arguments<'_>) -> Result {
    refuse_blob(
        arguments
            .iter()
            .any(|it| is_binary(it) && !is_valid_document(bytes(it))),
    )
}

/// Checks the lookup of the paths that follow a document.
fn check_paths(arguments: Arguments<'_>) -> Result {
    check_lookup(arguments, false)
}

/// Checks a function that returns the string at a path as text. Several paths yield JSON instead.
fn check_selected(arguments: Arguments<'_>) -> Result {
    check_lookup(arguments, arguments.len() == 2)
}

fn check_lookup(arguments: Arguments<'_>, returns_text: bool) -> Result {
    let document = arguments.get(0);
    arguments.iter().skip(1).try_for_each(|path| {
        refuse_blob(is_binary(path))?;
        if has_replacement(path) {
            check_documents(arguments)?;
        }
        surrogates::check_lookup(document, path, returns_text)
    })
}
