//! Builders for the expressions, tables and queries that rules add.

use turso_parser::ast::{
    As, Expr, FromClause, IndexedColumn, JoinOperator, JoinedSelectTable, Literal, Name, OneSelect,
    Operator, QualifiedName, ResultColumn, Select, SelectTable,
};

use crate::ast::properties;

/// Returns the name of a column of an added subquery. It must not hide a name of the client's.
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
    from_table(derived(select, Some(As::As(name))))
}

/// Returns a FROM clause that consists of one table.
pub fn from_table(table: SelectTable) -> FromClause {
    FromClause {
        select: Box::new(table),
        joins: Vec::new(),
    }
}

/// Returns `FROM target, (others)`, in which USING and RIGHT JOIN apply only to the `others`.
pub fn from_target(target: SelectTable, others: Option<FromClause>) -> FromClause {
    let others = others.map(|from| match from.joins.is_empty() {
        true => from.select,
        false => Box::new(SelectTable::Sub(from, None)),
    });
    let mut from = from_table(target);
    from.joins
        .extend(others.map(|it| join(JoinOperator::Comma, it)));
    from
}

/// Returns a join without ON or USING.
pub fn join(operator: JoinOperator, table: Box<SelectTable>) -> JoinedSelectTable {
    JoinedSelectTable {
        operator,
        table,
        constraint: None,
    }
}

/// Returns a subquery for FROM.
pub fn derived(select: Select, alias: Option<As>) -> SelectTable {
    SelectTable::Select {
        select,
        alias,
        lateral: false,
    }
}

/// Returns `SELECT columns FROM from WHERE where_clause`.
pub fn filtered(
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

/// Like [`filtered`], for a whole query whose columns have no aliases.
pub fn select(
    values: impl IntoIterator<Item = Expr>,
    from: Option<FromClause>,
    condition: Option<Box<Expr>>,
) -> Select {
    let unnamed = |value| ResultColumn::Expr(Box::new(value), None);
    let columns = values.into_iter().map(unnamed).collect();
    properties::alone(filtered(columns, from, condition))
}

/// Returns `(SELECT value)`.
pub fn scalar(value: Expr) -> Expr {
    Expr::Subquery(Box::new(properties::select_value(value)))
}

/// Returns an entry for the column list of a common table expression.
pub fn listed(col_name: Name) -> IndexedColumn {
    IndexedColumn {
        col_name,
        collation_name: None,
        order: None,
    }
}

/// Returns `table.column`.
pub fn qualified(table: &str, column: &str) -> Expr {
    let [table, column] = [table, column].map(|it| Name::exact(it.to_owned()));
    Expr::Qualified(table, column)
}

/// Returns `database.name`.
pub fn full_name(database: &str, name: &str) -> QualifiedName {
    let [database, name] = [database, name].map(|it| Name::exact(it.to_owned()));
    QualifiedName::fullname(database, name)
}

/// Returns a numeric literal.
pub fn number(value: impl ToString) -> Expr {
    Expr::Literal(Literal::Numeric(value.to_string()))
}

/// Returns an operation whose operands are [parenthesized](properties::bracketed) where its text needs that.
pub fn binary(left: Expr, operator: Operator, right: Expr) -> Expr {
    let [left, right] = [left, right].map(properties::bracketed);
    Expr::Binary(left, operator, right)
}
