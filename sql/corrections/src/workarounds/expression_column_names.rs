//! Names of a subquery's columns: the engine must not change them when it plans the subquery.
//!
//! ```sql
//! SELECT * FROM (SELECT t.id, count(*), rank() OVER (ORDER BY u.id) AS r FROM t, u)
//! SELECT * FROM (SELECT t.id AS id, count(*) AS "count(*)", rank() OVER (ORDER BY u.id) AS r FROM t, u)
//! ```
//!
//! Next to a window function, the engine drops unnamed aggregates, and numbers columns that share a name with one that
//! the window reads. Where it turns a scalar subquery into a join, it uses the name of the inner column.

use ferrolite_sql_syntax::ast::aggregates::contents;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result, Visitor};
use ferrolite_sql_syntax::ast::{patterns, properties};
use turso_parser::ast::{Expr, OneSelect, Select, Stmt};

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
        depth: usize::from(patterns::target(stmt).is_some()),
        has_changed: false,
    };
    visit::statement(stmt, scope, &mut names)?;
    Ok(names.has_changed)
}

pub(crate) fn may_apply(expr: &Expr) -> bool {
    matches!(expr, Expr::Subquery(_)) || contents::is_window(expr)
}

impl Visitor for ExpressionColumnNames {
    const NEEDS_NAMES: bool = false;
    const NEEDS_DEFINED: bool = true;

    fn select(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        self.depth += 1;
        let OneSelect::Select { columns, .. } = &mut select.body.select else {
            return Ok(());
        };
        let mut has_window = false;
        let sorted = select.order_by.iter_mut().map(|term| &mut *term.expr);
        for expr in properties::shown(columns).chain(sorted) {
            visit::exprs(expr, outer, Mode::SYNTAX, |expr, _| {
                has_window |= contents::is_window(expr);
                let is_query = matches!(expr, Expr::Exists(_) | Expr::Subquery(_));
                Ok(Descend::unless(is_query))
            })?;
        }
        let needs_all = self.depth > 1 && has_window;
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
