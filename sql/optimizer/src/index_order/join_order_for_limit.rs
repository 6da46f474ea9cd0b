//! Join order for LIMIT: a query starts with the table and the index that provide the requested order.
//!
//! ```sql
//! SELECT b.name, s.label FROM shelf AS s JOIN book AS b ON s.id = b.shelf ORDER BY b.added LIMIT 5
//! SELECT b.name, s.label FROM book AS b INDEXED BY by_added CROSS JOIN shelf AS s WHERE s.id = b.shelf
//!     ORDER BY b.added LIMIT 5
//! ```
//!
//! The engine optimizes the cost of all rows of a join, not of the first ones. It may therefore read one table into a
//! hash table, look up each row of the other, and sort the result. CROSS JOIN fixes the join order, and INDEXED BY or
//! NOT INDEXED fixes the access path and rules out a hash join. An index that provides only the leading sort keys is
//! chosen too, for a [partial sort](super::partial_sort). Without ORDER BY, any table may be first.
//!
//! The rule applies if indexes find the matching rows of the other tables, and no index filters much better than the
//! one that provides the order. A client's CROSS JOIN or INDEXED BY is respected.

use std::collections::HashSet;

use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{Result, Visitor};
use ferrolite_sql_syntax::ast::{from_clause, properties};
use turso_parser::ast::{
    Indexed, JoinOperator, JoinType, OneSelect, ResultColumn, Select, SelectTable,
};

use super::access_path::{AccessPath, Order};
use super::query::{self, Key, Query, Set, Term, Test};

/// An index that provides the order may read this many times the rows of the best filter. As in SQLite, it loses to a
/// bound on one side only where it is the sole table and each row costs a lookup.
pub(crate) const MAX_EXCESS: f64 = 4.5;
const MAX_EXCESS_WITH_LOOKUPS: f64 = 3.5;

/// Orders the tables of queries with LIMIT.
#[derive(Default)]
pub(crate) struct JoinOrderForLimit {
    /// [`join_order`](crate::join_order) follows. Joins without ORDER BY are left to it, and those with a
    /// subquery, which it may make LATERAL.
    pub(crate) precedes_join_order: bool,
    /// The number of changes.
    pub(crate) done: usize,
}

/// A table by its written position, and the clause to add to it.
struct Step {
    table: usize,
    hint: Option<Indexed>,
}

impl Visitor for JoinOrderForLimit {
    fn select_done(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        if query::may_apply(select) {
            self.done += remove_parentheses(&mut select.body.select);
        }
        let steps = query::analyse(select, outer, |query| {
            let has_subquery = query.tables.iter().any(|it| it.table.is_none());
            match (query.key_count, self.precedes_join_order) {
                (0, true) => None,
                (0, false) => in_any_order(query),
                (_, true) if has_subquery => None,
                _ => in_index_order(query),
            }
        })?;
        if let Some(steps) = steps {
            self.done += usize::from(follow(steps, &mut select.body.select).is_some());
        }
        Ok(())
    }
}

/// Removes the parentheses around the first joins of a query, which have no effect. Returns their number.
fn remove_parentheses(one: &mut OneSelect) -> usize {
    let Some((_, from, _)) = from_clause::of_arm(one) else {
        return 0;
    };
    let mut removed = 0;
    while let SelectTable::Sub(inner, None) = &mut *from.select {
        let first = inner.select.clone();
        from.joins.splice(..0, std::mem::take(&mut inner.joins));
        from.select = first;
        removed += 1;
    }
    removed
}

fn in_index_order(query: &Query<'_>) -> Option<Vec<Step>> {
    let first = query.keys.first().filter(|_| !query.sorts_groups)?.table;
    let (path, order) = ordered_path(query, &query.keys, query.key_count)?;
    let paths = query.paths(first, &query.tables.get(first)?.filters, |_| true);
    let has_rival = paths.iter().filter(|it| it.searched() > 0).count() > 1;
    // The engine finds this plan itself.
    if query.tables.len() == 1
        && order.is_complete
        && !has_rival
        && best_filter(query, first) >= path.fraction
    {
        return None;
    }
    Some(join(query, first, path.hint())?.0)
}

