//! Join order for LIMIT: a join starts with the table whose index provides the requested order.
//!
//! ```sql
//! SELECT a.id, k.name FROM address AS a JOIN kind AS k ON k.id = a.kind ORDER BY a.id LIMIT 5
//! SELECT a.id, k.name FROM address AS a CROSS JOIN kind AS k ON k.id = a.kind ORDER BY a.id LIMIT 5
//! ```
//!
//! The engine optimizes the cost of all rows of a join, not of the first ones. It may therefore read one table into
//! memory, look up each row of the other, and sort the result. In the engine as in SQLite, CROSS JOIN fixes the join
//! order.
//!
//! The rule applies if an index of the first table provides the order, indexes find the matching rows of the other
//! tables, and no index can filter by a constant, which might leave fewer rows. It applies only to the outermost query.

use turso_parser::ast::{
    Expr, FromClause, JoinOperator, JoinType, OneSelect, Select, SortOrder, Stmt,
};

use limbo_core::schema::Schema;

use super::{prefer_filter_index, top_n_sort};
use crate::ast::properties::{self, MAIN};
use crate::ast::scope::{ResolvedColumn, Scope};
use crate::ast::visit::Result;

/// Fixes the order of such a join.
pub(crate) fn rewrite(stmt: &mut Stmt, schema: &Schema) -> Result {
    let Stmt::Select(select) = stmt else {
        return Ok(());
    };
    if !may_gain(select, schema)? {
        return Ok(());
    }
    if let OneSelect::Select {
        from: Some(from), ..
    } = &mut select.body.select
    {
        for join in &mut from.joins {
            if !properties::is_left(join.operator) {
                join.operator = properties::CROSS;
            }
        }
    }
    Ok(())
}

fn may_gain(select: &Select, schema: &Schema) -> Result<bool> {
    let OneSelect::Select {
        distinctness: None,
        columns,
        from: Some(from),
        where_clause,
        group_by: None,
        ..
    } = &select.body.select
    else {
        return Ok(false);
    };
    let is_joined = from
        .joins
        .iter()
        .any(|join| !properties::is_left(join.operator));
    if !is_joined
        || select.limit.is_none()
        || select.with.is_some()
        || !select.body.compounds.is_empty()
        || select.order_by.iter().any(|term| term.nulls.is_some())
        || !from.joins.iter().all(|join| is_plain(join.operator))
    {
        return Ok(false);
    }
    let outer = Scope::of(schema);
    let mut scope = Scope::within(&outer);
    scope.add_from(from);
    let sorted = select.order_by.iter();
    let sorted = sorted.map(|term| scope.column(top_n_sort::shown(&term.expr, columns)?));
    let Some(sorted) = sorted.collect::<Option<Vec<_>>>() else {
        return Ok(false);
    };
    let mut orders = select.order_by.iter().map(|term| term.order);
    let descends = |order| order == Some(SortOrder::Desc);
    let first = orders.next().map(descends);
    let is_even = orders.all(|order| Some(descends(order)) == first);
    let is_single = scope.sources.len() == from.joins.len() + 1;
    Ok(is_single
        && is_even
        && has_order(&sorted, &scope)
        && are_found(&scope, from, where_clause.as_deref())?)
}

/// Whether a join is an ordinary inner or LEFT JOIN: not NATURAL, RIGHT, FULL or CROSS.
fn is_plain(operator: JoinOperator) -> bool {
    let others = JoinType::NATURAL | JoinType::RIGHT | JoinType::CROSS;
    match operator {
        JoinOperator::TypedJoin(Some(kind)) => {
            !kind.intersects(others) && !properties::is_right(operator)
        }
        JoinOperator::TypedJoin(None) | JoinOperator::Comma => true,
    }
}

/// Whether an index of the first table begins with the sort columns.
fn has_order(sorted: &[ResolvedColumn<'_>], scope: &Scope<'_>) -> bool {
    let Some(first) = scope.sources.first() else {
        return false;
    };
    let Some(table) = first.table().filter(|table| table.btree().is_some()) else {
        return false;
    };
    let is_first =
        |found: &ResolvedColumn<'_>| found.depth == 0 && std::ptr::eq(found.source, first);
    if sorted.is_empty() || !sorted.iter().all(is_first) {
        return false;
    }
    let mut indexes = scope.schema.get_indices(MAIN, table.get_name());
    matches!(sorted, [only] if only.is_rowid())
        || indexes.any(|index| {
            let mut columns = index.columns.iter();
            index.where_clause.is_none()
                && sorted.iter().all(|found| {
                    let is_it = |name: &str| name.eq_ignore_ascii_case(found.name());
                    let next = columns.next();
                    next.is_some_and(|next| next.expr.is_none() && is_it(&next.name))
                })
        })
}

/// Whether each table is found through an index from the tables on its left, and none by a constant.
fn are_found(scope: &Scope<'_>, from: &FromClause, condition: Option<&Expr>) -> Result<bool> {
    let Some(parts) = properties::all_parts(from, condition) else {
        return Ok(false);
    };
    let place = |found: &ResolvedColumn<'_>| {
        let mut sources = scope.sources.iter();
        sources.position(|source| std::ptr::eq(source, found.source))
    };
    let here = |expr: &Expr| scope.column(expr).filter(|found| found.depth == 0);
    let leads = |found: &ResolvedColumn<'_>| found.leads_index(scope.schema);
    let mut found = vec![false; scope.sources.len()];
    for part in parts {
        if let Expr::InList { lhs, .. } | Expr::InSelect { lhs, .. } = part
            && here(lhs).is_some_and(|column| leads(&column))
        {
            return Ok(false);
        }
        let Some((left, right)) = properties::sides(part) else {
            continue;
        };
        for (column, value) in [(left, right), (right, left)] {
            let Some(column) = here(column).filter(leads) else {
                continue;
            };
            match here(value) {
                Some(value) if place(&value) < place(&column) => {
                    let place = place(&column);
                    if let Some(found) = place.and_then(|place| found.get_mut(place)) {
                        *found = true;
                    }
                }
                Some(_) => {}
                None if prefer_filter_index::is_given(value, scope)? => return Ok(false),
                None => {}
            }
        }
    }
    let mut joins = from.joins.iter().zip(found.iter().skip(1));
    Ok(joins.all(|(join, found)| *found || properties::is_left(join.operator)))
}
