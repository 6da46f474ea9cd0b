//! Aggregates of an enclosing query: a subquery can use them in any of its clauses, and at any depth.
//!
//! ```sql
//! SELECT (SELECT count(*) FROM u WHERE u.n = max(t.n)) FROM t GROUP BY k
//! SELECT (SELECT count(*) FROM u WHERE u.n = g.c0) FROM (SELECT max(t.n) AS c0 FROM t GROUP BY k) AS g
//! ```
//!
//! The engine finds the [owner](ferrolite_sql_syntax::ast::aggregates::ownership) of an aggregate only in the simplest cases. Otherwise it rejects the
//! aggregate, or computes it over the rows of the subquery. The owner is therefore [split](ferrolite_sql_syntax::edits::split), so that its
//! aggregates are ordinary columns. The same applies if a subquery refers to an aggregate by its result alias, or to a
//! [bare column](crate::compat::min_max_bare_columns) that is going to become an aggregate.
//!
//! After this rule, every aggregate belongs to the query that contains it.

use ferrolite_sql_syntax::ast::aggregates::contents::{self, Shape};
use ferrolite_sql_syntax::ast::aggregates::ownership::{Query, Role};
use ferrolite_sql_syntax::ast::clauses;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{Descend, Result};
use ferrolite_sql_syntax::edits::result_columns::{show_each, spell_out};
use ferrolite_sql_syntax::edits::split::{Split, Stage};
use turso_parser::ast::{Expr, OneSelect, SortedColumn};

use crate::compat::min_max_bare_columns::is_group_key;

pub(crate) fn visitor() -> Split {
    Split::new("ferrolite_aggregates", choose)
}

fn choose(
    one: &mut OneSelect,
    order_by: &mut [SortedColumn],
    outer: &Scope<'_>,
) -> Result<Option<Stage>> {
    let shape = Shape::of(one, order_by)?;
    let Some(query) = shape.all.subquery.then(|| Query::of(one, outer)).flatten() else {
        return Ok(None);
    };
    let terms = shape.all.extreme.then(|| group_terms(one, &query.scope));
    let mut is_needed = false;
    contents::each(one, order_by, &mut |expr, clause| {
        if is_needed || !clause.follows_grouping() {
            return Ok(());
        }
        query.walk(expr, clause, |expr, role, at| {
            let is_bare = |terms: &Vec<Expr>| {
                let found = at.scope.column_through_joins(expr);
                found.is_some_and(|found| !is_group_key(&found, terms, &query.scope))
            };
            is_needed |= at.is_in_subquery
                && match role {
                    Role::Aggregate => true,
                    Role::Alias => shape.is_aggregate(),
                    Role::Column => terms.as_ref().is_some_and(is_bare),
                    _ => false,
                };
            Ok(match role {
                Role::Aggregate | Role::OuterAggregate => Descend::No,
                _ => Descend::Yes,
            })
        })
    })?;
    Ok(is_needed.then_some(Stage::Groups))
}

/// Returns the terms of GROUP BY, with expressions in place of positions and aliases.
pub(super) fn group_terms(one: &OneSelect, scope: &Scope<'_>) -> Vec<Expr> {
    let (columns, Some(group)) = (clauses::columns(one), clauses::group_by(one)) else {
        return Vec::new();
    };
    let mut columns = columns.to_vec();
    show_each(&mut columns, scope);
    let mut terms: Vec<Expr> = group.exprs.iter().map(|term| (**term).clone()).collect();
    for term in &mut terms {
        spell_out(term, &columns, scope);
    }
    terms
}
