//! The access paths of each table, with their rows and costs in the [model](super::cost).
//!
//! Each [tree](super::trees) gives one path, which searches by as many terms as it can. An OR may give a further one.

use std::cell::RefCell;
use std::rc::Rc;

use ferrolite_sql_syntax::ast::patterns::is_column;
use limbo_core::schema::Index;
use turso_parser::ast::Expr;

use super::cost::{
    CONSTANT, EQUAL_ROWS, Estimate, FLAG, FURTHER_EQUALITY, HALF, MIN_SKIPPED_ROWS, NULLS,
    ONE_BOUND, SHARED_COLUMN, SHORT_LIST, SPARED_LOOKUPS, TWO_BOUNDS, is_flag, seek, selectivity,
};
use super::query::{Choice, Key, Kind, Member, Query, Set, Term, Test, bit};
use super::trees::{Tree, tree};

#[derive(Clone, Copy, Default)]
pub(crate) enum Way<'q> {
    /// One loop over the table or an index. It starts at the equalities and a bound, and
    /// [skips](crate::conditions::seek_past_rejected_rows) to the values of the other terms.
    #[default]
    Loop,
    /// One such loop for each value of a list on the first column.
    List,
    /// A search for each side of an OR.
    Union(&'q Choice<'q>),
    /// A hash join with the previous table.
    Hash,
    AutomaticIndex,
    /// A subquery runs for each row, with a term pushed into it.
    Lateral,
}

/// A way to read a table, for one row of the tables before it.
#[derive(Clone, Default)]
pub(crate) struct Path<'q> {
    pub(crate) way: Way<'q>,
    /// `None` for the table itself.
    pub(crate) index: Option<&'q Index>,
    /// The terms by which it searches. For a union, those outside the OR that a side needs.
    pub(crate) by: Vec<&'q Term<'q>>,
    /// The [bits](bit) of the conjuncts that narrow the search, including those that a partial index stands for.
    pub(crate) used: u64,
    /// The cost before the first row, which arises only once.
    pub(super) setup: f64,
    pub(super) each: Estimate,
    /// The rows that it reads according to statistics and defaults, without guesses about the particular column.
    pub(super) nominal: f64,
    /// Equalities and lists fix all columns of a unique key.
    pub(super) is_whole_key: bool,
    /// Statistics give the number of its rows.
    pub(super) is_measured: bool,
    /// It finds at most one row.
    pub(crate) is_single: bool,
    /// It passes through all values of a column that has no term.
    pub(super) skips: bool,
    /// The number of sort keys whose order it provides, from the first one that belongs to its table.
    pub(super) keys: usize,
    /// The engine needs no sort if this path is the outermost loop.
    pub(crate) is_sorted: bool,
}

/// The paths of a table after certain other tables.
pub(super) struct Options<'q> {
    /// The paths that search or provide an order, and the scan.
    pub(super) all: Vec<Rc<Path<'q>>>,
    /// The rows that meet the table's own conditions too.
    pub(super) rows: f64,
    /// The share of the rows that those conditions leave.
    pub(super) share: f64,
}

impl<'q> Options<'q> {
    /// Whether another path searches by all conditions that this one does, and by more. That never reads more rows, whatever
    /// the estimates are. A further list multiplies the seeks, however. That is certain to pay only for a few, or in place of flags.
    pub(super) fn is_dominated(&self, path: &Path<'q>) -> bool {
        let by = || path.by.iter();
        let free_values = match () {
            () if by().all(|it| it.value().is_some_and(is_flag)) => u32::MAX,
            () if by().any(|it| it.is_list()) => 1,
            () => SHORT_LIST,
        };
        let extends = |other: &Rc<Path<'q>>| {
            let adds_list = other.by.first().is_some_and(|it| {
                it.test.values() > Some(free_values) && path.used & bit(it.conjunct) == 0
            });
            !other.skips && !adds_list && other.used != path.used && path.used & !other.used == 0
        };
        path.used != 0 && !path.is_whole_key && self.all.iter().any(extends)
    }

    /// Whether another loop searches by all conditions that this path does, and provides more of the order.
    pub(super) fn has_better_order(&self, path: &Path<'q>) -> bool {
        let mut loops = self.all.iter().filter(|it| matches!(it.way, Way::Loop));
        loops.any(|it| it.keys > path.keys && !it.skips && path.used & !it.used == 0)
    }

    pub(super) fn least(&self, rows: fn(&Path<'q>) -> f64) -> f64 {
        self.all
            .iter()
            .map(|it| rows(it))
            .fold(f64::INFINITY, f64::min)
    }
}

