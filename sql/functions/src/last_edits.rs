//! The last edits of a program. They convert and check the values that it stores, bound its memory, and defer its subqueries.
//!
//! They move instructions that other edits recognize, so no edit may follow them.

mod computed_keys;
pub mod exact_reals;
mod hash_tables;
mod temporary_commit;

use std::sync::Arc;

use ferrolite_sql_bytecode::PreparedProgram;
use ferrolite_sql_bytecode::programs::Handle;
use ferrolite_sql_bytecode::regions::first_use;
use limbo_core::Connection;

use super::arguments::Result;
use super::edit_programs;

pub use exact_reals::Columns;

/// Returns a statement that has just been prepared, with these edits in all its programs.
pub fn apply<S: Handle>(statement: S) -> Result<S> {
    let is_needed = |it: &PreparedProgram, connection: &Connection| {
        computed_keys::is_needed(it)
            || !first_use::marked(it).is_empty()
            || hash_tables::is_needed(it)
            || temporary_commit::is_needed(it)
            || exact_reals::is_needed(it, connection)
    };
    edit_programs(statement, is_needed, |it, connection| {
        edit(it, connection, Columns::Converted)
    })
}

/// Edits one program, without those that it calls.
pub fn edit(
    program: &mut PreparedProgram,
    connection: &Arc<Connection>,
    columns: Columns,
) -> Result {
    exact_reals::edit(program, connection, columns)?;
    computed_keys::edit(program, connection)?;
    hash_tables::edit(program, connection)?;
    temporary_commit::edit(program, connection)?;
    first_use::edit(program)
}
