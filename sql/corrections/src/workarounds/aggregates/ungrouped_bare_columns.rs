//! Bare columns in an aggregate query without GROUP BY: with HAVING, or in one expression with an aggregate.
//!
//! ```sql
//! SELECT sum(n) FROM t HAVING n > 0
//! SELECT g.c0 FROM (SELECT sum(n) AS c0, n AS c1 FROM t) AS g WHERE g.c1 > 0
//! ```
//!
//! SQLite takes all bare columns from the first row. The engine does so only for a result column without aggregates, in a
//! query without HAVING. Otherwise it reads them after the scan, when the table is at another row or at none. The bare
//! columns therefore become result columns [of a separate query](ferrolite_sql_syntax::edits::split).
//!
//! The same split serves an aggregate in ORDER BY, which the engine rejects if those of the result are all inside window
//! functions. A bare column next to `min()` or `max()` has become such an aggregate.

use ferrolite_sql_syntax::ast::aggregates::contents::{self, Shape};
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_syntax::edits::split::{Split, Stage};
use turso_parser::ast::{OneSelect, SortedColumn};

pub(crate) fn visitor() -> Split {
    Split::new("ferrolite_totals", choose)
}

fn choose(
    one: &mut OneSelect,
    order_by: &mut [SortedColumn],
    _: &Scope<'_>,
) -> Result<Option<Stage>> {
    if contents::is_grouped(one) {
        return Ok(None);
    }
    let shape = Shape::of(one, order_by)?;
    let has_having = matches!(
        one,
        OneSelect::Select {
            group_by: Some(_),
            ..
        }
    );
    let is_needed = shape.is_mixed || has_having || shape.all.window && shape.order_by.aggregate;
    Ok((is_needed && shape.is_aggregate()).then_some(Stage::Groups))
}
