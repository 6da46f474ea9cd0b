//! Builders for the subqueries that the rules on aggregates add.

use turso_parser::ast::{As, Expr, FromClause, Name, ResultColumn, Select, SelectTable};

/// Returns the name of a column of such a subquery. It must not hide a name of the client's.
pub fn column(index: usize) -> Name {
    Name::exact(format!("ferrolite_{index}"))
}

/// Returns result columns that are named by [`column()`].
pub fn columns(values: Vec<Expr>) -> Vec<ResultColumn> {
    let named = |(index, value)| ResultColumn::Expr(Box::new(value), Some(As::As(column(index))));
    values.into_iter().enumerate().map(named).collect()
}

/// Returns a FROM clause that consists of one subquery.
pub fn from_subquery(select: Select, name: Name) -> FromClause {
    FromClause {
        select: Box::new(SelectTable::Select {
            select,
            alias: Some(As::As(name)),
            lateral: false,
        }),
        joins: Vec::new(),
    }
}
