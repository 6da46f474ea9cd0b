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

use ferrolite_sql_syntax::ast::properties::{both, members};
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Result, Visitor};
use turso_parser::ast::{Expr, Name, OneSelect, Operator, Select};

pub(crate) struct NestedOuterRowid;

impl Visitor for NestedOuterRowid {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        let (Expr::Subquery(query) | Expr::Exists(query) | Expr::InSelect { rhs: query, .. }) =
            expr
        else {
            return Ok(Descend::Yes);
        };
        let mut nested = NestedRowids {
            outer: scope,
            found: Vec::new(),
        };
        visit::select(query, scope, &mut nested)?;
        for (table, rowid) in nested.found {
            depend_on(query, table, rowid, scope);
        }
        Ok(Descend::Yes)
    }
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
        let mut own = Scope::within(outer);
        from.iter().for_each(|from| own.add_from(from));
        if own.candidates(Some(table.as_str())).next().is_none() {
            let column = Box::new(Expr::Qualified(table, column));
            let always = Expr::Binary(column.clone(), Operator::Is, column);
            *where_clause = both(where_clause.take(), Some(Box::new(always)));
            return true;
        }
    }
    false
}

/// Finds the rowids of outer tables that the queries inside a subquery read.
struct NestedRowids<'s> {
    outer: &'s Scope<'s>,
    /// Each table, and the name by which its rowid is read.
    found: Vec<(Name, Name)>,
}

impl Visitor for NestedRowids<'_> {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        if let Expr::Id(name) | Expr::Qualified(_, name) | Expr::DoublyQualified(_, _, name) =
            &*expr
            && scope.depth_below(self.outer) > 1
            && let Some(column) = scope.column(expr)
            && column.column.is_none()
            && self.outer.has(column.source)
        {
            let rowid = (Name::exact(column.source.name.clone()), name.clone());
            if !self.found.contains(&rowid) {
                self.found.push(rowid);
            }
        }
        Ok(Descend::Yes)
    }
}
