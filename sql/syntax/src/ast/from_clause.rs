//! Iteration over the tables of FROM clauses.

use turso_parser::ast::{
    Expr, FromClause, OneSelect, QualifiedName, ResultColumn, Select, SelectTable, Stmt,
};

use super::properties;
use super::scope::Scope;
use super::visit::Result;

/// Calls `act` for each table or subquery of a FROM clause, including those in parenthesized joins.
pub fn tables(from: &mut FromClause, act: &mut impl FnMut(&mut SelectTable)) {
    let joined = from.joins.iter_mut().map(|join| &mut join.table);
    for table in std::iter::once(&mut from.select).chain(joined) {
        match &mut **table {
            SelectTable::Sub(inner, _) => tables(inner, act),
            table => act(table),
        }
    }
}

/// Like [`tables`], and stops at the first error.
pub fn try_tables(
    from: &mut FromClause,
    mut act: impl FnMut(&mut SelectTable) -> Result,
) -> Result {
    let mut done = Ok(());
    tables(from, &mut |table| {
        if done.is_ok() {
            done = act(table);
        }
    });
    done
}

/// Like [`tables`], for all [FROM clauses](froms) of a query.
pub fn each_table(select: &mut Select, mut act: impl FnMut(&mut SelectTable)) {
    froms(select).for_each(|from| tables(from, &mut act));
}

/// Like [`each_table`], for the names of the tables, views and common table expressions.
pub fn each_name(select: &mut Select, mut act: impl FnMut(&QualifiedName)) {
    each_table(select, |table| {
        if let SelectTable::Table(name, ..) = table {
            act(name);
        }
    });
}

/// The result columns, FROM and WHERE of an arm of a query.
pub type Arm<'a> = (
    &'a mut Vec<ResultColumn>,
    &'a mut FromClause,
    &'a mut Option<Box<Expr>>,
);

/// Returns the clauses of an arm, if it has FROM.
pub fn of_arm(arm: &mut OneSelect) -> Option<Arm<'_>> {
    match arm {
        OneSelect::Select {
            columns,
            from,
            where_clause,
            ..
        } => Some((columns, from.as_mut()?, where_clause)),
        OneSelect::Values(_) => None,
    }
}

/// Returns the clauses of each arm that has FROM.
pub fn arms(select: &mut Select) -> impl Iterator<Item = Arm<'_>> {
    properties::members(select).filter_map(of_arm)
}

/// Returns the FROM clauses of a query, without those of its subqueries.
pub fn froms(select: &mut Select) -> impl Iterator<Item = &mut FromClause> {
    arms(select).map(|(_, from, _)| from)
}

/// Returns the FROM clause of an UPDATE.
pub fn update_from(stmt: &mut Stmt) -> Option<&mut FromClause> {
    match stmt {
        Stmt::Update(update) => update.from.as_mut(),
        _ => None,
    }
}

/// Like [`update_from`], together with a scope that has the statement's common table expressions.
pub fn of_update<'s, 'a>(
    stmt: &'s mut Stmt,
    outer: &'a Scope<'a>,
) -> Option<(&'s mut FromClause, Scope<'a>)> {
    let Stmt::Update(update) = stmt else {
        return None;
    };
    let from = update.from.as_mut()?;
    Some((from, Scope::for_with(update.with.as_ref(), outer)))
}

/// Returns the number of sources that a table adds to a [`Scope`].
pub fn width(table: &SelectTable) -> usize {
    let SelectTable::Sub(group, None) = table else {
        return 1;
    };
    let joined = group.joins.iter().map(|join| width(&join.table));
    width(&group.select) + joined.sum::<usize>()
}
