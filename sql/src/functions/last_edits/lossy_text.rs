//! A write fails instead of storing a string in which U+FFFD has replaced bytes of a blob.
//!
//! ```sql
//! INSERT INTO t VALUES (CAST(x'ff' AS TEXT))
//! ```
//!
//! SQLite keeps the bytes, but the engine's strings are always UTF-8. The conversion itself is allowed, because conditions
//! and index keys may search binary data. It is only [noted](note), and from then on each stored row is checked.

use std::cell::Cell;
use std::sync::Arc;

use limbo_core::native_ext::{ScalarCall, ScalarFunction};
use limbo_core::types::{IOResultOr, ValueRef};
use limbo_core::vdbe::insn::Insn;
use limbo_core::{Connection, IOResult, LimboError, PreparedProgram, Register, Value};

use crate::engine::instructions::numbered;
use crate::engine::programs;
use crate::functions::arguments::Result;
use crate::transaction::is_fallible_call;

const MESSAGE: &str = "cannot store a blob that is not valid UTF-8 as text; store it as a blob, or convert it with hex()";

thread_local! {
    /// The running statement has converted invalid UTF-8.
    static HAS_REPLACED: Cell<bool> = const { Cell::new(false) };
}

/// Forgets the conversions of the previous statement on this thread.
pub(crate) fn begin_run() {
    HAS_REPLACED.set(false);
}

/// Records that a value is being converted to a string.
pub(crate) fn note(value: &Value) {
    if matches!(value, Value::Blob(bytes) if str::from_utf8(bytes).is_err()) {
        HAS_REPLACED.set(true);
    }
}

pub(super) fn is_needed(program: &PreparedProgram) -> bool {
    stores(program).next().is_some()
}

pub(super) fn edit(program: &mut PreparedProgram, connection: &Arc<Connection>) -> Result {
    for (address, record) in stores(program).collect::<Vec<_>>() {
        let unused = programs::allocate(program, 1);
        let check = super::call(
            connection,
            "ferrolite_check_text",
            Check,
            (record, 1),
            unused,
        )?;
        programs::insert_before(program, address, [check])?;
    }
    Ok(())
}

/// Returns the address and the record of each instruction that may store a converted string.
fn stores(program: &PreparedProgram) -> impl Iterator<Item = (usize, usize)> {
    // Each conversion is a call or is guarded by one. A trigger also receives the values of its caller.
    let converts = program.trigger.is_some()
        || !program.readonly && programs::instructions(program).any(is_fallible_call);
    let is_stored = |cursor: usize| {
        let mut all = programs::instructions(program);
        all.any(|it| matches!(*it, Insn::OpenWrite { cursor_id, .. } if cursor_id == cursor))
    };
    let instructions = numbered(program).take_while(move |_| converts);
    instructions.filter_map(move |(address, instruction)| match *instruction {
        Insn::Insert {
            cursor, record_reg, ..
        } if is_stored(cursor) => Some((address, record_reg)),
        _ => None,
    })
}

/// [Checks](check) a record.
#[derive(Debug, Clone, Copy)]
struct Check;

impl ScalarFunction for Check {
    type Call = Self;

    fn create_call(&self) -> Result<Self> {
        Ok(*self)
    }
}

impl ScalarCall for Check {
    fn step(&mut self, _: &Arc<Connection>, registers: &[Register]) -> IOResultOr<Value> {
        check(registers)?;
        Ok(IOResult::Done(Value::Null))
    }
}

/// Fails if a record or the values of a row must not be stored.
pub(crate) fn check(row: &[Register]) -> Result {
    match HAS_REPLACED.get() && row.iter().any(has_replacement) {
        true => Err(LimboError::ParseError(MESSAGE.to_owned())),
        false => Ok(()),
    }
}

fn has_replacement(register: &Register) -> bool {
    let is_affected = |text: &str| text.contains(char::REPLACEMENT_CHARACTER);
    match register {
        Register::Value(Value::Text(text)) => is_affected(text.as_str()),
        Register::Record(record) => (record.iter().into_iter().flatten())
            .any(|value| matches!(value, Ok(ValueRef::Text(text)) if is_affected(text.as_str()))),
        _ => false,
    }
}
