//! A correlated subquery in SET or RETURNING that joins the changed table sees the rows that have changed so far.
//!
//! ```sql
//! UPDATE t SET a = (SELECT max(g.a) FROM t AS g JOIN u ON u.id = g.k WHERE g.a > t.a)
//! UPDATE t SET a = (SELECT max(g.a) FROM t AS g NOT INDEXED JOIN u ON u.id = g.k WHERE g.a > t.a)
//! ```
//!
//! The engine may copy the table into a hash table or an automatic index, and keep that for the whole statement. It is
//! prevented from doing so. SQLite too may build an automatic index, if the join can use no other. Its result then
//! depends on its cost estimates, so such a statement is rejected.
//!
//! A joined subquery that SQLite cannot flatten is computed once, unless it is scanned as the outermost loop of a LEFT
//! or CROSS JOIN. It is materialized in the first case. Any other is made to depend on the outer row.

use ferrolite_sql_syntax::ast::aggregates::contents::subquery;
use ferrolite_sql_syntax::ast::scope::{ResolvedColumn, Scope, Source};
use ferrolite_sql_syntax::ast::tables::begins_index;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result, Visitor, refuse};
use ferrolite_sql_syntax::ast::{from_clause, properties};
use ferrolite_sql_syntax::edits::hash_joins::reading;
use turso_parser::ast::{
    Expr, FromClause, Indexed, JoinConstraint, JoinOperator, Name, OneSelect, Operator, Select,
    SelectTable, Stmt,
};

use super::materialized_once::limited;
use super::{Target, changes_one_row, cte_scope, is_correlated, row_scope, visit_per_row};
use crate::workarounds::queries::update_derived_table::{
    can_flatten, has_two_passes, materialized,
};

pub(crate) fn may_apply(stmt: &Stmt) -> bool {
    matches!(stmt, Stmt::Update(_)) || super::returning::may_apply(stmt)
}

pub(crate) fn rewrite(stmt: &mut Stmt, outer: &Scope<'_>, enforces_keys: bool) -> Result {
    let Some(target) = Target::of(stmt, outer) else {
        return Ok(());
    };
    if changes_one_row(stmt, &target, outer) {
        return Ok(());
    }
    let outside = cte_scope(stmt, outer);
    let scope = row_scope(stmt, &outside);
    let mut rule = Joins {
        target: &target,
        row: &scope,
        indexes_subqueries: matches!(stmt, Stmt::Update(it) if !has_two_passes(it, outer, enforces_keys)),
    };
    visit_per_row(stmt, &scope, &mut rule)
}

/// Only rejects, for an expression of an upsert. Its subqueries make no copy that outlives a row.
pub(super) fn check(expr: &Expr, target: &Target, row: &Scope<'_>) -> Result {
    let mut rule = Joins {
        target,
        row,
        indexes_subqueries: false,
    };
    visit::expr(&mut expr.clone(), row, &mut rule)
}

struct Joins<'a> {
    target: &'a Target,
    /// The scope of the statement's own row.
    row: &'a Scope<'a>,
    /// SQLite builds an automatic index even for a subquery in the outermost loop.
    indexes_subqueries: bool,
}

impl Visitor for Joins<'_> {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        if let Some(query) = subquery(expr)
            && !is_correlated(query, scope)?
        {
            if let Expr::InSelect { lhs, .. } = expr {
                visit::expr(lhs, scope, self)?;
            }
            return Ok(Descend::No);
        }
        Ok(Descend::Yes)
    }

    fn select_done(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        let joins = from_clause::froms(select).any(|it| !it.joins.is_empty());
        if !joins {
            return Ok(());
        }
        // Otherwise it is in FROM or WITH, and may run only once.
        let is_repeated = is_correlated(select, outer)?;
        let changed = self.changed_sources(select, outer)?;
        let around = Scope::for_query(select, outer);
        for (_, from, where_clause) in from_clause::arms(select) {
            let scope = Scope::for_from(Some(from), &around);
            if scope.sources.len() < 2 {
                continue;
            }
            for source in &scope.sources {
                let is_changed = changed.contains(&source.name);
                if !self.target.is_source(source) {
                    if is_repeated && source.table().is_none() {
                        self.time_subquery(
                            source,
                            is_changed,
                            from,
                            where_clause.as_deref(),
                            (&scope, &around),
                        )?;
                    }
                } else if is_changed || self.target.assigned.is_none() {
                    self.keep_current(source, is_repeated, from, where_clause, &scope)?;
                }
            }
        }
        Ok(())
    }
}

