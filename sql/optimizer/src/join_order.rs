//! Join ordering for a query with subqueries in FROM, which the next rules materialize or correlate.
//!
//! ```sql
//! SELECT b.name FROM (SELECT kind, count(*) FROM t GROUP BY kind) AS v JOIN b ON b.id = v.kind WHERE v.kind = 7
//! SELECT b.name FROM b CROSS JOIN (SELECT kind, count(*) FROM t WHERE kind = 7 GROUP BY kind) AS v
//!     WHERE v.kind = 7 AND b.id = v.kind AND b.id = 7
//! ```
//!
//! The order is that of the [cheapest plan](crate::access_paths), whose indexes are named later. A subquery
//! [becomes LATERAL](super::subquery_to_lateral) where that costs less than materializing it. Names must be
//! [qualified](super::qualify_names).

pub(crate) mod correlated_joins;
pub(crate) mod factor_disjunctions;
pub(crate) mod nested_joins;
pub(crate) mod right_join_to_left;
pub(crate) mod update_from;

use std::collections::HashSet;

use ferrolite_sql_syntax::ast::aggregates::contents;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Result, Visitor};
use ferrolite_sql_syntax::ast::{clauses, from_clause, properties};
use turso_parser::ast::{
    As, Expr, Indexed, OneSelect, QualifiedName, Select, SelectTable, SortedColumn, Stmt,
};

use super::push_down_predicates::PushDown;
use super::subquery_to_lateral;
use crate::access_paths::cost::Estimate;
use crate::access_paths::impose::Edits;
use crate::access_paths::paths::{Paths, Way};
use crate::access_paths::plan::Plan;
use crate::access_paths::query::{Clauses, Demand, Kind, Query};
use crate::access_paths::subqueries::Ctes;

/// A plan that costs this much reads a large part of a table.
const LONG: f64 = Estimate::UNKNOWN.cost / 64.0;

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

/// A subquery by its position, and a condition that indexes inside it can serve.
type Correlation = (usize, Expr);

impl Visitor for JoinOrder<'_> {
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
    fn select(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        let around = Scope::for_query(select, outer);
        self.ctes.add(select.with.as_ref(), &around);
        let (address, demand) = (&raw const *select, Demand::of(select));
        contents::arms(select)
            .try_for_each(|(one, order_by)| self.one(one, order_by, demand, address, &around))
    }
}

impl<'s> JoinOrder<'s> {
    pub(crate) fn run(push: PushDown<'s>, stmt: &mut Stmt, scope: &Scope<'_>) -> Result<Self> {
        let mut rule = Self {
            push,
            reached_once: HashSet::new(),
            ctes: Ctes::default(),
            in_expression: false,
            done: 0,
        };
        let with = properties::with_of(stmt).and_then(|it| it.as_ref());
        rule.ctes.add(with, &Scope::for_with(with, scope));
        visit::statement(stmt, scope, &mut rule)?;
        Ok(rule)
    }

    fn one(
        &mut self,
        one: &mut OneSelect,
        order_by: &[SortedColumn],
        demand: Demand,
        select: *const Select,
        outer: &Scope<'_>,
    ) -> Result {
        let is_derived = |table: &SelectTable| match table {
            SelectTable::Table(name, ..) => outer.cte(name).is_some(),
            _ => matches!(table, SelectTable::Select { .. }),
        };
        if !clauses::from(one).is_some_and(|from| {
            !from.joins.is_empty() && clauses::tables(from).any(|it| is_derived(it.0))
        }) {
            return Ok(());
        }
        let (correlations, of_tables) = self.correlations(one)?;
        let scope = Scope::for_from(clauses::from(one), outer);
        let query = Clauses::of(one, order_by, demand).and_then(|it| Query::of(it, &scope));
        let Some((edits, correlated)) = query.and_then(|mut query| {
            self.ctes
                .estimate_sources(&mut query, Some(select), outer)?;
            self.plan(query, &correlations, &of_tables)
        }) else {
            return Ok(());
        };
        let Some((columns, from, condition)) = from_clause::of_arm(one) else {
            return Ok(());
        };
        for (at, condition) in correlated {
            if let Some((
                SelectTable::Select {
                    select,
                    lateral,
                    alias: Some(alias),
                },
                _,
            )) = properties::tables(from).nth(at)
            {
                *lateral |= subquery_to_lateral::correlate_by(
                    &mut self.push,
                    select,
                    alias.name().as_str(),
                    &condition,
                )?;
            }
        }
        edits.apply_to_query(columns, from, condition)?;
        self.done += 1;
        Ok(())
    }

