//! Builders for the parts of a query.

use turso_parser::ast::{As, Expr, FromClause, Limit, Literal, Name, Select, SelectTable};

#[allow(clippy::unnecessary_box_returns)]
pub(crate) fn number(value: impl std::fmt::Display) -> Box<Expr> {
    Box::new(Expr::Literal(Literal::Numeric(value.to_string())))
}

/// Builds a LIMIT without OFFSET.
pub(crate) fn limit(expr: Box<Expr>) -> Limit {
    Limit { expr, offset: None }
}

/// Builds `LIMIT 1 OFFSET 0`, which keeps the engine from turning a correlated subquery into a join.
pub(crate) fn first_row() -> Limit {
    Limit {
        expr: number(1),
        offset: Some(number(0)),
    }
}

/// Builds `FROM (select) AS alias`.
pub(crate) fn subquery(select: Select, alias: Option<Name>) -> FromClause {
    FromClause {
        select: Box::new(SelectTable::Select {
            select,
            alias: alias.map(As::As),
            lateral: false,
        }),
        joins: Vec::new(),
    }
}
