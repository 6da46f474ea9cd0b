//! Join graph: the tables of a join with their keys, its subqueries, and the conditions by which the rows of each can
//! be found.

use std::collections::HashSet;

use limbo_core::schema::Schema;
use turso_parser::ast::{
    Expr, FromClause, JoinConstraint, JoinOperator, Literal, OneSelect, Operator, Select,
    SelectTable,
};

use super::cost::{Estimate, Plan};
use super::keys::{self, Key, column_name};
use crate::ast::properties::{self, ExprProperties};
use crate::ast::visit::Result;
use crate::optimizer::affinity::{self, Tables};
use crate::optimizer::push_down_predicates::PushDown;
use crate::optimizer::subquery_to_lateral;
use crate::optimizer::value_ranges::Ranges;

/// A bit set of the sources of a join.
pub(super) type Set = u32;

/// The assumed number of rows of a subquery after IN.
const LISTED: u32 = 25;
/// The selectivity of an equality without an index, of a bound or a list, and of any other condition.
pub(super) const ONE_VALUE: f64 = 0.1;
const SOME_VALUES: f64 = 0.4;
const ANY_CONDITION: f64 = 0.9;
/// The number of equalities between columns that are derived.
const MAX_IMPLIED: usize = 16;

pub(super) struct Join {
    pub(super) sources: Vec<Source>,
    /// Whether the client has left the order and the indexes open.
    pub(super) is_free: bool,
    /// Its conditions are contradictory.
    pub(super) is_empty: bool,
}

/// A table or subquery in FROM.
pub(super) struct Source {
    pub(super) name: String,
    pub(super) bit: Set,
    /// It is the right side of a LEFT JOIN.
    pub(super) is_left: bool,
    pub(super) rows: Rows,
    pub(super) terms: Vec<Term>,
    pub(super) filters: Vec<Filter>,
    /// The column by which the query sorts or groups first, if it belongs to this source.
    pub(super) sorted_by: Option<String>,
    /// See [`keys::special_columns`].
    special_columns: HashSet<String>,
    /// The engine may find its rows in ways that no term describes.
    pub(super) has_other_access_paths: bool,
}

/// Where the rows of a source come from.
pub(super) enum Rows {
    Table {
        keys: Vec<Key>,
        /// The number of rows according to the statistics.
        count: Option<f64>,
    },
    Subquery {
        whole: Estimate,
        /// Running it materializes nothing.
        is_of_tables: bool,
    },
}

/// A condition that refers to one source only.
pub(super) struct Filter {
    /// The column, if the condition is also a [`Term`].
    pub(super) column: Option<String>,
    pub(super) selectivity: f64,
}

/// A condition that compares a column of a source with a value that is known before the source is read.
pub(super) struct Term {
    pub(super) condition: Expr,
    pub(super) column: String,
    pub(super) test: Test,
    /// The sources that must come earlier.
    pub(super) needs: Set,
    /// It is implied by other conditions, and not written in the query.
    pub(super) is_implied: bool,
    /// The engine certainly uses it to search an index that INDEXED BY names.
    pub(super) is_searchable: bool,
    /// Indexes inside the subquery can serve it.
    pub(super) can_push_down: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Test {
    /// The column has one of this many values.
    OneOf(u32),
    Above,
    Below,
}

impl Term {
    pub(super) fn is_null_test(&self) -> bool {
        is_null_test(&self.condition)
    }

    pub(super) fn finds_null(&self) -> bool {
        matches!(self.condition, Expr::Binary(_, Operator::Is, _))
    }
}

impl Source {
    pub(super) fn is_table(&self) -> bool {
        matches!(self.rows, Rows::Table { .. })
    }

    pub(super) fn has_statistics(&self) -> bool {
        matches!(self.rows, Rows::Table { count: Some(_), .. })
    }

    /// Whether the source may be read in the order of [`sorted_by`](Self::sorted_by).
    pub(super) fn may_provide_order(&self) -> bool {
        let (Some(column), false) = (&self.sorted_by, self.is_left) else {
            return false;
        };
        match &self.rows {
            Rows::Table { keys, .. } => keys.iter().any(|key| key.column(0) == column),
            Rows::Subquery { .. } => false,
        }
    }
}

impl Join {
    /// Analyses the join of a query, if it has only schema tables and subqueries, and no RIGHT or FULL JOIN.
    pub(super) fn of(one: &mut OneSelect, push: &PushDown<'_>) -> Result<Option<Self>> {
        let OneSelect::Select {
            from: Some(from),
            where_clause,
            ..
        } = one
        else {
            return Ok(None);
        };
        let is_written = properties::all_parts(from, None).is_some();
        if !is_written || properties::has_right(from) || from.joins.len() >= Set::BITS as usize {
            return Ok(None);
        }
        let mut join = Self {
            sources: Vec::new(),
            is_free: true,
            is_empty: false,
        };
        for (table, operator) in properties::tables(from) {
            if !join.add_source(table, operator, push)? {
                return Ok(None);
            }
        }
        join.add_conditions(from, where_clause.as_deref(), push)?;
        for ((table, _), source) in properties::tables(from).zip(&mut join.sources) {
            if let SelectTable::Select {
                select,
                lateral: false,
                ..
            } = table
            {
                for term in source.terms.iter_mut().filter(|term| term.needs != 0) {
                    term.can_push_down = subquery_to_lateral::may_correlate(
                        push,
                        select,
                        &source.name,
                        &term.condition,
                    )?;
                }
            }
        }
        Ok(Some(join))
    }

