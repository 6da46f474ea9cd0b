//! The conjuncts of WHERE and ON, and what they read and call.

use std::collections::BTreeSet;

use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result};
use ferrolite_sql_syntax::ast::{patterns, properties};
use turso_parser::ast::{Expr, FromClause, JoinConstraint, Operator};

use crate::compat::short_circuit::can_fail;

/// WHERE, or the ON of a join.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Clause {
    /// The position of the joined table in the scope, if no join is nested.
    pub(super) join: Option<usize>,
    pub(super) is_left: bool,
}

/// Returns the conjuncts in the order in which SQLite tests them.
pub(super) fn conjuncts<'e>(
    from: Option<&'e mut FromClause>,
    condition: Option<&'e mut Expr>,
    scope: &Scope<'_>,
) -> Vec<(&'e mut Expr, Clause)> {
    let joins = from
        .into_iter()
        .flat_map(|it| &mut it.joins)
        .rev()
        .zip((0..scope.sources.len()).rev());
    let ons = joins.filter_map(|(join, position)| match &mut join.constraint {
        Some(JoinConstraint::On(on)) => Some((
            &mut **on,
            Clause {
                join: Some(position),
                is_left: properties::is_left(join.operator),
            },
        )),
        _ => None,
    });
    let mut open: Vec<_> = ons
        .chain(condition.map(|it| (it, Clause::default())))
        .collect();
    let mut found = Vec::new();
    while let Some((expr, clause)) = open.pop() {
        match expr {
            Expr::Binary(left, Operator::And, right) => {
                open.extend([right, left].map(|it| (&mut **it, clause)))
            }
            Expr::Parenthesized(list) => open.extend(list.iter_mut().map(|it| (&mut **it, clause))),
            _ => found.push((expr, clause)),
        }
    }
    found
}

/// What an expression reads and calls. Tables are given by their positions in the scope.
#[derive(Default)]
pub(super) struct Contents {
    pub(super) tables: BTreeSet<usize>,
    /// Those that it reads outside its subqueries.
    pub(super) direct: BTreeSet<usize>,
    pub(super) has_correlated_query: bool,
    pub(super) can_fail: bool,
    /// It names a result alias or reads a virtual table, so a copy may have another meaning.
    pub(super) is_bound: bool,
}

impl Contents {
    pub(super) fn of(expr: &mut Expr, own: &Scope<'_>) -> Result<Self> {
        let mut found = Self::default();
        visit::exprs(expr, own, Mode::NAMES, |expr, scope| {
            found.can_fail |= can_fail(expr);
            let Some(column) = scope.column(expr) else {
                found.is_bound |= patterns::is_column(expr);
                return Ok(Descend::Yes);
            };
            if let Some(position) = own.sources.iter().position(|it| it.contains(column.source)) {
                found.tables.insert(position);
                found.direct.extend((column.depth == 0).then_some(position));
                found.has_correlated_query |= column.depth > 0;
                found.is_bound |= column.source.table().is_some_and(|it| it.btree().is_none());
            }
            Ok(Descend::No)
        })?;
        Ok(found)
    }
}
