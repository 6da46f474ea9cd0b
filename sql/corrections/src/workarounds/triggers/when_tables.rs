//! Tables in WHEN: a permanent trigger reads only the main database.
//!
//! ```sql
//! … WHEN EXISTS (SELECT 1 FROM t) …
//! … WHEN EXISTS (SELECT 1 FROM main.t) …
//! ```
//!
//! The engine compiles WHEN as a part of the statement that fires the trigger, so a temporary table would hide a
//! permanent one. Conversely, a temporary trigger that a permanent trigger fires can read only the main database. A
//! temporary table that hides a permanent one is qualified too, so that such a statement fails instead of reading the
//! wrong table.

use ferrolite_sql_runtime::context::temporary::{Schemas, defines};
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::triggers::condition;
use ferrolite_sql_syntax::ast::visit::{self, Result};
use turso_parser::ast::Stmt;

use crate::compat::expand_views::qualifying;

/// `temporary` has the session's schemas if the trigger is temporary.
pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>, temporary: Option<&Schemas>) -> Result {
    let is_taken = |name: &str| temporary.is_none_or(|schemas| is_hidden(schemas, name));
    let mut qualify = qualifying(is_taken, temporary.is_none());
    condition(stmt).map_or(Ok(()), |it| visit::expr(it, scope, &mut qualify))
}

/// Whether a temporary object hides a permanent table or view of this name.
pub fn is_hidden(schemas: &Schemas, name: &str) -> bool {
    schemas.temporary().is_some_and(|own| defines(own, name)) && defines(schemas.main(), name)
}
