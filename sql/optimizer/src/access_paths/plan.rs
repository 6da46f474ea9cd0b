//! The order of a query's tables, and the cost of the whole query, including its sort.
//!
//! The search extends the cheapest plans by one table at a time. For each set of tables it keeps the best plan, and the best
//! one that provides the order.

mod joins;
mod order;

use std::collections::BTreeMap;
use std::rc::Rc;

use super::cost::{EARLY_END, Estimate, PRESORTED, SEEK, SORT, TOP_N};
use super::paths::{Path, Paths};
use super::query::{Demand, Key, Kind, Member, Query, Set};

/// The number of plans that the search keeps after each table. The first is enough for all sets of eight tables.
const PLANS: usize = 70;
const PLANS_OF_LARGE_JOIN: usize = 12;
const LARGE_JOIN: usize = 10;

pub(crate) struct Step<'q> {
    /// The written position of the table.
    pub(crate) at: usize,
    pub(crate) table: &'q Member<'q>,
    pub(crate) path: Rc<Path<'q>>,
    /// The tables that are read before it.
    pub(super) before: Set,
}

#[derive(Clone)]
pub(crate) struct Plan<'q> {
    pub(crate) steps: Vec<Rc<Step<'q>>>,
    tables: Set,
    setup: f64,
    /// The cost of the loops, and the rows that they produce.
    loops: Estimate,
    /// No table so far has more than one row.
    is_single: bool,
    /// Unique keys or statistics give the number of rows so far.
    is_known: bool,
    /// The rows arrive in the needed order, or in that of its first keys.
    is_sorted: bool,
    pub(crate) ends_early: bool,
}

impl<'q> Plan<'q> {
    /// Returns the cheapest plan. Among equal plans, the one closest to the written order is chosen.
    pub(crate) fn best(paths: &Paths<'q>) -> Option<Self> {
        let tables = &paths.query.tables;
        let kept = if tables.len() >= LARGE_JOIN {
            PLANS_OF_LARGE_JOIN
        } else {
            PLANS
        };
        let first = tables.iter().position(|it| it.kind == Kind::Recursive);
        let mut plans = vec![Self {
            steps: Vec::new(),
            tables: 0,
            setup: 0.0,
            loops: Estimate::read(1.0),
            is_single: true,
            is_known: true,
            is_sorted: false,
            ends_early: paths.stops_early && paths.key_count == 0,
        }];
        for remaining in (0..tables.len()).rev() {
            let mut offered = Vec::new();
            for plan in &plans {
                let is_ready = |(at, table): &(usize, &Member<'_>)| {
                    plan.tables & 1 << at == 0
                        && table.follows & !plan.tables == 0
                        && (plan.tables != 0
                            || first.is_none_or(|it| {
                                it == *at || tables.get(it).is_some_and(|it| it.follows != 0)
                            }))
                };
                for (at, table) in tables.iter().enumerate().filter(is_ready) {
                    let extensions = plan.extensions(paths, at, table);
                    offered.extend(
                        extensions
                            .into_iter()
                            .map(|(next, step)| (next, plan, step)),
                    );
                }
            }
            // The rows of a set of tables do not depend on their order, although the estimates do.
            let mut least = BTreeMap::new();
            for (next, ..) in &offered {
                let rows = least.entry(next.tables).or_insert(next.loops.rows);
                *rows = rows.min(next.loops.rows);
            }
            let mut longer: Vec<(f64, Self)> = Vec::new();
            for (mut next, plan, step) in offered {
                next.loops.rows = *least.get(&next.tables)?;
                let weight = next.weight(paths, remaining > 0);
                let class =
                    |it: &Self| (remaining > 0).then_some((it.tables, it.is_sorted, it.ends_early));
                if !longer
                    .iter()
                    .any(|it| class(&it.1) == class(&next) && it.0 <= weight)
                {
                    longer.retain(|it| class(&it.1) != class(&next));
                    next.steps = plan.steps.iter().cloned().chain([Rc::new(step)]).collect();
                    longer.push((weight, next));
                }
            }
            if longer.len() > kept {
                longer.sort_by(|one, other| one.0.total_cmp(&other.0));
                longer.truncate(kept);
            }
            plans = longer.into_iter().map(|(_, plan)| plan).collect();
        }
        plans.pop()
    }

    /// Returns the estimate for all rows, without a sort.
    pub(crate) fn whole(&self) -> Estimate {
        Estimate {
            cost: self.setup + self.loops.cost,
            rows: self.loops.rows,
        }
    }

    /// Returns the cost by which plans are compared. If another table follows, each row counts as a seek in it.
    fn weight(&self, paths: &Paths<'_>, continues: bool) -> f64 {
        let rows = self.loops.rows;
        let loops = self.loops.cost + if continues { rows * SEEK } else { 0.0 };
        let is_merged = paths.query.clauses.demand == Demand::Merged;
        let full_sort = SORT * rows.max(2.0).log2();
        // The share of the loops that counts, and the cost of sorting a row.
        let (share, sort) = match (self.ends_early, self.is_sorted) {
            (true, true) => (EARLY_END, 0.0),
            (true, false) => (2.0 * EARLY_END, 0.0),
            (false, true) if order::is_by_key(paths) => (1.0, 0.0),
            (false, true) => (PRESORTED, 0.0),
            _ if continues || paths.key_count == 0 || self.is_single => (1.0, 0.0),
            _ if order::is_by_key(paths) => (1.0, 1.0),
            _ if paths.stops_early && !is_merged => (1.0, TOP_N.min(full_sort)),
            _ => (1.0, full_sort),
        };
        self.setup + loops * share + rows * sort
    }
}

/// Whether a query with LIMIT would end early if it needed its rows in the order of these keys.
pub(crate) fn ends_early<'q>(query: &'q Query<'q>, keys: &'q [Key<'q>]) -> bool {
    Plan::best(&Paths::with_order(query, keys)).is_some_and(|it| it.ends_early && it.is_sorted)
}
