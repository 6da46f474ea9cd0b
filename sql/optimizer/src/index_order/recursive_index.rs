//! The recursive step of a common table expression searches an automatic index, instead of scanning a table for each row.
//!
//! ```sql
//! … UNION ALL SELECT n.id FROM node AS n JOIN tree ON n.parent = tree.id    -- no index on parent
//! … UNION ALL SELECT n.id FROM tree CROSS JOIN (VALUES (0)) CROSS JOIN node AS n WHERE n.parent = tree.id
//! ```
//!
//! The engine plans the step for one row, for which an index does not pay. Behind a table that
//! [seems large](crate::materialize_subqueries::seemingly_many) it builds one, once for all steps.

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Mode, Result};
use ferrolite_sql_syntax::ast::{clauses, properties};
use turso_parser::ast::{
    JoinOperator, JoinedSelectTable, Name, OneSelect, ResultColumn, Select, SelectTable, Stmt, With,
};

use super::query::{Clauses, Operand, Query, QueryTable, Term, Test};
use crate::flatten_subqueries::MAX_TABLES;
use crate::materialize_subqueries::seemingly_many;

/// Whether a query is a compound in which a later arm has a join.
pub(crate) fn may_apply(select: &Select) -> bool {
    let mut arms = select.body.compounds.iter();
    arms.any(|arm| matches!(&arm.select, OneSelect::Select { from: Some(from), .. } if !from.joins.is_empty()))
}

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    if let Some(Some(with)) = properties::with_of(stmt) {
        rewrite_steps(with, scope);
    }
    visit::selects_done(stmt, scope, Mode::NAMES, |select, outer| {
        if let Some(with) = &mut select.with {
            rewrite_steps(with, outer);
        }
        Ok(())
    })
}

/// Rewrites the recursive steps of the tables that a WITH defines.
fn rewrite_steps(with: &mut With, outer: &Scope<'_>) {
    if !with.ctes.iter().any(|table| may_apply(&table.select)) {
        return;
    }
    let defined = Scope::for_with(Some(with), outer);
    for table in with.ctes.iter_mut().filter(|it| it.select.with.is_none()) {
        for arm in &mut table.select.body.compounds {
            if let Some(first) = first_tables(&arm.select, &table.tbl_name, &defined) {
                reorder(&mut arm.select, first);
            }
        }
    }
}

/// Returns the positions of the recursive table, and of a table that only an automatic index can find by its columns.
fn first_tables(step: &OneSelect, name: &Name, defined: &Scope<'_>) -> Option<[usize; 2]> {
    let mut clauses = Clauses::of(step, &[])?;
    clauses.group_by = &[];
    let recursive = clauses::tables(clauses.from).position(|(table, _)| {
        matches!(table, SelectTable::Table(own, ..)
            if own.namespace.is_none() && own.name.as_str().eq_ignore_ascii_case(name.as_str()))
    })?;
    if clauses.columns.contains(&ResultColumn::Star) || clauses.from.joins.len() + 1 >= MAX_TABLES {
        return None;
    }
    let scope = Scope::for_from(Some(clauses.from), defined);
    let query = clauses.analyse(&scope).filter(|it| !it.is_fixed)?;
    let is_known = |term: &&Term<'_>| term.needs & !(1 << recursive) == 0;
    let inner = || query.tables.iter().filter(|table| !table.is_left);
    let is_searchable = |table: &QueryTable<'_>| {
        let mut terms = table.filters.terms.iter().filter(is_known);
        terms.any(|term| is_indexed(&query, table, term.operand))
            || !table.filters.choices.is_empty()
    };
    if inner().any(is_searchable) || query.tables.iter().any(|it| it.is_lateral) {
        return None;
    }
    let joined = query.tables.iter().position(|table| {
        let is_join = |term: &Term<'_>| term.test == Test::Equal && term.needs == 1 << recursive;
        table.table.is_some() && table.hint.is_none() && table.filters.terms.iter().any(is_join)
    })?;
    let mut moved = query.tables.iter().take(recursive.max(joined) + 1);
    moved.all(|it| !it.is_left).then_some([recursive, joined])
}

fn is_indexed(query: &Query<'_>, table: &QueryTable<'_>, operand: Operand<'_>) -> bool {
    let Some(table) = table.table else {
        return false;
    };
    let mut indexes = query.schema.get_indices(MAIN, table.get_name());
    operand == Operand::Rowid
        || indexes.any(|index| {
            index.columns.first().is_some_and(|first| match operand {
                Operand::Column(position) => first.pos_in_table == position,
                _ => first.expr.is_some(),
            })
        })
}

/// Moves two tables to the front. They, and all tables before them, have inner joins.
fn reorder(step: &mut OneSelect, [recursive, joined]: [usize; 2]) {
    let OneSelect::Select {
        from, where_clause, ..
    } = step
    else {
        return;
    };
    let tables = from.take().into_iter().flat_map(properties::flatten_joins);
    let mut tables: Vec<(usize, JoinedSelectTable)> = tables.enumerate().collect();
    for (position, table) in tables.iter_mut().take(recursive.max(joined) + 1) {
        let on = properties::on(table.constraint.take());
        *where_clause = properties::both(on, where_clause.take());
        table.operator = match *position == joined {
            true => properties::CROSS,
            false => JoinOperator::Comma,
        };
    }
    tables.sort_by_key(|(position, _)| (*position != recursive, *position != joined));
    let mut tables: Vec<_> = tables.into_iter().map(|(_, table)| table).collect();
    tables.insert(1, seemingly_many());
    *from = properties::joined(tables);
}
