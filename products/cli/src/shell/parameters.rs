//! Values for the parameters of statements: `.parameter set :id 7`, then `SELECT * FROM t WHERE id = :id;`.
//!
//! A client gives values by their numbers. So the parameters of a statement are counted here as SQLite counts them: `?` is
//! the next one, `?N` the one with that number, and a name the one that it was where it stood first.

use std::collections::BTreeMap;

use ferrolite_wire::Value;

use crate::render::cell;
use crate::sql::lexer::{TokenKind, tokens};

/// SQLite's highest number of a parameter.
const MAX_PARAMETER_NUMBER: usize = 32_766;

/// The values that were set, by the names of their parameters.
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

    /// One a line, as sqlite3 lists them.
    pub(super) fn list(&self) -> String {
        let widest = self.0.keys().map(|name| cell::columns(name)).max();
        let width = widest.unwrap_or(0);
        let line = |(name, value): (&String, &Value)| {
            let padding = width.saturating_sub(cell::columns(name));
            format!("{name}{:padding$} {}\n", "", cell::sql(value))
        };
        self.0.iter().map(line).collect()
    }

    /// The values for a statement: NULL where none was set.
    pub(super) fn values_for(&self, sql: &str) -> Vec<Value> {
        if self.0.is_empty() {
            return Vec::new();
        }
        let value = |name: &String| self.0.get(name).cloned().unwrap_or(Value::Null);
        names(sql).iter().map(value).collect()
    }
}

/// The names of a statement's parameters, by their numbers.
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

    /// Protects: each parameter gets the value that sqlite3 would give it.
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

    /// Protects: a parameter without a value is NULL, and nothing is sent while none is set.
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
