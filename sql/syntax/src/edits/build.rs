//! Builders for the expressions, tables and queries that rules add.

use turso_parser::ast::{
    As, Expr, FromClause, IndexedColumn, JoinOperator, JoinedSelectTable, Limit, Literal, Name,
    OneSelect, Operator, QualifiedName, ResultColumn, Select, SelectTable, SortOrder, SortedColumn,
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
pub fn join(operator: JoinOperator, table: impl Into<Box<SelectTable>>) -> JoinedSelectTable {
    JoinedSelectTable {
        operator,
        table: table.into(),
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
    let columns = values.into_iter().map(shown).collect();
    properties::alone(filtered(columns, from, condition))
}

/// Returns `SELECT value FROM table`.
pub fn select_from(value: Expr, table: SelectTable) -> Select {
    select([value], Some(from_table(table)), None)
}

/// Returns a result column without an alias.
pub fn shown(value: Expr) -> ResultColumn {
    ResultColumn::Expr(Box::new(value), None)
}

/// Returns a term of ORDER BY without NULLS FIRST or NULLS LAST.
pub fn sorted(expr: impl Into<Box<Expr>>, order: Option<SortOrder>) -> SortedColumn {
    SortedColumn {
        expr: expr.into(),
        order,
        nulls: None,
    }
}

/// Returns a LIMIT without OFFSET.
pub fn limit(count: impl Into<Box<Expr>>) -> Limit {
    Limit {
        expr: count.into(),
        offset: None,
    }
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

/// Returns the name that has exactly this text.
pub fn name(text: &str) -> Name {
    Name::exact(text.to_owned())
}

/// Returns `table.column`.
pub fn qualified(table: &str, column: &str) -> Expr {
    Expr::Qualified(name(table), name(column))
}

/// Returns `database.name`.
pub fn full_name(database: &str, name: &str) -> QualifiedName {
    QualifiedName::fullname(self::name(database), self::name(name))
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
