//! PRAGMA statements: introspection of the database and the session, and settings.
//!
//! A replicated database is always in WAL mode, commits are always durable, and the node runs the checkpoints.
//! A request to change a [fixed value](catalog) is answered with the value that applies. It is refused only if its client would rely on a
//! guarantee that it does not get. Per-session values are kept in the client's
//! [`Settings`]. Unknown PRAGMAs are silently ignored, as in SQLite.
//!
//! The engine evaluates a PRAGMA at compile time, so the statement is [compiled](Plan) again for each run.

pub mod attached;
pub(crate) mod built_in_tables;
pub mod catalog;
pub(crate) mod check_reports;
mod dbstat;
mod defaults;
pub(crate) mod foreign_key_check;
mod index_columns;
pub mod integrity_check;
mod names;
mod ordinary_tables;
mod rowid_parents;
pub(crate) mod schema_functions;
mod setting_functions;
mod stored;
mod view_columns;
mod virtual_tables;

use std::borrow::Cow;

use ferrolite_sql_text::lexer::{Lexeme, LexemeKind, Scanner};
use ferrolite_sql_text::literal;

pub use catalog::Plan;
pub use ferrolite_sql_runtime::context::settings::{Change, Settings};
pub(crate) use names::References;

/// A parsed PRAGMA statement, for callers that implement their own PRAGMAs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Pragma<'a> {
    /// The schema name before the PRAGMA's name, if any.
    pub schema: Option<&'a str>,
    /// The name of the setting.
    pub name: &'a str,
    /// The value, if any: a single token without its quotes, or otherwise the text after the `=` or between the
    /// parentheses.
    pub value: Option<&'a str>,
    /// The byte offset of the end of the statement.
    pub tail: usize,
}

/// Parses the first statement of `sql` if it is a PRAGMA.
#[must_use]
pub fn pragma(sql: &str) -> Option<Pragma<'_>> {
    let mut scanner = Scanner::new(sql);
    let mut tokens = scanner
        .by_ref()
        .take_while(|token| token.kind != LexemeKind::Semicolon);
    if !tokens.next()?.is("pragma") {
        return None;
    }
    let (mut schema, mut name) = (None, tokens.next()?.inner());
    let mut then = tokens.next();
    if then.is_some_and(|token| token.is(".")) {
        (schema, name) = (Some(name), tokens.next()?.inner());
        then = tokens.next();
    }
    let opener = then.filter(|token| token.is_any(&["=", "("]));
    let value = opener.and_then(|opener| {
        let first = tokens.next()?;
        let is_closer = |token: &Lexeme<'_>| opener.is("(") && token.is(")");
        match tokens.by_ref().take_while(|token| !is_closer(token)).last() {
            // A value with doubled quotes cannot be borrowed unescaped, so it keeps its quotes.
            None if first.value() == first.inner() => Some(first.inner()),
            last => sql
                .get(opener.end()..last.unwrap_or(first).end())
                .map(str::trim),
        }
    });
    tokens.for_each(drop);
    Some(Pragma {
        schema,
        name,
        value,
        tail: scanner.offset(),
    })
}

/// Returns what precedes the name of a PRAGMA for this schema.
fn qualifier(schema: Option<&str>) -> String {
    schema.map_or_else(String::new, |it| format!("{}.", literal::identifier(it)))
}

impl Pragma<'_> {
    /// Returns the value without quotes, and with doubled quotes unescaped.
    fn plain_value(&self) -> Option<Cow<'_, str>> {
        let value = self.value?;
        let quote = value.chars().next().filter(|first| "\"'`".contains(*first));
        let inner = quote.and_then(|quote| {
            let inner = value.strip_prefix(quote)?.strip_suffix(quote)?;
            let twice = format!("{quote}{quote}");
            Some(Cow::Owned(inner.replace(&twice, &quote.to_string())))
        });
        Some(inner.unwrap_or(Cow::Borrowed(value)))
    }
}

#[cfg(test)]
mod tests;
