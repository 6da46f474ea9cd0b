//! Subqueries next to window functions.
//!
//! ```sql
//! SELECT sum((SELECT n FROM u WHERE u.id = t.id)) OVER () FROM t
//! SELECT sum(w.c0) OVER () FROM (SELECT (SELECT n FROM u WHERE u.id = t.id) AS c0 FROM t) AS w
//! ```
//!
//! The engine rejects a subquery in the operands of a window function, and a window function on the left of
//! `IN (SELECT …)`. In any other comparison it ignores the affinity of the subquery, and it runs those of all branches. Whichever is evaluated first, the
//! subquery or the window function, therefore moves [into a separate query](ferrolite_sql_syntax::edits::split).
//! [`grouped_subquery`](super::grouped_subquery) has already moved the aggregates.

use ferrolite_sql_syntax::ast::aggregates::contents::{self, Shape};
use ferrolite_sql_syntax::ast::equivalence::operands;
use ferrolite_sql_syntax::ast::patterns::is_one_of;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_syntax::edits::split::{Split, Stage};
use turso_parser::ast::{Expr, OneSelect, ResultColumn, SortedColumn};

pub(crate) fn visitor() -> Split {
    Split::new("ferrolite_window", choose)
}

fn choose(
    one: &mut OneSelect,
    order_by: &mut [SortedColumn],
    _: &Scope<'_>,
) -> Result<Option<Stage>> {
    let shape = Shape::of(one, order_by)?;
    let is_guarded = |it: &ResultColumn| matches!(it, ResultColumn::Expr(expr, _) if has_subquery_in_branch(expr, false));
    let is_late = shape.all.compared_subquery
        || matches!(one, OneSelect::Select { columns, .. } if columns.iter().any(is_guarded))
        || order_by
            .iter()
            .any(|it| has_subquery_in_branch(&it.expr, false));
    Ok(if shape.is_aggregate() || shape.having.window {
        None
    } else if shape.all.window_before_in || shape.all.window && is_late {
        Some(Stage::Windows)
    } else {
        shape
            .all
            .subquery_in_window
            .then_some(Stage::WindowOperands)
    })
}

/// The operands of window functions do not count.
fn has_subquery_in_branch(expr: &Expr, in_branch: bool) -> bool {
    let branches = match expr {
        Expr::Subquery(_) | Expr::Exists(_) | Expr::InSelect { .. } => return in_branch,
        _ if contents::is_window(expr) => return false,
        Expr::FunctionCall { name, .. } => {
            is_one_of(name.as_str(), &["coalesce", "if", "ifnull", "iif"])
        }
        other => matches!(other, Expr::Case { .. }),
    };
    operands(expr)
        .into_iter()
        .any(|it| has_subquery_in_branch(it, in_branch || branches))
}
