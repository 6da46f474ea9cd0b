//! Join ordering: a join starts with the table for which an index leaves the fewest rows, and continues along indexes.
//!
//! ```sql
//! SELECT b.name FROM (SELECT kind, count(*) FROM t GROUP BY kind) AS v JOIN b ON b.id = v.kind WHERE v.kind = 7
//! SELECT b.name FROM b CROSS JOIN (SELECT kind, count(*) FROM t WHERE kind = 7 GROUP BY kind) AS v
//!     WHERE b.id = v.kind AND v.kind = 7 AND b.id = 7
//! ```
//!
//! Schemas and views are written for the order that SQLite chooses. The engine may read a whole table into a hash table
//! where a key would find the rows, and it does not derive [implied conditions](super::value_ranges). The order is
//! therefore [chosen](cost) here, and CROSS JOIN makes the engine keep it. A subquery
//! [becomes LATERAL](super::subquery_to_lateral) where that costs less than materializing it.
//!
//! In that order, the engine may still scan a covering index instead of searching a range, or search the less selective
//! of two indexes. INDEXED BY then names the index, or NOT INDEXED leaves only the rowid.
//!
//! The right sides of LEFT JOINs come last, in their written order. The choice is left to the engine where it has more
//! means: where no index joins two tables of unknown size and a hash join may, where a condition that is not analysed
//! here may avoid a table scan, and where an index may provide the first rows of an ORDER BY. A CROSS JOIN or INDEXED BY
//! is respected.
//!
//! Names must be [qualified](super::qualify_names).

pub(crate) mod correlated_joins;
mod cost;
pub(crate) mod factor_disjunctions;
mod keys;
pub(crate) mod nested_joins;
pub(crate) mod right_join_to_left;
mod sources;
mod terms;
pub(crate) mod update_from;

use std::collections::HashSet;

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::context::temporary;
use ferrolite_sql_syntax::ast::aggregates::contents;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Result, Visitor};
use ferrolite_sql_syntax::ast::{chains, clauses, from_clause, properties};
use limbo_core::schema::Schema;
use turso_parser::ast::{
    As, Expr, FromClause, Indexed, Name, OneSelect, Operator, QualifiedName, Select, SelectTable,
    SortedColumn,
};

use super::access_paths::first_sorted;
use super::flatten_subqueries::make_inner;
use super::push_down_predicates::PushDown;
use super::subquery_to_lateral;
use crate::conditions::conjuncts;
use cost::{Plan, Step};
use keys::Key;
use sources::{Ctes, Join};

/// Whether a query has a join that is worth optimizing even without a subquery.
pub(crate) fn may_apply(select: &Select, outer: &Scope<'_>) -> bool {
    clauses::arms(select).any(|one| {
        clauses::from(one).is_some_and(|from| {
            let mut joins = from.joins.iter();
            joins.any(|join| !properties::is_cross(join.operator))
                && !properties::has_right(from)
                && !is_pair_by_key(from, clauses::condition(one), outer)
                && !temporary::hides_tables(outer.schema)
        })
    })
}

/// Whether a join has two tables, and a unique key finds the row of one. The engine plans that well.
fn is_pair_by_key(from: &FromClause, condition: Option<&Expr>, outer: &Scope<'_>) -> bool {
    let (Some(condition), [second]) = (condition, from.joins.as_slice()) else {
        return false;
    };
    if matches!(*second.table, SelectTable::Sub(..)) {
        return false;
    }
    let scope = Scope::for_from(Some(from), outer);
    let is_key = |expr: &Expr| {
        scope.column(expr).is_some_and(|found| {
            let table = found.source.table().map_or("", |table| table.get_name());
            let mut indexes = scope.schema.get_indices(MAIN, table);
            found.is_rowid()
                || indexes.any(|index| match &*index.columns {
                    [only] => index.unique && only.name.eq_ignore_ascii_case(found.name()),
                    _ => false,
                })
        })
    };
    let is_value = |expr: &Expr| matches!(expr, Expr::Literal(_) | Expr::Variable(_));
    let parts = conjuncts(condition);
    let mut equalities = parts.into_iter().filter_map(properties::sides);
    equalities.any(|(a, b)| is_value(b) && is_key(a) || is_value(a) && is_key(b))
}

/// Orders the tables of joins.
pub(crate) struct JoinOrder<'s> {
    push: PushDown<'s>,
    /// The tables and subqueries that a join reaches at most once, because all earlier tables are found by unique keys.
    pub(crate) reached_once: HashSet<String>,
    ctes: Ctes,
    /// The traversal is inside a subquery of an expression.
    in_expression: bool,
    /// The number of changes.
    pub(crate) done: usize,
}

impl Visitor for JoinOrder<'_> {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        let (Expr::Exists(query) | Expr::Subquery(query)) = expr else {
            return Ok(Descend::Yes);
        };
        let around = std::mem::replace(&mut self.in_expression, true);
        visit::select(query, scope, self)?;
        self.in_expression = around;
        Ok(Descend::No)
    }

    /// Top-down: the conditions that are pushed into a subquery determine its first table.
    fn select(&mut self, select: &mut Select, _: &Scope<'_>) -> Result {
        sources::estimate_ctes(select, &self.push, &mut self.ctes)?;
        let is_limited = select.limit.is_some();
        contents::arms(select).try_for_each(|(one, order_by)| self.one(one, order_by, is_limited))
    }
}

impl<'s> JoinOrder<'s> {
    pub(crate) fn new(push: PushDown<'s>) -> Self {
        Self {
            push,
            reached_once: HashSet::new(),
            ctes: Ctes::new(),
            in_expression: false,
            done: 0,
        }
    }

