//! Statement classification for retries.
//!
//! This is a conservative heuristic, not a parser. If in doubt, it classifies a statement as a write and a string as a
//! script, which may prevent a retry but never affects correctness.

use ferrolite_sql_text::lexer::{Lexeme, LexemeKind, Scanner};

/// The possible effect of an SQL string, which determines whether it can be retried.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Effect {
    /// One statement that is certainly read-only.
    Read,
    /// One statement that may write.
    Write,
    /// One statement that begins or ends a transaction or a savepoint.
    Transaction,
    /// Possibly several statements, of which the first may be applied before a later one fails.
    Script,
}

/// Classifies an SQL string.
pub(crate) fn effect(sql: &str) -> Effect {
    if !is_single(sql) {
        return Effect::Script;
    }
    let first = Scanner::new(sql).next().map_or("", |token| token.text);
    match first.to_ascii_uppercase().as_str() {
        "SELECT" | "VALUES" | "WITH" if changes_sequence(sql) => Effect::Write,
        "SELECT" | "VALUES" | "EXPLAIN" => Effect::Read,
        "WITH" if !may_write(sql) => Effect::Read,
        "BEGIN" | "COMMIT" | "END" | "ROLLBACK" | "SAVEPOINT" | "RELEASE" => Effect::Transaction,
        _ => Effect::Write,
    }
}

/// Whether no token but semicolons follows the first semicolon.
fn is_single(sql: &str) -> bool {
    let is_semicolon = |token: &Lexeme<'_>| token.kind == LexemeKind::Semicolon;
    let mut rest = Scanner::new(sql).skip_while(|token| !is_semicolon(token));
    !sql.contains(';') || rest.all(|token| is_semicolon(&token))
}

/// Whether the SQL contains any of the keywords that a writing WITH statement requires.
fn may_write(sql: &str) -> bool {
    let lower = sql.to_ascii_lowercase();
    ["insert", "update", "delete", "replace"]
        .iter()
        .any(|word| lower.contains(word))
}

/// Whether the SQL names a sequence function, through which a query can write.
fn changes_sequence(sql: &str) -> bool {
    let lower = sql.to_ascii_lowercase();
    lower.contains("nextval") || lower.contains("setval")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A write must never be classified as a read, because it could then be sent twice.
    #[test]
    fn only_certain_reads_are_reads() {
        for (sql, expected) in [
            ("SELECT 1", Effect::Read),
            ("  -- x; y\n select 1 ;; \n", Effect::Read),
            ("SELECT 'a;b' AS [c;d]; -- e", Effect::Read),
            ("SELECT 'a'';'; DELETE FROM t", Effect::Script),
            ("SELECT $a('); DELETE FROM t --'", Effect::Script),
            ("  -- x\n /* y */ select 1 ;; \n", Effect::Read),
            ("VALUES (1)", Effect::Read),
            ("EXPLAIN QUERY PLAN DELETE FROM t", Effect::Read),
            ("WITH a AS (SELECT 1) SELECT * FROM a", Effect::Read),
            (
                "WITH a AS (SELECT 1) INSERT INTO t SELECT * FROM a",
                Effect::Write,
            ),
            ("INSERT INTO t VALUES (1) RETURNING a", Effect::Write),
            ("SELECT NextVal('ids')", Effect::Write),
            ("PRAGMA user_version = 3", Effect::Write),
            ("SELECT 1; DELETE FROM t", Effect::Script),
            ("INSERT INTO t VALUES (';x')", Effect::Write),
            ("begin immediate", Effect::Transaction),
            ("END", Effect::Transaction),
            ("BEGIN; INSERT INTO t VALUES (1); COMMIT", Effect::Script),
            ("", Effect::Write),
            ("/* never closed", Effect::Write),
            ("SELECTED", Effect::Write),
        ] {
            assert_eq!(effect(sql), expected, "{sql}");
        }
    }
}
