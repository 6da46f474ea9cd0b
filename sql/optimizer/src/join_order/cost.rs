//! Cost model for join orders. The unit is one sequentially read row.
//!
//! The sizes of tables and the rows per value of an index come from `sqlite_stat1`. Without statistics the estimates are
//! those that SQLite documents: all tables are equally large, and one value in an index has ten rows. The search extends
//! the cheapest plans by one source at a time, and keeps the best order of each set of sources.

use std::rc::Rc;

use super::keys::Key;
use super::sources::{Join, Rows, Set, Source};
use super::terms::{Choice, Filter, Term};
use crate::access_paths::statistics::MIN_SKIPPED_ROWS;
use crate::conditions::comparisons::Test;

const TABLE_ROWS: f64 = 1e6;
/// The rows per value of a column that is not unique.
const EQUAL_ROWS: f64 = 10.0;
/// The share of those rows that an equality on a further column of the index leaves.
const FURTHER_COLUMN: f64 = 0.9;
/// The factor for the rows per value of a [shared](Source::is_shared) first column, such as a tenant.
const SHARED_COLUMN: f64 = 10.0;
/// The factor for several columns of a unique key, which usually find the rows of one parent.
const PART_OF_KEY: f64 = 0.25;
/// The size of a range in an OR relative to a single one. A pattern has two, of which one is usually empty.
const RANGE_OF_CHOICE: f64 = 1.0 / 4.0;
/// The share of a table that a partial index has.
const PARTIAL_INDEX: f64 = 1.0 / 2.0;
/// The selectivity of an equality between two tables for which no index is used.
const JOINED: f64 = 0.1;
/// The probability that unique keys find their rows, so that the next source is read at all.
const KEY_FOUND: f64 = 0.99;
/// The rows that a LIMIT leaves.
const LIMITED_ROWS: f64 = 100.0;
/// The selectivity of a bound on one side of an index column, and of bounds on both sides.
const ONE_BOUND: f64 = 1.0 / 4.0;
const TWO_BOUNDS: f64 = 1.0 / 64.0;
/// The same for one bound on the first column. It is optimistic: a wide range costs little more than a scan, and a
/// narrow one saves nearly everything.
const FIRST_BOUND: f64 = 1.0 / 8.0;
/// The share of a plan's cost that remains if its rows need no sorting.
const PRESORTED: f64 = 0.8;
/// The number of plans that the search keeps after each source. The first is enough for all sets of eight sources.
const PLANS: usize = 70;
const PLANS_OF_LARGE_JOIN: usize = 12;
const LARGE_JOIN: usize = 10;
/// The cost of a B-tree seek, and of a B-tree insert.
const SEEK: f64 = 5.0;
const INSERT: f64 = 25.0;
/// The cost of a row on the probe side of a hash join.
const PROBE: f64 = 2.0;
/// The engine uses a hash join after this many rows even without statistics.
const HASHED_ROWS: f64 = 1000.0;
/// A table of which conditions leave less than this share is the better one to hash.
const HASHED_SHARE: f64 = 0.5;

/// A cost, and the number of rows produced.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct Estimate {
    pub(super) cost: f64,
    pub(super) rows: f64,
}

impl Estimate {
    pub(super) const ONE: Self = Self::read(1.0);
    pub(super) const UNKNOWN: Self = Self::read(TABLE_ROWS);
    /// A call of a table-valued function, which parses its argument.
    const CALL: Self = Self {
        cost: 200.0,
        rows: 10.0,
    };

    const fn read(rows: f64) -> Self {
        Self { cost: rows, rows }
    }

    pub(super) fn grouped(self) -> Self {
        let rows = self.rows.sqrt();
        Self { rows, ..self }
    }

    pub(super) fn limited(self) -> Self {
        let rows = self.rows.min(LIMITED_ROWS);
        Self { rows, ..self }
    }
}

/// An order of sources.
pub(super) struct Plan<'j> {
    pub(super) steps: Vec<Rc<Step<'j>>>,
    pub(super) whole: Estimate,
}

