//! The defaults of a table's columns, as they were written.
//!
//! `DEFAULT (1 + 1)` is `1 + 1`, `DEFAULT -1.50` is `-1.50`. The engine keeps what an expression means, and has its own way to write
//! that down.

use std::sync::Arc;

use limbo_core::{Connection, LimboError, Value};

use super::schema_functions::quoted;

/// Names of columns with the texts of their defaults.
pub(super) fn written(
    connection: &Arc<Connection>,
    table: &str,
    schema: Option<&str>,
) -> Result<Vec<(String, String)>, LimboError> {
    let is_temporary = crate::dialect::running().is_some_and(|client| client.temporary.has(table));
    let schema = schema.or(is_temporary.then_some("temp"));
    let schema = schema.map(|schema| format!("{}.", quoted(schema)));
    let sql = format!(
        "SELECT sql FROM {}sqlite_schema WHERE type = 'table' AND name = '{}' COLLATE NOCASE",
        schema.unwrap_or_default(),
        table.replace('\'', "''")
    );
    let rows = connection.prepare_internal(sql)?.run_collect_rows()?;
    Ok(match rows.first().and_then(|row| row.first()) {
        Some(Value::Text(sql)) => read(sql.as_str()),
        _ => Vec::new(),
    })
}

/// Those of a CREATE TABLE.
fn read(sql: &str) -> Vec<(String, String)> {
    let mut found = Vec::new();
    let mut tokens = Tokens(sql);
    // What stands before the columns.
    tokens
        .by_ref()
        .take_while(|token| *token != "(")
        .for_each(drop);
    // The name of the column that the token belongs to, and how many brackets are open in its definition.
    let (mut column, mut depth) = (None, 0_usize);
    while let Some(token) = tokens.next() {
        match (token, &column) {
            (_, None) => column = Some(name(token)),
            ("(", _) => depth += 1,
            (")", _) if depth == 0 => break,
            (")", _) => depth -= 1,
            (",", _) if depth == 0 => column = None,
            (word, Some(column)) if depth == 0 && word.eq_ignore_ascii_case("default") => {
                found.push((column.clone(), tokens.value().to_owned()));
            }
            _ => {}
        }
    }
    found
}

/// A name without its quotes.
fn name(token: &str) -> String {
    let Some(first) = token
        .chars()
        .next()
        .filter(|first| "\"'`[".contains(*first))
    else {
        return token.to_owned();
    };
    let close = if first == '[' { ']' } else { first };
    let inner = token.strip_prefix(first).unwrap_or(token);
    let inner = inner.strip_suffix(close).unwrap_or(inner);
    inner.replace(&format!("{close}{close}"), &close.to_string())
}

/// What is left of a text, token by token, as it is written.
struct Tokens<'a>(&'a str);

impl<'a> Tokens<'a> {
    /// The value behind DEFAULT.
    fn value(&mut self) -> &'a str {
        self.skip_blank();
        let from = self.0;
        let Some(first) = self.next() else {
            return "";
        };
        if first == "(" {
            let (from, mut depth) = (self.0, 1_usize);
            loop {
                let end = from.len() - self.0.len();
                match self.next() {
                    Some("(") => depth += 1,
                    Some(")") if depth == 1 => return from.get(..end).unwrap_or("").trim(),
                    Some(")") => depth -= 1,
                    Some(_) => {}
                    None => return from.trim(),
                }
            }
        }
        let is_blob = first.eq_ignore_ascii_case("x") && self.0.starts_with('\'');
        if is_blob || matches!(first, "-" | "+") {
            self.next();
        }
        from.get(..from.len() - self.0.len()).unwrap_or("")
    }

    fn skip_blank(&mut self) {
        loop {
            let rest = self.0.trim_start();
            self.0 = if let Some(comment) = rest.strip_prefix("--") {
                comment.split_once('\n').map_or("", |(_, rest)| rest)
            } else if let Some(comment) = rest.strip_prefix("/*") {
                comment.split_once("*/").map_or("", |(_, rest)| rest)
            } else {
                rest
            };
            if self.0.len() == rest.len() {
                return;
            }
        }
    }
}

impl<'a> Iterator for Tokens<'a> {
    type Item = &'a str;

    fn next(&mut self) -> Option<&'a str> {
        self.skip_blank();
        let mut rest = self.0.char_indices().peekable();
        let (_, first) = rest.next()?;
        let is_word = |c: char| c.is_alphanumeric() || matches!(c, '_' | '$' | '.');
        let end = match first {
            '"' | '\'' | '`' | '[' => {
                let close = if first == '[' { ']' } else { first };
                loop {
                    match rest.next() {
                        None => break self.0.len(),
                        // Twice, it stands for itself.
                        Some((_, c))
                            if c == close
                                && first != '['
                                && rest.next_if(|(_, next)| *next == close).is_some() => {}
                        Some((at, c)) if c == close => break at + c.len_utf8(),
                        Some(_) => {}
                    }
                }
            }
            c if is_word(c) => {
                let mut before = c;
                loop {
                    let is_exponent = matches!(before, 'e' | 'E') && first.is_ascii_digit();
                    match rest
                        .next_if(|(_, c)| is_word(*c) || is_exponent && matches!(c, '-' | '+'))
                    {
                        Some((_, c)) => before = c,
                        None => break rest.peek().map_or(self.0.len(), |(at, _)| *at),
                    }
                }
            }
            c => c.len_utf8(),
        };
        let (token, rest) = self.0.split_at_checked(end)?;
        self.0 = rest;
        Some(token)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What stands behind DEFAULT, and nothing else that looks like it.
    #[test]
    fn defaults() {
        let sql = "CREATE TABLE \"a(b\" (id INTEGER, a TEXT DEFAULT 'it''s, (', \"b\"\"c\" DEFAULT ( 1+1 ) NOT NULL,
            -- x DEFAULT 5
            d DECIMAL(10, 2) DEFAULT - 1.50, e DEFAULT 1e-5, f DEFAULT(datetime('now', '-1 day'))UNIQUE,
            g CHECK (g > 'DEFAULT') DEFAULT CURRENT_TIMESTAMP, h, CHECK (a <> b))";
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
