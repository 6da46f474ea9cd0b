//! Equivalent forms of joins and conditions in which more filters can be found.

use ferrolite_sql_runtime::virtual_tables;
use ferrolite_sql_syntax::ast::properties::{self, ExprProperties};
use ferrolite_sql_syntax::ast::row_values::unwrapped;
use ferrolite_sql_syntax::ast::scope::Scope;
use turso_parser::ast::{Expr, FromClause, JoinConstraint, Operator, SelectTable};

use crate::conditions::compare;

/// Removes the parentheses around the first joins, and around inner joins among inner joins.
pub(super) fn remove_parentheses(from: &mut FromClause) {
    if !properties::tables(from).any(|(it, _)| matches!(it, SelectTable::Sub(_, None))) {
        return;
    }
    let is_inner = |from: &FromClause| {
        !properties::has_outer(from) && properties::all_parts(from, None).is_some()
    };
    let all_inner = is_inner(from);
    let mut tables = Vec::new();
    for mut table in properties::flatten_joins(from.clone()) {
        match &mut *table.table {
            SelectTable::Sub(inner, None) if tables.is_empty() || all_inner && is_inner(inner) => {
                remove_parentheses(inner);
                tables.extend(properties::flatten_joins(inner.clone()));
                if let Some((last, on)) = tables.last_mut().zip(properties::on(table.constraint)) {
                    let both = properties::both(properties::on(last.constraint.take()), Some(on));
                    last.constraint = both.map(JoinConstraint::On);
                }
            }
            _ => tables.push(table),
        }
    }
    if let Some(joined) = properties::joined(tables) {
        *from = joined;
    }
}

/// Splits `x BETWEEN a AND b` into two comparisons if a bound is a column of a virtual table, as in a point query.
pub(super) fn split_between(term: Expr, scope: &Scope<'_>) -> Vec<Expr> {
    let hosted = |bound: &Expr| virtual_tables::of(scope.column(bound)?.source.table()?);
    if let Expr::Between {
        lhs,
        not: false,
        start,
        end,
    } = unwrapped(&term)
        && (hosted(start).is_some() || hosted(end).is_some())
        && ExprProperties::at([&mut Expr::clone(lhs)], scope.schema)
            .is_ok_and(|it| !it.volatile && !it.queries)
    {
        return vec![
            compare(lhs, Operator::GreaterEquals, start),
            compare(lhs, Operator::LessEquals, end),
        ];
    }
    vec![term]
}
