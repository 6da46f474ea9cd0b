//! The clauses of a query's arm, and those of UPDATE and DELETE. An arm that is VALUES has none.

use std::collections::HashSet;

use turso_parser::ast::{
    Expr, FromClause, GroupBy, Indexed, JoinOperator, Literal, OneSelect, QualifiedName,
    ResultColumn, Select, SelectTable, Stmt,
};

use super::{from_clause, properties};

/// Returns the arms of a compound query, or the only arm of a simple one.
pub fn arms(query: &Select) -> impl Iterator<Item = &OneSelect> + Clone {
    let others = query.body.compounds.iter().map(|arm| &arm.select);
    std::iter::once(&query.body.select).chain(others)
}

pub fn columns(one: &OneSelect) -> &[ResultColumn] {
    match one {
        OneSelect::Select { columns, .. } => columns,
        OneSelect::Values(_) => &[],
    }
}

pub fn columns_mut(one: &mut OneSelect) -> &mut [ResultColumn] {
    match one {
        OneSelect::Select { columns, .. } => columns,
        OneSelect::Values(_) => &mut [],
    }
}

pub fn from(one: &OneSelect) -> Option<&FromClause> {
    match one {
        OneSelect::Select { from, .. } => from.as_ref(),
        OneSelect::Values(_) => None,
    }
}

pub fn condition(one: &OneSelect) -> Option<&Expr> {
    match one {
        OneSelect::Select { where_clause, .. } => where_clause.as_deref(),
        OneSelect::Values(_) => None,
    }
}

pub fn group_by(one: &OneSelect) -> Option<&GroupBy> {
    match one {
        OneSelect::Select { group_by, .. } => group_by.as_ref(),
        OneSelect::Values(_) => None,
    }
}

pub fn group_by_mut(one: &mut OneSelect) -> Option<&mut GroupBy> {
    match one {
        OneSelect::Select { group_by, .. } => group_by.as_mut(),
        OneSelect::Values(_) => None,
    }
}

/// Returns FROM and WHERE, if an arm has both.
pub fn filtered(one: &OneSelect) -> Option<(&FromClause, &Expr)> {
    from(one).zip(condition(one))
}

/// Adds a conjunct at the end of WHERE.
pub fn add_condition(one: &mut OneSelect, condition: Expr) {
    if let OneSelect::Select { where_clause, .. } = one {
        *where_clause = properties::both(where_clause.take(), Some(Box::new(condition)));
    }
}

/// Whether an arm reads one table, and has no WHERE.
pub fn reads_whole_table(one: &OneSelect) -> bool {
    from(one).and_then(only_table).is_some() && condition(one).is_none()
}

/// Returns the expression of a result column other than `*`.
pub fn column(column: &ResultColumn) -> Option<&Expr> {
    match column {
        ResultColumn::Expr(expr, _) => Some(expr),
        ResultColumn::Star | ResultColumn::TableStar(_) => None,
    }
}

/// Returns the result column that a term of ORDER BY or GROUP BY refers to, if the term is a bare number.
pub fn numbered<'c>(term: &Expr, columns: &'c [ResultColumn]) -> Option<&'c ResultColumn> {
    let Expr::Literal(Literal::Numeric(place)) = term else {
        return None;
    };
    columns.get(place.parse::<usize>().ok()?.checked_sub(1)?)
}

/// Returns the tables of a FROM clause, each with its join operator.
pub fn tables(from: &FromClause) -> impl Iterator<Item = (&SelectTable, JoinOperator)> {
    let joined = from.joins.iter().map(|join| (&*join.table, join.operator));
    std::iter::once((&*from.select, JoinOperator::Comma)).chain(joined)
}

/// Returns the names of the tables of a FROM clause, including those in parenthesized joins.
pub fn table_names(from: &mut FromClause) -> HashSet<String> {
    let mut names = HashSet::new();
    from_clause::tables(from, &mut |table| {
        names.extend(properties::called(table).map(|name| name.as_str().to_owned()));
    });
    names
}

/// Returns the table of a FROM clause that consists of one name, and its INDEXED BY or NOT INDEXED.
pub fn only_table(from: &FromClause) -> Option<(&QualifiedName, Option<&Indexed>)> {
    match &*from.select {
        SelectTable::Table(name, _, hint) if from.joins.is_empty() => Some((name, hint.as_ref())),
        _ => None,
    }
}

/// Returns the table and the WHERE of an UPDATE or DELETE.
pub fn filtered_target(stmt: &Stmt) -> Option<(&QualifiedName, &Expr)> {
    match stmt {
        Stmt::Update(update) => Some((&update.tbl_name, update.where_clause.as_deref()?)),
        Stmt::Delete {
            tbl_name,
            where_clause,
            ..
        } => Some((tbl_name, where_clause.as_deref()?)),
        _ => None,
    }
}
