//! Interrupt points: lets an interrupt or a timeout stop the engine while it compiles a very large statement.
//!
//! ```sql
//! SELECT a FROM t WHERE b = 1 UNION ALL …
//! SELECT a FROM t WHERE b = 1 AND ferrolite_interrupt_point() UNION ALL …
//! ```
//!
//! The engine checks for interrupts only during execution, but views and common table expressions can expand to thousands
//! of queries, which take seconds to compile. The only callback of its compiler that may fail is the lookup of a function.
//! Each query therefore gets a call of a function that is always true, and whose lookup checks the statement's budget.

use ferrolite_sql_functions as functions;
use ferrolite_sql_functions::INTERRUPT_POINT;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Mode, Result};
use ferrolite_sql_syntax::ast::{clauses, properties};
use turso_parser::ast::Stmt;

/// A statement with fewer terms after expansion, about 250 queries, compiles in milliseconds and is left alone.
pub(crate) const MIN_TERMS: u64 = 20_000;
/// The same for one command of a trigger. It is lower because a statement can fire many triggers.
pub(crate) const MIN_TRIGGER_TERMS: u64 = 4_000;

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    visit::selects_done(stmt, scope, Mode::SYNTAX, |select, _| {
        for member in properties::members(select) {
            clauses::add_condition(member, functions::expr(INTERRUPT_POINT, Vec::new()));
        }
        Ok(())
    })
}