/// Returns the best path that provides an order, unless a filter is better. `keys` are the leading ones of `count`.
pub(super) fn ordered_path<'a>(
    query: &Query<'a>,
    keys: &[Key<'_>],
    count: usize,
) -> Option<(AccessPath<'a>, Order)> {
    let first = keys.first().filter(|key| !key.has_plus)?.table;
    let table = query.tables.get(first).filter(|it| !it.is_left)?;
    let paths = query.paths(first, &table.filters, |term| is_seekable(term, 0));
    let ordered = paths.into_iter().filter_map(|path| {
        let order = path.order(keys, count)?;
        (order.is_complete || query.groups.is_empty()).then_some((path, order))
    });
    let (path, order) = ordered.min_by(|(one, its), (other, others)| {
        let width = |path: &AccessPath<'_>| path.index.map(|it| it.columns.len());
        (one.fraction.total_cmp(&other.fraction))
            .then(others.keys.cmp(&its.keys))
            .then(width(one).cmp(&width(other)))
    })?;
    let excess = max_excess(query, &path);
    let filters = query.paths(first, &table.filters, |term| term.needs == 0);
    let has_listed_key = filters.iter().any(|it| it.is_whole_key && it.equal > 1);
    let is_best =
        !path.is_unique && !has_listed_key && path.fraction <= best_filter(query, first) * excess;
    is_best.then_some((path, order))
}

/// Returns how many times the rows of the best filter a path may read if it provides the order.
pub(super) fn max_excess(query: &Query<'_>, path: &AccessPath<'_>) -> f64 {
    let terms = query.tables.first().map_or(&[][..], |it| &it.filters.terms);
    let filters_in_index = query.rows(0).is_some() && terms.iter().all(|it| path.contains(it));
    let is_cheap = path.index.is_none() || filters_in_index;
    match query.tables.len() > 1 || is_cheap || is_measured(query) {
        true => MAX_EXCESS,
        false => MAX_EXCESS_WITH_LOOKUPS,
    }
}

/// Whether the only condition of a query on one table is an equality, and the table has statistics. The share of the rows
/// that it accepts is then no guess.
pub(super) fn is_measured(query: &Query<'_>) -> bool {
    let [table] = query.tables.as_slice() else {
        return false;
    };
    query.rows(0).is_some()
        && table.filters.count == 1
        && matches!(table.filters.terms[..], [only] if only.test == Test::Equal)
}

/// Starts with a table that has a condition, and among those with the one for which the fewest other rows are read.
fn in_any_order(query: &Query<'_>) -> Option<Vec<Step>> {
    let tables = query.tables.iter().enumerate();
    let inner = tables.filter(|(_, it)| !it.is_left && it.table.is_some());
    let unfiltered = inner.filter(|(first, _)| best_filter(query, *first) >= 1.0);
    let plans = unfiltered.filter_map(|(first, table)| {
        let (steps, ranges) = join(query, first, None)?;
        Some((steps, (table.filters.written.is_empty(), ranges)))
    });
    Some(plans.min_by_key(|(_, cost)| *cost)?.0)
}

/// Returns the smallest fraction of the table `first` that is read if the query starts with any filter.
fn best_filter(query: &Query<'_>, first: usize) -> f64 {
    let fractions = query.tables.iter().enumerate().map(|(at, table)| {
        let fraction = query.filtered(at, &table.filters);
        // A small table that refers to a large one matches few of its rows.
        let sizes = query.rows(at).zip(query.rows(first));
        let refers = || lookup(query, first, 1 << at).is_some_and(|it| it.is_unique);
        match sizes {
            Some((rows, of_first)) if rows < of_first && !table.is_left && refers() => {
                fraction * rows / of_first
            }
            _ => fraction,
        }
    });
    fractions.fold(1.0, f64::min)
}

/// Whether the engine seeks by a term under INDEXED BY, after it has read the tables in `before`.
fn is_seekable(term: &Term<'_>, before: Set) -> bool {
    term.needs & !before == 0 && !matches!(term.test, Test::List(_))
}

