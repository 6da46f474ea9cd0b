//! Rowids in automatic indexes: a rowid that has an alias column is referred to by that column.
//!
//! ```sql
//! SELECT count(*) FROM a JOIN c ON c.rowid = a.rowid
//! SELECT count(*) FROM a JOIN c ON c.id = a.id        -- id INTEGER PRIMARY KEY
//! ```
//!
//! Both forms mean the same to SQLite. The engine may build an automatic index for a join from the columns that the
//! statement names. The rowid is not among them, and the engine then compares with another column; after ANALYZE it
//! does so for small tables. `rowid` is kept if it has no alias, or if its table is ambiguous.

use ferrolite_sql_syntax::ast::scope::{Scope, is_rowid};
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result};
use turso_parser::ast::{Expr, Name, Stmt};

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    visit::exprs(stmt, scope, Mode::NAMES, |expr, scope| {
        let (Expr::Id(name) | Expr::Qualified(_, name)) = expr else {
            return Ok(Descend::Yes);
        };
        if !is_rowid(name.as_str()) {
            return Ok(Descend::No);
        }
        let Some(found) = scope.column(expr) else {
            return Ok(Descend::No);
        };
        // In a BEFORE trigger, NEW has no rowid yet.
        let is_certain = matches!(expr, Expr::Qualified(..)) || scope.sources.len() == 1;
        if found.column.is_some() || !is_certain || found.source.is_new_or_old() {
            return Ok(Descend::No);
        }
        if let Some(alias) = found.source.rowid_alias()
            && let Expr::Id(name) | Expr::Qualified(_, name) = expr
        {
            *name = Name::exact(alias);
        }
        Ok(Descend::No)
    })
}