    fn one(&mut self, one: &mut OneSelect, order_by: &[SortedColumn], is_limited: bool) -> Result {
        match from_clause::of_arm(one) {
            Some((_, from, where_clause))
                if !from.joins.is_empty() && !properties::has_right(from) =>
            {
                make_inner(from, where_clause.as_deref());
            }
            _ => return Ok(()),
        }
        let Some(mut join) = Join::of(one, &self.push, &self.ctes)? else {
            return Ok(());
        };
        if let Some(Expr::Qualified(table, column)) = first_sorted(one, order_by) {
            let (table, column) = (table.as_str(), column.as_str());
            for source in join.sources.iter_mut().filter(|it| it.name == table) {
                source.sorted_by = Some(keys::column_name(self.push.tables.table(table), column));
            }
        }
        let mut plan = Plan::best(&join);
        // The engine does not reuse the results of a subquery that contains LATERAL across its runs.
        if self.in_expression && plan.is_long() {
            let terms = join.sources.iter_mut().flat_map(|source| &mut source.terms);
            terms.for_each(|term| term.can_push_down = false);
            plan = Plan::best(&join);
        }
        if !join.is_free
            || join.is_empty
            || is_limited && plan.delays_first_rows()
            || plan.lacks_index()
            || plan.may_miss_access_path()
        {
            return Ok(());
        }
        self.follow(&plan, one)
    }

    /// Rewrites a query to follow a plan.
    fn follow(&mut self, plan: &Plan<'_>, one: &mut OneSelect) -> Result {
        let OneSelect::Select {
            from, where_clause, ..
        } = one
        else {
            return Ok(());
        };
        let Some(written) = from.take() else {
            return Ok(());
        };
        let mut conditions = properties::known(&written, where_clause.as_deref());
        let mut tables = properties::flatten_joins(written);
        for table in &mut tables {
            if !properties::is_left(table.operator) {
                (table.operator, table.constraint) = (properties::CROSS, None);
            }
        }
        tables.sort_by_cached_key(|table| {
            let called = properties::called(&table.table);
            let mut steps = plan.steps.iter();
            steps.position(|step| called.is_some_and(|name| name.as_str() == step.source.name))
        });
        let mut is_once = true;
        for (table, (step, key)) in tables.iter_mut().zip(plan.hints()) {
            let name = &step.source.name;
            if let SelectTable::Table(_, _, indexed) = &mut *table.table {
                *indexed = indexed_by(key, self.push.schema);
                self.done += usize::from(indexed.is_some());
            }
            if is_once {
                self.reached_once.insert(name.clone());
            }
            is_once &= step.is_single;
            match (&mut *table.table, step.by.first()) {
                (
                    SelectTable::Select {
                        select, lateral, ..
                    },
                    Some(term),
                ) => {
                    *lateral |= subquery_to_lateral::correlate_by(
                        &mut self.push,
                        select,
                        name,
                        &term.condition,
                    )?;
                    self.done += 1;
                }
                (SelectTable::Table(..), Some(_)) if !step.source.is_left => {
                    guide(step, &mut conditions)
                }
                _ => {}
            }
        }
        for (nth, step) in plan.steps.iter().enumerate() {
            for term in plan.later_terms(nth) {
                for condition in conditions.iter_mut().filter(|it| **it == term.condition) {
                    self.hide_column(condition, &step.source.name);
                }
            }
        }
        let inner = plan.steps.iter().filter(|step| !step.source.is_left);
        self.done += usize::from(inner.count() > 1);
        *from = properties::joined(tables);
        *where_clause = chains::chain(conditions, Operator::And).map(Box::new);
        Ok(())
    }

    /// Keeps an equality out of the automatic index of `table`. It remains a search key for its other table.
    fn hide_column(&self, condition: &mut Expr, table: &str) {
        if let Expr::Binary(left, _, right) = condition
            && self.push.tables.compare_equally(left, right)
            && let Some(column) = [left, right]
                .into_iter()
                .find(|it| matches!(&***it, Expr::Qualified(own, _) if own.as_str() == table))
        {
            **column = properties::not_indexed(std::mem::take(column));
        }
    }
}

/// Returns the clause that makes the engine search a key.
fn indexed_by(key: Option<&Key>, schema: &Schema) -> Option<Indexed> {
    Some(
        match &key.filter(|_| !temporary::hides_tables(schema))?.index {
            Some(index) => Indexed::IndexedBy(Name::exact(index.clone())),
            None => Indexed::NotIndexed,
        },
    )
}

/// Returns the table that a statement changes as a table in FROM.
pub(crate) fn as_source(target: &QualifiedName, indexed: Option<Indexed>) -> SelectTable {
    let name = QualifiedName {
        alias: None,
        ..target.clone()
    };
    SelectTable::Table(name, target.alias.clone().map(As::As), indexed)
}

/// Adds the implied conditions of a table, and keeps the engine from using IN lists that the step does not use: it
/// would iterate over the whole list for each row. The same goes for constants where no hint names the index.
fn guide(step: &Step<'_>, conditions: &mut Vec<Expr>) {
    for term in &step.source.terms {
        let is_used = step.by.iter().any(|it| it.condition == term.condition);
        if term.is_implied && (is_used || term.needs == 0) {
            conditions.push(term.condition.clone());
        }
        let is_list = matches!(term.condition, Expr::InList { .. } | Expr::InSelect { .. });
        let is_rival = term.is_constant && step.may_ignore_join() && step.source.has_key_for(term);
        if (is_list || is_rival) && !is_used {
            for condition in conditions.iter_mut().filter(|one| **one == term.condition) {
                *condition = properties::not_indexed(term.condition.clone());
            }
        }
    }
}
