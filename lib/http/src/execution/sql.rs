//! Lexical checks on statements.

use ferrolite_sql_text::lexer::{Scanner, TokenKind, tokens};
use ferrolite_sql_text::{classify, statements};

pub(crate) const FOREIGN_KEYS: &str = "foreign_keys";

pub(crate) fn starts_with(sql: &str, keyword: &str) -> bool {
    let first = tokens(sql).next();
    first.is_some_and(|first| first.is_keyword(sql, keyword))
}

pub(crate) fn is_pragma(sql: &str) -> bool {
    starts_with(sql, "pragma")
}

pub(crate) fn is_begin(sql: &str) -> bool {
    starts_with(sql, "begin")
}

/// The name of a PRAGMA and the first token of its value, both [`unquoted`].
pub(crate) fn pragma(sql: &str) -> Option<(String, Option<String>)> {
    if !is_pragma(sql) {
        return None;
    }
    // `PRAGMA main.name = value`
    let rest = tokens(sql).take_while(|token| token.kind != TokenKind::Semicolon);
    let mut rest = rest.skip(1).peekable();
    let mut name = rest.next()?;
    if rest
        .next_if(|token| token.kind == TokenKind::Punctuation(b'.'))
        .is_some()
    {
        name = rest.next()?;
    }
    let value = rest.nth(1).map(|value| unquoted(value.text(sql)));
    Some((unquoted(name.text(sql)), value))
}

/// A token in lowercase and without its quotes, for comparing names.
pub(crate) fn unquoted(token: &str) -> String {
    let name = Scanner::new(token).next().map_or(token, |it| it.inner());
    name.to_ascii_lowercase()
}

/// Whether the statement is a write that can share a transaction with others.
pub(crate) fn is_write(sql: &str) -> bool {
    let kind = classify(sql);
    kind.counts_changes || kind.changes_schema
}

/// Whether all statements of `sql` are such writes.
pub(crate) fn only_writes(sql: &str) -> bool {
    statements(sql).all(is_write)
}

/// The value to which a statement sets `PRAGMA foreign_keys`, if it does.
pub(crate) fn sets_foreign_keys(sql: &str) -> Option<bool> {
    let (_, value) = pragma(sql).filter(|(name, _)| name == FOREIGN_KEYS)?;
    value.as_deref().map(is_on)
}

/// Interprets a PRAGMA value as a flag, as SQLite does.
pub(crate) fn is_on(value: &str) -> bool {
    let digits = value.split(|c: char| !c.is_ascii_digit()).next();
    let number = digits.and_then(|digits| digits.parse::<i64>().ok());
    number.is_some_and(|number| number & 0xff != 0) || matches!(value, "on" | "yes" | "true")
}