/// How far terms narrow the search of a tree.
struct Narrowed {
    /// The number of seeks, and the entries that follow each.
    seeks: f64,
    rows: f64,
    /// The number of columns that have an equality or a list, and of the leading ones that have a single value.
    equal: usize,
    fixed: usize,
}

/// The paths of a query's tables. Those of a table are listed once for each set of earlier tables that they depend on.
pub(crate) struct Paths<'q> {
    pub(super) query: &'q Query<'q>,
    /// The order that is needed, as in [`Query`].
    pub(super) keys: &'q [Key<'q>],
    pub(super) key_count: usize,
    pub(super) stops_early: bool,
    /// Estimates a [virtual table](Kind::Other) after a set of tables.
    pub(crate) searched: &'q dyn Fn(usize, Set) -> Option<Estimate>,
    trees: Vec<Vec<Tree<'q>>>,
    listed: RefCell<Vec<(usize, Set, Rc<Options<'q>>)>>,
}

impl<'q> Paths<'q> {
    pub(crate) fn of(query: &'q Query<'q>) -> Self {
        let trees = query.tables.iter().enumerate().map(|(at, table)| {
            let indexes = table.table.map(|_| None).into_iter();
            let indexes = indexes.chain(table.indexes.iter().map(|it| Some(*it)));
            indexes
                .filter_map(|index| tree(query, at, table, index, &[]))
                .collect()
        });
        Self {
            query,
            keys: &query.keys,
            key_count: query.key_count,
            // The LIMIT of a recursive query applies to all steps together.
            stops_early: query.stops_early
                && !query.tables.iter().any(|it| it.kind == Kind::Recursive),
            searched: &|_, _| None,
            trees: trees.collect(),
            listed: RefCell::default(),
        }
    }

