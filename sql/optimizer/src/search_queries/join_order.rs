//! The order of a join that has a virtual table.
//!
//! The engine ignores a virtual table's cost, and can build neither an index nor a hash table on it. Its estimates here are
//! fixed, and the [cheapest plan](crate::access_paths) decides: a join starts with a MATCH or a spatial window, unless an index
//! leaves very few rows of another table.

use ferrolite_search::Support;
use ferrolite_sql_syntax::ast::properties;
use turso_parser::ast::{Expr, FromClause};

use super::filters::Kind;
use super::join::{Join, Member, Set, bit};
use crate::access_paths::cost::Estimate;
use crate::access_paths::paths::Paths;
use crate::access_paths::plan::Plan;
use crate::access_paths::query::{Clauses, Query, Target};

/// The assumed rows of a list of rowids, and of a full-text query.
const LISTED_ROWS: f64 = 10.0;
const MATCHED_ROWS: f64 = 100.0;
/// The cost of starting a lookup, and a full-text query.
const LOOKUP_COST: f64 = 2.0;
const MATCH_COST: f64 = 200.0;
/// The share of the rows that a bound of a spatial window leaves.
const BOUND_SELECTIVITY: f64 = 0.05;

/// Returns the written positions of the tables in the order in which they are read.
pub(super) fn choose(join: &Join<'_>, from: &FromClause, condition: Option<&Expr>) -> Vec<usize> {
    let written = || (0..join.tables.len()).collect();
    match join.is_fixed || join.tables.len() == 1 {
        true => written(),
        false => cheapest(join, from, condition)
            .or_else(|| any_possible(join))
            .unwrap_or_else(written),
    }
}

fn cheapest(join: &Join<'_>, from: &FromClause, condition: Option<&Expr>) -> Option<Vec<usize>> {
    let mut clauses = Clauses::filter(Some(from), condition);
    let target = Target {
        hint: None,
        accepts_hint: false,
    };
    clauses.target = (join.tables.len() > from.joins.len() + 1).then_some(target);
    let mut query = Query::of(clauses, join.scope)?;
    for (planned, table) in query.tables.iter_mut().zip(&join.tables) {
        (planned.follows, planned.is_left) =
            (prerequisites(table), properties::is_left(table.operator));
    }
    let searched = |at, before| estimate(join.tables.get(at)?, before);
    let mut paths = Paths::of(&query);
    paths.searched = &searched;
    Some(Plan::best(&paths)?.steps.iter().map(|it| it.at).collect())
}

/// Returns an order that provides the value of each MATCH.
fn any_possible(join: &Join<'_>) -> Option<Vec<usize>> {
    let mut before = 0;
    let next = |_| {
        let mut tables = join.tables.iter().enumerate();
        let at = tables
            .position(|(at, it)| before & bit(at) == 0 && prerequisites(it) & !before == 0)?;
        before |= bit(at);
        Some(at)
    };
    join.tables.iter().map(next).collect()
}

fn prerequisites(table: &Member<'_>) -> Set {
    let required = table
        .filters
        .iter()
        .filter(|it| it.support == Support::Required);
    required.fold(table.follows, |all, it| all | it.needs)
}

/// Estimates a virtual table that is read after the tables in `before`.
fn estimate(table: &Member<'_>, before: Set) -> Option<Estimate> {
    table.hosted.as_ref()?;
    let (mut rows, mut start) = (Estimate::UNKNOWN.rows, LOOKUP_COST);
    for filter in table.usable(before) {
        rows = rows.min(match filter.kind {
            Kind::Lookup => 1.0,
            Kind::List => LISTED_ROWS,
            Kind::Match | Kind::Choice => MATCHED_ROWS,
            Kind::Bounds(count) => LISTED_ROWS.max(rows * BOUND_SELECTIVITY.powi(count.into())),
        });
        if filter.support == Support::Required {
            start = MATCH_COST;
        }
    }
    Some(Estimate {
        cost: start + rows,
        rows,
    })
}
