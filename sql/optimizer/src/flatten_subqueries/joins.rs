//! Outer join simplification, so that LEFT JOINs do not restrict the engine's join order.

use std::collections::HashSet;

use ferrolite_sql_syntax::ast::patterns::is_column;
use ferrolite_sql_syntax::ast::properties::{self, ExprProperties};
use ferrolite_sql_syntax::ast::row_values::unwrapped;
use ferrolite_sql_syntax::ast::visit::Result;
use limbo_core::schema::Schema;
use turso_parser::ast::{
    Expr, FromClause, JoinConstraint, JoinOperator, LikeOperator, Literal, Name, Operator,
    SelectTable,
};

use crate::conditions::{conjuncts_of, in_operand};
use crate::value_ranges::compares;

/// Moves the tables of inner joins before those of LEFT JOINs. The result is the same, and the engine can start with
/// any of them. Conditions in ON that now refer to tables further right move to WHERE.
pub(super) fn left_last(
    from: &mut FromClause,
    condition: &mut Option<Box<Expr>>,
    schema: &Schema,
) -> Result {
    let is_table =
        |table: &SelectTable| matches!(table, SelectTable::Table(..) | SelectTable::Select { .. });
    let mut lefts = from
        .joins
        .iter()
        .map(|join| properties::is_left(join.operator));
    let is_mixed = lefts.any(|is_left| is_left) && lefts.any(|is_left| !is_left);
    if !is_mixed || !from.joins.iter().all(|join| is_table(&join.table)) {
        return Ok(());
    }
    let joins = std::mem::take(&mut from.joins);
    let (left, mut inner): (Vec<_>, Vec<_>) = joins
        .into_iter()
        .partition(|join| properties::is_left(join.operator));
    let names: Vec<&Name> = left
        .iter()
        .filter_map(|join| properties::called(&join.table))
        .collect();
    for join in &mut inner {
        if let Some(JoinConstraint::On(on)) = &mut join.constraint {
            let look = ExprProperties::at([&mut **on], schema)?;
            if look.queries || names.iter().any(|name| look.tables.contains(name.as_str())) {
                *condition =
                    properties::both(condition.take(), properties::on(join.constraint.take()));
            }
        }
    }
    from.joins = inner;
    from.joins.extend(left);
    Ok(())
}

/// Turns a LEFT JOIN into an inner join if a comparison rejects its unmatched rows anyway, because it is NULL for them.
pub(crate) fn make_inner(from: &mut FromClause, condition: Option<&Expr>) {
    let mut compared = HashSet::new();
    add_compared(condition, &mut compared);
    for join in from.joins.iter_mut().rev() {
        if properties::is_left(join.operator) {
            let called = properties::called(&join.table);
            if !called.is_some_and(|name| compared.contains(name.as_str())) {
                continue;
            }
            join.operator = JoinOperator::TypedJoin(None);
        }
        if let Some(JoinConstraint::On(on)) = &join.constraint {
            add_compared(Some(on), &mut compared);
        }
    }
}

/// Adds the tables for which a condition is null-rejecting, because it compares their columns.
pub(crate) fn add_compared(condition: Option<&Expr>, tables: &mut HashSet<String>) {
    for part in conjuncts_of(condition) {
        let operands: Vec<&Expr> = match part {
            Expr::Binary(left, Operator::Or, right) => {
                let [left, right] = [left, right].map(|side| {
                    let mut compared = HashSet::new();
                    add_compared(Some(side), &mut compared);
                    compared
                });
                tables.extend(left.intersection(&right).cloned());
                continue;
            }
            Expr::Binary(left, operator, right) if compares(*operator) => vec![left, right],
            Expr::Binary(lhs, Operator::IsNot, null) if **null == Expr::Literal(Literal::Null) => {
                vec![lhs]
            }
            Expr::NotNull(lhs)
            | Expr::Between { lhs, .. }
            | Expr::Like {
                lhs,
                op: LikeOperator::Like | LikeOperator::Glob,
                ..
            } => vec![lhs],
            _ => Vec::from_iter(in_operand(part)),
        };
        let rejected = operands.into_iter().filter_map(null_with);
        tables.extend(rejected.filter_map(|it| match it {
            Expr::Qualified(table, _) => Some(table.as_str().to_owned()),
            _ => None,
        }));
    }
}

/// Returns a column whose NULL makes an operand NULL.
pub(crate) fn null_with(operand: &Expr) -> Option<&Expr> {
    match unwrapped(operand) {
        column if is_column(column) => Some(column),
        Expr::Collate(inner, _) => null_with(inner),
        Expr::FunctionCall { name, args, .. } => {
            let mut strict = ["lower", "upper"].into_iter();
            let is_strict = strict.any(|it| it.eq_ignore_ascii_case(name.as_str()));
            null_with(args.first().filter(|_| is_strict)?)
        }
        _ => None,
    }
}
