//! Parts of the statements that define and change a table.

use std::borrow::Cow;

use ferrolite_sql_syntax::ast::properties::without_collation;
use ferrolite_sql_text::lexer::Scanner;
use turso_parser::ast::CreateTableBody::{self, AsSelect, ColumnsAndConstraints};
use turso_parser::ast::{ColumnDefinition, Expr, Literal, NamedTableConstraint, Set};

/// Returns the columns and the table constraints. CREATE TABLE AS has neither.
pub fn parts(body: &CreateTableBody) -> (&[ColumnDefinition], &[NamedTableConstraint]) {
    match body {
        ColumnsAndConstraints {
            columns,
            constraints,
            ..
        } => (columns, constraints),
        AsSelect(_) => Default::default(),
    }
}

pub fn parts_mut(
    body: &mut CreateTableBody,
) -> (&mut [ColumnDefinition], &mut [NamedTableConstraint]) {
    match body {
        ColumnsAndConstraints {
            columns,
            constraints,
            ..
        } => (columns, constraints),
        AsSelect(_) => Default::default(),
    }
}

/// Returns the column that a term of PRIMARY KEY or UNIQUE names.
pub(crate) fn key_column(term: &Expr) -> Option<Cow<'_, str>> {
    match without_collation(term) {
        Expr::Id(name) | Expr::Name(name) => Some(name.as_str().into()),
        Expr::Literal(Literal::String(name)) => Some(Scanner::new(name).next()?.value()),
        _ => None,
    }
}

/// Whether a SET clause assigns a column.
pub(crate) fn assigns(sets: &[Set], column: &str) -> bool {
    let mut assigned = sets.iter().flat_map(|set| &set.col_names);
    assigned.any(|name| name.as_str().eq_ignore_ascii_case(column))
}
