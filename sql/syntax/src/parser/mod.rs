//! Parser support: edits to the text of a statement before the engine parses it, and parsing of stored definitions.

pub mod balance_and_or;
pub mod bracket_identifiers;
pub(crate) mod deep_expressions;
pub mod empty_in_sort_term;
pub mod numeric_literals;
pub mod references_not_null;
pub mod schema_text;

use limbo_core::schema::View;
use turso_parser::ast::{Cmd, Stmt};

/// Parses a definition that is stored in the schema.
pub fn definition(sql: &str) -> Option<Stmt> {
    match balance_and_or::parse(sql).ok()?.0? {
        Cmd::Stmt(stmt) => Some(stmt),
        _ => None,
    }
}

/// Builds a view whose columns the engine cannot list.
pub fn unresolved_view(name: &str, sql: &str) -> Option<View> {
    let Stmt::CreateView {
        select, columns, ..
    } = crate::parser::definition(sql)?
    else {
        return None;
    };
    let names = columns
        .iter()
        .map(|column| column.col_name.as_str().to_owned());
    Some(View {
        name: name.to_owned(),
        sql: sql.to_owned(),
        select_stmt: select,
        columns: Vec::new(),
        explicit_columns: names.collect(),
    })
}
