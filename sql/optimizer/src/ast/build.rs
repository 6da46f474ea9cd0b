//! Builders for the parts of a query.

use ferrolite_sql_syntax::ast::properties;
use turso_parser::ast::{
    As, Expr, FromClause, JoinOperator, JoinedSelectTable, Limit, Literal, Name, OneSelect,
    ResultColumn, Select, SelectTable,
};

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
    from(derived(select, alias))
}

/// Builds `(select) AS alias`.
pub(crate) fn derived(select: Select, alias: Option<Name>) -> SelectTable {
    SelectTable::Select {
        select,
        alias: alias.map(As::As),
        lateral: false,
    }
}

/// Builds `FROM table`.
pub(crate) fn from(table: SelectTable) -> FromClause {
    FromClause {
        select: Box::new(table),
        joins: Vec::new(),
    }
}

/// Builds a join without ON.
pub(crate) fn join(operator: JoinOperator, table: SelectTable) -> JoinedSelectTable {
    JoinedSelectTable {
        operator,
        table: Box::new(table),
        constraint: None,
    }
}

/// Builds `SELECT columns FROM from WHERE where_clause`.
pub(crate) fn select(
    columns: Vec<ResultColumn>,
    from: Option<FromClause>,
    where_clause: Option<Box<Expr>>,
) -> OneSelect {
    OneSelect::Select {
        distinctness: None,
        columns,
        from,
        where_clause,
        group_by: None,
        window_clause: Vec::new(),
    }
}

/// Builds `SELECT value FROM table`.
pub(crate) fn select_from(value: Expr, table: SelectTable) -> Select {
    properties::alone(select(vec![shown(value)], Some(from(table)), None))
}

/// Builds a result column without an alias.
pub(crate) fn shown(expr: Expr) -> ResultColumn {
    ResultColumn::Expr(Box::new(expr), None)
}

pub(crate) fn name(text: &str) -> Name {
    Name::exact(text.to_owned())
}

pub(crate) fn qualified(table: &str, column: &str) -> Expr {
    Expr::Qualified(name(table), name(column))
}
