//! Column defaults as they were written, for `PRAGMA table_info`.
//!
//! `DEFAULT (1 + 1)` is reported as `1 + 1`, and `DEFAULT -1.50` as `-1.50`. The engine keeps only the AST and prints
//! it in its own format.

use std::sync::Arc;

use ferrolite_sql_text::lexer::{LexemeKind, Scanner};
use limbo_core::{Connection, LimboError};

use super::stored::Stored;

/// Returns the stored text of a table. It is empty if there is no such table.
pub(super) fn table_text(
    connection: &Arc<Connection>,
    table: &str,
    schema: Option<&str>,
) -> Result<String, LimboError> {
    let is_temporary =
        ferrolite_sql_runtime::context::current().is_some_and(|client| client.temporary.has(table));
    let database = schema.unwrap_or(if is_temporary { "temp" } else { "main" });
    Ok(Stored::of(database, connection)?
        .table_text(table)
        .to_owned())
}

/// Returns the names of a table's columns that have a default, each with the default's text.
pub(super) fn read(sql: &str) -> Vec<(String, String)> {
    let mut found = Vec::new();
    let mut tokens = Scanner::new(sql);
    // Skip to the list of columns.
    tokens.find(|token| token.is("("));
    // The column that the token belongs to, and the number of open parentheses in its definition.
    let (mut column, mut depth) = (None, 0_usize);
    while let Some(token) = tokens.next() {
        match (token.text, &column) {
            (_, None) => column = Some(token.value().into_owned()),
            ("(", _) => depth += 1,
            (")", _) if depth == 0 => break,
            (")", _) => depth -= 1,
            (",", _) if depth == 0 => column = None,
            // A foreign key's action may be SET DEFAULT.
            _ if depth == 0 && token.is("set") => drop(tokens.next()),
            (_, Some(column)) if depth == 0 && token.is("default") => {
                let value = default_value(sql, &mut tokens).unwrap_or_default();
                found.push((column.clone(), value.to_owned()));
            }
            _ => {}
        }
    }
    found
}

/// Reads the value after DEFAULT and returns its text, without enclosing parentheses.
fn default_value<'a>(sql: &'a str, tokens: &mut Scanner<'a>) -> Option<&'a str> {
    let first = tokens.next()?;
    if first.is("(") {
        let mut depth = 1_usize;
        let closer = tokens.find(|token| {
            depth = depth + usize::from(token.is("(")) - usize::from(token.is(")"));
            depth == 0
        });
        let end = closer.map_or(sql.len(), |closer| closer.start);
        return sql.get(first.end()..end).map(str::trim);
    }
    let mut last = match first.is_any(&["-", "+"]) {
        true => tokens.next()?,
        false => first,
    };
    // A number such as `1.5e-3`, and a blob such as `x'00'`, consist of several adjacent tokens.
    let is_number = last
        .text
        .starts_with(|c: char| c.is_ascii_digit() || c == '.');
    while let Some(next) = tokens
        .clone()
        .next()
        .filter(|next| next.start == last.end())
    {
        let is_part = match next.kind {
            LexemeKind::Word => is_number,
            LexemeKind::Quoted => last.is("x") && next.text.starts_with('\''),
            _ => is_number && next.is_any(&[".", "-", "+"]),
        };
        if !is_part {
            break;
        }
        last = tokens.next()?;
    }
    sql.get(first.start..last.end())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Only the values after DEFAULT are found, and not similar text elsewhere.
    #[test]
    fn defaults() {
        let sql = "CREATE TABLE \"a(b\" (id INTEGER, a TEXT DEFAULT 'it''s, (', \"b\"\"c\" DEFAULT ( 1+1 ) NOT NULL,
            -- x DEFAULT 5
            d DECIMAL(10, 2) DEFAULT - 1.50, e DEFAULT 1e-5, f DEFAULT(datetime('now', '-1 day'))UNIQUE,
            g CHECK (g > 'DEFAULT') DEFAULT CURRENT_TIMESTAMP, h REFERENCES p ON DELETE SET DEFAULT,
            i DEFAULT x'00'NOT NULL, j DEFAULT +.5E+1, CHECK (a <> b))";
        let found = read(sql);
        let found: Vec<(&str, &str)> = found
            .iter()
            .map(|(a, b)| (a.as_str(), b.as_str()))
            .collect();
        let wanted = [
            ("a", "'it''s, ('"),
            ("b\"c", "1+1"),
            ("d", "- 1.50"),
            ("e", "1e-5"),
            ("f", "datetime('now', '-1 day')"),
            ("g", "CURRENT_TIMESTAMP"),
            ("i", "x'00'"),
            ("j", "+.5E+1"),
        ];
        assert_eq!(found, wanted);
        for broken in [
            "",
            "CREATE TABLE t",
            "CREATE TABLE t(a DEFAULT",
            "CREATE TABLE t(a DEFAULT ('x",
        ] {
            read(broken);
        }
    }
}
