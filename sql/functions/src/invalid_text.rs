//! A write fails where SQLite would compute text that is not valid UTF-8.
//!
//! ```sql
//! INSERT INTO t VALUES (hex(CAST(x'ff' AS TEXT)), char(55296), printf('%.1s', 'é'))
//! ```
//!
//! The engine's strings are always UTF-8, so it replaces or drops those bytes. The statement fails at the conversion, whether
//! the result would be stored, converted further or compared. A conversion is allowed only if its [use](uses) cannot tell the
//! difference. Queries are not checked. The exception is `||`, whose result is [stored] as a blob with SQLite's bytes.

mod stored;
mod uses;

use std::cell::Cell;

use ferrolite_sql_bytecode::instructions::is_called;
use ferrolite_sql_bytecode::{Affinity, Insn, PreparedProgram, programs};
use limbo_core::{LimboError, Value};

use super::arguments::{Arguments, Result, bytes};
use super::json::{is_valid_document, subtype, surrogates};
use super::table::Admit;
use super::{like, printf};
use crate::guards::{Span, json_table, operands};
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

/// A check of the operands of an instruction.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Check(Admit);

impl Check {
    pub(crate) fn run(self, arguments: Arguments<'_>) -> Result {
        match IS_CHECKED.get() {
            true => self.0(arguments),
            false => Ok(()),
        }
    }
}

/// How an instruction that may compute invalid text is treated.
#[derive(Clone, Copy)]
pub(crate) enum Treatment {
    Checked(Check, Span),
    /// A concatenation of which only the bytes are used or stored, so that it can return a blob.
    Binary,
}

/// Returns the treatment of each instruction of a program, or nothing if none needs any.
pub(crate) fn treatments(program: &PreparedProgram) -> Vec<Option<Treatment>> {
    // A query that is compiled during a write is a part of it.
    let may_store = !program.readonly || is_called(program) || IS_CHECKED.get();
    let is_concat = |it: &Insn| matches!(it, Insn::Concat { .. });
    let is_needed = match may_store {
        true => programs::instructions(program).any(|it| check(it, program).is_some()),
        false => {
            programs::instructions(program).any(is_concat)
                && programs::instructions(program).any(uses::reads_bytes)
        }
    };
    if !is_needed {
        return Vec::new();
    }
    let uses = Uses::of(program);
    let stored = stored::Stored::of(program, &uses);
    let treatment = |(address, instruction)| match uses.of_result(program, address) {
        used if used.is_bytes() && is_concat(instruction) => Some(Treatment::Binary),
        Use::Harmless | Use::HarmlessBytes => None,
        Use::Match if uses::keeps_characters(instruction) => None,
        _ if !may_store => None,
        _ if stored.is_in_row(instruction) => Some(Treatment::Binary),
        _ if stored.is_passed_on(instruction) => check(instruction, program)
            .map(|(_, span)| Treatment::Checked(Check(check_mixed_concat), span)),
        _ => check(instruction, program).map(|(run, span)| Treatment::Checked(Check(run), span)),
    };
    programs::instructions(program)
        .enumerate()
        .map(treatment)
        .collect()
}

fn check(instruction: &Insn, program: &PreparedProgram) -> Option<(Admit, Span)> {
    let ends = |first: usize, last: usize| (first.min(last), first.abs_diff(last) + 1);
    Some(match *instruction {
        Insn::Cast {
            reg,
            affinity: Affinity::Text,
        } => (check_blobs, (reg, 1)),
        Insn::Concat { lhs, rhs, .. } if lhs <= rhs => (check_concat::<false>, ends(lhs, rhs)),
        Insn::Concat { lhs, rhs, .. } => (check_concat::<true>, ends(lhs, rhs)),
        Insn::Function {
            start_reg,
            ref func,
            ..
        } => (
            of_function(&func.func.to_string())?,
            (start_reg, func.arg_count),
        ),
        Insn::AggStep { ref data } => match data.func.as_str() {
            "group_concat" | "string_agg" => (check_ends, ends(data.col, data.delimiter)),
            "json_group_object" | "jsonb_group_object" => (check_blobs, (data.col, 1)),
            _ => return None,
        },
        Insn::VFilter {
            cursor_id,
            args_reg,
            arg_count,
            ..
        } => {
            let check = match json_table(program, cursor_id)?.get_name().ends_with("each") {
                true => check_selected::<1>,
                false => check_selected::<{ usize::MAX }>,
            };
            (check, (args_reg, arg_count))
        }
        _ => return None,
    })
}

