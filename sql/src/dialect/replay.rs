//! Replay of stored definitions: the engine compiles them as its own statements, for example when VACUUM copies a schema.
//!
//! Tables and indexes are then rewritten as when they are [loaded](super::stored_ast), so that their expressions have the same
//! meaning. An INSTEAD OF trigger, which the engine cannot create, is skipped; the caller must add its row.

use std::cell::Cell;

use turso_parser::ast::{Cmd, Stmt, TriggerTime};

use super::stages;
use crate::ast::scope::{EMPTY_SCHEMA, Scope};
use crate::ast::visit::Result;
use crate::context;
use crate::workarounds::strict_check_types;

thread_local! {
    static IS_REPLAYING: Cell<bool> = const { Cell::new(false) };
}

/// Restores [`IS_REPLAYING`], also when the engine panics.
struct Restore(bool);

impl Drop for Restore {
    fn drop(&mut self) {
        IS_REPLAYING.set(self.0);
    }
}

/// Runs `act`, in which the engine compiles stored definitions.
pub(crate) fn replaying<T>(act: impl FnOnce() -> T) -> T {
    let _restore = Restore(IS_REPLAYING.replace(true));
    act()
}

/// Rewrites one of the engine's own statements if it is such a definition.
pub(super) fn rewrite(cmd: Option<&mut Cmd>) -> Result {
    let Some(Cmd::Stmt(stmt)) = cmd.filter(|_| IS_REPLAYING.get()) else {
        return Ok(());
    };
    match (&*stmt, context::current()) {
        (Stmt::CreateTable { .. }, _) => {
            strict_check_types::rewrite(stmt);
            stages::for_schema(stmt, &Scope::of(&EMPTY_SCHEMA), None)
        }
        (Stmt::CreateIndex { .. }, Some(client)) => {
            stages::for_schema(stmt, &Scope::of(&client.connection.current_schema()), None)?;
            crate::compat::dates_in_definitions::make_indirect(stmt)
        }
        (
            Stmt::CreateTrigger {
                time: Some(TriggerTime::InsteadOf),
                trigger_name,
                ..
            },
            _,
        ) => {
            *stmt = Stmt::DropTrigger {
                if_exists: true,
                trigger_name: trigger_name.clone(),
            };
            Ok(())
        }
        _ => Ok(()),
    }
}