    /// Adds a source. Returns whether it is of a kind that can be analysed.
    fn add_source(
        &mut self,
        table: &mut SelectTable,
        operator: JoinOperator,
        push: &PushDown<'_>,
    ) -> Result<bool> {
        let Some(name) = properties::called(table).map(|name| name.as_str().to_owned()) else {
            return Ok(false);
        };
        let is_left = properties::is_left(operator);
        self.is_free &= !properties::is_cross(operator);
        let mut special_columns = HashSet::new();
        let rows = match (table, push.tables.table(&name)) {
            (SelectTable::Table(_, _, indexed), Some(table)) if table.btree().is_some() => {
                self.is_free &= indexed.is_none();
                special_columns = keys::special_columns(table, push.schema)?;
                Rows::Table {
                    keys: keys::of(table, push.schema),
                    count: keys::row_count(table, push.schema),
                }
            }
            (
                SelectTable::Select {
                    select, lateral, ..
                },
                _,
            ) => {
                self.is_free &= is_left || !*lateral;
                Rows::Subquery {
                    whole: estimate(select, push)?,
                    is_of_tables: subquery_to_lateral::is_of_tables(select, push.schema)?,
                }
            }
            _ => return Ok(false),
        };
        self.sources.push(Source {
            name,
            bit: 1 << self.sources.len(),
            is_left,
            rows,
            terms: Vec::new(),
            filters: Vec::new(),
            sorted_by: None,
            special_columns,
            has_other_access_paths: false,
        });
        Ok(true)
    }

    fn add_conditions(
        &mut self,
        from: &FromClause,
        condition: Option<&Expr>,
        push: &PushDown<'_>,
    ) -> Result {
        let inner = self.sources.iter().filter(|source| !source.is_left);
        let inner = inner.fold(0, |all, source| all | source.bit);
        let known = properties::known(from, condition);
        self.is_empty = known.contains(&properties::nothing());
        for condition in &known {
            self.add_condition(condition, inner, false, push)?;
        }
        for condition in Ranges::of(&known, push.tables, push.schema)?.values() {
            if !known.contains(condition) {
                self.add_condition(condition, inner, true, push)?;
            }
        }
        let tables = self.sources.iter().filter(|source| source.is_table());
        let tables = tables.fold(0, |all, source| all | source.bit);
        for condition in implied_equalities(&known, push.tables) {
            self.add_terms(&condition, inner & tables, true, push)?;
        }
        for (before, join) in from.joins.iter().enumerate() {
            if let (Some(JoinConstraint::On(on)), true) =
                (&join.constraint, properties::is_left(join.operator))
            {
                let bit: Set = 2 << before;
                // A reference to a table further right is an error, and reordering must not hide it.
                self.is_free &= self.about(on, push.schema)? >> 1 < bit;
                let mut parts = Vec::new();
                properties::parts(on, &mut parts);
                for condition in parts {
                    self.add_condition(condition, bit, false, push)?;
                }
            }
        }
        Ok(())
    }

    /// Records a condition for the sources whose rows it filters, which are those in `chooses`.
    fn add_condition(
        &mut self,
        condition: &Expr,
        chooses: Set,
        is_implied: bool,
        push: &PushDown<'_>,
    ) -> Result {
        let about = self.about(condition, push.schema)?;
        let is_left = |source: &Source| source.is_left && source.bit & about & !chooses != 0;
        // The engine may turn the LEFT JOIN into an inner join and start with its right side, which comes last here.
        let restricts_left =
            chooses & 1 != 0 && self.sources.iter().any(is_left) && !is_null_test(condition);
        // The engine derives a filter for each table from the branches.
        let is_shared_choice =
            about.count_ones() > 1 && matches!(condition, Expr::Binary(_, Operator::Or, _));
        self.add_terms(condition, chooses, is_implied, push)?;
        for source in &mut self.sources {
            source.has_other_access_paths |= restricts_left || is_shared_choice;
            if source.bit & about & chooses == 0 {
                continue;
            }
            if about == source.bit {
                let term = source.terms.last().filter(|it| it.condition == *condition);
                source.filters.push(Filter {
                    column: term.map(|term| term.column.clone()),
                    selectivity: selectivity(condition),
                });
            }
            source.has_other_access_paths |= source.is_table() && has_choices(condition, push)
                || !source.special_columns.is_empty()
                    && !keys::columns_in(condition, &source.name, push.schema)?
                        .is_disjoint(&source.special_columns);
        }
        Ok(())
    }

