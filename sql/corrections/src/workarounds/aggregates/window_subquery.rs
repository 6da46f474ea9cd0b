//! Subqueries next to window functions.
//!
//! ```sql
//! SELECT sum((SELECT n FROM u WHERE u.id = t.id)) OVER () FROM t
//! SELECT sum(w.c0) OVER () FROM (SELECT (SELECT n FROM u WHERE u.id = t.id) AS c0 FROM t) AS w
//! ```
//!
//! The engine rejects a subquery in the operands of a window function, and a window function on the left of
//! `IN (SELECT …)`. In any other comparison it ignores the affinity of the subquery. Whichever is evaluated first, the
//! subquery or the window function, therefore moves [into a separate query](ferrolite_sql_syntax::edits::split).
//! [`grouped_subquery`](super::grouped_subquery) has already moved the aggregates.

use ferrolite_sql_syntax::ast::aggregates::contents::Shape;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_syntax::edits::split::{Split, Stage};
use turso_parser::ast::{OneSelect, SortedColumn};

pub(crate) fn visitor() -> Split {
    Split::new("ferrolite_window", choose)
}

fn choose(
    one: &mut OneSelect,
    order_by: &mut [SortedColumn],
    _: &Scope<'_>,
) -> Result<Option<Stage>> {
    let shape = Shape::of(one, order_by)?;
    Ok(if shape.is_aggregate() || shape.having.window {
        None
    } else if shape.all.window_before_in || shape.all.window && shape.all.compared_subquery {
        Some(Stage::Windows)
    } else {
        shape
            .all
            .subquery_in_window
            .then_some(Stage::WindowOperands)
    })
}
