//! A subquery depends on an outer row also if only a query inside it reads that row's rowid.
//!
//! ```sql
//! SELECT * FROM t WHERE a = (SELECT (SELECT b FROM u WHERE u.k = t.rowid))
//! SELECT * FROM t WHERE a = (SELECT (SELECT b FROM u WHERE u.k = t.rowid) WHERE t.rowid IS t.rowid)
//! ```
//!
//! The engine passes the outer columns of a nested query on to the enclosing subquery, but not the rowid. It then takes
//! the subquery for a constant, and searches an index of the outer table for its value before it has a row. A condition
//! that is always true makes the dependency visible.

use ferrolite_sql_syntax::ast::aggregates::contents;
use ferrolite_sql_syntax::ast::properties::{both, members};
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result};
use turso_parser::ast::{Expr, Name, OneSelect, Operator, Select, Stmt};

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    visit::exprs(stmt, scope, Mode::NAMES, |expr, scope| {
        let Some(query) = contents::subquery(expr) else {
            return Ok(Descend::Yes);
        };
        for (table, rowid) in nested_rowids(query, scope)? {
            depend_on(query, table, rowid, scope);
        }
        Ok(Descend::Yes)
    })
}

/// Adds `table.column IS table.column` to the first arm of a query in which no table hides `table`. Returns whether
/// there is such an arm.
pub(super) fn depend_on(query: &mut Select, table: Name, column: Name, outer: &Scope<'_>) -> bool {
    for member in members(query) {
        let OneSelect::Select {
            from, where_clause, ..
        } = member
        else {
            continue;
        };
        let own = Scope::for_from(from.as_ref(), outer);
        if own.candidates(Some(table.as_str())).next().is_none() {
            let column = Box::new(Expr::Qualified(table, column));
            let always = Expr::Binary(column.clone(), Operator::Is, column);
            *where_clause = both(where_clause.take(), Some(Box::new(always)));
            return true;
        }
    }
    false
}

/// Finds the rowids of outer tables that the queries inside a subquery read: each table, and the name by which its
/// rowid is read.
fn nested_rowids(query: &mut Select, outer: &Scope<'_>) -> Result<Vec<(Name, Name)>> {
    let mut found = Vec::new();
    visit::all_exprs(query, outer, Mode::NAMES, |expr, scope| {
        if let Expr::Id(name) | Expr::Qualified(_, name) | Expr::DoublyQualified(_, _, name) =
            &*expr
            && scope.depth_below(outer) > 1
            && let Some(column) = scope.column(expr)
            && column.column.is_none()
            && outer.has(column.source)
        {
            let rowid = (Name::exact(column.source.name.clone()), name.clone());
            if !found.contains(&rowid) {
                found.push(rowid);
            }
        }
    })?;
    Ok(found)
}
