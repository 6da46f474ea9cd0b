//! Scope of the rowid: an unqualified `rowid` belongs to the nearest query in which exactly one table has a rowid.
//!
//! ```sql
//! SELECT (SELECT rowid) FROM t
//! SELECT (SELECT t.rowid) FROM t
//! ```
//!
//! The engine does not look in enclosing queries, and counts subqueries and views among the tables that have a rowid.

use ferrolite_sql_syntax::ast::scope::{Scope, is_rowid};
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result, refuse};
use turso_parser::ast::{Expr, Name, Stmt};

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    visit::exprs(stmt, scope, Mode::NAMES, |expr, scope| {
        if let Expr::Id(name) = expr
            && is_rowid(name.as_str())
            && !scope.means_alias(name.as_str())
            && let Some(found) = scope.find(None, name.as_str())
            && (found.column.is_none() || found.depth > 0 && !scope.sources.is_empty())
            && (found.depth > 0 || !scope.is_alias(name.as_str()))
            && (found.depth > 0 || scope.sources.len() > 1)
        {
            if scope.is_ambiguous(name.as_str()) {
                // The engine notices that only in the tables' own query.
                if found.depth > 0 {
                    return refuse(format!("ambiguous column name: {}", name.as_str()));
                }
            } else if let Some(qualified) = scope.find(Some(&found.source.name), name.as_str())
                && std::ptr::eq(qualified.source, found.source)
            {
                *expr = Expr::Qualified(Name::exact(found.source.name.clone()), name.clone());
            }
        }
        Ok(Descend::Yes)
    })
}