    /// Records the comparisons in a condition as terms of the sources in `chooses`.
    fn add_terms(
        &mut self,
        condition: &Expr,
        chooses: Set,
        is_implied: bool,
        push: &PushDown<'_>,
    ) -> Result {
        for (column, test, mut values) in comparisons(condition) {
            let Expr::Qualified(table, name) = column else {
                continue;
            };
            let look = ExprProperties::at(&mut values, push.schema)?;
            let needs = self.named(&look.tables);
            let kind = push.tables.kind(column);
            let is_found = |value: &Expr| affinity::is_found_by(kind, push.tables.kind(value));
            let mut sources = self.sources.iter_mut();
            if let Some(source) = sources.find(|source| source.name == table.as_str())
                && source.bit & chooses & !needs != 0
            {
                if !values.iter().all(is_found) {
                    source.has_other_access_paths |= push.tables.is_indexed(column, push.schema);
                    continue;
                }
                // INDEXED BY keeps the engine from searching for the values of a list.
                let is_list = matches!(condition, Expr::InList { .. } | Expr::InSelect { .. });
                let is_plain = |value: &Expr| {
                    push.tables.is_like_parameter(value)
                        || push.tables.is_binary(value) && push.tables.is_binary(column)
                };
                source.terms.push(Term {
                    condition: condition.clone(),
                    column: column_name(push.tables.table(&source.name), name.as_str()),
                    test,
                    needs,
                    is_implied,
                    is_searchable: !(is_list || look.collates || look.volatile || look.queries)
                        && values.iter().all(is_plain),
                    can_push_down: false,
                });
            }
        }
        Ok(())
    }

    /// Returns the sources that an expression refers to.
    fn about(&self, expr: &Expr, schema: &Schema) -> Result<Set> {
        Ok(self.named(&ExprProperties::at([&mut expr.clone()], schema)?.tables))
    }

