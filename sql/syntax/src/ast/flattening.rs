//! Which subqueries in FROM SQLite merges into the query around them.
//!
//! A few results depend on that decision, so they must not follow the optimizer, which makes its
//! own. SQLite works from the outside in: a subquery is judged against all the queries that have been merged above it.

use turso_parser::ast::{
    CompoundOperator, Distinctness, Expr, OneSelect, ResultColumn, Select, SelectTable,
    SortedColumn,
};

use super::aggregates::contents::{self, Shape};
use super::patterns::is_one_of;
use super::scope::{EMPTY_SCHEMA, Output, Scope, aliased_in};
use super::visit::{self, Descend, Result, Visitor};
use super::{from_clause, properties};

/// What SQLite does with a table in FROM.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Treatment {
    /// It is not a subquery.
    Table,
    Flattened,
    /// It is flattened unless an outer join prevents that.
    OuterJoined,
    /// It remains a subquery.
    Kept,
}

/// The clauses of one arm of a query, together with those of the queries into which it is merged.
#[derive(Debug, Default, Clone, Copy)]
struct Clauses {
    is_join: bool,
    is_outer_joined: bool,
    is_aggregate: bool,
    is_distinct: bool,
    is_filtered: bool,
    is_sorted: bool,
    /// A term of ORDER BY is not a result column.
    sorts_by_other: bool,
    is_limited: bool,
    is_compound: bool,
    has_window: bool,
    /// An aggregate may depend on the order of the rows.
    needs_order: bool,
    /// The result has a function or a subquery.
    is_complex: bool,
}

/// The treatment of each entry in the FROM clause of one arm of a query.
pub type Arm = Vec<Treatment>;

/// Follows a traversal. The visitor passes it each expression and each query, and must not move a query in between.
#[derive(Default)]
pub struct Flattening {
    /// The addresses of queries that are yet to be visited, with the clauses that they inherit.
    pending: Vec<(usize, Clauses)>,
}

impl Flattening {
    /// Notes the LIMIT that a scalar subquery and EXISTS imply.
    pub fn expr(&mut self, expr: &Expr) {
        if let Expr::Subquery(query) | Expr::Exists(query) = expr {
            let limited = Clauses {
                is_limited: true,
                ..Clauses::default()
            };
            self.pending.push((address(query), limited));
        }
    }

    /// Decides on the tables of each arm of a query. `scope` has the query's common table expressions.
    pub fn select(&mut self, query: &mut Select, scope: &Scope<'_>) -> Result<Vec<Arm>> {
        let own = address(query);
        let found = self.pending.iter().rposition(|(it, _)| *it == own);
        let mut inherited = found.map_or_else(Clauses::default, |at| self.pending.remove(at).1);
        inherited.is_limited |= query.limit.is_some();
        inherited.is_sorted |= !query.order_by.is_empty();
        inherited.is_compound |= !query.body.compounds.is_empty();
        let arms = contents::arms(query).map(|(arm, order_by)| {
            let clauses = inherited.with(arm, order_by)?;
            self.tables(arm, clauses, scope)
        });
        arms.collect()
    }

    /// Like [`select`](Self::select), for the clauses of an UPDATE with FROM, which joins its target.
    pub fn update(&mut self, arm: &mut OneSelect, scope: &Scope<'_>) -> Result<Arm> {
        let clauses = Clauses {
            is_join: true,
            is_complex: false,
            ..Clauses::default().with(arm, &mut [])?
        };
        self.tables(arm, clauses, scope)
    }

    fn tables(&mut self, arm: &mut OneSelect, clauses: Clauses, scope: &Scope<'_>) -> Result<Arm> {
        let Some((_, from, _)) = from_clause::of_arm(arm) else {
            return Ok(Vec::new());
        };
        let mut joins = from.joins.iter().map(|it| it.operator);
        let last_right = joins.clone().rposition(properties::is_right);
        let is_first_outermost = joins
            .next()
            .is_none_or(|it| properties::is_left(it) || properties::is_cross(it));
        let mut treatments = Vec::new();
        for (at, (table, operator)) in properties::tables(from).enumerate() {
            let SelectTable::Select { select, .. } = table else {
                treatments.push(Treatment::Table);
                continue;
            };
            let mut clauses = clauses;
            clauses.is_outer_joined |=
                properties::is_left(operator) || last_right.is_some_and(|it| at <= it + 1);
            if !clauses.flattens(select, at == 0 && is_first_outermost, scope)? {
                treatments.push(Treatment::Kept);
                continue;
            }
            self.pending.push((address(select), clauses));
            treatments.push(match clauses.is_outer_joined {
                true => Treatment::OuterJoined,
                false => Treatment::Flattened,
            });
        }
        Ok(treatments)
    }
}