/// The access path for one source.
pub(super) struct Step<'j> {
    pub(super) source: &'j Source,
    /// The terms that are looked up in its indexes.
    pub(super) by: Vec<&'j Term>,
    /// The OR to which those terms belong.
    choice: Option<&'j Choice>,
    /// The key to look them up in, if a hint can safely name it.
    pub(super) key: Option<&'j Key>,
    /// The engine may choose a worse access path, even in this order of the sources.
    has_rival: bool,
    /// The rows can be read in the order of [`Source::sorted_by`].
    is_sorted: bool,
    /// A unique key finds at most one row.
    pub(super) is_single: bool,
    /// Statistics give the number of its rows.
    is_measured: bool,
    /// The setup cost before the first row.
    built: f64,
    /// The estimate for each row of the earlier sources.
    each: Estimate,
}

impl<'j> Plan<'j> {
    /// Returns the cheapest plan. Among equal plans, the one closest to the written order is chosen.
    pub(super) fn best(join: &'j Join) -> Self {
        let inner = || join.sources.iter().filter(|source| !source.is_left);
        let kept = match inner().count() >= LARGE_JOIN {
            true => PLANS_OF_LARGE_JOIN,
            false => PLANS,
        };
        let mut plans = vec![Self::empty()];
        for remaining in (0..inner().count()).rev() {
            let mut longer: Vec<(Set, f64, Self)> = Vec::new();
            for plan in &plans {
                let before = plan.sources();
                let is_ready = |it: &&Source| it.bit & before == 0 && it.needs & !before == 0;
                for source in inner().filter(is_ready) {
                    let plan = plan.followed_by(plan.step(source, before));
                    let (set, weight) = (before | source.bit, plan.weight(remaining > 0));
                    if !longer.iter().any(|it| it.0 == set && it.1 <= weight) {
                        longer.retain(|it| it.0 != set);
                        longer.push((set, weight, plan));
                    }
                }
            }
            if longer.len() > kept {
                longer.sort_by(|one, other| one.1.total_cmp(&other.1));
                longer.truncate(kept);
            }
            plans = longer.into_iter().map(|(.., plan)| plan).collect();
        }
        let mut plan = plans.pop().unwrap_or_else(Self::empty);
        for source in join.sources.iter().filter(|source| source.is_left) {
            let mut step = plan.step(source, plan.sources());
            step.each.rows = step.each.rows.max(1.0);
            plan = plan.followed_by(step);
        }
        plan
    }

    /// Whether the plan reads a large part of a table.
    pub(super) fn is_long(&self) -> bool {
        self.whole.cost >= TABLE_ROWS * TWO_BOUNDS
    }

    /// Whether an access path that no term describes may be much better than the plan.
    pub(super) fn may_miss_access_path(&self) -> bool {
        self.steps.iter().enumerate().any(|(nth, step)| {
            let is_start = nth == 0 && !step.by.is_empty();
            let is_large_part = self.whole.cost >= step.source.whole().rows * TWO_BOUNDS;
            step.source.has_other_access_paths && is_large_part && !is_start
        })
    }

    /// Whether the plan neither provides the order of the result nor starts with an equality. The engine may then find
    /// the first rows sooner.
    pub(super) fn delays_first_rows(&self) -> bool {
        self.leading().is_some_and(|step| {
            let mut sources = self.steps.iter().map(|step| step.source);
            !step.is_sorted && !step.has_equality() && sources.any(Source::may_provide_order)
        })
    }

    /// Returns each step with the key that the engine must be told to use.
    pub(super) fn hints(&self) -> impl Iterator<Item = (&Step<'j>, Option<&'j Key>)> {
        self.steps.iter().enumerate().map(|(nth, step)| {
            // INDEXED BY rules out a hash join with the next table.
            let next = self.steps.get(nth + 1);
            let may_hash = next.is_some_and(|it| it.source.is_table() && it.by.is_empty());
            (&**step, step.key.filter(|_| step.has_rival && !may_hash))
        })
    }

