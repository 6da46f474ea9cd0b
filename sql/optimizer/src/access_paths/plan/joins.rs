//! The ways to continue a plan with one table: by each of its paths, through a temporary index, or as a LATERAL subquery.

use std::rc::Rc;

use super::{Plan, Step};
use crate::access_paths::cost::{
    EQUAL_ROWS, Estimate, FOUND, HASHED_ROWS, INSERT, JOINED, PRESORTED, PROBE, SEEK,
    SHARED_COLUMN, seek,
};
use crate::access_paths::paths::{Path, Paths, Way};
use crate::access_paths::query::{Kind, Member, Term};

impl<'q> Plan<'q> {
    /// Returns each promising step with a table, and the plan that results. That plan has no steps yet.
    pub(super) fn extensions(
        &self,
        paths: &Paths<'q>,
        at: usize,
        table: &'q Member<'q>,
    ) -> Vec<(Self, Step<'q>)> {
        let before = self.tables;
        let options = paths.options(at, table, before);
        let joins = || {
            table
                .terms
                .iter()
                .filter(|it| it.is_join() && it.needs & !before == 0)
        };
        let written = || joins().filter(|it| it.implied.is_none());
        // The equality with an earlier table, if no index serves any.
        let unindexed = written()
            .next()
            .filter(|_| !joins().any(|it| paths.led_by(at, it) > 0));
        let matches = self.matches(table, unindexed);
        let misses_join = |path: &Path<'_>| {
            written().any(|it| !path.by.iter().any(|by| by.operand == it.operand))
        };
        let is_searched = options.all.iter().any(|it| !misses_join(it));
        let mut rows = options.rows * if is_searched { 1.0 } else { JOINED };
        if unindexed.is_some() {
            rows = rows.min(matches * options.share);
        }
        let own = options.all.iter().map(|path| {
            let mut factor = 1.0;
            // The same rows are read again for each earlier row, whose number may be underestimated.
            let is_wide = table.kind == Kind::Table && path.each.rows >= EQUAL_ROWS * SHARED_COLUMN;
            if is_wide && !self.is_known && misses_join(path) {
                factor = SHARED_COLUMN;
            }
            // An inner loop in the order of the sort keys ends at the bound of the top-N sort.
            if paths.stops_early && path.keys > 0 && !self.is_single {
                factor *= PRESORTED;
            }
            (Rc::clone(path), factor)
        });
        let others = self.without_index(paths, table, unindexed, matches);
        let all = own.chain(others.into_iter().map(|it| (Rc::new(it), 1.0)));
        let promising = all.filter_map(|(path, factor)| {
            let step = Step {
                at,
                table,
                path,
                before,
            };
            let mut next = self.followed_by(&step, rows, factor);
            (next.is_sorted, next.ends_early) = self.order_after(paths, &step, &options);
            let gains_end = next.ends_early && !self.ends_early;
            (gains_end || !options.is_dominated(&step.path)).then_some((next, step))
        });
        promising.collect()
    }

    /// Adds a step that leaves `rows` for each earlier row, and whose cost counts `factor` times.
    fn followed_by(&self, step: &Step<'q>, rows: f64, factor: f64) -> Self {
        let (table, path) = (step.table, &step.path);
        // A subquery is computed only if a row needs it.
        let is_deferred = table.kind == Kind::Subquery && self.loops.rows <= EQUAL_ROWS;
        let may_be_spared = self.tables != 0 && (self.is_single || is_deferred);
        let reached = if may_be_spared { FOUND } else { 1.0 };
        let is_known = path.is_whole_key || path.is_measured && rows >= path.each.rows;
        Self {
            steps: Vec::new(),
            tables: self.tables | 1 << step.at,
            setup: self.setup + reached * path.setup,
            loops: Estimate {
                cost: self.loops.cost + reached * self.loops.rows * path.each.cost * factor,
                rows: self.loops.rows * if table.is_left { rows.max(1.0) } else { rows },
            },
            is_single: self.is_single && path.is_single,
            is_known: self.is_known && is_known,
            ..*self
        }
    }

    /// Returns the ways to find the `matches` of each earlier row that need no index of the table.
    fn without_index(
        &self,
        paths: &Paths<'q>,
        table: &'q Member<'q>,
        unindexed: Option<&Term<'q>>,
        matches: f64,
    ) -> Vec<Path<'q>> {
        let mut found = Vec::new();
        let path = |way, setup, by| Path {
            way,
            setup,
            by,
            each: Estimate {
                cost: SEEK + matches,
                rows: matches,
            },
            ..Path::default()
        };
        // An index does not pay for a single lookup.
        let is_once = self.is_single || table.kind != Kind::Table && self.loops.rows <= 1.0;
        let may_index =
            !is_once && table.hint.is_none() && matches!(table.kind, Kind::Table | Kind::Subquery);
        if let Some(term) = unindexed.filter(|_| may_index) {
            let whole = table.whole;
            // Without statistics, the table may be far larger than one whose rows could look it up.
            let is_guessed = table.kind == Kind::Table && !table.is_counted;
            let risk = if is_guessed { seek(whole.rows) } else { 0.0 };
            let setup = |each_row: f64| whole.cost + whole.rows * each_row;
            if self.may_hash(paths, table, term) {
                // Probing a few hashed rows is cheaper than any lookup.
                let risk = risk * f64::from(self.loops.rows > HASHED_ROWS);
                found.push(path(Way::Hash, setup(PROBE + risk), Vec::new()));
            }
            let each_row = PROBE + INSERT + risk;
            found.push(path(Way::AutomaticIndex, setup(each_row), Vec::new()));
        }
        // A group may be large, and would be computed again for each row that refers to it.
        let mut terms = table.terms.iter();
        let inside = terms.find(|it| it.can_push_down && it.needs & !self.tables == 0);
        if let Some(term) = inside.filter(|_| table.is_of_tables || self.is_single) {
            found.push(path(Way::Lateral, 0.0, vec![term]));
        }
        found
    }

    /// Estimates the rows of a table that an equality without an index matches.
    fn matches(&self, table: &Member<'_>, equality: Option<&Term<'_>>) -> f64 {
        // A compound query has that many for each of its tables.
        let rows = table.whole.rows;
        let default = rows.min(EQUAL_ROWS * (rows / Estimate::UNKNOWN.rows).max(1.0));
        let mut earlier = self
            .steps
            .iter()
            .filter(|it| table.is_counted && it.table.is_counted);
        let other = earlier.find(|step| equality.is_some_and(|it| it.needs == 1 << step.at));
        // Each row is assumed to refer to one row of the other table.
        other.map_or(default, |it| {
            (rows / it.table.whole.rows).max(default.min(1.0))
        })
    }

    /// Whether the engine can hash the rows so far, and probe them with those of a table.
    fn may_hash(&self, paths: &Paths<'q>, table: &Member<'q>, equality: &Term<'q>) -> bool {
        let Some(previous) = self
            .steps
            .last()
            .filter(|it| !it.table.is_left && it.table.hint.is_none())
        else {
            return false;
        };
        let both = previous.table.table.zip(table.table);
        let mut equalities = table
            .terms
            .iter()
            .filter(|it| it.is_join() && it.implied.is_none());
        // It would rather search the previous table's index, starting with this table's conditions.
        let prefers_index = table.terms.iter().any(|it| it.needs == 0)
            && !matches!(previous.path.way, Way::List)
            && paths
                .query
                .partner(equality)
                .is_some_and(|(at, it)| at == previous.at && previous.table.is_indexed(it));
        both.is_some_and(|(one, other)| !std::ptr::eq(one, other))
            && equalities.any(|it| it.needs == 1 << previous.at)
            && (self.steps.len() == 1 || self.loops.rows <= HASHED_ROWS || table.is_counted)
            && !prefers_index
    }
}
