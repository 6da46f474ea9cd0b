//! The rowid in the WHERE of a partial index.
//!
//! ```sql
//! CREATE INDEX i ON t(a) WHERE rowid > 100
//! CREATE INDEX i ON t(a) WHERE id > 100      -- id INTEGER PRIMARY KEY
//! ```
//!
//! The engine creates such an index, but then fails each INSERT. In the stored AST, the rowid is therefore replaced with
//! its [alias](super::rowid_auto_index). Only the main schema has stored ASTs. A new index is rejected if it is
//! elsewhere, or if its table has no such column.

use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result, refuse};
use turso_parser::ast::Stmt;

/// Whether the statement creates a partial index.
pub(crate) fn may_apply(stmt: &Stmt) -> bool {
    matches!(stmt, Stmt::CreateIndex { where_clause, .. } if where_clause.is_some())
}

/// Rejects a rowid that cannot be replaced.
pub(crate) fn check(stmt: &mut Stmt, scope: &Scope<'_>, is_in_main: bool) -> Result {
    visit::exprs(stmt, scope, Mode::NAMES, |expr, scope| {
        let Some(found) = scope.column(expr).filter(|it| it.column.is_none()) else {
            return Ok(Descend::Yes);
        };
        let Some(table) = found.origin().and_then(|it| it.table.btree()) else {
            return Ok(Descend::No);
        };
        match is_in_main && found.source.rowid_alias().is_some() {
            true => Ok(Descend::No),
            false => refuse(format!(
                "a partial index on {} cannot use the rowid in its WHERE clause: use the name of an INTEGER PRIMARY KEY \
                 column",
                table.name
            )),
        }
    })
}
