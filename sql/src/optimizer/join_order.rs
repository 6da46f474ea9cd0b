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
//! The right sides of LEFT JOINs come last, in their written order. The choice is left to the engine where it has more
//! information: after ANALYZE, where no index joins two tables, where an OR or a partial index may avoid a table scan,
//! and where an index may provide the first rows of an ORDER BY. A client's CROSS JOIN or INDEXED BY is respected.
//!
//! Names must be [qualified](super::qualify_names).

mod cost;
mod sources;

use std::collections::HashSet;

use turso_parser::ast::{Expr, OneSelect, Operator, Select, SelectTable};

use super::push_down_predicates::PushDown;
use super::{subquery_to_lateral, top_n_sort};
use crate::ast::scope::Scope;
use crate::ast::visit::{self, Descend, Result, Visitor};
use crate::ast::{chains, properties};
use cost::{Plan, Step};
use sources::Join;

/// Orders the tables of joins.
pub(crate) struct JoinOrder<'s> {
    push: PushDown<'s>,
    /// The tables and subqueries that a join reaches at most once, because all earlier tables are found by unique keys.
    pub(crate) reached_once: HashSet<String>,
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
        let sorted = sorted_first(select);
        properties::members(select).try_for_each(|one| self.one(one, sorted.as_deref()))
    }
}

impl<'s> JoinOrder<'s> {
    pub(crate) fn new(push: PushDown<'s>) -> Self {
        Self {
            push,
            reached_once: HashSet::new(),
            in_expression: false,
            done: 0,
        }
    }

    fn one(&mut self, one: &mut OneSelect, sorted: Option<&str>) -> Result {
        if !matches!(one, OneSelect::Select { from: Some(from), .. } if !from.joins.is_empty()) {
            return Ok(());
        }
        let Some(mut join) = Join::of(one, &self.push)? else {
            return Ok(());
        };
        let mut plan = Plan::best(&join);
        // The engine does not reuse the results of a subquery that contains LATERAL across its runs.
        if self.in_expression && plan.is_long() {
            let terms = join.sources.iter_mut().flat_map(|source| &mut source.terms);
            terms.for_each(|term| term.can_push_down = false);
            plan = Plan::best(&join);
        }
        let mut several = plan.steps.iter().skip_while(|step| step.is_single);
        let leads = several.next().map(|step| step.source);
        let mut inner = join.sources.iter().filter(|source| !source.is_left);
        let loses_order = sorted.zip(leads).is_some_and(|(sorted, leads)| {
            leads.name != sorted && inner.any(|source| source.name == sorted)
        });
        let may_know_more = plan.lacks_index()
            || plan.is_long() && join.sources.iter().any(|one| one.has_other_access_paths);
        if !join.is_free || join.is_empty || loses_order || may_know_more {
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
        for (table, step) in tables.iter_mut().zip(&plan.steps) {
            let name = &step.source.name;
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
        let inner = plan.steps.iter().filter(|step| !step.source.is_left);
        self.done += usize::from(inner.count() > 1);
        *from = properties::joined(tables);
        *where_clause = chains::chain(conditions, Operator::And).map(Box::new);
        Ok(())
    }
}

/// Adds the implied conditions of a table, and keeps the engine from using IN lists that the step does not use: it
/// would iterate over the whole list for each row.
fn guide(step: &Step<'_>, conditions: &mut Vec<Expr>) {
    for term in &step.source.terms {
        if term.is_implied {
            conditions.push(term.condition.clone());
        }
        let is_list = matches!(term.condition, Expr::InList { .. } | Expr::InSelect { .. });
        if is_list
            && !step
                .by
                .iter()
                .any(|asked| asked.condition == term.condition)
        {
            for condition in conditions.iter_mut().filter(|one| **one == term.condition) {
                *condition = properties::not_indexed(term.condition.clone());
            }
        }
    }
}

/// Returns the table of the first ORDER BY term of a query with LIMIT.
fn sorted_first(select: &Select) -> Option<String> {
    let (OneSelect::Select { columns, .. }, Some(_)) = (&select.body.select, &select.limit) else {
        return None;
    };
    match top_n_sort::shown(&select.order_by.first()?.expr, columns)
        .map(properties::without_collation)?
    {
        Expr::Qualified(table, _) => Some(table.as_str().to_owned()),
        _ => None,
    }
}