/// Returns the best path that finds the rows of a table by those of the tables in `before`.
fn lookup<'a>(query: &Query<'a>, at: usize, before: Set) -> Option<AccessPath<'a>> {
    let conditions = query.tables.get(at)?.joined_by();
    let paths = query.paths(at, conditions, |term| is_seekable(term, before));
    let joined = paths.into_iter().filter(|it| it.needs != 0 || it.is_unique);
    joined.min_by(|one, other| one.fraction.total_cmp(&other.fraction))
}

/// Returns the steps of a join that starts with `first`, and the number of those that may find several rows.
fn join(query: &Query<'_>, first: usize, hint: Option<Indexed>) -> Option<(Vec<Step>, usize)> {
    if query.is_fixed && first != 0 {
        return None;
    }
    // A hash join is between two tables without a hint.
    let may_hash = hint.is_none() || query.tables.len() > 2;
    let mut steps = vec![Step { table: first, hint }];
    let (mut before, mut ranges): (Set, _) = (1 << first, 0);
    while steps.len() < query.tables.len() {
        let tables = query.tables.iter().enumerate();
        let open = tables.filter(|(at, _)| before & 1 << at == 0);
        let ready = open.enumerate().filter_map(|(nth, (at, table))| {
            let stays = table.is_left || table.is_lateral;
            let path = lookup(query, at, before);
            let is_ready = match nth {
                0 => stays || path.is_some(),
                _ => !stays && !query.is_fixed && path.is_some(),
            };
            let is_range = !path.as_ref().is_some_and(|it| it.is_unique);
            is_ready.then_some((stays, is_range, at, path))
        });
        let (_, is_range, table, path) = ready.min_by_key(|it| (it.0, it.1))?;
        let hint = path.filter(|_| may_hash).and_then(|it| it.hint());
        steps.push(Step { table, hint });
        before |= 1 << table;
        ranges += usize::from(is_range);
    }
    Some((steps, ranges))
}

/// Rewrites a query to follow the steps. Returns `None` if it remains unchanged.
fn follow(steps: Vec<Step>, one: &mut OneSelect) -> Option<()> {
    let OneSelect::Select {
        columns,
        from,
        where_clause,
        ..
    } = one
    else {
        return None;
    };
    let is_reordered = steps.iter().enumerate().any(|(at, step)| step.table != at);
    if is_reordered && columns.contains(&ResultColumn::Star) {
        let tables = properties::tables(from.as_mut()?);
        let names = tables.map(|(table, _)| properties::called(table).cloned());
        let names: Vec<_> = names.collect::<Option<_>>()?;
        let mut distinct = HashSet::new();
        let mut small = names.iter().map(|name| name.as_str().to_ascii_lowercase());
        small.all(|name| distinct.insert(name)).then_some(())?;
        let expanded = columns.drain(..).flat_map(|column| match column {
            ResultColumn::Star => names.iter().cloned().map(ResultColumn::TableStar).collect(),
            column => vec![column],
        });
        *columns = expanded.collect();
    }
    let mut tables: Vec<_> = properties::flatten_joins(from.take()?)
        .into_iter()
        .enumerate()
        .collect();
    let mut moved = None;
    for (_, join) in &mut tables {
        if properties::is_left(join.operator) {
            continue;
        }
        join.operator = match join.operator {
            JoinOperator::TypedJoin(Some(kind)) if kind.contains(JoinType::NATURAL) => {
                JoinOperator::TypedJoin(Some(kind | JoinType::INNER | JoinType::CROSS))
            }
            _ => properties::CROSS,
        };
        if is_reordered {
            moved = properties::both(moved, properties::on(join.constraint.take()));
        }
    }
    *where_clause = properties::both(moved, where_clause.take());
    tables.sort_by_key(|(at, _)| steps.iter().position(|step| step.table == *at));
    for ((_, join), step) in tables.iter_mut().zip(steps) {
        if let SelectTable::Table(_, _, hint @ None) = &mut *join.table {
            *hint = step.hint;
        }
    }
    *from = properties::joined(tables.into_iter().map(|(_, join)| join).collect());
    Some(())
}
