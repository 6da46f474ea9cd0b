//! Names of a subquery's columns: the engine must not change them when it plans the subquery.
//!
//! ```sql
//! SELECT * FROM (SELECT t.id, count(*), rank() OVER (ORDER BY u.id) AS r FROM t, u)
//! SELECT * FROM (SELECT t.id AS id, count(*) AS "count(*)", rank() OVER (ORDER BY u.id) AS r FROM t, u)
//! ```
//!
//! Next to a window function, the engine drops unnamed aggregates, and numbers columns that share a name with one that
//! the window reads. Where it turns a scalar subquery into a join, it uses the name of the inner column.

use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Result, Visitor};
use turso_parser::ast::{Expr, OneSelect, ResultColumn, Select, Stmt};

use crate::compat::queries::aliasing;

struct ExpressionColumnNames {
    /// The current depth of queries.
    depth: usize,
    has_changed: bool,
}

/// Returns whether it has added aliases that other clauses may mention.
pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result<bool> {
    let mut names = ExpressionColumnNames {
        // All queries of a write are subqueries.
        depth: usize::from(matches!(
            stmt,
            Stmt::Insert { .. } | Stmt::Update(_) | Stmt::Delete { .. }
        )),
        has_changed: false,
    };
    visit::statement(stmt, scope, &mut names)?;
    Ok(names.has_changed)
}

pub(crate) fn may_apply(expr: &Expr) -> bool {
    matches!(expr, Expr::Subquery(_)) || has_window(expr)
}

fn has_window(expr: &Expr) -> bool {
    match expr {
        Expr::FunctionCall { filter_over, .. } | Expr::FunctionCallStar { filter_over, .. } => {
            filter_over.over_clause.is_some()
        }
        _ => false,
    }
}

impl Visitor for ExpressionColumnNames {
    const NEEDS_NAMES: bool = false;
    const NEEDS_DEFINED: bool = true;

    fn select(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        self.depth += 1;
        let OneSelect::Select { columns, .. } = &mut select.body.select else {
            return Ok(());
        };
        let mut windows = Windows(false);
        for column in &mut *columns {
            if let ResultColumn::Expr(shown, _) = column {
                visit::expr(shown, outer, &mut windows)?;
            }
        }
        for term in &mut select.order_by {
            visit::expr(&mut term.expr, outer, &mut windows)?;
        }
        let needs_all = self.depth > 1 && windows.0;
        aliasing::name_columns(select, outer, |_, shown, text| {
            let needs_alias = needs_all || matches!(shown, Expr::Subquery(_));
            self.has_changed |= needs_all;
            needs_alias.then(|| aliasing::in_subquery(shown, text))
        })
    }

    fn select_done(&mut self, _: &mut Select, _: &Scope<'_>) -> Result {
        self.depth -= 1;
        Ok(())
    }
}

struct Windows(bool);

impl Visitor for Windows {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        self.0 |= has_window(expr);
        let is_query = matches!(expr, Expr::Exists(_) | Expr::Subquery(_));
        Ok(if is_query { Descend::No } else { Descend::Yes })
    }
}