    /// Returns the first step that may find several rows.
    fn leading(&self) -> Option<&Step<'j>> {
        self.steps
            .iter()
            .map(Rc::as_ref)
            .find(|step| !step.is_single)
    }

    /// Returns the cost by which plans are compared. If another source follows, each row counts as a seek in it.
    fn weight(&self, continues: bool) -> f64 {
        let seeks = if continues { self.whole.rows } else { 0.0 };
        (self.whole.cost + seeks * SEEK) * self.leading().map_or(1.0, Step::discount)
    }

    /// Whether the engine knows better how to join a table for which there is no index. That is so unless statistics
    /// give the sizes of the tables, a search or a condition leaves few rows before that table, or the engine could only scan it.
    pub(super) fn lacks_index(&self) -> bool {
        let mut inner = self.steps.iter().filter(|step| !step.source.is_left);
        let starts_with_search = self.steps.first().is_some_and(|step| !step.by.is_empty());
        // The engine hashes the earlier table. It ignores the conditions when it chooses that one itself.
        let hashes_few_rows = matches!(&self.steps[..], [first, second, later @ ..]
            if first.source.is_table() && first.each.rows < first.source.whole().rows * HASHED_SHARE
                && second.source.is_table() && second.built > 0.0
                && !later.iter().any(|it| it.source.is_table() && it.built > 0.0));
        !starts_with_search
            && !hashes_few_rows
            && !(1..self.steps.len()).any(|nth| self.would_be_scanned(nth))
            && inner.any(|it| it.source.is_table() && it.built > 0.0 && !it.source.has_statistics())
    }

    /// A hash join needs an equality with the previous table, and an automatic index is useless with [later terms](Self::later_terms).
    fn would_be_scanned(&self, nth: usize) -> bool {
        let Some([previous, step]) = self.steps.get(nth - 1..=nth) else {
            return false;
        };
        let mut joins = step
            .source
            .terms
            .iter()
            .filter(|it| it.is_join() && !it.is_implied);
        !joins.any(|it| it.needs == previous.source.bit) && self.later_terms(nth).next().is_some()
    }

    /// Returns the equalities with later sources, if a step needs an automatic index. The engine would make them part of the key.
    pub(super) fn later_terms(&self, nth: usize) -> impl Iterator<Item = &'j Term> {
        let before = self
            .steps
            .iter()
            .take(nth)
            .fold(0, |all, it| all | it.source.bit);
        let step = self.steps.get(nth).filter(|it| {
            it.source.is_table()
                && it.by.is_empty()
                && it
                    .source
                    .terms
                    .iter()
                    .any(|it| it.is_join() && it.needs & !before == 0)
        });
        let terms = step.into_iter().flat_map(|it| &it.source.terms);
        terms.filter(move |it| it.is_join() && it.needs & !before != 0)
    }

    fn empty() -> Self {
        Self {
            steps: Vec::new(),
            whole: Estimate::ONE,
        }
    }

    fn sources(&self) -> Set {
        self.steps.iter().fold(0, |all, step| all | step.source.bit)
    }

    fn followed_by(&self, step: Step<'j>) -> Self {
        let reached = match !self.steps.is_empty() && self.is_by_keys() {
            true => KEY_FOUND,
            false => 1.0,
        };
        let whole = Estimate {
            cost: self.whole.cost + reached * (step.built + self.whole.rows * step.each.cost),
            rows: self.whole.rows * step.each.rows,
        };
        let steps = self.steps.iter().cloned().chain([Rc::new(step)]).collect();
        Self { steps, whole }
    }

    /// Returns the cheapest step. Each row that a step produces counts as a seek in the next.
    fn cheapest(&self, steps: impl Iterator<Item = Step<'j>>) -> Option<Step<'j>> {
        let weight = |step: &Step<'_>| {
            step.built + self.whole.rows * (step.each.cost + step.each.rows * SEEK)
        };
        steps.min_by(|one, other| weight(one).total_cmp(&weight(other)))
    }

    /// Returns the best access path for a source, after the sources in `before`.
    fn step(&self, source: &'j Source, before: Set) -> Step<'j> {
        let terms = source.terms.iter();
        let terms: Vec<&Term> = terms.filter(|term| term.needs & !before == 0).collect();
        let whole = source.whole();
        let all = || Step::scan(source);
        // A compound query has that many for each of its tables.
        let rows = whole
            .rows
            .min(EQUAL_ROWS * (whole.rows / TABLE_ROWS).max(1.0));
        let found = Estimate {
            cost: SEEK + rows,
            rows,
        };
        let mut ways = vec![all()];
        let mut equalities = terms.iter().copied().filter(|term| term.is_join());
        // An index does not pay for a single lookup.
        let is_once = self.is_by_keys() || !source.is_table() && self.whole.rows <= 1.0;
        if let Some(term) = equalities.clone().find(|term| !term.is_implied)
            && !is_once
            && !equalities.any(|term| source.has_key_for(term))
        {
            ways.extend(self.temporary_index(source, term, found));
        }
        match &source.rows {
            Rows::Table { keys, .. } => {
                ways.extend(self.best_search(source, keys, &terms));
                let choices = source.choices.iter();
                ways.extend(choices.filter_map(|it| self.union(source, keys, it, before)));
            }
            // A group may be large, and would be computed again for each row that refers to it.
            Rows::Subquery { is_of_tables, .. } if *is_of_tables || self.is_by_keys() => {
                let inside = terms.iter().find(|term| term.can_push_down);
                ways.extend(inside.map(|term| Step {
                    by: vec![term],
                    built: 0.0,
                    each: found,
                    ..all()
                }));
            }
            Rows::Subquery { .. } | Rows::Function => {}
        }
        let mut step = self.cheapest(ways.into_iter()).unwrap_or_else(all);
        let is_asked = |column: &String| step.by.iter().any(|term| term.column == *column);
        let is_used = |filter: &Filter| match step.choice {
            Some(choice) => choice.condition == filter.condition,
            None => filter.column.as_ref().is_some_and(is_asked),
        };
        let unused = source.filters.iter().filter(|filter| !is_used(filter));
        let mut share: f64 = unused.map(|filter| filter.selectivity).product();
        step.is_measured &= share >= 1.0;
        share = share.max(1.0 / whole.rows.max(1.0));
        let is_checked =
            |term: &&Term| term.is_join() && !term.is_implied && !is_asked(&term.column);
        if source.is_table() && step.built == 0.0 && terms.iter().any(is_checked) {
            share *= JOINED;
            // The same rows are read again for each earlier row, whose number may be underestimated.
            let is_frequent = |rows: f64| rows >= EQUAL_ROWS * SHARED_COLUMN;
            let is_shared = matches!(step.by[..], [only] if source.is_shared(&only.column)
                || source.rows_per_value(&only.column).is_some_and(is_frequent));
            let is_known = self.steps.iter().all(|it| it.is_single || it.is_measured);
            if is_shared && !step.is_single && !is_known {
                step.each.cost *= SHARED_COLUMN;
            }
        }
        // A query is expected to find something.
        let least = match step.by.iter().any(|term| term.needs != 0) {
            true => 0.0,
            false => step.each.rows.min(1.0),
        };
        step.each.rows = least.max(step.each.rows * share);
        step
    }

    /// Returns the step through a hash join, if the engine is likely to use one, or else through an automatic index.
    fn temporary_index(
        &self,
        source: &'j Source,
        term: &Term,
        mut each: Estimate,
    ) -> Option<Step<'j>> {
        if matches!(source.rows, Rows::Function) {
            return None;
        }
        let whole = source.whole();
        let mut earlier = self.steps.iter().map(|step| step.source);
        let other = earlier.find(|it| it.bit == term.needs && it.has_statistics());
        let mut each_row = if source.is_table() && self.whole.rows <= HASHED_ROWS {
            PROBE
        } else {
            INSERT
        };
        if let Some(other) = other.filter(|_| source.has_statistics()) {
            // Each row is assumed to refer to one row of the other table.
            each.rows = (whole.rows / other.whole().rows).max(each.rows.min(1.0));
            each.cost = SEEK + each.rows;
            each_row = PROBE;
        }
        Some(Step {
            built: whole.cost + whole.rows * each_row,
            each,
            ..Step::scan(source)
        })
    }

    /// Returns the cheapest lookup in one of a table's keys.
    fn best_search(
        &self,
        source: &'j Source,
        keys: &'j [Key],
        terms: &[&'j Term],
    ) -> Option<Step<'j>> {
        let searches = keys
            .iter()
            .filter_map(|key| Some((search(source, key, terms)?, key.width)));
        let mut searches: Vec<_> = searches.collect();
        let weight = |step: &Step<'_>| match self.is_by_keys() {
            true => step.each.cost * step.discount(),
            false => step.each.cost,
        };
        // As in SQLite, a tie goes to the index that depends on other tables, and then to the narrower one.
        let is_constant = |step: &Step<'_>| step.by.iter().all(|term| term.is_constant);
        searches.sort_by(|(one, its_width), (other, other_width)| {
            let (its, others) = (
                (is_constant(one), its_width),
                (is_constant(other), other_width),
            );
            weight(one).total_cmp(&weight(other)).then(its.cmp(&others))
        });
        let mut others = searches.into_iter().map(|(step, _)| step);
        let mut best = others.next()?;
        let columns = |step: &Step<'j>| step.by.iter().map(|term| &term.column).collect::<Vec<_>>();
        let (equivalent, worse): (Vec<_>, Vec<_>) =
            others.partition(|other| columns(other) == columns(&best));
        // The engine prefers a scan to a range, and with statistics also to a frequent value. Among equivalent indexes
        // it knows best which one has all the columns that the query reads.
        let may_scan = !best.has_equality()
            || source.has_statistics() && !best.is_single && equivalent.is_empty();
        best.has_rival = may_scan || !worse.is_empty();
        let is_certain = best.by.iter().all(|term| term.is_searchable);
        if !is_certain || source.has_other_access_paths {
            best.key = None;
        }
        Some(best)
    }

    /// Returns the multi-index OR that searches a key for each side of a choice.
    fn union(
        &self,
        source: &'j Source,
        keys: &'j [Key],
        choice: &'j Choice,
        before: Set,
    ) -> Option<Step<'j>> {
        let mut union = Step {
            choice: Some(choice),
            is_sorted: false,
            each: Estimate::default(),
            ..Step::scan(source)
        };
        for side in &choice.sides {
            let terms: Vec<&Term> = side.iter().filter(|it| it.needs & !before == 0).collect();
            let step = self.best_search(source, keys, &terms)?;
            let share = if step.has_equality() {
                1.0
            } else {
                RANGE_OF_CHOICE
            };
            union.each.cost += share * (step.each.cost + step.each.rows);
            union.each.rows += share * step.each.rows;
            union.by.extend(step.by);
        }
        Some(union)
    }

    /// Whether the plan so far certainly produces few rows.
    fn is_by_keys(&self) -> bool {
        self.steps.iter().all(|step| step.is_single)
    }
}

