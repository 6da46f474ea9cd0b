//! Where a statement of a text ends, and whether anything follows.

use std::sync::Arc;

use ferrolite_sql::Statement;
use ferrolite_sql_text::lexer::Scanner;

/// Which statement to run.
#[derive(Debug, Clone)]
pub(crate) enum Text {
    /// One that was prepared, by its number.
    Prepared(u32),
    /// The first of a text, from this offset.
    Sql { sql: Arc<str>, at: usize },
}

impl Text {
    /// Where the statement begins.
    pub(super) fn start(&self) -> usize {
        match self {
            Self::Prepared(_) => 0,
            Self::Sql { at, .. } => *at,
        }
    }

    /// Where the text goes on after the statement.
    pub(super) fn after(&self, statement: &Statement) -> usize {
        match self {
            Self::Prepared(_) => 0,
            Self::Sql { at, .. } => at + statement.tail(),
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

/// Whether a text holds anything but blanks, comments and semicolons.
pub(super) fn has_statement(sql: &str) -> bool {
    first_token(sql).is_some()
}

/// Whether a text begins with an EXPLAIN.
pub(crate) fn explains(sql: &str) -> bool {
    let (sql, word) = (first_token(sql).unwrap_or_default(), "explain");
    let is_it = |first: &str| first.eq_ignore_ascii_case(word);
    // None of the statements that exist begins with a longer word.
    sql.get(..word.len()).is_some_and(is_it)
}

/// Whether anything follows the first statement of a text.
pub(crate) fn has_tail(sql: &str, tail: usize) -> bool {
    has_statement(sql.get(tail..).unwrap_or_default())
}

/// Whether anything may follow the first statement of a text that was not parsed.
pub(crate) fn may_have_tail(sql: &str) -> bool {
    // A semicolon may as well stand in a literal or a trigger.
    sql.split_once(';')
        .is_some_and(|(_, rest)| has_statement(rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What counts as "nothing more" after a statement, as for SQLite's own tail.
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
        assert!(explains(" /* x */Explain QUERY PLAN SELECT 1") && !explains("SELECT 'explain'"));
    }
}
