//! Outer join simplification, so that LEFT JOINs do not restrict the engine's join order.

use std::collections::HashSet;

use limbo_core::schema::Schema;
use turso_parser::ast::{Expr, FromClause, JoinConstraint, JoinOperator, Name, SelectTable};

use crate::ast::properties::{self, ExprProperties};
use crate::ast::visit::Result;
use crate::optimizer::value_ranges::compares;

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
fn add_compared(condition: Option<&Expr>, tables: &mut HashSet<String>) {
    let mut parts = Vec::new();
    if let Some(condition) = condition {
        properties::parts(condition, &mut parts);
    }
    for part in parts {
        let Expr::Binary(left, operator, right) = part else {
            continue;
        };
        for side in [left, right] {
            if let (true, Expr::Qualified(table, _)) = (compares(*operator), &**side) {
                tables.insert(table.as_str().to_owned());
            }
        }
    }
}
