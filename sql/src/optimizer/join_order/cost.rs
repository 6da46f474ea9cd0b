//! Cost model for join orders. The unit is one sequentially read row.
//!
//! Without statistics the estimates are those that SQLite documents: all tables are equally large, and one value in an
//! index has ten rows. The search is greedy: each source is tried first, followed by the cheapest remaining source at
//! each step.

use super::sources::{Join, Key, Rows, Set, Source, Term, Test};

const TABLE_ROWS: f64 = 1e6;
/// The rows per value of a column that is not unique.
const EQUAL_ROWS: f64 = 10.0;
/// The rows that a LIMIT leaves.
const LIMITED_ROWS: f64 = 100.0;
/// The selectivity of a bound on one side, of bounds on both sides, of an equality without an index, and of any other
/// condition.
const ONE_BOUND: f64 = 1.0 / 4.0;
const TWO_BOUNDS: f64 = 1.0 / 64.0;
const ONE_VALUE: f64 = 1.0 / 4.0;
const ANY_CONDITION: f64 = 0.9;
/// The cost of a B-tree seek, and of a B-tree insert.
const SEEK: f64 = 5.0;
const INSERT: f64 = 25.0;

/// A cost, and the number of rows produced.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct Estimate {
    pub(super) cost: f64,
    pub(super) rows: f64,
}

impl Estimate {
    pub(super) const ONE: Self = Self::read(1.0);
    pub(super) const UNKNOWN: Self = Self::read(TABLE_ROWS);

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
    pub(super) steps: Vec<Step<'j>>,
    pub(super) whole: Estimate,
}

/// The access path for one source.
pub(super) struct Step<'j> {
    pub(super) source: &'j Source,
    /// The terms that are looked up in its indexes.
    pub(super) by: Vec<&'j Term>,
    /// A unique key finds at most one row.
    pub(super) is_single: bool,
    /// The setup cost before the first row.
    built: f64,
    /// The estimate for each row of the earlier sources.
    each: Estimate,
}

impl<'j> Plan<'j> {
    /// Returns the cheapest plan. Among equal plans, the one closest to the written order is chosen.
    pub(super) fn best(join: &'j Join) -> Self {
        let inner = join.sources.iter().filter(|source| !source.is_left);
        let plans = inner.map(|first| Self::beginning(join, first));
        let best = plans.min_by(|one, other| one.whole.cost.total_cmp(&other.whole.cost));
        let mut plan = best.unwrap_or_else(Self::empty);
        for source in join.sources.iter().filter(|source| source.is_left) {
            let mut step = plan.step(source, plan.sources());
            step.each.rows = step.each.rows.max(1.0);
            plan.add(step);
        }
        plan
    }

    /// Whether the plan reads a large part of a table.
    pub(super) fn is_long(&self) -> bool {
        self.whole.cost >= TABLE_ROWS * TWO_BOUNDS
    }

    /// Whether the plan needs an automatic index on a table of an inner join.
    pub(super) fn lacks_index(&self) -> bool {
        let mut inner = self.steps.iter().filter(|step| !step.source.is_left);
        inner.any(|step| matches!(step.source.rows, Rows::Table(_)) && step.built > 0.0)
    }

    fn empty() -> Self {
        Self {
            steps: Vec::new(),
            whole: Estimate::ONE,
        }
    }

    fn beginning(join: &'j Join, first: &'j Source) -> Self {
        let mut plan = Self::empty();
        let mut next = Some(plan.step(first, 0));
        while let Some(step) = next {
            plan.add(step);
            let before = plan.sources();
            let sources = join.sources.iter();
            let open = sources.filter(|source| !source.is_left && source.bit & before == 0);
            next = plan.cheapest(open.map(|source| plan.step(source, before)));
        }
        plan
    }

    fn sources(&self) -> Set {
        self.steps.iter().fold(0, |all, step| all | step.source.bit)
    }

    fn add(&mut self, step: Step<'j>) {
        self.whole.cost += step.built + self.whole.rows * step.each.cost;
        self.whole.rows *= step.each.rows;
        self.steps.push(step);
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
        let whole = match source.rows {
            Rows::Table(_) => Estimate::UNKNOWN,
            Rows::Subquery { whole, .. } => whole,
        };
        let all = || Step {
            source,
            by: Vec::new(),
            is_single: false,
            built: whole.cost - whole.rows,
            each: Estimate::read(whole.rows),
        };
        // A compound query has that many for each of its tables.
        let rows = whole
            .rows
            .min(EQUAL_ROWS * (whole.rows / TABLE_ROWS).max(1.0));
        let found = Estimate {
            cost: SEEK + rows,
            rows,
        };
        let mut ways = vec![all()];
        let is_equal = |term: &&&Term| term.test == Test::OneOf(1);
        if terms.iter().filter(is_equal).any(|term| term.needs != 0) {
            // Through an automatic index.
            ways.push(Step {
                built: whole.cost + whole.rows * INSERT,
                each: found,
                ..all()
            });
        }
        match &source.rows {
            Rows::Table(keys) => {
                ways.extend(keys.iter().filter_map(|key| search(source, key, &terms)))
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
            Rows::Subquery { .. } => {}
        }
        let mut step = self.cheapest(ways.into_iter()).unwrap_or_else(all);
        let is_asked = |term: &Term| step.by.iter().any(|asked| asked.column == term.column);
        if terms
            .iter()
            .filter(is_equal)
            .any(|term| term.needs == 0 && !is_asked(term))
        {
            step.each.rows *= ONE_VALUE;
        }
        step.each.rows *= ANY_CONDITION.powi(source.filters);
        step
    }

    /// Whether the plan so far certainly produces few rows.
    fn is_by_keys(&self) -> bool {
        self.steps.iter().all(|step| step.is_single)
    }
}

/// Returns the lookup in a key with these terms, if they constrain its leading columns.
fn search<'j>(source: &'j Source, key: &Key, terms: &[&'j Term]) -> Option<Step<'j>> {
    let mut by = Vec::new();
    let (mut seeks, mut rows, mut equal) = (1.0, TABLE_ROWS, 0);
    for column in &key.columns {
        let about = || terms.iter().copied().filter(|term| term.column == *column);
        let listed = about().filter_map(|term| match term.test {
            Test::OneOf(values) => Some((values, term)),
            Test::Above | Test::Below => None,
        });
        if let Some((values, term)) = listed.min_by_key(|(values, _)| *values) {
            by.push(term);
            seeks *= f64::from(values);
            rows = (rows * ANY_CONDITION).min(EQUAL_ROWS);
            equal += 1;
            continue;
        }
        let bounds = [Test::Above, Test::Below].map(|test| about().find(|term| term.test == test));
        rows *= match bounds {
            [Some(_), Some(_)] => TWO_BOUNDS,
            [None, None] => 1.0,
            _ => ONE_BOUND,
        };
        by.extend(bounds.into_iter().flatten());
        break;
    }
    // A unique index may contain NULL many times, and IS finds all of them.
    let is_unique =
        key.is_unique && equal == key.columns.len() && !by.iter().any(|term| term.finds_null());
    let rows = seeks * if is_unique { 1.0 } else { rows };
    let each_row = if key.is_rowid() { 1.0 } else { 2.0 };
    (!by.is_empty()).then_some(Step {
        source,
        by,
        is_single: is_unique && seeks <= 1.0,
        built: 0.0,
        each: Estimate {
            cost: seeks * SEEK + rows * each_row,
            rows,
        },
    })
}
