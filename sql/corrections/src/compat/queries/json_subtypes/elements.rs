//! `value` of `json_each()` keeps its subtype through a subquery only if SQLite [flattens](ferrolite_sql_syntax::ast::flattening) it.
//!
//! ```sql
//! SELECT subtype(value) FROM (SELECT value FROM json_each(?))
//! SELECT ferrolite_subtype_1 FROM (SELECT value, subtype(value) AS ferrolite_subtype_1 FROM json_each(?))
//! ```
//!
//! The result is then the same whether or not the optimizer flattens the subquery. Where GROUP BY may sort, and in an
//! outer join, the optimizer's choice stands, because the subtype then also depends on the plan.

use ferrolite_sql_syntax::ast::aggregates::contents;
use ferrolite_sql_syntax::ast::flattening::{Flattening, Treatment};
use ferrolite_sql_syntax::ast::json::Subtype;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::tables::begins_index;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Result, Visitor};
use ferrolite_sql_syntax::ast::{clauses, from_clause, properties};
use ferrolite_sql_syntax::edits::result_columns::show_each;
use ferrolite_sql_syntax::edits::{build, split};
use turso_parser::ast::{
    As, Expr, Name, OneSelect, ResultColumn, Select, SelectTable, SortedColumn, Stmt, Update,
};

use super::{asked, subtype_of};

/// Replaces each `subtype(column)` whose column is such a value in a subquery.
pub(super) fn rewrite(stmt: &mut Stmt, outer: &Scope<'_>) -> Result {
    let mut elements = Elements::default();
    if let Stmt::Update(update) = stmt {
        elements.update(update, outer)?;
    }
    visit::statement(stmt, outer, &mut elements)
}

#[derive(Default)]
struct Elements {
    flattening: Flattening,
    /// The number of names that have been given out.
    names: usize,
}

impl Visitor for Elements {
    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        self.flattening.expr(expr);
        Ok(Descend::Yes)
    }

    fn select(&mut self, query: &mut Select, outer: &Scope<'_>) -> Result {
        let around = Scope::for_query(query, outer);
        let decisions = self.flattening.select(query, &around)?;
        let mut arms = contents::arms(query).zip(decisions);
        arms.try_for_each(|((arm, order_by), decided)| self.arm(arm, order_by, &decided, &around))
    }
}

impl Elements {
    /// Treats SET, FROM and WHERE as a query.
    fn update(&mut self, update: &mut Update, outer: &Scope<'_>) -> Result {
        let mut scope = Scope::for_with(update.with.as_ref(), outer);
        scope.add_target(&update.tbl_name);
        let values = update.sets.iter_mut();
        let values = values.map(|it| ResultColumn::Expr(std::mem::take(&mut it.expr), None));
        let (from, condition) = (update.from.take(), update.where_clause.take());
        let mut arm = build::filtered(values.collect(), from, condition);
        let decided = self.flattening.update(&mut arm, &scope);
        let done = decided.and_then(|it| self.arm(&mut arm, &mut [], &it, &scope));
        if let OneSelect::Select {
            mut columns,
            from,
            where_clause,
            ..
        } = arm
        {
            for (set, value) in update.sets.iter_mut().zip(properties::shown(&mut columns)) {
                *set.expr = std::mem::take(value);
            }
            (update.from, update.where_clause) = (from, where_clause);
        }
        done
    }

    fn arm(
        &mut self,
        arm: &mut OneSelect,
        order_by: &mut [SortedColumn],
        decided: &[Treatment],
        around: &Scope<'_>,
    ) -> Result {
        let scope = Scope::for_from(clauses::from(arm), around);
        // A join in parentheses has several sources.
        if scope.sources.len() != decided.len() {
            return Ok(());
        }
        let mut reads = Reads {
            scope: &scope,
            decided,
            may_sort_groups: may_sort_groups(arm, &scope),
            names: &mut self.names,
            added: Vec::new(),
        };
        contents::each(arm, order_by, &mut |expr, _| {
            visit::expr(expr, &scope, &mut reads)
        })?;
        let added = reads.added;
        if !added.is_empty() {
            self.expand_stars(arm, around);
        }
        let Some((_, from, _)) = from_clause::of_arm(arm) else {
            return Ok(());
        };
        for column in added {
            if let Some((SelectTable::Select { select, .. }, _)) =
                properties::tables(from).nth(column.table)
            {
                self.add(select, &column, around);
            }
        }
        Ok(())
    }