    /// Like [`of`](Self::of), as if the query needed its first rows in another order.
    pub(super) fn with_order(query: &'q Query<'q>, keys: &'q [Key<'q>]) -> Self {
        Self {
            keys,
            key_count: keys.len(),
            stops_early: true,
            ..Self::of(query)
        }
    }

    fn trees(&self, at: usize) -> &[Tree<'q>] {
        self.trees.get(at).map_or(&[], Vec::as_slice)
    }

    /// Returns the number of indexes that a term can search by itself. The rowid counts as one.
    pub(super) fn led_by(&self, at: usize, term: &Term<'_>) -> usize {
        self.trees(at)
            .iter()
            .filter(|it| it.begins_with(term))
            .count()
    }

    /// Returns the average number of rows per value of a term's operand, if the statistics tell.
    fn rows_per_value(&self, at: usize, term: &Term<'_>) -> Option<f64> {
        let mut trees = self
            .trees(at)
            .iter()
            .filter(|it| it.predicate == 0 && it.begins_with(term));
        trees.find_map(|it| it.rows_per_value.first().copied())
    }

    /// Whether many rows probably share each value of a term's operand, such as a tenant. It begins an index whose second
    /// column has a term, a unique composite key and another index, or several composite indexes.
    fn is_shared(&self, at: usize, term: &Term<'_>) -> bool {
        let table = self.query.tables.get(at).into_iter();
        let terms = table.flat_map(|it| {
            it.terms
                .iter()
                .chain(it.choices.iter().flat_map(|it| it.sides.iter().flatten()))
        });
        let trees = self.trees(at).iter();
        let mut composite = trees.filter_map(|tree| match tree.columns.as_slice() {
            [first, second, _, ..] if first.has(term) => Some((tree.index?, second)),
            _ => None,
        });
        composite.clone().count() > 1
            || composite.any(|(index, second)| {
                index.unique && self.led_by(at, term) > 1 || terms.clone().any(|it| second.has(it))
            })
    }

    /// Returns the paths of a table that is read after the tables in `before`.
    pub(super) fn options(&self, at: usize, table: &'q Member<'q>, before: Set) -> Rc<Options<'q>> {
        let sides = table
            .choices
            .iter()
            .flat_map(|it| it.sides.iter().flatten());
        let needed = table
            .terms
            .iter()
            .chain(sides)
            .fold(0, |all, it| all | it.needs);
        let before = if table.kind == Kind::Other {
            before
        } else {
            before & needed
        };
        let listed = self.listed.borrow();
        if let Some((.., known)) = listed.iter().find(|it| (it.0, it.1) == (at, before)) {
            return Rc::clone(known);
        }
        drop(listed);
        let options = Rc::new(self.list(at, table, before));
        self.listed
            .borrow_mut()
            .push((at, before, Rc::clone(&options)));
        options
    }

    fn list(&self, at: usize, table: &'q Member<'q>, before: Set) -> Options<'q> {
        let terms: Vec<_> = table
            .terms
            .iter()
            .filter(|it| it.needs & !before == 0)
            .collect();
        let trees = self.trees(at);
        let mut all: Vec<_> = trees
            .iter()
            .map(|it| self.search(at, table, it, &terms))
            .collect();
        bound_partial_indexes(&mut all, trees, table);
        all.retain(|it| it.used != 0 || it.keys > 0 || it.index.is_none() || table.hint.is_some());
        if table.hint.is_none() {
            all.extend(
                table
                    .choices
                    .iter()
                    .filter_map(|it| self.union(at, table, it, &terms, before)),
            );
        }
        if all.is_empty() {
            all.push(self.without_tree(at, table, before));
        }
        self.count(at, table, &terms, all)
    }

    /// Returns the only path of a subquery, a function or a virtual table.
    fn without_tree(&self, at: usize, table: &Member<'q>, before: Set) -> Path<'q> {
        let searched = (self.searched)(at, before);
        let each = match table.kind {
            Kind::Subquery => Estimate::read(table.whole.rows),
            _ => searched.unwrap_or(table.whole),
        };
        let setup =
            (table.whole.cost - each.cost).max(0.0) * f64::from(table.kind == Kind::Subquery);
        let used = if searched.is_some() { u64::MAX } else { 0 };
        Path {
            each,
            setup,
            used,
            nominal: each.rows,
            ..Path::default()
        }
    }

    /// Estimates the rows that meet all of a table's own conditions, whichever path finds them.
    fn count(
        &self,
        at: usize,
        table: &Member<'q>,
        terms: &[&'q Term<'q>],
        all: Vec<Path<'q>>,
    ) -> Options<'q> {
        let filters = self.query.filters(at);
        let shares: Vec<_> = filters
            .map(|(nth, it)| (bit(nth), self.selectivity(at, table, nth, it)))
            .collect();
        let share = |used: u64| {
            let unused = shares.iter().filter(|it| it.0 & used == 0).map(|it| it.1);
            unused.product::<f64>().max(1.0 / table.whole.rows.max(1.0))
        };
        let rows = all.iter().map(|path| {
            let found = path.each.rows.min(if table.is_counted {
                table.whole.rows
            } else {
                f64::MAX
            });
            // A query is expected to find something, and guesses about its filters count less among few rows.
            let is_joined = path.by.iter().any(|it| it.needs != 0);
            let least = if is_joined {
                0.0
            } else {
                found.sqrt().max(table.whole.rows.min(1.0))
            };
            // Further conditions on a column whose value is fixed hardly remove more rows.
            let fixing = || path.by.iter().filter(|it| it.test == Test::Equal);
            let repeated = terms
                .iter()
                .filter(|it| fixing().any(|by| by.operand == it.operand));
            let used = repeated.fold(path.used, |all, it| all | bit(it.conjunct));
            (found * share(used)).max(least)
        });
        Options {
            rows: rows.fold(f64::INFINITY, f64::min),
            share: share(0),
            all: all.into_iter().map(Rc::new).collect(),
        }
    }

    /// Follows the columns of a tree as far as these terms restrict them. The path has no estimates yet.
    fn narrow(&self, at: usize, tree: &Tree<'q>, terms: &[&'q Term<'q>]) -> (Path<'q>, Narrowed) {
        let mut path = Path {
            index: tree.index,
            ..Path::default()
        };
        let declared = tree.declared();
        let (mut rows, mut seeks, mut equal, mut fixed) = (tree.entries, 1.0, 0, 0);
        for (nth, column) in tree.columns.iter().enumerate() {
            let about = || terms.iter().copied().filter(|it| column.has(it));
            let measured = tree.rows_per_value.get(nth).copied();
            let fixing = about()
                .filter_map(|it| Some((it.test.values()?, it)))
                .filter(|_| nth < declared);
            if let Some((values, term)) = fixing.min_by_key(|(values, it)| {
                (
                    *values,
                    it.finds_null(),
                    it.implied.is_some(),
                    it.needs == 0,
                )
            }) {
                rows = match (term.test, measured) {
                    (Test::Null, _) if nth > 0 => rows * HALF,
                    (Test::Null, each) => each.unwrap_or(0.0).max(rows * NULLS),
                    (_, Some(each)) => each.min(rows),
                    (_, None) if nth == 0 && tree.predicate != 0 => rows.min(EQUAL_ROWS * HALF),
                    (_, None) => (rows * FURTHER_EQUALITY).min(EQUAL_ROWS),
                };
                seeks *= f64::from(values.max(1));
                fixed += usize::from(fixed == nth && !term.is_list());
                equal += 1;
                path.by.push(term);
                continue;
            }
            // A range of the first column is searched in the table for which it is written, unless it provides the order.
            let is_key = |key: &Key<'_>| key.table == at && key.operand == column.operand;
            let may_be_implied = equal > 0 || self.keys.first().is_some_and(is_key);
            let usable = || about().filter(|it| it.implied.is_none() || may_be_implied);
            let bounds = [Test::Above, Test::Below].map(|test| usable().find(|it| it.test == test));
            let next = tree
                .columns
                .get(nth + 1)
                .filter(|_| nth + 1 < declared && !path.skips);
            let is_next_served = || {
                next.is_some_and(|next| {
                    terms
                        .iter()
                        .any(|it| it.test != Test::NotNull && next.has(it))
                })
            };
            match (bounds, measured) {
                ([Some(_), Some(_)], _) => rows *= TWO_BOUNDS,
                ([Some(_), None] | [None, Some(_)], _) => rows *= ONE_BOUND,
                (_, Some(each)) if each >= MIN_SKIPPED_ROWS && is_next_served() => {
                    // The loop seeks to the first match of each value, and then past that value.
                    (seeks, rows, path.skips) =
                        (seeks * 2.0 * (rows / each).max(1.0), each / 2.0, true);
                    continue;
                }
                _ if nth == 0 && tree.is_covering && tree.index.is_some() => {
                    path.by.extend(about().find(|it| it.test == Test::NotNull));
                    rows *= if path.by.is_empty() { 1.0 } else { HALF };
                }
                _ => {}
            }
            path.by.extend(bounds.into_iter().flatten());
            break;
        }
        (
            path,
            Narrowed {
                rows,
                seeks,
                equal,
                fixed,
            },
        )
    }

    /// Returns the path through a tree, with its cost and its order.
    fn search(
        &self,
        at: usize,
        table: &Member<'q>,
        tree: &Tree<'q>,
        terms: &[&'q Term<'q>],
    ) -> Path<'q> {
        let (
            mut path,
            Narrowed {
                mut rows,
                seeks,
                equal,
                mut fixed,
            },
        ) = self.narrow(at, tree, terms);
        let declared = tree.declared();
        // A unique index may contain NULL many times, and IS finds all of them.
        let is_unique = tree.index.is_none_or(|it| it.unique);
        path.is_whole_key =
            is_unique && equal == declared && !path.by.iter().any(|it| it.finds_null());
        path.is_single = path.is_whole_key && fixed == declared;
        path.is_measured =
            path.by.len() == equal && (1..=tree.rows_per_value.len()).contains(&equal);
        if path.is_whole_key {
            path.by.truncate(declared);
            rows = 1.0;
        } else if is_unique && equal > 1 && tree.rows_per_value.is_empty() {
            // Several columns of a unique key usually find the rows of one parent.
            rows *= HALF;
        }
        path.used = path
            .by
            .iter()
            .fold(tree.predicate, |all, it| all | bit(it.conjunct));
        path.nominal = seeks * rows;
        if let Some(only) = path.by.first()
            && equal == 1
            && only.test != Test::Null
            && !path.is_whole_key
            && tree.rows_per_value.is_empty()
        {
            rows *= self.doubt(at, only).max(if is_unique { FLAG } else { 1.0 });
        }
        let seek = if path.by.is_empty() {
            0.0
        } else {
            seek(table.whole.rows)
        };
        // The row of an entry is looked up only if the entry passes the conditions on its other columns.
        let mut unused = terms.iter().filter(|it| path.used & bit(it.conjunct) == 0);
        let filters_entries = unused.any(|term| tree.columns.iter().any(|it| it.has(term)));
        let spared = if filters_entries && !tree.is_covering {
            SPARED_LOOKUPS
        } else {
            0.0
        };
        path.each = Estimate {
            cost: seeks * (seek + rows * (tree.row_cost - spared)),
            rows: seeks * rows,
        };
        // Of several indexes with the same first column, the engine may search any for a list.
        if let Some(&first) = path.by.first()
            && first.is_list()
            && tree.begins_with(first)
            && table.hint.is_none()
            && is_column(first.written)
            && (path.by.len() == 1 || self.led_by(at, first) == 1)
        {
            (path.way, fixed) = (Way::List, 1);
        }
        let lists = || path.by.iter().filter(|it| it.is_list());
        if path.is_whole_key
            && self.query.tables.len() == 1
            && lists().all(|it| self.query.computes_once(it))
        {
            // Unlike an estimate, that bound is certain.
            path.each.cost = path.each.cost.min(seek + 3.0);
        }
        let start = self
            .keys
            .iter()
            .position(|it| it.table == at)
            .unwrap_or(self.keys.len());
        let own = self.keys.get(start..).unwrap_or_default();
        let own = own.split(|it| it.table != at).next().unwrap_or_default();
        let (keys, is_recognized) = tree.order(fixed, own);
        path.keys = keys;
        path.is_sorted =
            keys == self.key_count && keys > 0 && is_recognized && matches!(path.way, Way::Loop);
        path
    }

    /// Returns the factor by which a search by one column without statistics probably exceeds its default rows.
    fn doubt(&self, at: usize, term: &Term<'_>) -> f64 {
        // The columns of a join have the same values.
        let terms = |at: usize| {
            self.query
                .tables
                .get(at)
                .into_iter()
                .flat_map(|it| &it.terms)
        };
        let joins = terms(at).filter(|it| it.is_join() && it.operand == term.operand);
        let mut partners = joins.filter_map(|it| self.query.partner(it));
        let is_shared =
            |(at, operand)| terms(at).any(|it| it.operand == operand && self.is_shared(at, it));
        match () {
            () if self.is_shared(at, term) || partners.any(is_shared) => SHARED_COLUMN,
            () if term.value().is_some_and(is_flag) => FLAG,
            () if self.query.is_constant(term) => CONSTANT,
            () => 1.0,
        }
    }

    /// Returns the path that searches for each side of an OR, by its own terms and by the equalities among `common`.
    fn union(
        &self,
        at: usize,
        table: &Member<'q>,
        choice: &'q Choice<'q>,
        common: &[&'q Term<'q>],
        before: Set,
    ) -> Option<Path<'q>> {
        let mut union = Path {
            way: Way::Union(choice),
            used: u64::MAX,
            ..Path::default()
        };
        let common = common
            .iter()
            .copied()
            .filter(|it| it.is_given() && it.implied.is_none() && is_column(it.written));
        for side in &choice.sides {
            let own = side
                .iter()
                .filter(|it| it.needs & !before == 0 && it.test != Test::NotNull);
            let terms: Vec<_> = own.chain(common.clone()).collect();
            let partial = table.indexes.iter().filter(|it| it.where_clause.is_some());
            let partial = partial.filter_map(|it| tree(self.query, at, table, Some(it), side));
            let partial: Vec<_> = partial.collect();
            let trees = self.trees(at).iter().chain(&partial);
            let paths = trees.map(|it| self.search(at, table, it, &terms));
            let is_own = |term: &&Term<'_>| term.conjunct == choice.conjunct;
            let paths = paths.filter(|it| !it.skips && it.by.iter().any(is_own));
            let path = paths.min_by(|one, other| one.each.cost.total_cmp(&other.each.cost))?;
            union.each.cost += path.each.cost + path.each.rows;
            union.each.rows += path.each.rows;
            union.nominal += path.nominal;
            union.used &= path.used;
            union
                .by
                .extend(path.by.into_iter().filter(|it| !is_own(it)));
        }
        union.by.sort_by_key(|it| it.conjunct);
        union.by.dedup_by_key(|it| it.conjunct);
        Some(union)
    }

    /// Estimates the share of a table's rows that meet a conjunct for which no index is used.
    fn selectivity(&self, at: usize, table: &Member<'_>, conjunct: usize, condition: &Expr) -> f64 {
        let mut terms = table
            .terms
            .iter()
            .filter(|it| it.conjunct == conjunct && !it.finds_null());
        let rows =
            terms.find_map(|it| Some(f64::from(it.test.values()?) * self.rows_per_value(at, it)?));
        rows.map_or_else(
            || selectivity(condition),
            |rows| (rows / table.whole.rows).min(1.0),
        )
    }
}

/// A partial index has as many rows as another index finds by its condition, so the lower estimate holds for both.
fn bound_partial_indexes(all: &mut [Path<'_>], trees: &[Tree<'_>], table: &Member<'_>) {
    let found: Vec<_> = all
        .iter()
        .zip(trees)
        .map(|(it, tree)| (it.used, it.nominal, it.each.rows, tree.predicate))
        .collect();
    for (path, tree) in all.iter_mut().zip(trees).filter(|it| !it.0.skips) {
        let wider = found
            .iter()
            .filter(|it| it.0 & !path.used == 0 && it.3 | tree.predicate != 0);
        let least = wider.min_by(|one, other| one.1.total_cmp(&other.1));
        if let Some(&(_, nominal, rows, _)) = least.filter(|it| it.1 < path.nominal) {
            (path.nominal, path.each.rows) = (nominal, rows);
            path.each.cost = seek(table.whole.rows) + rows * tree.row_cost;
        }
    }
}