    fn named(&self, names: &HashSet<String>) -> Set {
        let sources = self.sources.iter();
        let named = sources.filter(|source| names.contains(&source.name));
        named.fold(0, |all, source| all | source.bit)
    }
}

/// Returns the comparisons in a condition: the operand, the test, and the values that it is compared with.
fn comparisons(condition: &Expr) -> Vec<(&Expr, Test, Vec<Expr>)> {
    match condition {
        Expr::Binary(left, operator, right) => {
            let (test, reverse) = match operator {
                Operator::Equals | Operator::Is => (Test::OneOf(1), Test::OneOf(1)),
                Operator::Greater | Operator::GreaterEquals => (Test::Above, Test::Below),
                Operator::Less | Operator::LessEquals => (Test::Below, Test::Above),
                _ => return Vec::new(),
            };
            vec![
                (left, test, vec![(**right).clone()]),
                (right, reverse, vec![(**left).clone()]),
            ]
        }
        Expr::Between {
            lhs,
            not: false,
            start,
            end,
        } => vec![
            (lhs, Test::Above, vec![(**start).clone()]),
            (lhs, Test::Below, vec![(**end).clone()]),
        ],
        Expr::InList {
            lhs,
            not: false,
            rhs,
        } => {
            let count = u32::try_from(rhs.len()).unwrap_or(u32::MAX);
            let values = rhs.iter().map(|value| (**value).clone());
            vec![(lhs, Test::OneOf(count), values.collect())]
        }
        Expr::InSelect {
            lhs,
            not: false,
            rhs,
        } => vec![(lhs, Test::OneOf(LISTED), vec![Expr::Exists(rhs.clone())])],
        _ => Vec::new(),
    }
}

/// Whether indexes may serve a condition that is not a comparison of a plain column: each side of an OR, a row value,
/// or a pattern.
fn has_choices(condition: &Expr, push: &PushDown<'_>) -> bool {
    let is_indexed = |expr: &Expr| push.tables.is_indexed(expr, push.schema);
    let may_be_found = |side: &Expr| {
        let mut parts = Vec::new();
        properties::parts(side, &mut parts);
        parts.into_iter().any(|part| {
            let mut compared = comparisons(part).into_iter();
            has_choices(part, push) || compared.any(|(column, ..)| is_indexed(column))
        })
    };
    match condition {
        Expr::Binary(left, Operator::Or, right) => may_be_found(left) && may_be_found(right),
        Expr::FunctionCall { name, args, .. } if is_likelihood(name.as_str()) => {
            args.first().is_some_and(|inner| may_be_found(inner))
        }
        Expr::IsNull(column) => is_indexed(column),
        Expr::Like { lhs, rhs, .. } => is_indexed(lhs) && !rhs.to_string().starts_with("'%"),
        _ => comparisons(condition).iter().any(|(side, ..)| match side {
            Expr::Parenthesized(row) => row.iter().any(|column| is_indexed(column)),
            Expr::Collate(column, _) => is_indexed(column),
            _ => false,
        }),
    }
}

fn is_null_test(condition: &Expr) -> bool {
    match condition {
        Expr::Binary(_, Operator::Is, value) => matches!(**value, Expr::Literal(Literal::Null)),
        condition => matches!(condition, Expr::IsNull(_)),
    }
}

fn is_likelihood(function: &str) -> bool {
    let mut names = ["likely", "unlikely", "likelihood"].into_iter();
    names.any(|name| name.eq_ignore_ascii_case(function))
}

/// Estimates the share of rows that meet a condition for which no index is used.
fn selectivity(condition: &Expr) -> f64 {
    match condition {
        Expr::Parenthesized(inner) => inner.iter().map(|it| selectivity(it)).product(),
        Expr::Binary(left, Operator::And, right) => selectivity(left) * selectivity(right),
        Expr::Binary(left, Operator::Or, right) => {
            1.0 - (1.0 - selectivity(left)) * (1.0 - selectivity(right))
        }
        Expr::Binary(_, Operator::Equals, _) => ONE_VALUE,
        Expr::Binary(_, Operator::Less | Operator::LessEquals, _)
        | Expr::Binary(_, Operator::Greater | Operator::GreaterEquals, _) => SOME_VALUES,
        Expr::InList { not: false, .. } | Expr::InSelect { not: false, .. } => SOME_VALUES,
        Expr::Between { not: false, .. } | Expr::Like { not: false, .. } => {
            SOME_VALUES * SOME_VALUES
        }
        _ => ANY_CONDITION,
    }
}

/// Returns the equalities that follow from two or more others: `a.x = c.x` from `a.x = b.x AND b.x = c.x`.
fn implied_equalities(known: &[Expr], tables: &Tables) -> Vec<Expr> {
    let written = known.iter().filter_map(properties::sides);
    let written = written.filter(|sides| {
        matches!(sides, (Expr::Qualified(..), Expr::Qualified(..)))
            && tables.compare_equally(sides.0, sides.1)
    });
    let written: Vec<_> = written.flat_map(|(a, b)| [(a, b), (b, a)]).collect();
    let mut all: Vec<_> = written.iter().copied().step_by(2).collect();
    let (count, mut at) = (all.len(), 0);
    while let Some(&(one, other)) = all.get(at) {
        at += 1;
        for (end, middle) in [(one, other), (other, one)] {
            for &(_, next) in written.iter().filter(|(from, _)| *from == middle) {
                let is_new = !all.contains(&(end, next)) && !all.contains(&(next, end));
                if end != next && is_new && all.len() < count + MAX_IMPLIED {
                    all.push((end, next));
                }
            }
        }
    }
    let equality = |(one, other): (&Expr, &Expr)| {
        Expr::Binary(one.clone().into(), Operator::Equals, other.clone().into())
    };
    all.into_iter().skip(count).map(equality).collect()
}

/// Estimates one run of a subquery.
fn estimate(query: &mut Select, push: &PushDown<'_>) -> Result<Estimate> {
    let mut all = Estimate::default();
    for one in properties::members(query) {
        let mut part = match Join::of(one, push)? {
            Some(join) if join.is_empty => Estimate::default(),
            Some(join) => Plan::best(&join).whole,
            None => Estimate::UNKNOWN,
        };
        match one {
            OneSelect::Values(_) | OneSelect::Select { from: None, .. } => part = Estimate::ONE,
            OneSelect::Select {
                group_by: Some(_), ..
            } => part = part.grouped(),
            OneSelect::Select { columns, .. } => {
                if ExprProperties::at(properties::shown(columns), push.schema)?.aggregates {
                    part.rows = 1.0;
                }
            }
        }
        all.cost += part.cost;
        all.rows += part.rows;
    }
    Ok(if query.limit.is_some() {
        all.limited()
    } else {
        all
    })
}
