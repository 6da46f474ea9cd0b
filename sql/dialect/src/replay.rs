//! Replay of a stored table definition: the engine compiles it as its own statement, so that ALTER TABLE can check it.
//!
//! The table is then rewritten as when it is [loaded](super::stored_ast), so that its expressions have the same meaning.

use std::cell::Cell;

use ferrolite_sql_corrections::workarounds::strict_check_types;
use ferrolite_sql_syntax::ast::scope::{EMPTY_SCHEMA, Scope};
use ferrolite_sql_syntax::ast::visit::Result;
use turso_parser::ast::{Cmd, Stmt};

use super::stages;
use crate::scoped::Scoped;

thread_local! {
    static IS_REPLAYING: Cell<bool> = const { Cell::new(false) };
}

/// Runs `act`, in which the engine compiles stored definitions.
pub(crate) fn replaying<T>(act: impl FnOnce() -> T) -> T {
    let _restore = Scoped::set(&IS_REPLAYING, true);
    act()
}

/// Rewrites one of the engine's own statements if it is such a definition.
pub(crate) fn rewrite(cmd: Option<&mut Cmd>) -> Result {
    let cmd = cmd.filter(|_| IS_REPLAYING.get());
    let Some(Cmd::Stmt(stmt @ Stmt::CreateTable { .. })) = cmd else {
        return Ok(());
    };
    strict_check_types::rewrite(stmt);
    stages::for_schema(stmt, &Scope::of(&EMPTY_SCHEMA), None)
}
