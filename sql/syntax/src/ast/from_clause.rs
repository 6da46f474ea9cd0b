//! Iteration over the tables of FROM clauses.

use turso_parser::ast::{FromClause, OneSelect, Select, SelectTable};

use super::properties;

/// Calls `act` for each table or subquery of a FROM clause, including those in parenthesized joins.
pub fn tables(from: &mut FromClause, act: &mut impl FnMut(&mut SelectTable)) {
    let joined = from.joins.iter_mut().map(|join| &mut join.table);
    for table in std::iter::once(&mut from.select).chain(joined) {
        match &mut **table {
            SelectTable::Sub(inner, _) => tables(inner, act),
            table => act(table),
        }
    }
}

/// Returns the FROM clauses of a query, without those of its subqueries.
pub fn froms(select: &mut Select) -> impl Iterator<Item = &mut FromClause> {
    properties::members(select).filter_map(|part| match part {
        OneSelect::Select { from, .. } => from.as_mut(),
        OneSelect::Values(_) => None,
    })
}
