//! Named parameter values: `.parameter set :id 7`, then `SELECT * FROM t WHERE id = :id;`.
//!
//! The client binds values by position, so parameters are numbered as in SQLite: `?` takes the next number, `?N` takes
//! number N, and a name keeps the number of its first occurrence.

use std::collections::BTreeMap;

use ferrolite_wire::Value;

use crate::render::cell;
use crate::sql::lexer::{TokenKind, tokens};

/// The highest parameter number in SQLite.
const MAX_PARAMETER_NUMBER: usize = 32_766;

/// The values that have been set, by parameter name.
#[derive(Debug, Clone, Default)]
pub(super) struct Parameters(BTreeMap<String, Value>);

impl Parameters {
    pub(super) fn set(&mut self, name: String, value: Value) {
        self.0.insert(name, value);
    }

    pub(super) fn unset(&mut self, name: &str) {
        self.0.remove(name);
    }

    pub(super) fn clear(&mut self) {
        self.0.clear();
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Lists the parameters one per line, as sqlite3 does.
    pub(super) fn list(&self) -> String {
        let widest = self.0.keys().map(|name| cell::columns(name)).max();
        let width = widest.unwrap_or(0);
        let line = |(name, value): (&String, &Value)| {
            let padding = width.saturating_sub(cell::columns(name));
            format!("{name}{:padding$} {}\n", "", cell::sql(value))
        };
        self.0.iter().map(line).collect()
    }

    /// Returns the values to bind to a statement. Unset parameters are NULL.
    pub(super) fn values_for(&self, sql: &str) -> Vec<Value> {
        if self.0.is_empty() {
            return Vec::new();
        }
        let value = |name: &String| self.0.get(name).cloned().unwrap_or(Value::Null);
        names(sql).iter().map(value).collect()
    }
}

/// Returns the names of a statement's parameters in numeric order.
fn names(sql: &str) -> Vec<String> {
    let mut names: Vec<String> = Vec::new();
    let mut tokens = tokens(sql).peekable();
    while let Some(token) = tokens.next() {
        let sign = match token.kind {
            TokenKind::Punctuation(sign @ (b'?' | b':' | b'@')) => char::from(sign),
            // `$name` is one word.
            TokenKind::Word if token.text(sql).starts_with('$') => {
                add(&mut names, token.text(sql));
                continue;
            }
            _ => continue,
        };
        let behind = tokens
            .next_if(|next| next.kind == TokenKind::Word && next.range.start == token.range.end);
        let word = behind.as_ref().map_or("", |word| word.text(sql));
        match (sign, word.parse::<usize>()) {
            ('?', Ok(number @ 1..=MAX_PARAMETER_NUMBER)) => {
                while names.len() < number {
                    names.push(format!("?{}", names.len().saturating_add(1)));
                }
            }
            ('?', _) => names.push(format!("?{}", names.len().saturating_add(1))),
            _ if word.is_empty() => {}
            _ => add(&mut names, &format!("{sign}{word}")),
        }
    }
    names
}

fn add(names: &mut Vec<String>, name: &str) {
    if !names.iter().any(|known| known == name) {
        names.push(name.to_owned());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parameters are numbered as in sqlite3.
    #[test]
    fn parameters_have_numbers() {
        for (sql, expected) in [
            ("SELECT ?, ?", vec!["?1", "?2"]),
            ("SELECT :a, @b, $c, :a", vec![":a", "@b", "$c"]),
            ("SELECT ?3, ?", vec!["?1", "?2", "?3", "?4"]),
            ("SELECT :a, ?1, ?", vec![":a", "?2"]),
            ("SELECT '?', \":a\" -- ?\n, a ? b", vec!["?1"]),
        ] {
            assert_eq!(names(sql), expected, "{sql}");
        }
    }

    /// An unset parameter is NULL, and no values are sent if none is set.
    #[test]
    fn values_go_by_name() {
        let mut parameters = Parameters::default();
        assert_eq!(parameters.values_for("SELECT :a"), []);
        parameters.set(":a".to_owned(), 7.into());
        parameters.set("@long".to_owned(), "it's".into());
        assert_eq!(
            parameters.values_for("SELECT :b, :a"),
            [Value::Null, 7.into()]
        );
        assert_eq!(parameters.list(), ":a    7\n@long 'it''s'\n");
    }
}
