//! Join graph: the tables of a join with their keys, its subqueries, and the conditions by which the rows of each can
//! be found.

use std::collections::{HashMap, HashSet};

use ferrolite_sql_syntax::ast::patterns::is_one_of;
use ferrolite_sql_syntax::ast::properties::{self, ExprProperties};
use ferrolite_sql_syntax::ast::row_values::unwrapped;
use ferrolite_sql_syntax::ast::table_references::TableReferences;
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_syntax::ast::{chains, from_clause};
use turso_parser::ast::{
    Expr, FromClause, JoinConstraint, JoinOperator, OneSelect, Operator, Select, SelectTable,
};

use super::cost::{Estimate, Plan};
use super::keys::{self, Key};
use super::terms::{
    Choice, Filter, Term, has_choices, implied_equalities, is_null_test, selectivity,
};
use crate::access_paths::statistics;
use crate::conditions::comparisons::comparisons;
use crate::conditions::conjuncts;
use crate::push_down_predicates::PushDown;
use crate::value_ranges::Ranges;
use crate::{affinity, subquery_to_lateral};

/// The estimates for the common table expressions that are not inlined, by name.
pub(super) type Ctes = HashMap<String, Estimate>;

/// A longer OR is not analysed.
const MAX_SIDES: usize = 32;

/// A bit set of the sources of a join.
pub(super) type Set = u32;

pub(super) struct Join {
    pub(super) sources: Vec<Source>,
    /// Whether the client has left the order and the indexes open.
    pub(super) is_free: bool,
    /// Its conditions are contradictory.
    pub(super) is_empty: bool,
}

/// A table, subquery or table-valued function in FROM.
pub(super) struct Source {
    pub(super) name: String,
    pub(super) bit: Set,
    /// It is the right side of a LEFT JOIN.
    pub(super) is_left: bool,
    /// The sources that the arguments of a function refer to.
    pub(super) needs: Set,
    pub(super) rows: Rows,
    pub(super) terms: Vec<Term>,
    pub(super) choices: Vec<Choice>,
    pub(super) filters: Vec<Filter>,
    /// The column by which the query sorts or groups first, if it belongs to this source.
    pub(super) sorted_by: Option<String>,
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
    /// `json_each` or `json_tree`.
    Function,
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
            Rows::Subquery { .. } | Rows::Function => false,
        }
    }

    /// Whether a key begins with the column of a term.
    pub(super) fn has_key_for(&self, term: &Term) -> bool {
        matches!(&self.rows, Rows::Table { keys, .. } if keys.iter().any(|key| key.column(0) == term.column))
    }

    /// Whether many rows probably share each value of a column. It begins a composite key whose second column has a
    /// term, or a unique composite key and another one.
    pub(super) fn is_shared(&self, column: &str) -> bool {
        let Rows::Table { keys, .. } = &self.rows else {
            return false;
        };
        let alike = || keys.iter().filter(|it| it.column(0) == column);
        alike().any(|key| {
            key.columns.get(1).is_some_and(|second| {
                key.is_unique && alike().count() > 1
                    || self.terms.iter().any(|term| term.column == *second)
            })
        })
    }

    /// Returns the average number of rows per value of a column, if the statistics of any key tell.
    pub(super) fn rows_per_value(&self, column: &str) -> Option<f64> {
        let Rows::Table { keys, .. } = &self.rows else {
            return None;
        };
        let complete = keys.iter().filter(|it| it.predicate.is_none());
        let mut alike = complete.filter(|it| it.column(0) == column);
        alike.find_map(|it| it.rows_per_value.first().copied())
    }

    /// Removes the partial indexes that may lack some of the rows.
    fn retain_complete_keys(&mut self) {
        if let Rows::Table { keys, .. } = &mut self.rows {
            keys.retain(|key| key.is_complete(&self.filters, &self.terms));
        }
    }

    /// Returns the share of the rows that a term leaves, if the statistics tell.
    fn measured_selectivity(&self, term: &Term) -> Option<f64> {
        let Rows::Table { keys, count } = &self.rows else {
            return None;
        };
        let mut keys = keys.iter().filter(|key| key.predicate.is_none());
        let key = keys.find(|key| key.column(0) == term.column && !term.finds_null())?;
        let rows = f64::from(term.test.values()?) * key.rows_per_value.first()?;
        Some((rows / (*count)?).min(1.0))
    }
}