#[rustfmt::skip]
fn of_function(name: &str) -> Option<Admit> {
    Some(match name {
        "btrim" | "concat" | "concat_ws" | "lower" | "lpad" | "ltrim" | "repeat" | "replace" | "reverse" | "rpad" | "rtrim"
        | "strftime" | "string_reverse" | "trim" | "unicode" | "unistr" | "upper" | subtype::CAST_TO_TEXT => check_blobs,
        "char" | "chr" => check_code_points,
        "format" | "printf" => check_format,
        "glob" | "like" | like::FUNCTION => check_pattern,
        "->>" | "json_extract" | "jsonb_extract" => check_selected::<0>,
        "json_array_length" | "json_error_position" | "json_type" | "json_valid" => return None,
        _ if name == "->" || name.starts_with("json") => check_documents,
        _ => return None,
    })
}

/// Whether a value is a blob that is not valid UTF-8.
pub(crate) fn is_binary(value: &Value) -> bool {
    matches!(value, Value::Blob(bytes) if str::from_utf8(bytes).is_err())
}

fn refuse_if(is_invalid: bool, cause: &str) -> Result {
    match is_invalid {
        true => Err(LimboError::ParseError(format!(
            "a write cannot use text that is not valid UTF-8: {cause}"
        ))),
        false => Ok(()),
    }
}

fn refuse_blob(is_invalid: bool) -> Result {
    refuse_if(
        is_invalid,
        "a blob is converted to text; use it as a blob, or convert it with hex()",
    )
}

fn check_blobs(arguments: Arguments<'_>) -> Result {
    refuse_blob(arguments.iter().any(is_binary))
}

fn check_ends(arguments: Arguments<'_>) -> Result {
    refuse_blob(operands::<false>(arguments).into_iter().any(is_binary))
}

fn check_concat<const REVERSED: bool>(arguments: Arguments<'_>) -> Result {
    let is_invalid = match operands::<REVERSED>(arguments) {
        [Value::Null, _] | [_, Value::Null] => false,
        // The second blob may complete the last character of the first.
        [Value::Blob(left), Value::Blob(right)] => match str::from_utf8(left) {
            Ok(_) => str::from_utf8(right).is_err(),
            Err(error) => {
                let rest = left.get(error.valid_up_to()..).unwrap_or_default();
                error.error_len().is_some() || str::from_utf8(&[rest, right].concat()).is_err()
            }
        },
        [left, right] => is_binary(left) || is_binary(right),
    };
    refuse_if(
        is_invalid,
        "|| converts blobs to text; write CAST(a || b AS BLOB)",
    )
}

/// Two blobs are joined to the same bytes in every statement.
fn check_mixed_concat(arguments: Arguments<'_>) -> Result {
    match operands::<false>(arguments) {
        [Value::Blob(_), Value::Blob(_)] => Ok(()),
        _ => check_concat::<false>(arguments),
    }
}

fn check_code_points(arguments: Arguments<'_>) -> Result {
    let is_surrogate = |it: &Value| {
        let number = it.exec_cast("INTEGER").ok().and_then(|it| it.as_int());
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
    if !format.contains('.') || arguments.iter().all(|it| bytes(it).is_ascii()) {
        return Ok(());
    }
    let values: Vec<_> = arguments.iter().skip(1).cloned().collect();
    refuse_if(
        printf::cuts_character(&format, &values)?,
        "a precision in printf() ends within a character; add the flag ! to count characters, as in '%!.10s'",
    )
}

/// Whether a pattern matches regardless of how many characters the invalid bytes become, and which.
fn is_plain_pattern(pattern: &[u8]) -> bool {
    pattern.is_ascii() && !pattern.iter().any(|it| matches!(it, b'_' | b'?' | b'['))
}

fn check_pattern(arguments: Arguments<'_>) -> Result {
    refuse_if(
        arguments.iter().any(is_binary) && !is_plain_pattern(bytes(arguments.get(0))),
        "a blob can only be matched with ASCII characters and % or *; use instr(), or match its hex()",
    )
}

fn check_documents(arguments: Arguments<'_>) -> Result {
    refuse_blob(
        arguments
            .iter()
            .any(|it| is_binary(it) && !is_valid_document(bytes(it))),
    )
}

/// Checks a function that returns the strings within `DEPTH` levels of a path as text. Several paths yield JSON instead.
fn check_selected<const DEPTH: usize>(arguments: Arguments<'_>) -> Result {
    check_documents(arguments)?;
    let root = Value::build_text("$");
    let path = arguments.optional(1).unwrap_or(&root);
    refuse_if(
        arguments.len() <= 2 && surrogates::selects(arguments.get(0), path, DEPTH),
        "a JSON string has an unpaired surrogate; select it with -> to keep its escapes",
    )
}