fn address(query: &Select) -> usize {
    std::ptr::from_ref(query).addr()
}

/// Whether SQLite flattens a subquery if the query around it does nothing else.
pub fn is_possible(query: &mut Select, scope: &Scope<'_>) -> Result<bool> {
    Clauses::default().flattens(query, true, scope)
}

impl Clauses {
    /// Adds the clauses of an arm.
    fn with(mut self, arm: &mut OneSelect, order_by: &mut [SortedColumn]) -> Result<Self> {
        let shape = Shape::of(arm, order_by)?;
        self.is_aggregate |= shape.is_aggregate();
        self.has_window |= shape.all.window;
        if let OneSelect::Select {
            distinctness,
            columns,
            from,
            where_clause,
            ..
        } = arm
        {
            self.is_distinct |= matches!(distinctness, Some(Distinctness::Distinct));
            self.is_join |= from.as_ref().is_some_and(|it| !it.joins.is_empty());
            self.is_filtered |= where_clause.is_some();
            self.sorts_by_other |= !order_by.iter().all(|it| is_result(&it.expr, columns));
            for expr in properties::shown(columns) {
                visit::expr(expr, &Scope::of(&EMPTY_SCHEMA), &mut self)?;
            }
        }
        Ok(self)
    }

    /// `is_outermost` tells whether the subquery is certain to be the outermost loop.
    fn flattens(self, query: &mut Select, is_outermost: bool, scope: &Scope<'_>) -> Result<bool> {
        for (arm, order_by) in contents::arms(query) {
            let own = Self::default().with(arm, order_by)?;
            if !matches!(arm, OneSelect::Select { from: Some(_), .. })
                || own.is_aggregate
                || own.is_distinct
                || own.has_window
            {
                return Ok(false);
            }
        }
        let drops_order =
            (self.is_sorted || self.is_join) && query.limit.is_none() && !self.needs_order;
        let is_sorted = !query.order_by.is_empty() && !drops_order;
        let keeps_order =
            is_sorted && (self.is_sorted || self.is_aggregate || self.is_complex && is_outermost);
        let keeps_limit = query.limit.as_ref().is_some_and(|limit| {
            limit.offset.is_some()
                || self.is_limited
                || self.is_compound
                || self.is_join
                || self.is_aggregate
                || self.is_filtered
                || self.is_distinct
        });
        let mut operators = query.body.compounds.iter().map(|it| it.operator);
        let keeps_arms = !query.body.compounds.is_empty()
            && (operators.any(|it| it != CompoundOperator::UnionAll)
                || is_sorted
                || self.is_aggregate
                || self.is_distinct
                || self.sorts_by_other
                || !has_equal_affinities(query, scope));
        Ok(!(self.has_window || keeps_order || keeps_limit || keeps_arms))
    }
}

/// Finds the functions and subqueries of a result column.
impl Visitor for Clauses {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        if let Some((name, ..)) = contents::call(expr) {
            self.is_complex = true;
            self.needs_order |=
                contents::is_aggregate(expr) && !is_one_of(name, &["count", "max", "min"]);
        }
        if contents::is_subquery(expr) {
            self.is_complex = true;
            return Ok(Descend::No);
        }
        Ok(Descend::Yes)
    }
}

fn is_result(term: &Expr, columns: &[ResultColumn]) -> bool {
    let term = properties::without_collation(term);
    contents::position(term).is_some()
        || matches!(term, Expr::Id(name) if aliased_in(columns, name.as_str()).is_some())
        || columns.iter().any(|column| match column {
            ResultColumn::Expr(expr, _) => **expr == *term,
            ResultColumn::Star | ResultColumn::TableStar(_) => super::patterns::is_column(term),
        })
}

fn has_equal_affinities(query: &Select, scope: &Scope<'_>) -> bool {
    let affinity = |output: &Output| Some(output.value?.affinity);
    let arms = scope.arms(query);
    let mut pairs = arms.iter().zip(arms.iter().skip(1));
    pairs.all(|(one, other)| one.iter().map(affinity).eq(other.iter().map(affinity)))
}
