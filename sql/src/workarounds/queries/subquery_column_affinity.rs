//! Affinity of a result column that is a scalar subquery: it is that of the subquery's own column.
//!
//! ```sql
//! SELECT * FROM (SELECT DISTINCT (SELECT n FROM u) AS n FROM t) WHERE n = '7'     -- n INTEGER
//! SELECT * FROM (SELECT DISTINCT coalesce(CAST(NULL AS INT), (SELECT n FROM u)) AS n FROM t) WHERE n = '7'
//! ```
//!
//! The engine knows this affinity only within the query that contains the subquery. Outer queries and CREATE TABLE AS
//! see none. The `coalesce()` is one that [sets the affinity](with_affinity).

use limbo_core::vdbe::affinity::Affinity;
use turso_parser::ast::{Expr, OneSelect, ResultColumn, Select, Stmt};

use crate::ast::properties;
use crate::ast::scope::Scope;
use crate::ast::scope::affinity::with_affinity;
use crate::ast::visit::{self, Result, Visitor};

/// Whether a query that is not compound returns a scalar subquery.
pub(crate) fn may_apply(query: &Select) -> bool {
    let OneSelect::Select { columns, .. } = &query.body.select else {
        return false;
    };
    let is_it = |it: &ResultColumn| matches!(it, ResultColumn::Expr(expr, _) if is_subquery(expr));
    query.body.compounds.is_empty() && columns.iter().any(is_it)
}

fn is_subquery(expr: &Expr) -> bool {
    match expr {
        Expr::Parenthesized(list) => matches!(list.as_slice(), [inner] if is_subquery(inner)),
        expr => matches!(expr, Expr::Subquery(_)),
    }
}

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    let depth = usize::from(!matches!(stmt, Stmt::Select(_)));
    visit::statement(stmt, scope, &mut SubqueryColumnAffinity { depth })
}

struct SubqueryColumnAffinity {
    /// The number of enclosing queries and other statements.
    depth: usize,
}

impl Visitor for SubqueryColumnAffinity {
    fn select(&mut self, _: &mut Select, _: &Scope<'_>) -> Result {
        self.depth += 1;
        Ok(())
    }

    fn select_done(&mut self, query: &mut Select, outer: &Scope<'_>) -> Result {
        self.depth -= 1;
        if self.depth == 0 || !may_apply(query) {
            return Ok(());
        }
        let mut scope = Scope::within(outer);
        if let Some(with) = &query.with {
            scope.define(with);
        }
        let OneSelect::Select { columns, from, .. } = &mut query.body.select else {
            return Ok(());
        };
        if let Some(from) = from {
            scope.add_from(from);
        }
        for expr in properties::shown(columns).filter(|expr| is_subquery(expr)) {
            if let Some(affinity) = scope.affinity(expr).filter(|it| *it != Affinity::None) {
                *expr = with_affinity(std::mem::take(expr), affinity);
            }
        }
        Ok(())
    }
}
