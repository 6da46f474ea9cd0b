//! Statement classification by keywords, for clients.
//!
//! The protocol has one request for statements that return rows and another for statements that report a change count,
//! and the client chooses between them. The choice depends on keywords alone. A wrong choice loses a change count or a
//! header line, never data.

use super::lexer::{TokenKind, tokens};

/// The properties of a statement that matter to a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StatementKind {
    /// The statement returns rows: `SELECT`, `VALUES`, `PRAGMA`, `EXPLAIN`, and writes with `RETURNING`.
    pub returns_rows: bool,
    /// The statement reports a change count: `INSERT`, `REPLACE`, `UPDATE`, `DELETE`. For other statements the server's
    /// count is left over from an earlier statement.
    pub counts_changes: bool,
    /// The statement cannot change anything, so it may be retried after a lost connection.
    pub is_read_only: bool,
    /// The statement may create, drop or rename tables, columns and other schema objects.
    pub changes_schema: bool,
    /// Whether the statement opens or closes a transaction.
    pub transaction: TransactionEffect,
}

/// The effect of a statement on the transaction of its connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TransactionEffect {
    /// No effect.
    None,
    /// `BEGIN`, or a `SAVEPOINT` outside a transaction.
    Opens,
    /// `COMMIT`, `END`, or `ROLLBACK` of the whole transaction.
    Closes,
}

/// Classifies a statement by its keywords. See [`StatementKind`].
pub fn classify(sql: &str) -> StatementKind {
    let mut words = outer_words(sql);
    let first = words.next().unwrap_or_default();
    let mut kind = StatementKind {
        returns_rows: false,
        counts_changes: false,
        is_read_only: false,
        changes_schema: false,
        transaction: TransactionEffect::None,
    };
    match first.as_str() {
        "SELECT" | "VALUES" | "EXPLAIN" => {
            kind.returns_rows = true;
            kind.is_read_only = true;
        }
        "PRAGMA" => kind.returns_rows = true,
        "WITH" => {
            // The main verb is the first one outside the parentheses of the common table expressions.
            let verb = words.by_ref().find(|word| {
                matches!(
                    word.as_str(),
                    "SELECT" | "VALUES" | "INSERT" | "REPLACE" | "UPDATE" | "DELETE"
                )
            });
            kind.is_read_only = matches!(verb.as_deref(), Some("SELECT" | "VALUES"));
            kind.counts_changes = verb.is_some() && !kind.is_read_only;
            kind.returns_rows = kind.is_read_only || words.any(|word| word == "RETURNING");
        }
        "INSERT" | "REPLACE" | "UPDATE" | "DELETE" => {
            kind.counts_changes = true;
            kind.returns_rows = words.any(|word| word == "RETURNING");
        }
        "CREATE" | "DROP" | "ALTER" => kind.changes_schema = true,
        "BEGIN" | "SAVEPOINT" => kind.transaction = TransactionEffect::Opens,
        "COMMIT" | "END" => kind.transaction = TransactionEffect::Closes,
        // `ROLLBACK TO name` undoes work and leaves the transaction open.
        "ROLLBACK" if !words.any(|word| word == "TO") => {
            kind.transaction = TransactionEffect::Closes;
        }
        _ => {}
    }
    kind
}

/// Iterates over the words outside all parentheses, in upper case.
fn outer_words(text: &str) -> impl Iterator<Item = String> {
    let mut depth = 0_u32;
    tokens(text).filter_map(move |token| {
        match token.kind {
            TokenKind::Punctuation(b'(') => depth = depth.saturating_add(1),
            TokenKind::Punctuation(b')') => depth = depth.saturating_sub(1),
            TokenKind::Word if depth == 0 => return Some(token.text(text).to_ascii_uppercase()),
            _ => {}
        }
        None
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `returns_rows` selects the right one of the protocol's two requests.
    #[test]
    fn rows_are_expected_where_there_are_some() {
        for (sql, rows) in [
            ("SELECT 1", true),
            ("-- c\n select 1", true),
            ("VALUES (1)", true),
            ("PRAGMA table_info(t)", true),
            ("EXPLAIN QUERY PLAN DELETE FROM t", true),
            ("INSERT INTO t VALUES ('RETURNING')", false),
            ("INSERT INTO t SELECT returning_x FROM u", false),
            ("INSERT INTO t VALUES (1) RETURNING a", true),
            ("WITH c AS (SELECT 1) SELECT * FROM c", true),
            ("WITH c AS (SELECT 1) INSERT INTO t SELECT * FROM c", false),
            ("WITH c(a) AS (SELECT 1) DELETE FROM t RETURNING *", true),
            ("CREATE TABLE t AS SELECT 1", false),
            ("BEGIN", false),
        ] {
            assert_eq!(classify(sql).returns_rows, rows, "{sql}");
        }
    }

    /// A write is never classified as a read, which could be sent twice.
    #[test]
    fn a_write_is_never_read_only() {
        for sql in [
            "WITH c AS (SELECT 1) INSERT INTO t SELECT * FROM c",
            "WITH c AS (SELECT 1) UPDATE t SET a = (SELECT 1) RETURNING a",
            "PRAGMA user_version = 3",
            "REPLACE INTO t SELECT 1",
        ] {
            assert!(!classify(sql).is_read_only, "{sql}");
        }
        assert!(classify("WITH c AS (SELECT 1) SELECT * FROM c").is_read_only);
    }

    /// The shell relies on this to track whether a transaction is open.
    #[test]
    fn transactions_open_and_close() {
        use TransactionEffect::{Closes, None, Opens};
        for (sql, effect) in [
            ("BEGIN IMMEDIATE;", Opens),
            ("COMMIT;", Closes),
            ("end transaction;", Closes),
            ("ROLLBACK;", Closes),
            ("ROLLBACK TO s;", None),
            ("ROLLBACK TRANSACTION TO SAVEPOINT s;", None),
            ("RELEASE s;", None),
            ("SELECT 1", None),
        ] {
            assert_eq!(classify(sql).transaction, effect, "{sql}");
        }
    }
}
