//! Join graph: the tables of a join with their keys, its subqueries, and the conditions by which the rows of each can
//! be found.

use limbo_core::schema::{Index, Schema, Table};
use turso_parser::ast::{
    Expr, FromClause, JoinConstraint, JoinOperator, OneSelect, Operator, Select, SelectTable,
};

use super::cost::{Estimate, Plan};
use crate::ast::properties::{self, ExprProperties, MAIN};
use crate::ast::scope::is_rowid;
use crate::ast::visit::Result;
use crate::optimizer::push_down_predicates::PushDown;
use crate::optimizer::value_ranges::Ranges;
use crate::optimizer::{affinity, subquery_to_lateral};

/// A bit set of the sources of a join.
pub(super) type Set = u32;

/// The canonical name of the rowid, whatever the statement calls it.
const ROWID: &str = "";
/// The assumed number of rows of a subquery after IN.
const LISTED: u32 = 25;

pub(super) struct Join {
    pub(super) sources: Vec<Source>,
    /// Whether the order is constrained by neither the client nor statistics.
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
    /// The number of conditions that refer to this source only.
    pub(super) filters: i32,
    /// The engine may find its rows in ways that no term describes.
    pub(super) has_other_access_paths: bool,
}

/// Where the rows of a source come from.
pub(super) enum Rows {
    Table(Vec<Key>),
    Subquery {
        whole: Estimate,
        /// Running it materializes nothing.
        is_of_tables: bool,
    },
}

/// The rowid, or the leading columns of an index.
pub(super) struct Key {
    pub(super) columns: Vec<String>,
    pub(super) is_unique: bool,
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
    pub(super) fn finds_null(&self) -> bool {
        matches!(self.condition, Expr::Binary(_, Operator::Is, _))
    }
}

impl Key {
    pub(super) fn is_rowid(&self) -> bool {
        self.columns == [ROWID]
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
        let rows = match (table, push.tables.table(&name)) {
            (SelectTable::Table(_, _, indexed), Some(table)) if table.btree().is_some() => {
                let statistics = &push.schema.analyze_stats;
                self.is_free &=
                    indexed.is_none() && statistics.table_stats(MAIN, table.get_name()).is_none();
                Rows::Table(keys(table, push.schema))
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
            filters: 0,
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
        for source in &mut self.sources {
            if source.bit & about & chooses == 0 {
                continue;
            }
            source.filters += i32::from(about == source.bit && !is_implied);
            // The engine may find it through the right side of a LEFT JOIN, which comes last here.
            let follows_left = !source.is_left && about & !chooses != 0;
            let table = push.tables.table(&source.name);
            source.has_other_access_paths |= follows_left
                || table.is_some_and(|table| {
                    let mut indexes = push.schema.get_indices(MAIN, table.get_name());
                    has_choices(condition, push)
                        || indexes.any(|index| usable(index, table) < index.columns.len())
                });
        }
        for (column, test, values) in comparisons(condition) {
            let Expr::Qualified(table, name) = column else {
                continue;
            };
            let mut needs = 0;
            for value in &values {
                needs |= self.about(value, push.schema)?;
            }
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
                source.terms.push(Term {
                    condition: condition.clone(),
                    column: column_name(push.tables.table(&source.name), name.as_str()),
                    test,
                    needs,
                    is_implied,
                    can_push_down: false,
                });
            }
        }
        Ok(())
    }

    /// Returns the sources that an expression refers to.
    fn about(&self, expr: &Expr, schema: &Schema) -> Result<Set> {
        let tables = ExprProperties::at([&mut expr.clone()], schema)?.tables;
        let sources = self.sources.iter();
        let named = sources.filter(|source| tables.contains(&source.name));
        Ok(named.fold(0, |all, source| all | source.bit))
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
        Expr::IsNull(column) => is_indexed(column),
        Expr::Like { lhs, rhs, .. } => is_indexed(lhs) && !rhs.to_string().starts_with("'%"),
        _ => comparisons(condition).iter().any(|(side, ..)| match side {
            Expr::Parenthesized(row) => row.iter().any(|column| is_indexed(column)),
            Expr::Collate(column, _) => is_indexed(column),
            _ => false,
        }),
    }
}

/// Returns the canonical name of a column.
fn column_name(table: Option<&Table>, name: &str) -> String {
    let is_key = table.is_some_and(|table| match table.get_column_by_name(name) {
        Some((_, column)) => column.is_rowid_alias(),
        None => is_rowid(name),
    });
    if is_key { ROWID } else { name }.to_ascii_lowercase()
}

/// Returns the number of leading columns of an index that can serve comparisons with the table's columns.
fn usable(index: &Index, table: &Table) -> usize {
    let plain = index.columns.iter().take_while(|indexed| {
        let column = table.get_column_by_name(&indexed.name);
        index.where_clause.is_none()
            && indexed.expr.is_none()
            && column.is_some_and(|(_, column)| column.collation() == indexed.collation)
    });
    plain.count()
}

fn keys(table: &Table, schema: &Schema) -> Vec<Key> {
    let indexes = schema.get_indices(MAIN, table.get_name()).map(|index| {
        let usable = usable(index, table);
        let columns = index.columns.iter().take(usable);
        Key {
            columns: columns
                .map(|column| column_name(Some(table), &column.name))
                .collect(),
            is_unique: index.unique && usable == index.columns.len(),
        }
    });
    let rowid = Key {
        columns: vec![ROWID.to_owned()],
        is_unique: true,
    };
    std::iter::once(rowid).chain(indexes).collect()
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
