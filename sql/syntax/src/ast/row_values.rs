//! Row values: lists such as `(a, b)`, and subqueries with several columns.

use turso_parser::ast::{Expr, OneSelect, ResultColumn, Select};

use super::scope::Scope;

/// Whether an expression may have several values. Parentheses around it are not looked into.
pub fn may_be_row(expr: &Expr) -> bool {
    match expr {
        Expr::Parenthesized(values) => values.len() > 1,
        Expr::Subquery(query) => written_width(query) != Some(1),
        _ => false,
    }
}

/// Returns an expression without the parentheses around it. Those of a row remain.
pub fn unwrapped(mut expr: &Expr) -> &Expr {
    while let Expr::Parenthesized(values) = expr
        && let [only] = values.as_slice()
    {
        expr = only;
    }
    expr
}

/// Returns an expression without the parentheses and COLLATE around it.
pub fn core(expr: &Expr) -> &Expr {
    match unwrapped(expr) {
        Expr::Collate(inner, _) => core(inner),
        expr => expr,
    }
}

/// Returns the values of a row that is written as a list.
pub fn values(expr: &Expr) -> Option<&[Box<Expr>]> {
    match unwrapped(expr) {
        Expr::Parenthesized(values) => Some(values),
        _ => None,
    }
}

/// Returns the number of values of an expression, if it is known.
pub fn width(expr: &Expr, scope: &Scope<'_>) -> Option<usize> {
    match unwrapped(expr) {
        Expr::Parenthesized(values) => Some(values.len()),
        Expr::Subquery(query) => written_width(query).or_else(|| {
            let outputs = scope.outputs(query);
            let is_known = outputs.iter().all(|output| !output.is_unknown);
            is_known.then(|| outputs.len())
        }),
        _ => Some(1),
    }
}

/// Returns the number of columns of a query, unless it has a `*`.
pub fn written_width(query: &Select) -> Option<usize> {
    match &query.body.select {
        OneSelect::Values(rows) => rows.first().map(Vec::len),
        OneSelect::Select { columns, .. } => {
            let is_written = |column| matches!(column, &ResultColumn::Expr(..));
            columns.iter().all(is_written).then_some(columns.len())
        }
    }
}
