//! Prevents the decorrelation of an aggregate subquery that an index serves.
//!
//! ```sql
//! SELECT name, (SELECT count(*) FROM loan WHERE loan.book = book.id) FROM book WHERE shelf = 7
//! SELECT name, (SELECT count(*) FROM loan WHERE loan.book = book.id LIMIT 1 OFFSET 0) FROM book WHERE shelf = 7
//! ```
//!
//! The engine prefers to group the whole table once and then join it. That is efficient if most groups are needed,
//! which the engine cannot know. SQLite runs the subquery for each row. With an index that is cheap, and never reads
//! more than the rows that are needed. The engine does not decorrelate a subquery with OFFSET, and the subquery returns
//! one row in any case.

use ferrolite_sql_syntax::ast::clauses;
use ferrolite_sql_syntax::ast::properties::{self, ExprProperties};
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{Descend, Result, Visitor};
use ferrolite_sql_syntax::edits::build;
use turso_parser::ast::{Expr, Limit, OneSelect, Select};

use super::columns::{self, own};
use crate::conditions::conjuncts;

/// Keeps such subqueries correlated.
pub(crate) struct KeepCorrelated;

/// Whether an expression may be such a subquery.
pub(crate) fn may_apply(expr: &Expr) -> bool {
    let Expr::Subquery(query) = expr else {
        return false;
    };
    let one = &query.body.select;
    let is_computed =
        |it: &Expr| !matches!(it, Expr::Id(_) | Expr::Qualified(..) | Expr::Literal(_));
    let mut columns = clauses::columns(one).iter().map(clauses::column);
    query.limit.is_none()
        && clauses::condition(one).is_some()
        && clauses::group_by(one).is_none()
        && columns.all(|it| it.is_some_and(is_computed))
}

/// Whether an aggregate query compares an indexed column of its own tables with an outer column.
fn is_looked_up(query: &mut Select, outer: &Scope<'_>) -> Result<bool> {
    let around = Scope::for_query(query, outer);
    let OneSelect::Select {
        columns,
        from: Some(from),
        where_clause: Some(condition),
        ..
    } = &mut query.body.select
    else {
        return Ok(false);
    };
    if !ExprProperties::at(properties::shown(columns), outer.schema)?.aggregates {
        return Ok(false);
    }
    let scope = Scope::for_from(Some(from), &around);
    let is_lookup = |column: &Expr, value: &Expr| {
        let column = own(column, &scope).filter(|it| it.source.table().is_some());
        let origin = column.and_then(|it| it.origin());
        origin.is_some_and(|it| columns::is_indexed(&it, scope.schema))
            && scope.column(value).is_some_and(|it| it.depth > 0)
    };
    let parts = conjuncts(condition);
    let mut compared = parts.into_iter().filter_map(properties::sides);
    Ok(compared.any(|(left, right)| is_lookup(left, right) || is_lookup(right, left)))
}

impl Visitor for KeepCorrelated {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        if may_apply(expr)
            && let Expr::Subquery(query) = expr
            && is_looked_up(query, scope)?
        {
            // `LIMIT 1 OFFSET 0` keeps the engine from turning the subquery into a join.
            query.limit = Some(Limit {
                expr: Box::new(build::number(1)),
                offset: Some(Box::new(build::number(0))),
            });
        }
        Ok(Descend::Yes)
    }
}
