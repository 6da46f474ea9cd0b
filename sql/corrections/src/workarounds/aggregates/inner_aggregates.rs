//! Aggregates of a subquery that the engine would assign to the enclosing query.
//!
//! ```sql
//! SELECT (SELECT sum(t.n * (SELECT u.m)) FROM u) FROM t
//! SELECT (SELECT sum(t.n * (SELECT u.m)) FILTER (WHERE u.k IS u.k) FROM u) FROM t
//! ```
//!
//! The engine determines the owner of an aggregate from the columns that it names outside of further subqueries. Only
//! outer columns may be among these, also because flattening has replaced a column with one. A FILTER that is always
//! true then names a column of the real owner. The aggregates that do belong to an enclosing query have already
//! [moved there](crate::compat::aggregates::outer_aggregates).

use ferrolite_sql_syntax::ast::aggregates::contents::{self, Shape};
use ferrolite_sql_syntax::ast::aggregates::ownership::{Query, Role};
use ferrolite_sql_syntax::ast::properties;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{Descend, Result, Visitor};
use turso_parser::ast::{Expr, OneSelect, Operator, ResultColumn, Select, SortedColumn};

#[derive(Default)]
pub(crate) struct InnerAggregates {
    /// A subquery in an expression has been reached. No earlier query can refer to outer columns.
    is_nested: bool,
}

impl Visitor for InnerAggregates {
    const NEEDS_NAMES: bool = false;
    const NEEDS_DEFINED: bool = true;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        self.is_nested |= contents::is_subquery(expr);
        Ok(Descend::Yes)
    }

    fn select(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        if !self.is_nested {
            return Ok(());
        }
        let scope = Scope::for_query(select, outer);
        contents::arms(select).try_for_each(|(one, order_by)| one_select(one, order_by, &scope))
    }
}

fn one_select(one: &mut OneSelect, order_by: &mut [SortedColumn], outer: &Scope<'_>) -> Result {
    let has_aggregate = Shape::of(one, order_by)?.all.aggregate;
    let Some(query) = has_aggregate.then(|| Query::of(one, outer)).flatten() else {
        return Ok(());
    };
    contents::each(one, order_by, &mut |expr, clause| {
        query.walk(expr, clause, |expr, role, at| {
            if at.is_in_subquery || matches!(expr, Expr::Subquery(_) | Expr::Exists(_)) {
                return Ok(Descend::No);
            }
            if !matches!(role, Role::Aggregate | Role::OuterAggregate) {
                return Ok(Descend::Yes);
            }
            let (mut names_own, mut names_outer) = (false, false);
            query.walk_at(expr, at, |_, role, at| {
                names_own |= !at.is_in_subquery && matches!(role, Role::Column | Role::Alias);
                names_outer |= !at.is_in_subquery && role == Role::OuterName;
                Ok(Descend::Yes)
            })?;
            if names_outer && !names_own {
                add_filter(expr, &query.scope);
            }
            Ok(Descend::No)
        })
    })
}

fn add_filter(aggregate: &mut Expr, scope: &Scope<'_>) {
    if let Expr::FunctionCall { filter_over, .. } | Expr::FunctionCallStar { filter_over, .. } =
        aggregate
        && let Some(ResultColumn::Expr(column, _)) = scope.starred(None).into_iter().next()
    {
        let always = Box::new(Expr::Binary(column.clone(), Operator::Is, column));
        let filter = &mut filter_over.filter_clause;
        *filter = properties::both(filter.take(), Some(always));
    }
}
