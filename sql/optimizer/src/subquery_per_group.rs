//! A subquery in the result of a query with GROUP BY runs once per group.
//!
//! ```sql
//! SELECT (SELECT label FROM shelf WHERE id = b.shelf), count(*) FROM book AS b GROUP BY shelf
//! SELECT (SELECT label FROM shelf WHERE id = g.c0), g.c1 FROM (SELECT shelf AS c0, count(*) AS c1 FROM book AS b GROUP BY shelf) AS g
//! ```
//!
//! The engine runs it for each row of each group. The groups are therefore computed
//! [in a separate query](ferrolite_sql_syntax::edits::split). ORDER BY stays in the outer query, where no index can provide
//! it, so a query that may stop early in the order of its groups remains as it is.

use ferrolite_sql_syntax::ast::aggregates::contents::{Contents, Shape};
use ferrolite_sql_syntax::ast::properties;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{Result, Visitor};
use ferrolite_sql_syntax::edits::split::{Split, Stage};
use turso_parser::ast::{OneSelect, Select, SortedColumn};

use super::top_n_sort::shown;
use crate::access_paths::query;

pub(crate) struct SubqueryPerGroup(Split);

impl SubqueryPerGroup {
    pub(crate) fn new() -> Self {
        Self(Split::new("ferrolite_grouped", choose))
    }
}

impl Visitor for SubqueryPerGroup {
    const NEEDS_NAMES: bool = Split::NEEDS_NAMES;
    const NEEDS_DEFINED: bool = Split::NEEDS_DEFINED;

    fn select(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        match may_stop_early(select)? && !query::lacks_index(select, outer) {
            true => Ok(()),
            false => self.0.select(select, outer),
        }
    }
}

/// Whether a query has LIMIT, and an ORDER BY that does not begin with an aggregate.
fn may_stop_early(select: &Select) -> Result<bool> {
    let (Some(_), Some(first), OneSelect::Select { columns, .. }) =
        (&select.limit, select.order_by.first(), &select.body.select)
    else {
        return Ok(false);
    };
    let mut key = shown(&first.expr, columns).unwrap_or(&first.expr).clone();
    let key = Contents::of(&mut key)?;
    Ok(!key.aggregate && !key.subquery)
}

fn choose(
    one: &mut OneSelect,
    order_by: &mut [SortedColumn],
    _: &Scope<'_>,
) -> Result<Option<Stage>> {
    // A column that FULL JOIN merges would get another name.
    if matches!(one, OneSelect::Select { from: Some(from), .. } if properties::has_right(from)) {
        return Ok(None);
    }
    let shape = Shape::of(one, order_by)?;
    Ok((shape.is_grouped && shape.all.subquery).then_some(Stage::Groups))
}