    /// Appends the subtype of a column to each arm of a subquery.
    fn add(&mut self, query: &mut Select, added: &Added, outer: &Scope<'_>) {
        let around = Scope::for_query(query, outer);
        for arm in properties::members(query) {
            self.expand_stars(arm, &around);
            let scope = Scope::for_from(clauses::from(arm), &around);
            if let OneSelect::Select { columns, .. } = arm {
                let value = properties::shown(columns).nth(added.column);
                let subtype = match value {
                    Some(value) if is_element(value, &scope) => subtype_of(value.clone()),
                    _ => properties::nothing(),
                };
                let alias = As::As(added.name.clone());
                columns.push(ResultColumn::Expr(Box::new(subtype), Some(alias)));
            }
        }
    }

    fn expand_stars(&mut self, arm: &mut OneSelect, around: &Scope<'_>) {
        if let Some((columns, from, _)) = from_clause::of_arm(arm)
            && contents::has_star(columns)
        {
            for (table, _) in properties::tables(from) {
                if let SelectTable::Select { alias, .. } = table {
                    alias.get_or_insert_with(|| As::As(new_name(&mut self.names)));
                }
            }
            let scope = Scope::for_from(Some(from), around);
            show_each(columns, &scope);
        }
    }
}

fn new_name(names: &mut usize) -> Name {
    *names += 1;
    Name::exact(format!("ferrolite_subtype_{names}"))
}

/// Whether a query has a GROUP BY that no index may serve. A value loses its subtype when it is sorted.
fn may_sort_groups(arm: &OneSelect, scope: &Scope<'_>) -> bool {
    let (columns, Some(group)) = (clauses::columns(arm), clauses::group_by(arm)) else {
        return false;
    };
    !group.exprs.iter().all(|term| {
        let term = match contents::position(term).and_then(|it| columns.get(it)) {
            Some(ResultColumn::Expr(shown, _)) => shown,
            _ => term,
        };
        scope
            .column(term)
            .is_some_and(|it| begins_index(&it, scope))
    })
}

fn is_element(value: &Expr, scope: &Scope<'_>) -> bool {
    let found = scope.column_through_joins(value);
    found.is_some_and(|it| it.subtype() == Subtype::Element)
}

/// A column that a subquery must add: the subtype of another one.
struct Added {
    /// The positions of the subquery in FROM, and of the other column in its result.
    table: usize,
    column: usize,
    name: Name,
}

/// Finds the calls of `subtype()` on the columns of one arm's subqueries.
struct Reads<'a> {
    scope: &'a Scope<'a>,
    decided: &'a [Treatment],
    may_sort_groups: bool,
    names: &'a mut usize,
    added: Vec<Added>,
}

impl Visitor for Reads<'_> {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        let found = asked(expr).and_then(|it| scope.column(it));
        let Some(found) = found.filter(|it| it.subtype() == Subtype::Element) else {
            return Ok(Descend::Yes);
        };
        let mut sources = self.scope.sources.iter();
        let table = sources.position(|it| std::ptr::eq(it, found.source));
        let Some((table, column)) = table.zip(found.column) else {
            return Ok(Descend::No);
        };
        let is_known = !self.scope.sources.iter().any(|it| it.is_unknown());
        match self.decided.get(table) {
            Some(Treatment::Kept) => *expr = split::copied(&properties::nothing()),
            Some(Treatment::Flattened) if is_known && !self.may_sort_groups => {
                let name = new_name(self.names);
                *expr = Expr::Id(name.clone());
                self.added.push(Added {
                    table,
                    column,
                    name,
                });
            }
            _ => {}
        }
        Ok(Descend::No)
    }
}
