//! Lexical classification of read-only SQL, which is safe to retry on the next leader.
//!
//! This is an allow-list: anything that is not recognized counts as a write. Queries that write are caught
//! [when they run](crate::execution::retry_guard).

use ferrolite_sql_text::classify;
use ferrolite_sql_text::lexer::{TokenKind, tokens};
use ferrolite_sql_text::settings::INSPECTING_PRAGMAS;

/// PRAGMAs that only read if they have no argument.
const REPORTING: [&str; 14] = [
    "application_id",
    "collation_list",
    "compile_options",
    "data_version",
    "database_list",
    "encoding",
    "foreign_keys",
    "freelist_count",
    "function_list",
    "journal_mode",
    "page_count",
    "page_size",
    "schema_version",
    "user_version",
];

/// What a statement can do to a database.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Effect {
    /// Nothing.
    #[default]
    Reads,
    /// It may commit earlier writes of its transaction, and writes nothing itself.
    Commits,
    /// It may write.
    Writes,
}

impl Effect {
    /// The effect of the first statement in `sql`.
    pub(crate) fn of_first(sql: &str) -> Self {
        let Some(first) = tokens(sql).find(|token| token.kind != TokenKind::Semicolon) else {
            return Self::Reads;
        };
        let is = |words: &[&str]| words.iter().any(|word| first.is_keyword(sql, word));
        let statement = || first_statement(sql.get(first.range.start..).unwrap_or_default());
        if is(&[
            "select",
            "values",
            "explain",
            "begin",
            "savepoint",
            "rollback",
            "attach",
            "detach",
        ]) || is(&["with"]) && classify(statement()).is_read_only
            || is(&["pragma"]) && pragma_only_reads(statement())
        {
            Self::Reads
        } else if is(&["commit", "end", "release"]) {
            Self::Commits
        } else {
            Self::Writes
        }
    }

    /// The strongest effect of the statements in `sql`.
    pub(crate) fn of_all(sql: &str) -> Self {
        let (mut strongest, mut is_start) = (Self::Reads, true);
        for token in tokens(sql) {
            let is_end = token.kind == TokenKind::Semicolon;
            if is_start && !is_end {
                let rest = sql.get(token.range.start..).unwrap_or_default();
                strongest = strongest.max(Self::of_first(rest));
                if strongest == Self::Writes {
                    break;
                }
            }
            is_start = is_end;
        }
        strongest
    }
}

/// Whether `sql` begins like a query.
pub(crate) fn is_query(sql: &str) -> bool {
    begins_with(sql, &["select", "values", "with"])
}

/// Whether the first statement in `sql` begins with one of these keywords.
pub(super) fn begins_with(sql: &str, words: &[&str]) -> bool {
    let first = tokens(sql).find(|token| token.kind != TokenKind::Semicolon);
    first.is_some_and(|first| words.iter().any(|word| first.is_keyword(sql, word)))
}

/// The part of `sql` before its first semicolon.
fn first_statement(sql: &str) -> &str {
    let end = tokens(sql).find(|token| token.kind == TokenKind::Semicolon);
    end.and_then(|end| sql.get(..end.range.start))
        .unwrap_or(sql)
}

fn pragma_only_reads(sql: &str) -> bool {
    let rest: Vec<_> = tokens(sql).skip(1).take(4).collect();
    let unqualified = match rest.as_slice() {
        [_, dot, rest @ ..] if dot.kind == TokenKind::Punctuation(b'.') => rest,
        rest => rest,
    };
    let [name, argument @ ..] = unqualified else {
        return false;
    };
    let is_named = |known: &&str| name.is_keyword(sql, known);
    INSPECTING_PRAGMAS.iter().any(is_named) || argument.is_empty() && REPORTING.iter().any(is_named)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A write that counted as a read could be applied twice.
    #[test]
    fn only_certain_reads_are_reads() {
        for sql in [
            "",
            ";; /* DELETE */ select ';DELETE FROM t'; VALUES (1);",
            "WITH c AS (SELECT 1) SELECT replace(a, 'x', 'y') FROM c",
            "EXPLAIN DELETE FROM t",
            "BEGIN; SELECT 1; ROLLBACK",
            "PRAGMA main.table_info('t'); PRAGMA user_version;",
        ] {
            assert_eq!(Effect::of_all(sql), Effect::Reads, "{sql}");
        }
        for sql in ["BEGIN; SELECT 1; COMMIT", "end", "RELEASE a"] {
            assert_eq!(Effect::of_all(sql), Effect::Commits, "{sql}");
        }
        for sql in [
            "SELECT 1; DELETE FROM t",
            "SELECT 1 -- '\n; DELETE FROM t; SELECT 1",
            "WITH c AS (SELECT 1) INSERT INTO t SELECT * FROM c",
            "WITH c AS (SELECT 1) UPDATE t SET a = (SELECT 1) RETURNING a",
            "CREATE TABLE t AS SELECT 1",
            "PRAGMA user_version = 3",
            "PRAGMA main.user_version(3)",
            "PRAGMA table_info.user_version = 3",
            "PRAGMA optimize",
            "PRAGMA delete_database",
            "PRAGMA",
            "VACUUM",
            "ANALYZE",
            "SELECTED",
        ] {
            assert_eq!(Effect::of_all(sql), Effect::Writes, "{sql}");
        }
    }
}
