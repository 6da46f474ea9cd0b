//! Whether a plan provides the order that its query needs, and can end at a LIMIT.

use std::rc::Rc;

use ferrolite_sql_syntax::ast::tables::has_rowid;
use limbo_core::schema::Table;

use super::{Plan, Step};
use crate::access_paths::cost::{MAX_EXCESS, MAX_JOINED_EXCESS};
use crate::access_paths::paths::{Options, Path, Paths, Way};
use crate::access_paths::query::{Demand, Kind, bit};

impl<'q> Plan<'q> {
    /// Returns whether the plan is sorted after a step, and whether it ends early. The first table with several rows decides.
    pub(super) fn order_after(
        &self,
        paths: &Paths<'q>,
        step: &Step<'q>,
        options: &Options<'q>,
    ) -> (bool, bool) {
        let (query, table, path) = (paths.query, step.table, &step.path);
        // An order is worth little if a whole subquery must be indexed, or scanned for each row, to keep it.
        let is_slow_to_start = table.kind == Kind::Subquery
            && table.whole.rows > 1.0
            && table.follows == 0
            && !matches!(path.way, Way::Lateral);
        if matches!(path.way, Way::Hash) || is_slow_to_start {
            return (false, false);
        }
        let is_leading = self.is_single && !path.is_single && !table.is_left;
        let has_first_key = paths.keys.first().is_some_and(|it| it.table == step.at);
        if !is_leading || !has_first_key || path.keys == 0 {
            return (self.is_sorted, self.ends_early);
        }
        let is_dense = is_dense(paths, step, options);
        // A scan of the table itself costs so little that it may still beat a search with a sort. So may an arm of a merge.
        let counts = is_dense || path.index.is_none() || query.clauses.demand == Demand::Merged;
        let is_sorted = path.is_sorted && step.before == 0 && counts;
        // Only ORDER BY can end early with a part of its order. It then reads all rows that tie in that part, which may be many.
        let can_end = is_sorted
            || query.is_limited
                && query.clauses.group_by.is_empty()
                && !options.has_better_order(path);
        (is_sorted, paths.stops_early && can_end && is_dense)
    }
}

/// Whether an ordered path soon finds its first rows, because no search of this table or another is [much](MAX_EXCESS) narrower.
fn is_dense<'q>(paths: &Paths<'q>, step: &Step<'q>, options: &Options<'q>) -> bool {
    let (at, own, path, before) = (step.at, step.table, &step.path, step.before);
    if !path.is_whole_key && options.all.iter().any(|it| it.is_whole_key) {
        return false;
    }
    let others = paths.query.tables.iter().enumerate().filter(|(other, it)| {
        (before | 1 << at) & 1 << other == 0 && !it.is_left && it.follows & 1 << at == 0
    });
    // A condition that also holds for this table, through an equal column, removes no further rows.
    let filters = own
        .terms
        .iter()
        .filter(|it| it.needs == 0 && it.test.values().is_some());
    let repeated = filters.fold(0, |all, it| all | bit(it.conjunct));
    let reached = others.map(|(other, table)| {
        let searches = paths.options(other, table, 0);
        let further = searches
            .all
            .iter()
            .filter(|it| it.used == 0 || it.used & !repeated != 0);
        let found = further.fold(f64::INFINITY, |least, it| least.min(it.each.rows));
        let by_share = own.whole.rows * found / table.whole.rows.max(1.0);
        match paths.options(at, own, 1 << other).least(|it| it.nominal) {
            // Each of those rows refers to one of this table.
            each if each <= 1.0 => found,
            each => by_share.min(found * each),
        }
    });
    // The values of a list are often states, each of which has many rows.
    let is_listed = path.by.first().is_some_and(|it| it.is_list());
    let excess = if is_listed { 1.0 } else { MAX_EXCESS };
    // A constant may well be a frequent value, such as a state. The value of another row is rather a key.
    let is_narrower = |rival: &Rc<Path<'q>>| {
        let mut further = rival
            .by
            .iter()
            .filter(|it| path.used & bit(it.conjunct) == 0);
        match further.all(|it| paths.query.is_constant(it)) {
            true => path.nominal > excess * rival.nominal,
            false => path.each.rows > MAX_EXCESS * rival.each.rows,
        }
    };
    !options.all.iter().any(is_narrower)
        && path.each.rows <= MAX_JOINED_EXCESS * reached.fold(f64::INFINITY, f64::min)
}

/// Whether a query sorts a WITHOUT ROWID table by its key. The client may not have asked for that, and SQLite would then search
/// any index rather than scan the table.
pub(super) fn is_by_key(paths: &Paths<'_>) -> bool {
    let ([only], [first, ..]) = (paths.query.tables.as_slice(), paths.keys) else {
        return false;
    };
    matches!(only.table, Some(Table::BTree(table)) if !has_rowid(table))
        && only
            .column(first.operand)
            .is_some_and(|it| it.primary_key())
}
