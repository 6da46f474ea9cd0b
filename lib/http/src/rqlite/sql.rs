//! Lexical checks on statements.

use ferrolite_sql_text::lexer::{Scanner, TokenKind, tokens};
use ferrolite_sql_text::{classify, statements};

/// PRAGMAs that would interfere with the node's storage, and whether each is disallowed only with a value.
const DISALLOWED: [(&str, bool); 5] = [
    ("journal_mode", true),
    ("wal_checkpoint", false),
    ("wal_autocheckpoint", true),
    ("synchronous", true),
    ("query_only", true),
];
pub(super) const DISALLOWED_PRAGMA: &str = "disallowed pragma";

pub(super) fn starts_with(sql: &str, keyword: &str) -> bool {
    let first = tokens(sql).next();
    first.is_some_and(|first| first.is_keyword(sql, keyword))
}

pub(super) fn is_pragma(sql: &str) -> bool {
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
pub(super) fn unquoted(token: &str) -> String {
    let name = Scanner::new(token).next().map_or(token, |it| it.inner());
    name.to_ascii_lowercase()
}

/// Whether the statement is a disallowed PRAGMA.
pub(super) fn is_disallowed(sql: &str) -> bool {
    pragma(sql).is_some_and(|(name, value)| {
        let mut disallowed = DISALLOWED.iter();
        disallowed.any(|(known, by_value)| name == *known && (value.is_some() || !by_value))
    })
}

/// Whether the statement is a write that can share a transaction with others.
pub(crate) fn is_write(sql: &str) -> bool {
    let kind = classify(sql);
    kind.counts_changes || kind.changes_schema
}

/// Whether all statements of `sql` are such writes.
pub(super) fn only_writes(sql: &str) -> bool {
    statements(sql).all(is_write)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The five disallowed PRAGMAs are recognized in any spelling, and no others are.
    #[test]
    fn pragmas() {
        for sql in [
            "PRAGMA journal_mode=WAL",
            " pragma main . \"journal_mode\" ( delete )",
            "/* x */ PRAGMA wal_checkpoint;",
            "PRAGMA wal_checkpoint(TRUNCATE)",
            "PRAGMA synchronous = OFF",
            "PRAGMA query_only=1",
            "PRAGMA [Query_Only]=1",
            "PRAGMA `query_only`=1",
            "PRAGMA 'query_only'=1",
        ] {
            assert!(is_disallowed(sql), "{sql}");
        }
        for sql in [
            "PRAGMA journal_mode;",
            "PRAGMA foreign_keys=ON",
            "SELECT 'PRAGMA query_only=1'",
            "",
            "PRAGMA",
        ] {
            assert!(!is_disallowed(sql), "{sql}");
        }
    }
}
