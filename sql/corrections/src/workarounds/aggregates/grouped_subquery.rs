//! Subqueries that run once per group: in HAVING, in ORDER BY, after an aggregate and IN, or next to a window function.
//!
//! ```sql
//! SELECT count(*) FROM t GROUP BY a HAVING a IN (SELECT b FROM u)
//! SELECT g.c0 FROM (SELECT count(*) AS c0, a AS c1 FROM t GROUP BY a) AS g WHERE g.c1 IN (SELECT b FROM u)
//! ```
//!
//! The engine runs such a subquery at a point where only the result columns of the group are available; all other
//! columns read as NULL. The groups are therefore computed [in a separate query](ferrolite_sql_syntax::edits::split).
//! The same applies to an aggregate in `json_group_array(count(*)) OVER ()`, which the engine evaluates after the groups.

use ferrolite_sql_syntax::ast::aggregates::contents::Shape;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_syntax::edits::split::{Split, Stage};
use turso_parser::ast::{OneSelect, SortedColumn};

pub(crate) fn visitor() -> Split {
    Split::new("ferrolite_groups", choose)
}

fn choose(
    one: &mut OneSelect,
    order_by: &mut [SortedColumn],
    _: &Scope<'_>,
) -> Result<Option<Stage>> {
    let shape = Shape::of(one, order_by)?;
    let all = shape.all;
    let is_needed = shape.having.subquery
        || shape.order_by.subquery && shape.is_grouped
        || all.aggregate_before_in
        || all.aggregate_in_json_window
        || all.window && (all.subquery || all.subquery_in_aggregate);
    Ok((is_needed && shape.is_aggregate()).then_some(Stage::Groups))
}
