//! The last edits of a program. They convert and check the values that it stores, and bound its memory.
//!
//! They move instructions that other edits recognize, so no edit may follow them.

mod computed_keys;
pub(crate) mod exact_reals;
mod hash_tables;
mod temporary_commit;

use std::sync::Arc;

use limbo_core::native_ext::{FunctionArity, ScalarFunction};
use limbo_core::vdbe::insn::Insn;
use limbo_core::{Connection, ExternalFunc, Func, PreparedProgram, QueryMode};

use super::arguments::Result;
use super::call_template;
use crate::engine::programs::{self, Handle};
pub(crate) use exact_reals::Columns;

/// Returns a statement that has just been prepared, with these edits in all its programs.
pub(crate) fn apply<S: Handle>(statement: S) -> Result<S> {
    let program = statement.get().get_program();
    let connection = Arc::clone(&program.connection);
    let is_needed = |it: &PreparedProgram| {
        computed_keys::is_needed(it)
            || hash_tables::is_needed(it)
            || temporary_commit::is_needed(it)
            || exact_reals::is_needed(it, &connection)
    };
    if statement.get().get_query_mode() != QueryMode::Normal
        || !programs::any(program.prepared(), &is_needed)
    {
        return Ok(statement);
    }
    programs::with_program(statement, |mut program| {
        programs::edit_all(&mut program, &mut |it| {
            edit(it, &connection, Columns::Converted)
        })?;
        Ok(program)
    })
}

/// Edits one program, without those that it calls.
pub(crate) fn edit(
    program: &mut PreparedProgram,
    connection: &Arc<Connection>,
    columns: Columns,
) -> Result {
    exact_reals::edit(program, connection, columns)?;
    computed_keys::edit(program, connection)?;
    hash_tables::edit(program, connection)?;
    temporary_commit::edit(program, connection)
}

/// Returns a call of `function` with `count` arguments from register `first` on.
fn call(
    connection: &Arc<Connection>,
    name: &str,
    function: impl ScalarFunction + 'static,
    (first, count): (usize, usize),
    result: usize,
) -> Result<Insn> {
    let mut call = call_template(connection)?.clone();
    if let Insn::Function {
        start_reg,
        dest,
        func,
        ..
    } = &mut call
    {
        let arity = FunctionArity::Variadic;
        let function = ExternalFunc::new_native_scalar(name.to_owned(), arity, false, function)?;
        (*start_reg, *dest, func.arg_count) = (first, result, count);
        func.func = Func::External(Arc::new(function));
    }
    Ok(call)
}
