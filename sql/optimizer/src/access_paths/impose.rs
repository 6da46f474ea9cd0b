//! Makes the engine follow a plan. None of these edits changes the result of a statement.
//!
//! | Choice | Edit |
//! |---|---|
//! | The order of the tables | CROSS JOIN |
//! | An index, or the rowid | INDEXED BY or NOT INDEXED |
//! | A search by an implied condition | That condition is added |
//! | A list, a union, a hash join or an automatic index, which a hint would rule out | A unary `+` hides the other conditions |
//! | A loop that ends at the bound of a top-N sort | A marker for the [partial sort](crate::index_order::partial_sort) |
//!
//! The changed table of UPDATE … FROM cannot be placed. All tables then get a hint, so that any other order would scan an index.

use std::rc::Rc;

use ferrolite_sql_functions as functions;
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_syntax::ast::equivalence::{self, is_same};
use ferrolite_sql_syntax::ast::patterns::is_column;
use ferrolite_sql_syntax::ast::properties::{self, bracketed, not_indexed};
use ferrolite_sql_syntax::ast::tables::rowid_name;
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_syntax::ast::{chains, clauses};
use ferrolite_sql_syntax::edits::build;
use limbo_core::schema::{Index, Schema};
use turso_parser::ast::{
    Expr, FromClause, Indexed, JoinConstraint, Literal, Name, Operator, QualifiedName,
    ResultColumn, SelectTable, UnaryOperator,
};

use super::paths::{Path, Paths, Way};
use super::plan::{Plan, Step};
use super::query::{Choice, Conjunct, Kind, Query, Set, Term, Test, bit};
use crate::conditions::{conjuncts_of, disjuncts, each_conjunct, long_in_list};
use crate::flatten_subqueries::MAX_TABLES;
use crate::join_order::as_source;
use crate::materialize_subqueries::seemingly_many;

/// Further sort keys rarely end a scan earlier.
const MAX_MARKED_KEYS: usize = 8;
/// An equality is not copied into the sides of a longer OR.
const MAX_SIDES: usize = 8;
/// The engine's cost of a seek in a B-tree of four levels, in units of one operator on one row.
const SEEK_IN_OPERATORS: f64 = 1100.0;
/// With the [least size](super::statistics) that the engine sees, no table needs more operators.
const MAX_OPERATORS: u32 = 24;

/// The kind of statement that a query belongs to.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Place {
    Query,
    Change,
    Trigger,
}

/// The edits of one query. They refer to tables and conjuncts by their written positions.
#[derive(Default)]
pub(crate) struct Edits {
    order: Vec<usize>,
    /// The tables that remain the right side of a LEFT JOIN.
    left: Set,
    /// The step before which the engine must expect many rows.
    many_before: Option<usize>,
    hints: Vec<(usize, Indexed)>,
    /// The hint for the table that a command of a trigger changes, which only a subquery can have.
    subquery_hint: Option<Indexed>,
    replaced: Vec<(usize, Expr)>,
    added: Vec<Expr>,
}

impl Edits {
    /// Returns the edits that fix the order of the tables, unless `*` could then not be expanded.
    pub(crate) fn of_order(query: &Query<'_>, plan: &Plan<'_>) -> Option<Self> {
        let mut edits = Self {
            order: plan.steps.iter().map(|it| it.at).collect(),
            ..Self::default()
        };
        for (nth, step) in plan.steps.iter().enumerate() {
            edits.left |= Set::from(step.table.is_left) << step.at;
            step.path.by.iter().for_each(|it| edits.add_implied(it));
            // The engine plans a recursive step for one row, for which an automatic index does not pay.
            let is_recursive = plan.steps.first()?.table.kind == Kind::Recursive;
            if is_recursive
                && matches!(step.path.way, Way::AutomaticIndex)
                && plan.steps.len() < MAX_TABLES
            {
                edits.many_before.get_or_insert(nth);
            }
        }
        let names = || query.sources().iter().map(|it| it.name.as_str());
        let is_distinct = |name: &str| {
            !name.is_empty() && names().filter(|it| it.eq_ignore_ascii_case(name)).count() == 1
        };
        let keeps_star = !edits.moves_tables()
            || !query.clauses.columns.contains(&ResultColumn::Star)
            || names().all(is_distinct);
        keeps_star.then_some(edits)
    }