impl Joins<'_> {
    /// Returns the names of the tables whose changed columns a query reads.
    fn changed_sources(&self, select: &mut Select, outer: &Scope<'_>) -> Result<Vec<String>> {
        let mut names = Vec::new();
        visit::all_exprs(select, outer, Mode::NAMES, |expr, scope| {
            let column = scope.column(expr).filter(|it| !outer.has(it.source));
            let changed = column.filter(|it| self.target.changes(it));
            names.extend(changed.map(|it| it.source.name.clone()));
        })?;
        Ok(names)
    }

    /// Fails if SQLite may or may not build an automatic index on a table. Returns whether an index serves it.
    fn check_plan(
        &self,
        source: &Source,
        from: &FromClause,
        condition: Option<&Expr>,
        scope: &Scope<'_>,
    ) -> Result<bool> {
        let equated = equated(from, condition, scope);
        let is_equated = |source: &Source, needs_index: bool| {
            let mut own = equated.iter().filter(|it| std::ptr::eq(it.source, source));
            own.any(|it| !needs_index || begins_index(it, scope))
        };
        let mut others = scope.sources.iter().filter(|it| !std::ptr::eq(*it, source));
        let is_searched = is_equated(source, true);
        if is_searched
            || !is_equated(source, false)
            || is_outermost(source, from, scope)
            || others.all(|it| is_equated(it, true))
        {
            return Ok(is_searched);
        }
        refuse(format!(
            "a correlated subquery joins {0} without an index while the statement changes {0}, so its result would \
             depend on the query plan: index the columns of the join, or read {0} through a MATERIALIZED common \
             table expression",
            self.target.table.name
        ))
    }

    /// Handles a subquery in a join. `is_changed` tells whether the join reads a changed column of it.
    fn time_subquery(
        &self,
        source: &Source,
        is_changed: bool,
        from: &mut FromClause,
        condition: Option<&Expr>,
        (scope, outer): (&Scope<'_>, &Scope<'_>),
    ) -> Result {
        let plan = self.check_plan(source, from, condition, scope);
        let is_indexed = self.indexes_subqueries
            && condition.is_some_and(|it| is_equated_with_outer(source, it, scope));
        let is_repeated = is_outermost(source, from, scope) && !is_indexed;
        let is_named = |table: &SelectTable| {
            properties::called(table)
                .map_or("", Name::as_str)
                .eq_ignore_ascii_case(&source.name)
        };
        for (table, _) in properties::tables(from).filter(|(it, _)| is_named(it)) {
            let SelectTable::Select { select, .. } = table else {
                continue;
            };
            let is_flattened = can_flatten(select, scope.schema)?;
            if is_flattened && !is_changed
                || !self.target.is_read_by(select, outer)?
                || is_correlated(select, outer)?
            {
                continue;
            }
            if is_flattened && let Err(error) = plan {
                return Err(error);
            }
            if !is_flattened && !is_repeated {
                *table = materialized(table.clone());
            } else if let Some(row) = self.row.sources.first()
                && let Some(always) = reading(row, outer)
            {
                *select = limited(select.clone(), i64::MAX);
                select.limit.take_if(|_| is_flattened);
                if let OneSelect::Select { where_clause, .. } = &mut select.body.select {
                    *where_clause = Some(Box::new(always));
                }
            }
        }
        Ok(())
    }

    /// Prevents copies of the changed table. A query that may run only once keeps its automatic indexes.
    fn keep_current(
        &self,
        source: &Source,
        is_repeated: bool,
        from: &mut FromClause,
        condition: &mut Option<Box<Expr>>,
        scope: &Scope<'_>,
    ) -> Result {
        let mut has_index =
            !is_repeated || self.check_plan(source, from, condition.as_deref(), scope)?;
        // NOT INDEXED rules out both kinds of copy, but also an index that the conditions can use.
        let mut search = |expr: &mut Expr| {
            visit::all_exprs(expr, scope, Mode::NAMES, |expr, inner| {
                let own = inner.column(expr).filter(|it| it.is_of(source));
                has_index |= own.is_some_and(|it| !it.is_rowid() && begins_index(&it, scope));
            })
        };
        properties::conditions(from, &mut |on, _| search(on))?;
        condition.as_deref_mut().map_or(Ok(()), search)?;
        if has_index {
            *condition = properties::both(condition.take(), reading(source, scope).map(Box::new));
            return Ok(());
        }
        from_clause::tables(from, &mut |table| {
            let called = properties::called(table);
            if called.is_some_and(|it| it.as_str().eq_ignore_ascii_case(&source.name))
                && let SelectTable::Table(_, _, indexed @ None) = table
            {
                *indexed = Some(Indexed::NotIndexed);
            }
        });
        Ok(())
    }
}

fn is_outermost(source: &Source, from: &FromClause, scope: &Scope<'_>) -> bool {
    scope
        .sources
        .first()
        .is_some_and(|it| std::ptr::eq(it, source))
        && from.joins.iter().all(|it| keeps_order(it.operator))
}

/// Whether a conjunct compares a column of a table by `=` or IS with something other than a column of the same query.
fn is_equated_with_outer(source: &Source, condition: &Expr, scope: &Scope<'_>) -> bool {
    let terms = properties::conjuncts(condition);
    terms.into_iter().any(|term| match term {
        Expr::Binary(left, Operator::Equals | Operator::Is, right) => {
            match [left, right].map(|it| scope.column(it).filter(|it| it.depth == 0)) {
                [Some(own), None] | [None, Some(own)] => std::ptr::eq(own.source, source),
                _ => false,
            }
        }
        _ => false,
    })
}

fn keeps_order(operator: JoinOperator) -> bool {
    properties::is_left(operator) || properties::is_cross(operator)
}

/// Returns the columns that a conjunct of ON or WHERE compares by `=` or IS, and those that USING or NATURAL compares.
fn equated<'s>(
    from: &FromClause,
    condition: Option<&Expr>,
    scope: &'s Scope<'_>,
) -> Vec<ResolvedColumn<'s>> {
    let mut terms = Vec::new();
    let joins = from.joins.iter().filter_map(|join| match &join.constraint {
        Some(JoinConstraint::On(on)) => Some(&**on),
        _ => None,
    });
    for condition in joins.chain(condition) {
        properties::parts(condition, &mut terms);
    }
    let sides = terms.into_iter().filter_map(|term| match term {
        Expr::Binary(left, Operator::Equals | Operator::Is, right) => Some([left, right]),
        _ => None,
    });
    let compared = sides.flatten().filter_map(|it| scope.column(it));
    let merged = scope.sources.iter().flat_map(|it| &it.merged);
    let merged = merged.flat_map(|name| scope.sources.iter().filter_map(|it| it.column(name, 0)));
    compared.chain(merged).collect()
}