impl Join {
    /// Analyses the join of a query, if the size of each source can be estimated, and it has no RIGHT or FULL JOIN.
    pub(super) fn of(
        one: &mut OneSelect,
        push: &PushDown<'_>,
        ctes: &Ctes,
    ) -> Result<Option<Self>> {
        let Some((_, from, where_clause)) = from_clause::of_arm(one) else {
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
            if !join.add_source(table, operator, push, ctes)? {
                return Ok(None);
            }
        }
        join.add_conditions(from, where_clause.as_deref(), push)?;
        for ((table, _), source) in properties::tables(from).zip(&mut join.sources) {
            source.retain_complete_keys();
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
        ctes: &Ctes,
    ) -> Result<bool> {
        let Some(name) = properties::called(table).map(|name| name.as_str().to_owned()) else {
            return Ok(false);
        };
        let is_left = properties::is_left(operator);
        self.is_free &= !properties::is_cross(operator);
        let mut needs = 0;
        let rows = match (table, push.tables.table(&name)) {
            (SelectTable::Table(_, _, indexed), Some(table)) if table.btree().is_some() => {
                self.is_free &= indexed.is_none();
                Rows::Table {
                    keys: keys::of(table, push.schema),
                    count: statistics::row_count(table.get_name(), push.schema),
                }
            }
            (SelectTable::Table(cte, ..), None) => match ctes.get(cte.name.as_str()) {
                Some(&whole) => Rows::Subquery {
                    whole,
                    is_of_tables: false,
                },
                None => return Ok(false),
            },
            (SelectTable::TableCall(function, arguments, _), _)
                if is_json_function(function.name.as_str()) && !arguments.is_empty() =>
            {
                let look =
                    ExprProperties::at(arguments.iter_mut().map(|it| &mut **it), push.schema)?;
                needs = self.named(&look.tables);
                let mut left = self.sources.iter().filter(|source| source.is_left);
                let follows_left = !is_left && left.any(|source| source.bit & needs != 0);
                // Any other table may be further right.
                let is_known = needs.count_ones() as usize == look.tables.len();
                if follows_left || !is_known || look.volatile || look.queries {
                    return Ok(false);
                }
                Rows::Function
            }
            (
                SelectTable::Select {
                    select, lateral, ..
                },
                _,
            ) => {
                self.is_free &= is_left || !*lateral;
                Rows::Subquery {
                    whole: estimate(select, push, ctes)?,
                    is_of_tables: subquery_to_lateral::is_of_tables(select, push.schema)?,
                }
            }
            _ => return Ok(false),
        };
        self.sources.push(Source {
            name,
            bit: 1 << self.sources.len(),
            is_left,
            needs,
            rows,
            terms: Vec::new(),
            choices: Vec::new(),
            filters: Vec::new(),
            sorted_by: None,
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
        let ranges = Ranges::of(&known, push.tables, push.schema)?;
        let bounds = ranges.bounds().filter(|(it, _)| self.continues_key(it));
        let bounds: Vec<_> = bounds.map(|(_, condition)| condition).collect();
        for condition in ranges.values().chain(bounds) {
            if !known.contains(condition) {
                self.add_condition(condition, inner, true, push)?;
            }
        }
        let tables = self.sources.iter().filter(|source| source.is_table());
        let tables = tables.fold(0, |all, source| all | source.bit);
        for condition in implied_equalities(&known, push.tables) {
            let terms = self.terms(&condition, inner & tables, true, push)?;
            for source in &mut self.sources {
                source.terms.extend(of_source(&terms, source.bit));
            }
        }
        for (before, join) in from.joins.iter().enumerate() {
            if let (Some(JoinConstraint::On(on)), true) =
                (&join.constraint, properties::is_left(join.operator))
            {
                let bit: Set = 2 << before;
                // A reference to a table further right is an error, and reordering must not hide it.
                self.is_free &= self.about(on, push)? >> 1 < bit;
                for condition in conjuncts(on) {
                    self.add_condition(condition, bit, false, push)?;
                }
            }
        }
        Ok(())
    }

    /// Whether a column is the second one of a unique key.
    fn continues_key(&self, column: &Expr) -> bool {
        let Expr::Qualified(table, name) = column else {
            return false;
        };
        let is_second =
            |key: &Key| key.is_unique && key.column(1).eq_ignore_ascii_case(name.as_str());
        self.sources.iter().any(|source| {
            matches!(&source.rows, Rows::Table { keys, .. }
                if source.name == table.as_str() && keys.iter().any(is_second))
        })
    }

    /// Records a condition for the sources whose rows it filters, which are those in `chooses`.
    fn add_condition(
        &mut self,
        condition: &Expr,
        chooses: Set,
        is_implied: bool,
        push: &PushDown<'_>,
    ) -> Result {
        let about = self.about(condition, push)?;
        let is_left = |source: &Source| source.is_left && source.bit & about & !chooses != 0;
        // The engine may turn the LEFT JOIN into an inner join and start with its right side, which comes last here.
        let restricts_left =
            chooses & 1 != 0 && self.sources.iter().any(is_left) && !is_null_test(condition);
        let terms = self.terms(condition, chooses, is_implied, push)?;
        let sides = self.terms_of_sides(condition, chooses, push)?;
        for source in &mut self.sources {
            source.has_other_access_paths |= restricts_left;
            if source.bit & about & chooses == 0 {
                continue;
            }
            let terms = of_source(&terms, source.bit);
            if about == source.bit {
                let measured = terms.last().and_then(|it| source.measured_selectivity(it));
                source.filters.push(Filter {
                    condition: condition.clone(),
                    column: terms.last().map(|term| term.column.clone()),
                    selectivity: measured.unwrap_or_else(|| selectivity(condition)),
                });
            }
            source.terms.extend(terms);
            let sides: Vec<_> = sides.iter().map(|it| of_source(it, source.bit)).collect();
            if !sides.is_empty() && !sides.iter().any(Vec::is_empty) {
                let condition = condition.clone();
                source.choices.push(Choice { condition, sides });
            } else if about == source.bit || sides.is_empty() {
                source.has_other_access_paths |= source.is_table() && has_choices(condition, push);
            }
        }
        Ok(())
    }

    /// Returns the terms of each side of an OR, or nothing for another condition.
    fn terms_of_sides(
        &mut self,
        condition: &Expr,
        chooses: Set,
        push: &PushDown<'_>,
    ) -> Result<Vec<Vec<(Set, Term)>>> {
        if !matches!(condition, Expr::Binary(_, Operator::Or, _)) {
            return Ok(Vec::new());
        }
        let sides = chains::terms(condition.clone(), Operator::Or);
        if sides.len() > MAX_SIDES {
            return Ok(Vec::new());
        }
        let terms_of_side = |side: &Expr| {
            let mut terms = Vec::new();
            for part in conjuncts(side) {
                terms.extend(self.terms(part, chooses, false, push)?);
            }
            Ok(terms)
        };
        sides.iter().map(terms_of_side).collect()
    }

    /// Returns the comparisons in a condition as terms of the sources in `chooses`, each with its source.
    fn terms(
        &mut self,
        condition: &Expr,
        chooses: Set,
        is_implied: bool,
        push: &PushDown<'_>,
    ) -> Result<Vec<(Set, Term)>> {
        let mut terms = Vec::new();
        for comparison in comparisons(condition) {
            let (written, test) = (comparison.operand, comparison.test);
            let mut values = match condition {
                Expr::InSelect { rhs, .. } => vec![Expr::Exists(rhs.clone())],
                _ => comparison.values.iter().map(|it| (**it).clone()).collect(),
            };
            let operand = unwrapped(properties::without_collation(written));
            let bit = self.about(operand, push)?;
            let look = ExprProperties::at(&mut values, push.schema)?;
            let needs = self.named(&look.tables);
            let mut sources = self.sources.iter_mut();
            let Some(source) = sources.find(|it| it.bit == bit && bit & chooses & !needs != 0)
            else {
                continue;
            };
            let table = push.tables.table(&source.name);
            let collation = std::iter::once(written)
                .chain(&values)
                .find_map(|it| match it {
                    Expr::Collate(_, name) => Some(name.as_str()),
                    _ => None,
                });
            let Some(column) = keys::operand_name(table, operand, collation, push.schema) else {
                continue;
            };
            let kind = push.tables.kind(operand);
            let is_found = |value: &Expr| affinity::is_found_by(kind, push.tables.kind(value));
            if !values.iter().all(is_found) {
                source.has_other_access_paths |= push.tables.is_indexed(operand, push.schema);
                continue;
            }
            // INDEXED BY keeps the engine from searching for the values of a list.
            let is_list = matches!(condition, Expr::InList { .. } | Expr::InSelect { .. });
            let is_column = matches!(operand, Expr::Qualified(..));
            let is_plain = |value: &Expr| {
                push.tables.is_like_parameter(value)
                    || is_column && push.tables.is_binary(value) && push.tables.is_binary(operand)
            };
            let term = Term {
                condition: condition.clone(),
                column,
                test,
                needs,
                is_constant: look.tables.is_empty(),
                is_implied,
                is_searchable: !(is_list || look.collates || look.volatile || look.queries)
                    && operand == written
                    && values.iter().all(is_plain),
                can_push_down: false,
            };
            terms.push((bit, term));
        }
        Ok(terms)
    }

    /// Returns the sources that an expression refers to.
    fn about(&self, expr: &Expr, push: &PushDown<'_>) -> Result<Set> {
        if let Expr::Qualified(table, _) = expr {
            let mut sources = self.sources.iter();
            let source = sources.find(|source| source.name == table.as_str());
            return Ok(source.map_or(0, |source| source.bit));
        }
        Ok(self.named(&ExprProperties::at([&mut expr.clone()], push.schema)?.tables))
    }

    fn named(&self, names: &HashSet<String>) -> Set {
        let sources = self.sources.iter();
        let named = sources.filter(|source| names.contains(&source.name));
        named.fold(0, |all, source| all | source.bit)
    }
}

/// Returns the terms of one source.
fn of_source(terms: &[(Set, Term)], bit: Set) -> Vec<Term> {
    let own = terms.iter().filter(|(source, _)| *source == bit);
    own.map(|(_, term)| term.clone()).collect()
}

fn is_json_function(function: &str) -> bool {
    is_one_of(function, &["json_each", "json_tree"])
}

/// Adds the estimates for the common table expressions of a query, except recursive ones.
pub(super) fn estimate_ctes(query: &mut Select, push: &PushDown<'_>, ctes: &mut Ctes) -> Result {
    for cte in query.with.iter_mut().flat_map(|with| &mut with.ctes) {
        if TableReferences::within(&mut cte.select, push.schema)?.of(&cte.tbl_name) == 0 {
            let whole = estimate(&mut cte.select, push, ctes)?;
            ctes.insert(cte.tbl_name.as_str().to_owned(), whole);
        }
    }
    Ok(())
}

/// Estimates one run of a subquery.
pub(super) fn estimate(query: &mut Select, push: &PushDown<'_>, ctes: &Ctes) -> Result<Estimate> {
    let mut all = Estimate::default();
    for one in properties::members(query) {
        let mut part = match Join::of(one, push, ctes)? {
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