    /// Returns all edits for a plan.
    pub(super) fn of<'q>(paths: &Paths<'q>, plan: &Plan<'q>, place: Place) -> Option<Self> {
        let query = paths.query;
        let mut edits = Self::of_order(query, plan)?;
        let is_unplaced = query.clauses.target.is_some() && plan.steps.len() > 1;
        // A table that is scanned anyway may be part of a hash join.
        if is_unplaced
            && plan
                .steps
                .iter()
                .any(|it| it.table.kind == Kind::Table && it.path.used == 0)
        {
            return None;
        }
        for (nth, step) in plan.steps.iter().enumerate() {
            if step.table.kind == Kind::Table && step.table.hint.is_none() {
                let next = plan.steps.get(nth + 1).map(|it| it.path.way);
                // In a trigger, a hint is the cheapest way to rule out a hash join.
                let is_needed = is_unplaced
                    || place == Place::Trigger && plan.steps.len() > 1 && step.path.used != 0
                    || matches!(next, Some(Way::AutomaticIndex)) && plan.ends_early;
                edits.add_path(
                    paths,
                    step,
                    is_needed,
                    matches!(next, Some(Way::Hash)),
                    place,
                );
            }
            if is_unplaced && nth > 0 && step.path.by.iter().any(|it| it.needs != 0) {
                edits.hide_rivals(paths, step, step.path.used);
            }
            edits.add_filters(paths, step);
            if is_unplaced {
                edits.hide_subquery_keys(query, plan, step);
            }
        }
        edits.add_markers(query, plan);
        Some(edits)
    }

    /// Adds the implied conditions that no index serves. They still reject rows before the next table is searched.
    fn add_filters(&mut self, paths: &Paths<'_>, step: &Step<'_>) {
        let terms = step.table.terms.iter();
        for term in terms.filter(|it| it.needs == 0 && it.test.values().is_some()) {
            let written = paths.query.conjuncts.get(term.conjunct);
            let is_later = written.is_some_and(|it| it.tables & step.before == 0);
            if is_later && paths.led_by(step.at, term) == 0 {
                self.add_implied(term);
            }
        }
    }

    fn add_implied(&mut self, term: &Term<'_>) {
        let implied = term.implied.map(|column| term.about(column.clone()));
        self.added
            .extend(implied.filter(|it| !self.added.contains(it)));
    }

    /// The engine would rather scan a table and index a subquery than look up the subquery's rows in that table.
    fn hide_subquery_keys<'q>(&mut self, query: &Query<'q>, plan: &Plan<'q>, step: &Step<'q>) {
        let subqueries = || {
            plan.steps
                .iter()
                .filter(|it| it.table.kind == Kind::Subquery)
        };
        for term in &step.path.by {
            if term.implied.is_none()
                && query.is_link(term)
                && subqueries().any(|it| term.needs == 1 << it.at)
                && let Some(value) = term.value()
            {
                let value = not_indexed(value.clone());
                let hidden = build::binary(term.written.clone(), Operator::Equals, value);
                self.replaced.push((term.conjunct, hidden));
            }
        }
    }

    fn moves_tables(&self) -> bool {
        !self.order.is_sorted() || self.many_before.is_some()
    }

    fn add_path<'q>(
        &mut self,
        paths: &Paths<'q>,
        step: &Step<'q>,
        is_needed: bool,
        is_hashed: bool,
        place: Place,
    ) {
        let is_command = place == Place::Trigger;
        let (query, path) = (paths.query, &*step.path);
        let options = paths.options(step.at, step.table, step.before);
        let rivals = || options.all.iter().filter(|it| !Rc::ptr_eq(it, &step.path));
        let has_rival = rivals().any(|it| it.used != 0 || it.keys > 0);
        match path.way {
            Way::Loop => {}
            Way::List => {
                // The engine prefers the list to a single bound, which is cheaper to test if it is not hidden.
                let is_bounded = matches!(path.by[..], [_, bound] if bound.test.values().is_none());
                let kept = path.by.iter().take(1 + usize::from(is_bounded));
                self.hide_rivals(paths, step, kept.fold(0, |all, it| all | bit(it.conjunct)));
                return path
                    .by
                    .iter()
                    .take(1)
                    .for_each(|it| self.add_weight(step, it, is_command));
            }
            Way::Union(choice) => {
                self.hide_rivals(paths, step, bit(choice.conjunct));
                return self.distribute(query, choice, &path.by);
            }
            Way::Hash | Way::AutomaticIndex => {
                self.hide_rivals(paths, step, 0);
                // The engine would make the equalities with later tables a part of the index's key.
                for term in step
                    .table
                    .terms
                    .iter()
                    .filter(|it| it.needs & !step.before != 0)
                {
                    if term.implied.is_none() && query.is_link(term) {
                        self.replaced
                            .push((term.conjunct, term.about(not_indexed(term.written.clone()))));
                    }
                }
                return;
            }
            Way::Lateral => return,
        }
        // The engine finds equalities itself, and knows best which index covers a scan.
        let is_plain = path.by.iter().all(|it| it.test == Test::Equal) && !path.skips;
        let is_evident = match path.used {
            0 => !has_rival && (path.keys == 0 || !query.stops_early),
            _ if path.is_single && path.index.is_none() => true,
            _ => {
                is_plain
                    && !has_rival
                    && (path.is_single || !step.table.is_counted)
                    && query.keys.len() == query.key_count
            }
        };
        if is_evident && !is_needed {
            return;
        }
        let target = query
            .clauses
            .target
            .filter(|_| step.table.written.is_none());
        // Hidden conditions leave a hash join possible, but do not keep the engine from a path that provides the order.
        let can_hash = is_hashed && is_plain && rivals().all(|it| it.keys == 0);
        // In a change, the engine may reject a partial index, and the rules for foreign keys may hide one.
        let may_be_named =
            place == Place::Query || path.index.is_none_or(|it| it.where_clause.is_none());
        let hint = hint(query, step.at, path)
            .filter(|_| may_be_named)
            .filter(|_| !can_hash && target.is_none_or(|it| it.accepts_hint));
        match hint {
            Some(hint) if target.is_none() || !is_command => self.hints.push((step.at, hint)),
            Some(hint) if !is_plain && path.index.is_some() && query.tables.len() == 1 => {
                self.subquery_hint = Some(hint)
            }
            _ => return self.hide_rivals(paths, step, path.used),
        }
        for term in path.by.iter().filter(|it| it.implied.is_none()) {
            self.replaced
                .extend(long_in_list::as_subquery(term.condition).map(|it| (term.conjunct, it)));
        }
    }

    /// Hides the conjuncts by which the engine could search a table, except those with the `kept` bits.
    fn hide_rivals(&mut self, paths: &Paths<'_>, step: &Step<'_>, kept: u64) {
        // Any equality with an earlier table might replace a list or a union with a hash join.
        let may_hash = matches!(step.path.way, Way::List | Way::Union(_));
        let usable = step
            .table
            .terms
            .iter()
            .filter(|it| it.needs & !step.before == 0 && it.implied.is_none());
        let terms = usable.filter(|it| {
            it.test != Test::NotNull && (paths.led_by(step.at, it) > 0 || may_hash && it.is_join())
        });
        let choices = step.table.choices.iter().map(|it| it.conjunct);
        // A partial index is usable only with its condition.
        let kept = step
            .path
            .by
            .iter()
            .fold(step.path.used, |all, it| all & !bit(it.conjunct))
            | kept;
        for nth in terms
            .map(|it| it.conjunct)
            .chain(choices)
            .filter(|it| kept & bit(*it) == 0)
        {
            let later = |it: &&Conjunct<'_>| it.tables & !step.before == 1 << step.at;
            if let Some(conjunct) = paths.query.conjuncts.get(nth).filter(later) {
                let condition = long_in_list::as_subquery(conjunct.expr)
                    .unwrap_or_else(|| conjunct.expr.clone());
                self.replaced.push((nth, not_indexed(condition)));
            }
        }
    }

    /// Makes the engine search for the values of a subquery in a small table too.
    ///
    /// After ANALYZE, it expects as many values as the square root of the table's size, and takes that many seeks for more
    /// expensive than a scan of several thousand rows. However, it charges each row for each operator in WHERE. The added
    /// condition follows from the IN, and its unary operators produce no instructions.
    fn add_weight(&mut self, step: &Step<'_>, list: &Term<'_>, is_command: bool) {
        // A trigger is not rewritten after ANALYZE.
        let rows = if is_command {
            0.0
        } else {
            step.table.whole.rows
        };
        if (is_command || matches!(list.condition, Expr::InSelect { .. }))
            && list.implied.is_none()
            && let Some(weight) = weight(list.written, rows)
        {
            self.replaced.push((
                list.conjunct,
                build::binary(list.condition.clone(), Operator::And, weight),
            ));
        }
    }

    /// Copies equalities into the sides of an OR, because the engine searches for a side only by its own conditions. The copies
    /// differ in their unary operators, or it would move them out again.
    fn distribute(&mut self, query: &Query<'_>, choice: &Choice<'_>, common: &[&Term<'_>]) {
        let Some(whole) = query
            .conjuncts
            .get(choice.conjunct)
            .filter(|_| !common.is_empty() && choice.sides.len() <= MAX_SIDES)
        else {
            return;
        };
        let sides = (1..).zip(disjuncts(whole.expr)).filter_map(|(nth, side)| {
            let copies = common.iter().filter_map(|term| {
                let value = with_plus(term.value()?, nth);
                let operator = if term.finds_null() {
                    Operator::Is
                } else {
                    Operator::Equals
                };
                Some(build::binary(term.written.clone(), operator, value))
            });
            let parts = copies.chain([*bracketed(side.clone())]).collect();
            Some(*bracketed(chains::chain(parts, Operator::And)?))
        });
        let union = chains::chain(sides.collect(), Operator::Or);
        self.replaced
            .extend(union.map(|it| (choice.conjunct, *bracketed(it))));
    }

    /// Names the leading sort keys for each loop that provides them, unless the engine needs no sort.
    ///
    /// A program does not show reliably which column a sort key is. The marker is always true, and is evaluated in the loop
    /// over its table. The first key is repeated in front, so that the code of each key has a known beginning.
    fn add_markers(&mut self, query: &Query<'_>, plan: &Plan<'_>) {
        let is_sorted = plan.steps.first().is_some_and(|it| it.path.is_sorted);
        let Some(first) = query
            .keys
            .first()
            .filter(|_| query.is_limited && query.clauses.group_by.is_empty() && !is_sorted)
        else {
            return;
        };
        let mut start = 0;
        for step in &plan.steps {
            let keys = || {
                query
                    .keys
                    .iter()
                    .skip(start)
                    .take_while(|it| it.table == step.at)
                    .count()
            };
            if keys() == 0 {
                continue;
            } else if step.path.keys == 0
                || start == 0 && (step.table.is_left || step.path.is_single)
                || start >= MAX_MARKED_KEYS
            {
                return;
            }
            let marked = query
                .keys
                .iter()
                .take((start + step.path.keys).min(MAX_MARKED_KEYS));
            let arguments = std::iter::once(first)
                .chain(marked)
                .map(|it| it.expr.clone());
            self.added
                .push(functions::expr(functions::SORT_KEYS, arguments.collect()));
            if start > 0 {
                return;
            }
            start = keys();
        }
    }

    pub(crate) fn apply_to_query(
        mut self,
        columns: &mut Vec<ResultColumn>,
        from: &mut FromClause,
        condition: &mut Option<Box<Expr>>,
    ) -> Result {
        self.apply_in_place(Some(from), condition)?;
        for (at, join) in (1..).zip(&mut from.joins) {
            if self.left & 1 << at == 0 {
                join.operator = properties::CROSS;
            }
        }
        if self.moves_tables() {
            if columns.contains(&ResultColumn::Star) {
                let names: Vec<_> = clauses::tables(from)
                    .filter_map(|it| properties::called(it.0))
                    .collect();
                let expanded = columns.drain(..).flat_map(|column| match column {
                    ResultColumn::Star => names
                        .iter()
                        .map(|it| ResultColumn::TableStar((*it).clone()))
                        .collect(),
                    column => vec![column],
                });
                *columns = expanded.collect();
            }
            let unused = build::from_table(*seemingly_many().table);
            let mut tables: Vec<_> = properties::flatten_joins(std::mem::replace(from, unused))
                .into_iter()
                .enumerate()
                .collect();
            for (_, join) in tables.iter_mut().filter(|(at, _)| self.left & 1 << at == 0) {
                join.operator = properties::CROSS;
                // SQLite too tests the conditions of ON after those of WHERE.
                *condition =
                    properties::both(condition.take(), properties::on(join.constraint.take()));
            }
            tables.sort_by_key(|(at, _)| self.order.iter().position(|it| it == at));
            let mut tables: Vec<_> = tables.into_iter().map(|(_, join)| join).collect();
            self.many_before
                .into_iter()
                .for_each(|at| tables.insert(at, seemingly_many()));
            properties::joined(tables)
                .into_iter()
                .for_each(|it| *from = it);
        }
        self.add_conditions(condition);
        Ok(())
    }

    /// Returns whether it has added a subquery.
    pub(super) fn apply_to_change(
        mut self,
        table: &QualifiedName,
        hint: &mut Option<Indexed>,
        from: Option<&mut FromClause>,
        condition: &mut Option<Box<Expr>>,
        schema: &Schema,
    ) -> Option<bool> {
        self.apply_in_place(from, condition).ok()?;
        self.add_conditions(condition);
        if let Some((_, chosen)) = self.hints.pop() {
            *hint = Some(chosen);
        }
        let chosen = self.subquery_hint?;
        let rowid = rowid_name(&*schema.get_btree_table(MAIN, table.name.as_str())?)?;
        let rowid = build::qualified(&table.identifier(), rowid);
        let from = build::from_table(as_source(table, Some(chosen)));
        let weight = weight(&rowid, 0.0)?;
        let rows = build::filtered(
            vec![build::shown(rowid.clone())],
            Some(from),
            condition.take(),
        );
        let listed = Expr::in_select(rowid, false, properties::alone(rows));
        *condition = Some(Box::new(build::binary(listed, Operator::And, weight)));
        Some(true)
    }

    /// Replaces the conjuncts, and moves the hints to the tables of FROM.
    fn apply_in_place(
        &mut self,
        mut from: Option<&mut FromClause>,
        condition: &mut Option<Box<Expr>>,
    ) -> Result {
        let mut positions = 0..;
        let joins = from.iter_mut().flat_map(|it| &mut it.joins);
        let ons = joins.filter_map(|join| match &mut join.constraint {
            Some(JoinConstraint::On(on)) => Some(on),
            _ => None,
        });
        for clause in condition.iter_mut().chain(ons) {
            each_conjunct(clause, &mut |conjunct| {
                let nth = positions.next();
                if let Some((_, new)) = self.replaced.iter_mut().rfind(|it| Some(it.0) == nth) {
                    std::mem::swap(conjunct, new);
                }
                Ok(())
            })?;
        }
        for (at, (table, _)) in from.into_iter().flat_map(properties::tables).enumerate() {
            if let (SelectTable::Table(_, _, hint), Some(nth)) =
                (table, self.hints.iter().position(|it| it.0 == at))
            {
                *hint = Some(self.hints.swap_remove(nth).1);
            }
        }
        Ok(())
    }

    fn add_conditions(&mut self, condition: &mut Option<Box<Expr>>) {
        let added = chains::chain(std::mem::take(&mut self.added), Operator::And);
        *condition = properties::both(condition.take(), added.map(Box::new));
    }
}