impl<'j> Step<'j> {
    /// Returns the step that reads all rows.
    fn scan(source: &'j Source) -> Self {
        let whole = source.whole();
        let each = match source.rows {
            Rows::Function => whole,
            Rows::Table { .. } | Rows::Subquery { .. } => Estimate::read(whole.rows),
        };
        Self {
            source,
            by: Vec::new(),
            choice: None,
            key: None,
            has_rival: false,
            is_sorted: source.may_provide_order(),
            is_single: false,
            is_measured: false,
            built: whole.cost - each.cost,
            each,
        }
    }

    /// Whether the engine may search by a constant instead of a value of the earlier sources, and no hint prevents it.
    pub(super) fn may_ignore_join(&self) -> bool {
        let is_unknown = |term: &&Term| term.is_join() && !term.is_searchable;
        self.has_rival && !self.source.has_other_access_paths && self.by.iter().any(is_unknown)
    }

    fn has_equality(&self) -> bool {
        let mut terms = self.by.iter();
        terms.any(|term| term.test.values().is_some())
    }

    fn discount(&self) -> f64 {
        if self.is_sorted { PRESORTED } else { 1.0 }
    }
}

impl Source {
    /// Estimates reading all rows.
    fn whole(&self) -> Estimate {
        match self.rows {
            Rows::Table { count, .. } => count.map_or(Estimate::UNKNOWN, Estimate::read),
            Rows::Subquery { whole, .. } => whole,
            Rows::Function => Estimate::CALL,
        }
    }
}

