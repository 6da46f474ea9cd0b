//! The stored text of a definition after a schema change: the original text with minimal edits.

use ferrolite_sql_schema::table_syntax;
use ferrolite_sql_syntax::parser::schema_text;
use ferrolite_sql_text::lexer::{Lexeme, Scanner};
use limbo_core::SqliteDialect;
use limbo_core::schema::Schema;
use turso_parser::ast::{Cmd, ColumnConstraint, CreateTableBody, Stmt, TableConstraint};

/// Returns the text for a new schema row: the original, unless the engine could not parse it again.
pub(super) fn of_new(written: &str, engine_text: &str, schema: &Schema) -> String {
    let readable = || {
        let stmt = parsed(written)?;
        match stmt {
            Stmt::CreateIndex { .. } => with_string_literals(written, schema),
            _ => Some(written.to_owned()),
        }
    };
    readable().unwrap_or_else(|| engine_text.to_owned())
}

/// Returns the text with single quotes around the double-quoted words that name nothing.
///
/// SQLite rewrites the whole schema in this way before it changes a column. For an index the engine accepts no other
/// form.
pub fn with_string_literals(written: &str, schema: &Schema) -> Option<String> {
    if !written.contains('"') {
        return Some(written.to_owned());
    }
    let mut stmt = parsed(written)?;
    crate::with_string_literals(&mut stmt, schema).ok()?;
    with_texts_of(written, &stmt.to_string())
}

/// Returns `written` with the string literals that `engines` has in place of double-quoted words. Returns `None` if the
/// two differ in more than single tokens.
pub(super) fn with_texts_of(written: &str, engine_text: &str) -> Option<String> {
    let is_other =
        |old: &Lexeme<'_>, new: &Lexeme<'_>| old.text != new.text && new.text.starts_with('\'');
    let word = |_: &Lexeme<'_>, new: &Lexeme<'_>| new.text.to_owned();
    let (before, after) = (normalized(written)?, normalized(engine_text)?);
    schema_text::carried(written, &before, &after, is_other, word)
}

/// Parses a definition, without the source text that the parser retains.
fn parsed(text: &str) -> Option<Stmt> {
    let (cmd, _) = limbo_core::Dialect::parse(&SqliteDialect, text).ok()?;
    let Some(Cmd::Stmt(mut stmt)) = cmd else {
        return None;
    };
    ferrolite_sql_corrections::compat::dates_in_definitions::make_direct(&mut stmt).ok()?;
    // The engine stores these keywords, and SQLite does not.
    let (if_not_exists, name) = match &mut stmt {
        Stmt::CreateTable {
            temporary,
            if_not_exists,
            tbl_name,
            body,
        } => {
            without_sources(body);
            *temporary = false;
            (if_not_exists, tbl_name)
        }
        Stmt::CreateIndex {
            if_not_exists,
            idx_name,
            ..
        } => (if_not_exists, idx_name),
        Stmt::CreateView {
            temporary,
            if_not_exists,
            view_name: name,
            ..
        }
        | Stmt::CreateTrigger {
            temporary,
            if_not_exists,
            trigger_name: name,
            ..
        } => {
            *temporary = false;
            (if_not_exists, name)
        }
        _ => return None,
    };
    *if_not_exists = false;
    name.namespace = None;
    Some(stmt)
}

fn without_sources(body: &mut CreateTableBody) {
    let (columns, constraints) = table_syntax::parts_mut(body);
    let of_columns = columns.iter_mut();
    for own in of_columns.flat_map(|column| &mut column.constraints) {
        if let ColumnConstraint::Check { source, .. } = &mut own.constraint {
            *source = None;
        }
    }
    for own in constraints {
        if let TableConstraint::Check { source, .. } = &mut own.constraint {
            *source = None;
        }
    }
}

fn normalized(text: &str) -> Option<String> {
    Some(parsed(text)?.to_string())
}

/// Returns whether two definitions are equivalent apart from renamed identifiers.
pub fn is_equivalent_renamed(
    one: &str,
    other: &str,
    is_renamed: impl Fn(&str, &str) -> bool,
) -> bool {
    let (Some(one), Some(other)) = (normalized(one), normalized(other)) else {
        return false;
    };
    let (mut one, mut other) = (Scanner::new(&one), Scanner::new(&other));
    loop {
        match (one.next(), other.next()) {
            (None, None) => return true,
            (Some(one), Some(other)) => {
                let (one, other) = (one.value(), other.value());
                if one != other && !is_renamed(&one, &other) {
                    return false;
                }
            }
            _ => return false,
        }
    }
}
