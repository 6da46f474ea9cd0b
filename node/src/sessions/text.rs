//! Statement references, and lexical checks for further statements in an SQL string.

use std::sync::Arc;

use ferrolite_sql_text::lexer::{LexemeKind, Scanner, TokenKind, tokens};

/// Which statement to run.
#[derive(Debug, Clone)]
pub(crate) enum Text {
    /// A prepared statement, by its ID.
    Prepared(u32),
    /// The statement that starts at offset `at`.
    Sql { sql: Arc<str>, at: usize },
}

/// The properties of a statement as its client wrote it, which those of its shape must not replace in a response.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Original {
    /// The length of the statement.
    pub(crate) len: usize,
    /// The number of parameters.
    pub(crate) parameters: usize,
}

impl Text {
    /// The statement that begins at byte `at` of `sql`.
    pub(crate) fn sql(sql: impl Into<Arc<str>>, at: usize) -> Self {
        let sql = sql.into();
        Self::Sql { sql, at }
    }

    /// The offset of the statement.
    pub(super) fn start(&self) -> usize {
        match self {
            Self::Prepared(_) => 0,
            Self::Sql { at, .. } => *at,
        }
    }
}

/// The first token of the first statement. Unlike in the lexer, all Unicode whitespace is skipped.
fn first_token(sql: &str) -> Option<&str> {
    let is_blank = |c: char| c.is_whitespace() || c == ';' || c == '\u{feff}';
    Scanner::new(sql)
        .map(|token| token.text.trim_start_matches(is_blank))
        .find(|token| !token.is_empty())
}

/// Whether `sql` contains anything but whitespace, comments and semicolons.
pub(super) fn has_statement(sql: &str) -> bool {
    let begins_plainly = sql.as_bytes().first().is_some_and(u8::is_ascii_alphabetic);
    begins_plainly || !sql.is_empty() && first_token(sql).is_some()
}

/// Whether the first statement in `sql` begins with one of these keywords.
pub(super) fn begins_with(sql: &str, keywords: &[&str]) -> bool {
    let first = tokens(sql).find(|token| token.kind != TokenKind::Semicolon);
    let first = first.and_then(|token| {
        token
            .text(sql)
            .split(|c: char| !c.is_ascii_alphabetic())
            .next()
    });
    first.is_some_and(|first| keywords.iter().any(|it| it.eq_ignore_ascii_case(first)))
}

/// Whether `sql` begins with EXPLAIN.
pub(crate) fn explains(sql: &str) -> bool {
    let (sql, word) = (first_token(sql).unwrap_or_default(), "explain");
    let is_it = |first: &str| first.eq_ignore_ascii_case(word);
    // A prefix match is enough, because no valid statement begins with a longer word.
    sql.get(..word.len()).is_some_and(is_it)
}

/// Whether another statement follows the offset `tail`.
pub(crate) fn has_tail(sql: &str, tail: usize) -> bool {
    has_statement(sql.get(tail..).unwrap_or_default())
}

/// Whether `sql` certainly has exactly one statement.
pub(crate) fn is_single(sql: &str) -> bool {
    has_statement(sql) && !may_have_tail(sql)
}

/// Whether a second statement may follow the first, judged without parsing.
pub(crate) fn may_have_tail(sql: &str) -> bool {
    // The semicolon may also be inside a trigger.
    let mut tokens = Scanner::new(sql);
    sql.contains(';')
        && tokens.any(|token| token.kind == LexemeKind::Semicolon)
        && has_statement(tokens.rest())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whitespace, comments and semicolons do not count as a statement, as in SQLite's tail.
    #[test]
    fn statements_in_a_text() {
        for sql in [
            "",
            "  ;\n; ",
            "-- x",
            "/* x */ ; -- y\n",
            "/* open",
            "\u{a0}\u{feff}\x0b-- x",
        ] {
            assert!(!has_statement(sql), "{sql}");
            assert!(!may_have_tail(sql), "{sql}");
        }
        for sql in ["SELECT 1", " ; /* x */ -- y\n x", "'open", "\u{a0}x"] {
            assert!(has_statement(sql), "{sql}");
        }
        assert!(may_have_tail("SELECT 1; SELECT 2") && !may_have_tail("SELECT 1; -- x"));
        assert!(!may_have_tail("SELECT 'a; b'"));
        assert!(explains(" /* x */Explain QUERY PLAN SELECT 1") && !explains("SELECT 'explain'"));
    }
}
