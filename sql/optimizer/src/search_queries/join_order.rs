//! The order of a join that has a virtual table.
//!
//! The engine ignores a virtual table's cost, and can build neither an index nor a hash table on it. Each table is
//! therefore tried as the first one here, followed by the cheapest next table at each step. The estimates are fixed:
//! a join starts with a MATCH or a spatial window, unless a unique key selects a single row of another table.

use ferrolite_search::{Operator, Support};
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_syntax::ast::scope::{ResolvedColumn, Source};
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_syntax::ast::work_limit;

use super::filters::{self, Kind};
use super::join::{Join, Member, Set, bit};
use crate::conditions::in_operand;

/// The assumed rows of a table, of a subquery or a full-text query, and for one value of an index.
const TABLE_ROWS: f64 = 1e6;
const QUERY_ROWS: f64 = 100.0;
const KEY_ROWS: f64 = 10.0;
/// The cost of starting a full-text query, in rows.
const MATCH_COST: f64 = 200.0;
/// The share of the rows that an inequality leaves.
const BOUND_SELECTIVITY: f64 = 0.05;

/// How a table is read for each row of the preceding ones.
#[derive(Clone, Copy)]
pub(super) struct Step {
    pub(super) table: usize,
    rows: f64,
    cost: f64,
    /// The one-time cost of an automatic index.
    setup: f64,
}

/// A condition on a column of an ordinary table or a subquery.
struct Bound<'a> {
    table: usize,
    column: ResolvedColumn<'a>,
    needs: Set,
    /// The number of values that the column may equal, or `None` for an inequality.
    values: Option<f64>,
}

/// Returns the cheapest order, or the written one if the tables cannot move or no order provides the value of a MATCH.
pub(super) fn choose(join: &Join<'_>) -> Result<Vec<Step>> {
    let bounds = if join.tables.len() > 1 {
        bounds(join)?
    } else {
        Vec::new()
    };
    let step = |at, table: &Member<'_>, before| match table.hosted {
        Some(_) => virtual_step(at, table, before),
        None => ordinary_step(join, at, table.sources, &bounds, before),
    };
    let tables = || join.tables.iter().enumerate();
    let mut best = (
        f64::INFINITY,
        tables().map(|(at, it)| step(at, it, bit(at) - 1)).collect(),
    );
    if join.is_fixed {
        return Ok(best.1);
    }
    for first in 0..join.tables.len().min(Set::BITS as usize) {
        let (mut steps, mut before, mut rows, mut cost) = (Vec::new(), 0, 1.0, 0.0);
        loop {
            work_limit::step()?;
            let open =
                tables().filter(|(at, _)| before & bit(*at) == 0 && (before != 0 || *at == first));
            let ready = open.filter(|(_, table)| prerequisites(table) & !before == 0);
            let total = |it: &Step| it.setup + rows * it.cost;
            let candidates = ready.map(|(at, table)| step(at, table, before));
            let Some(next) = candidates.min_by(|a, b| total(a).total_cmp(&total(b))) else {
                break;
            };
            cost += total(&next);
            rows *= next.rows;
            before |= bit(next.table);
            steps.push(next);
        }
        if steps.len() == join.tables.len() && cost < best.0 {
            best = (cost, steps);
        }
    }
    Ok(best.1)
}

fn prerequisites(table: &Member<'_>) -> Set {
    let required = table
        .filters
        .iter()
        .filter(|it| it.support == Support::Required);
    required.fold(table.follows, |all, it| all | it.needs)
}

fn virtual_step(at: usize, table: &Member<'_>, before: Set) -> Step {
    let (mut rows, mut start) = (TABLE_ROWS, 2.0);
    for filter in table.usable(before) {
        rows = rows.min(match filter.kind {
            Kind::Lookup => 1.0,
            Kind::List => KEY_ROWS,
            Kind::Match | Kind::Choice => QUERY_ROWS,
            Kind::Bounds(count) => KEY_ROWS.max(rows * BOUND_SELECTIVITY.powi(count.into())),
        });
        if filter.support == Support::Required {
            start = MATCH_COST;
        }
    }
    Step {
        table: at,
        rows,
        cost: start + rows,
        setup: 0.0,
    }
}

fn ordinary_step(
    join: &Join<'_>,
    at: usize,
    sources: &[Source],
    bounds: &[Bound<'_>],
    before: Set,
) -> Step {
    let stored = sources.first().and_then(|it| it.table()?.btree());
    let size = if stored.is_some() {
        TABLE_ROWS
    } else {
        QUERY_ROWS
    };
    let mut step = Step {
        table: at,
        rows: size,
        cost: size,
        setup: 0.0,
    };
    let mut is_joined = false;
    for bound in bounds
        .iter()
        .filter(|it| it.table == at && it.needs & !before == 0)
    {
        let indexes = stored
            .iter()
            .flat_map(|it| join.scope.schema.get_indices(MAIN, &it.name));
        let keys = indexes.filter_map(|index| {
            let first = index
                .columns
                .first()
                .filter(|_| index.where_clause.is_none())?;
            let is_unique = index.unique && index.columns.len() == 1;
            first
                .name
                .eq_ignore_ascii_case(bound.column.name())
                .then_some(is_unique)
        });
        let key = keys.chain(bound.column.is_rowid().then_some(true)).max();
        let rows = match (bound.values, key) {
            (Some(values), Some(true)) => values,
            (Some(values), Some(_)) => values * KEY_ROWS,
            (Some(_), None) if bound.needs != 0 => KEY_ROWS,
            _ => size * BOUND_SELECTIVITY,
        };
        is_joined |= bound.needs != 0 && bound.values.is_some_and(|it| it <= 1.0);
        step.rows = step.rows.min(rows);
        if key.is_some() {
            step.cost = step.cost.min(rows);
        }
    }
    if is_joined && step.cost > KEY_ROWS {
        (step.setup, step.cost) = (size, KEY_ROWS);
    }
    step
}

fn bounds<'a>(join: &Join<'a>) -> Result<Vec<Bound<'a>>> {
    let mut bounds = Vec::new();
    for term in &join.terms {
        let Some(condition) = &term.condition else {
            continue;
        };
        let tests = match in_operand(condition) {
            Some(operand) => vec![(operand, None)],
            None => filters::readings(condition)
                .into_iter()
                .map(|(operand, tests)| (operand, tests.first().copied()))
                .collect(),
        };
        for (operand, test) in tests {
            let Some((table, column)) =
                join.column(operand).filter(|it| join.restricts(term, it.0))
            else {
                continue;
            };
            let mut bound = Bound {
                table,
                column,
                needs: 0,
                values: Some(KEY_ROWS),
            };
            if let Some((operator, value)) = test {
                bound.needs = join.needs(&mut value.clone(), join.scope)?;
                bound.values = (operator == Operator::Equal).then_some(1.0);
            }
            bounds.push(bound);
        }
    }
    Ok(bounds)
}