    /// Returns the ways to correlate the subqueries of an arm, and the positions of those that materialize nothing.
    fn correlations(&self, one: &mut OneSelect) -> Result<(Vec<Correlation>, Vec<usize>)> {
        let (mut correlations, mut of_tables) = (Vec::new(), Vec::new());
        let Some((_, from, condition)) = from_clause::of_arm(one) else {
            return Ok((correlations, of_tables));
        };
        let parts = properties::all_parts(from, condition.as_deref()).unwrap_or_default();
        let equalities: Vec<Expr> = parts
            .into_iter()
            .filter(|it| properties::sides(it).is_some())
            .cloned()
            .collect();
        for (at, (table, _)) in properties::tables(from).enumerate() {
            let SelectTable::Select {
                select,
                lateral: false,
                alias: Some(alias),
            } = table
            else {
                continue;
            };
            of_tables
                .extend(subquery_to_lateral::is_of_tables(select, self.push.schema)?.then_some(at));
            for equality in &equalities {
                if subquery_to_lateral::may_correlate(
                    &self.push,
                    select,
                    alias.name().as_str(),
                    equality,
                )? {
                    correlations.push((at, equality.clone()));
                }
            }
        }
        Ok((correlations, of_tables))
    }

    /// Returns the edits for the best order, and the correlations that it uses.
    fn plan(
        &mut self,
        mut query: Query<'_>,
        correlations: &[Correlation],
        of_tables: &[usize],
    ) -> Option<(Edits, Vec<Correlation>)> {
        if query
            .conjuncts
            .iter()
            .any(|it| *it.expr == properties::nothing())
        {
            return None;
        }
        for (at, table) in query.tables.iter_mut().enumerate() {
            table.is_of_tables = of_tables.contains(&at);
            for term in table.terms.iter_mut().filter(|it| it.needs != 0) {
                term.can_push_down = correlations
                    .iter()
                    .any(|it| it.0 == at && it.1 == *term.condition);
            }
        }
        let paths = Paths::of(&query);
        let plan = Plan::best(&paths)?;
        let lateral = plan
            .steps
            .iter()
            .filter(|it| matches!(it.path.way, Way::Lateral));
        let used: Vec<_> = lateral
            .filter_map(|it| Some((it.at, it.path.by.first()?.condition.clone())))
            .collect();
        // The engine does not reuse the results of a subquery that contains LATERAL across its runs.
        if self.in_expression && !used.is_empty() && plan.whole().cost >= LONG {
            drop((plan, paths));
            return self.plan(query, &[], &[]);
        }
        let edits = Edits::of_order(&query, &plan)?;
        for step in &plan.steps {
            self.reached_once
                .insert(query.sources().get(step.at)?.name.clone());
            if !step.path.is_single || step.table.kind != Kind::Table {
                break;
            }
        }
        Some((edits, used))
    }
}

/// Returns the table that a statement changes as a table in FROM.
pub(crate) fn as_source(target: &QualifiedName, indexed: Option<Indexed>) -> SelectTable {
    let name = QualifiedName {
        alias: None,
        ..target.clone()
    };
    SelectTable::Table(name, target.alias.clone().map(As::As), indexed)
}
