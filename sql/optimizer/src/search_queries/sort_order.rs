//! ORDER BY rank or rowid: the first table of a join provides the order, so that LIMIT ends the search, and content is
//! read only for the rows that are returned.

use ferrolite_search::{Direction, Order, Role};
use ferrolite_sql_functions::application;
use ferrolite_sql_runtime::virtual_tables::request;
use ferrolite_sql_syntax::ast::aggregates::contents::{self, Shape};
use ferrolite_sql_syntax::ast::row_values::unwrapped;
use ferrolite_sql_syntax::ast::scope::aliased_in;
use ferrolite_sql_syntax::ast::visit::Result;
use turso_parser::ast::{Expr, OneSelect, ResultColumn, SortOrder, SortedColumn};

use super::filters::Kind;
use super::join::{self, Join};
use super::string;

/// Returns the table and the order of its rows that would satisfy ORDER BY. `columns` is the result without `*`.
pub(super) fn requested(
    one: &mut OneSelect,
    order_by: &mut [SortedColumn],
    columns: Option<&[ResultColumn]>,
    join: &Join<'_>,
) -> Result<Option<(usize, Order)>> {
    let Some(columns) = columns else {
        return Ok(None);
    };
    let keys: Option<Vec<_>> = order_by.iter().map(|it| key(it, columns, join)).collect();
    let order = match keys.as_deref() {
        Some(&[only]) => only,
        Some(&[first @ (table, Order::Rank(_)), second])
            if second == (table, Order::Rowid(Direction::Ascending)) =>
        {
            first
        }
        _ => return Ok(None),
    };
    let shape = Shape::of(one, order_by)?;
    // The engine may turn a subquery into a join that does not preserve the order.
    Ok((!shape.is_aggregate() && !shape.all.window && !shape.all.subquery).then_some(order))
}

fn key(term: &SortedColumn, columns: &[ResultColumn], join: &Join<'_>) -> Option<(usize, Order)> {
    let expr = match (&*term.expr, contents::position(&term.expr)) {
        (_, Some(nth)) => match columns.get(nth)? {
            ResultColumn::Expr(expr, _) if !contents::has_star(columns.get(..nth)?) => expr,
            _ => return None,
        },
        (expr @ Expr::Id(name), _) => aliased_in(columns, name.as_str()).unwrap_or(expr),
        (expr @ (Expr::Qualified(..) | Expr::DoublyQualified(..)), _) => expr,
        _ => return None,
    };
    let (table, column) = join.column(expr)?;
    let (hosted, _) = join.tables.get(table)?.hosted.as_ref()?;
    let direction = match term.order {
        Some(SortOrder::Desc) => Direction::Descending,
        _ => Direction::Ascending,
    };
    let order = match join::target(&column, hosted)?.1 {
        Role::Rowid => Order::Rowid(direction),
        Role::Rank => Order::Rank(direction),
        Role::Data | Role::Handle => return None,
    };
    hosted.table.can_order(order).then_some((table, order))
}

/// Adds the order to the table's request if the join preserves it, and returns whether it does.
pub(super) fn push(
    (table, order): (usize, Order),
    join: &mut Join<'_>,
    steps: &[usize],
) -> Result<bool> {
    let is_preserved = !join.is_fixed && steps.first() == Some(&table) && !join.has_subqueries()?;
    let Some(table) = join.tables.get_mut(table).filter(|_| is_preserved) else {
        return Ok(false);
    };
    let has = |kind| table.filters.iter().any(|it| it.kind == kind);
    if has(Kind::Choice) || matches!(order, Order::Rank(_)) && !has(Kind::Match) {
        return Ok(false);
    }
    let word = request::ORDERS.iter().find(|it| it.1 == order);
    table.request.extend(word.map(|it| string(it.0)));
    Ok(true)
}

/// Requests a single row if a query needs only `min(rowid)` or `max(rowid)`.
pub(super) fn push_extreme(
    columns: &[ResultColumn],
    join: &mut Join<'_>,
    steps: &[usize],
) -> Result {
    if let ([ResultColumn::Expr(expr, _)], [_]) = (columns, &*join.tables)
        && join.terms.iter().all(|term| term.condition.is_none())
        && let Some(order) = extreme(expr, join)
        && push((0, order), join, steps)?
        && let Some(table) = join.tables.first_mut()
    {
        table.request.push(string(request::FIRST));
    }
    Ok(())
}

/// Returns the order whose first row determines an expression such as `coalesce(max(rowid), 0) + 1`.
fn extreme(expr: &Expr, join: &Join<'_>) -> Option<Order> {
    let is_literal = |it: &Expr| matches!(it, Expr::Literal(_));
    let (name, arguments) = match unwrapped(expr) {
        Expr::Binary(left, _, right) if is_literal(right) => return extreme(left, join),
        Expr::FunctionCall {
            name,
            args,
            filter_over,
            ..
        } if (&filter_over.filter_clause, &filter_over.over_clause) == (&None, &None)
            && application::find(name.as_str()).is_none() =>
        {
            (name.as_str().to_ascii_lowercase(), args.as_slice())
        }
        _ => return None,
    };
    let (order, operand) = match (&*name, arguments) {
        ("coalesce" | "ifnull", [first, second]) if is_literal(second) => {
            return extreme(first, join);
        }
        ("min", [only]) => (Order::Rowid(Direction::Ascending), only),
        ("max", [only]) => (Order::Rowid(Direction::Descending), only),
        _ => return None,
    };
    let (table, column) = join.column(operand)?;
    let (hosted, _) = join.tables.get(table)?.hosted.as_ref()?;
    let is_rowid = join::target(&column, hosted)?.1 == Role::Rowid;
    (is_rowid && hosted.table.can_order(order)).then_some(order)
}