/// Returns the clause that makes the engine use a path.
fn hint(query: &Query<'_>, at: usize, path: &Path<'_>) -> Option<Indexed> {
    match path.index {
        None => Some(Indexed::NotIndexed),
        Some(index) => {
            is_proven(query, at, index).then(|| Indexed::IndexedBy(Name::exact(index.name.clone())))
        }
    }
}

/// Whether the engine certainly finds that an index has all rows; INDEXED BY fails otherwise. It does if the query repeats each
/// part of the index's condition, and that part is so simple that no later rule respells it.
fn is_proven(query: &Query<'_>, at: usize, index: &Index) -> bool {
    use Literal::{Null, Numeric, String};
    conjuncts_of(index.where_clause.as_deref())
        .into_iter()
        .all(|part| {
            query.filters(at).any(|(_, written)| match (part, written) {
                (Expr::Binary(column, operator, value), Expr::Binary(_, _, other)) => {
                    is_column(column)
                        && operator.is_comparison()
                        && value == other
                        && is_same(part, written)
                        && matches!(**value, Expr::Literal(Null | Numeric(_) | String(_)))
                }
                _ => equivalence::column(part).is_some() && is_same(part, written),
            })
        })
}

/// Returns a condition that holds for a column in a list, and raises the engine's estimate for a scan above that for the seeks.
fn weight(column: &Expr, rows: f64) -> Option<Expr> {
    // The scan evaluates two operators in any case.
    let operators = (2..=MAX_OPERATORS)
        .take_while(|it| f64::from(*it) * rows.sqrt() < SEEK_IN_OPERATORS)
        .count();
    (operators > 0).then(|| Expr::NotNull(Box::new(with_plus(column, operators))))
}

fn with_plus(value: &Expr, count: usize) -> Expr {
    (0..count).fold(value.clone(), |it, _| {
        Expr::Unary(UnaryOperator::Positive, Box::new(it))
    })
}
