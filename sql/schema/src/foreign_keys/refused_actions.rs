//! Refuses the foreign key actions that lose data, for a client that has [not asked for them](ForeignKeyActions).
//!
//! ```sql
//! CREATE TABLE child(p REFERENCES parent ON DELETE CASCADE);
//! REPLACE INTO parent VALUES (1, 'renamed');  -- keeps the children in sqlite3, whose foreign keys are off
//! ```
//!
//! These are the ON DELETE actions, and ON UPDATE SET NULL and SET DEFAULT. Each is a program of its own, whichever statement or
//! trigger calls it. Its writes are replaced with an error, so a statement fails only if a child row would really be affected.

use ferrolite_sql_bytecode::instructions::{halt, table_of};
use ferrolite_sql_bytecode::programs::{self, Handle};
use ferrolite_sql_bytecode::{Insn, PreparedProgram};
use ferrolite_sql_runtime::error::code;
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_text::settings::ForeignKeyActions;
use limbo_core::{LimboError, QueryMode};

use super::quoted_names;

/// The engine's description of the one action that loses nothing.
const ON_UPDATE_CASCADE: &str = "fk cascade update";

/// Whether a statement may run an action that loses data.
pub fn are_called(statement: &PreparedProgram) -> bool {
    programs::any(statement, &loses_data)
}

/// Edits a statement that has been compiled for a session with this setting. No rule may follow.
pub fn edit<S: Handle>(statement: S, actions: ForeignKeyActions) -> Result<S> {
    let program = statement.get().get_program().prepared();
    let drops = || programs::instructions(program).any(|it| matches!(it, Insn::DropTable { .. }));
    let is_refused = match actions {
        ForeignKeyActions::Run => false,
        ForeignKeyActions::Refuse => !program.readonly,
        ForeignKeyActions::RefuseInDrop => !program.readonly && drops(),
    };
    if !is_refused || statement.get().get_query_mode() != QueryMode::Normal || !are_called(program)
    {
        return Ok(statement);
    }
    programs::with_program(statement, |mut program| {
        programs::edit_all(&mut program, &mut refuse_writes)?;
        Ok(program)
    })
}

fn loses_data(program: &PreparedProgram) -> bool {
    match &program.trigger {
        Some(trigger) => quoted_names::acts_on_delete(trigger),
        None => {
            program.is_subprogram
                && program.sql.starts_with("fk ")
                && program.sql != ON_UPDATE_CASCADE
        }
    }
}

fn refuse_writes(program: &mut PreparedProgram) -> Result {
    if !loses_data(program) {
        return Ok(());
    }
    let child = programs::instructions(program).find_map(|instruction| match instruction {
        Insn::OpenWrite { cursor_id, .. } => table_of(program, *cursor_id),
        _ => None,
    });
    let unknown = || LimboError::InternalError("a foreign key action has no table".to_owned());
    let message = format!(
        "FOREIGN KEY action refused: it would delete or change rows of {}. Send PRAGMA foreign_keys = OFF to keep them, or \
         PRAGMA foreign_keys = ON to run the action; over HTTP in the same stream or request, and before any BEGIN",
        child.ok_or_else(unknown)?.name
    );
    for instruction in programs::instructions_mut(program) {
        if let Insn::Delete { .. } | Insn::Insert { .. } = instruction {
            *instruction = halt(code::CONSTRAINT_FOREIGNKEY, message.clone());
        }
    }
    Ok(())
}