/// Returns the lookup in a key with these terms, if they constrain its leading columns or it is a partial index.
fn search<'j>(source: &'j Source, key: &'j Key, terms: &[&'j Term]) -> Option<Step<'j>> {
    let mut by = Vec::new();
    let (mut seeks, mut rows, mut equal) = (1.0, source.whole().rows, 0);
    if key.predicate.is_some() {
        rows = key.entries.unwrap_or(rows * PARTIAL_INDEX);
    }
    for column in &key.columns {
        let about = || terms.iter().copied().filter(|term| term.column == *column);
        let listed = about().filter_map(|term| Some((term.test.values()?, term)));
        if let Some((values, term)) = listed.min_by_key(|(values, _)| *values) {
            by.push(term);
            seeks *= f64::from(values);
            let measured = key.rows_per_value.get(equal).copied();
            rows = measured.unwrap_or((rows * FURTHER_COLUMN).min(EQUAL_ROWS));
            if term.is_null_test() {
                // In many columns, most rows are NULL.
                rows = rows.max(source.whole().rows * TWO_BOUNDS);
            }
            equal += 1;
            continue;
        }
        let bounds = [Test::Above, Test::Below].map(|test| about().find(|term| term.test == test));
        let is_next = |term: &&Term| term.is_join() && term.column == key.column(equal + 1);
        if let Some(&each) = key.rows_per_value.get(equal)
            && each >= MIN_SKIPPED_ROWS
            && (1..key.columns.len() - 1).contains(&equal)
            && bounds.iter().all(Option::is_none)
            && terms.iter().any(is_next)
        {
            // The loop skips to the matching rows of each value.
            (seeks, rows, equal) = (seeks * (rows / each).max(1.0), each, equal + 1);
            continue;
        }
        rows *= match bounds {
            [Some(_), Some(_)] => TWO_BOUNDS,
            [None, None] => 1.0,
            _ if equal == 0 => FIRST_BOUND,
            _ => ONE_BOUND,
        };
        by.extend(bounds.into_iter().flatten());
        break;
    }
    let is_guess = by.len() == 1 && equal == 1 && key.rows_per_value.is_empty();
    if is_guess && source.is_shared(key.column(0)) {
        // The index may be newer than the statistics of another one.
        let measured = source.rows_per_value(key.column(0));
        rows = measured.unwrap_or(rows * SHARED_COLUMN);
    }
    if key.is_unique && equal > 1 && key.rows_per_value.is_empty() {
        rows *= PART_OF_KEY;
    }
    // A unique index may contain NULL many times, and IS finds all of them.
    let is_unique =
        key.is_unique && equal == key.columns.len() && !by.iter().any(|term| term.finds_null());
    let rows = seeks * if is_unique { 1.0 } else { rows };
    let each_row = if key.index.is_none() { 1.0 } else { 2.0 };
    let sorted_by = source.sorted_by.as_deref();
    let is_measured = by.len() == equal && (1..=key.rows_per_value.len()).contains(&equal);
    (!by.is_empty() || key.predicate.is_some()).then_some(Step {
        source,
        by,
        choice: None,
        // The engine fails if it cannot prove that a partial index which INDEXED BY names has all rows.
        key: key.predicate.is_none().then_some(key),
        has_rival: false,
        is_sorted: seeks <= 1.0 && sorted_by == Some(key.column(equal)),
        is_single: is_unique && seeks <= 1.0,
        is_measured,
        built: 0.0,
        each: Estimate {
            cost: seeks * SEEK + rows * each_row,
            rows,
        },
    })
}
