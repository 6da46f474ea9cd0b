//! The last edits of a program. They convert and check the values that it stores, bound its memory, and defer its subqueries.
//!
//! They move instructions that other edits recognize, so no edit may follow them.

mod computed_keys;
pub mod exact_reals;
mod hash_tables;
mod temporary_commit;

use std::sync::Arc;

use ferrolite_sql_bytecode::PreparedProgram;
use ferrolite_sql_bytecode::programs::{self, Handle};
use ferrolite_sql_bytecode::regions::first_use;
use limbo_core::{Connection, QueryMode};

use super::arguments::Result;

pub use exact_reals::Columns;

/// Returns a statement that has just been prepared, with these edits in all its programs.
pub fn apply<S: Handle>(statement: S) -> Result<S> {
    let program = statement.get().get_program();
    let connection = Arc::clone(&program.connection);
    let is_needed = |it: &PreparedProgram| {
        computed_keys::is_needed(it)
            || !first_use::marked(it).is_empty()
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
