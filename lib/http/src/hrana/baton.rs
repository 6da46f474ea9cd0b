//! Batons: stream identifiers that also encode which state would be lost with the stream.
//!
//! A stream expires when it is idle for too long or the leader changes. Some clients keep one stream for their whole
//! lifetime and always send the last baton, so they would fail forever. A new stream therefore transparently replaces
//! one whose expiry [lost no state](Loss). The baton carries this information because the next request may reach
//! another node.

use ferrolite_client::driver::link::is_temporary;
use ferrolite_sql_text::lexer::{Token, TokenKind, tokens};
use ferrolite_sql_text::{TransactionEffect, classify};

use crate::refusal::Refusal;

/// The state that a client loses when its stream expires.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Loss {
    /// Nothing: the stream is equivalent to a new one.
    #[default]
    Nothing,
    /// The values of `last_insert_rowid()`, `changes()` and `total_changes()`.
    Counts,
    /// Settings, temporary objects or stored SQL.
    Settings,
    /// An open transaction.
    Transaction,
}

const LOSSES: [(Loss, char); 4] = [
    (Loss::Nothing, 'n'),
    (Loss::Counts, 'c'),
    (Loss::Settings, 's'),
    (Loss::Transaction, 't'),
];

/// Number of random bytes in a baton.
const SECRET_BYTES: usize = 16;

/// Generates a baton that encodes `loss`.
pub(crate) fn new(loss: Loss) -> Result<String, Refusal> {
    let mut bytes = [0; SECRET_BYTES];
    getrandom::fill(&mut bytes)
        .map_err(|error| Refusal::unavailable(format!("cannot generate a baton: {error}")))?;
    let secret = bytes.iter().map(|byte| format!("{byte:02x}"));
    let last = LOSSES.iter().find(|(known, _)| *known == loss);
    Ok(secret
        .chain(last.map(|(_, letter)| letter.to_string()))
        .collect())
}

/// Replaces the first digit of a baton whose stream has settings.
pub(crate) const HAS_SETTINGS: &str = "F";

/// Decodes the loss from a baton. Returns `None` if the baton is malformed.
pub(crate) fn loss(baton: &str) -> Option<Loss> {
    let mut losses = LOSSES.iter();
    let (loss, letter) = losses.find(|(_, letter)| baton.ends_with(*letter))?;
    let secret = baton.strip_suffix(*letter)?.as_bytes();
    (secret.len() == 2 * SECRET_BYTES && secret.iter().all(u8::is_ascii_hexdigit)).then_some(*loss)
}

fn is_one_of(first: &Token, sql: &str, words: &[&str]) -> bool {
    words.iter().any(|word| first.is_keyword(sql, word))
}

impl Loss {
    /// The state that the first statement in `sql` leaves in its stream, apart from a transaction.
    pub(crate) fn after(sql: &str) -> Self {
        const NOTHING: [&str; 6] = [
            "select", "values", "explain", "analyze", "reindex", "vacuum",
        ];
        const COUNTS: [&str; 7] = [
            "insert", "replace", "update", "delete", "with", "drop", "alter",
        ];
        let Some(first) = tokens(sql).next() else {
            return Self::Nothing;
        };
        let creates = first.is_keyword(sql, "create");
        if is_control(sql)
            || is_one_of(&first, sql, &NOTHING)
            || first.is_keyword(sql, "pragma") && is_read_only_pragma(sql)
        {
            Self::Nothing
        } else if is_one_of(&first, sql, &COUNTS) || creates && !is_temporary(sql) {
            Self::Counts
        } else {
            Self::Settings
        }
    }

    /// Like [`after`](Self::after), for a statement that has not run yet and may open a transaction.
    pub(crate) fn predicted(sql: &str) -> Self {
        if classify(sql).transaction == TransactionEffect::Opens {
            return Self::Transaction;
        }
        Self::after(sql)
    }
}

/// Whether a PRAGMA sets nothing.
fn is_read_only_pragma(sql: &str) -> bool {
    let mut name = "";
    for token in tokens(sql).skip(1) {
        match token.kind {
            TokenKind::Punctuation(b'=') => return false,
            TokenKind::Punctuation(b'(') => {
                let name = name.to_ascii_lowercase();
                return ["info", "list", "check"]
                    .iter()
                    .any(|end| name.ends_with(end));
            }
            TokenKind::Semicolon => return true,
            _ => name = token.text(sql),
        }
    }
    true
}

/// Whether the first statement is transaction control.
pub(crate) fn is_control(sql: &str) -> bool {
    const WORDS: [&str; 6] = ["begin", "savepoint", "release", "commit", "end", "rollback"];
    let first = tokens(sql).next();
    first.is_some_and(|first| is_one_of(&first, sql, &WORDS))
}

/// Whether the first statement rolls back the whole transaction.
pub(crate) fn rolls_back(sql: &str) -> bool {
    let first = tokens(sql).next();
    first.is_some_and(|first| first.is_keyword(sql, "rollback"))
        && classify(sql).transaction == TransactionEffect::Closes
}

/// Whether `sql` calls a function that reports on earlier writes.
pub(crate) fn reads_change_counters(sql: &str) -> bool {
    const FUNCTIONS: [&str; 3] = ["last_insert_rowid", "changes", "total_changes"];
    let mut tokens = tokens(sql).peekable();
    while let Some(token) = tokens.next() {
        let is_call = tokens
            .peek()
            .is_some_and(|next| next.kind == TokenKind::Punctuation(b'('));
        if is_call && is_one_of(&token, sql, &FUNCTIONS) {
            return true;
        }
    }
    false
}

/// Rewrites libSQL's `BEGIN READONLY` at offset `at` to a plain `BEGIN`, preserving all offsets.
pub(crate) fn without_readonly(sql: &str, at: usize) -> Option<String> {
    let rest = sql.get(at..)?;
    let mut tokens = tokens(rest);
    tokens
        .next()
        .filter(|first| first.is_keyword(rest, "begin"))?;
    let second = tokens.next()?;
    let last = if second.is_keyword(rest, "transaction") {
        tokens.next()?
    } else {
        second
    };
    if !last.is_keyword(rest, "readonly") {
        return None;
    }
    let (before, after) = (rest.get(..last.range.start)?, rest.get(last.range.end..)?);
    let blank = " ".repeat(last.range.len());
    Some([sql.get(..at)?, before, &blank, after].concat())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used)]
    use super::*;

    /// A baton round-trips its loss, and other strings are rejected.
    #[test]
    fn written_and_read() {
        for (known, _) in LOSSES {
            let baton = new(known).unwrap();
            assert_eq!(loss(&baton), Some(known));
            assert_ne!(new(known).unwrap(), baton);
            assert_eq!(loss(baton.get(1..).unwrap()), None);
        }
        for baton in ["", "n", "é", &"x".repeat(33), &"0".repeat(32)] {
            assert_eq!(loss(baton), None, "{baton}");
        }
    }

    /// A stream with state that its client would miss is never replaced silently.
    #[test]
    fn what_statements_leave() {
        for (sql, left) in [
            ("", Loss::Nothing),
            ("-- c\n SELECT 1", Loss::Nothing),
            ("COMMIT", Loss::Nothing),
            ("PRAGMA foreign_keys", Loss::Nothing),
            ("PRAGMA main.table_info('t'); x", Loss::Nothing),
            ("PRAGMA foreign_keys = 1", Loss::Settings),
            ("PRAGMA foreign_keys(1)", Loss::Settings),
            ("WITH c AS (SELECT 1) SELECT * FROM c", Loss::Counts),
            ("insert into t values (1)", Loss::Counts),
            ("CREATE TABLE t(a)", Loss::Counts),
            ("CREATE TEMP TABLE t(a)", Loss::Settings),
            ("CREATE TABLE temp.t(a)", Loss::Settings),
            ("ATTACH 'x' AS y", Loss::Settings),
        ] {
            assert_eq!(Loss::after(sql), left, "{sql}");
        }
        assert_eq!(Loss::predicted("BEGIN"), Loss::Transaction);
        assert_eq!(Loss::predicted("SELECT 1"), Loss::Nothing);
    }

    /// Detects reads of the change counters, and the statement that ends a lost transaction.
    #[test]
    fn words() {
        assert!(reads_change_counters(
            "INSERT INTO t VALUES (Last_Insert_Rowid ())"
        ));
        assert!(!reads_change_counters(
            "SELECT changes FROM t WHERE a = 'changes()'"
        ));
        assert!(rolls_back("rollback;") && !rolls_back("ROLLBACK TO a") && !rolls_back("COMMIT"));
    }

    /// Both forms of `BEGIN READONLY` are rewritten, and the following statements are preserved.
    #[test]
    fn readonly() {
        let begin = "SELECT 1; begin transaction READONLY; SELECT 2";
        assert_eq!(
            without_readonly(begin, 9).unwrap(),
            "SELECT 1; begin transaction         ; SELECT 2"
        );
        assert_eq!(
            without_readonly("BEGIN READONLY", 0).unwrap(),
            "BEGIN         "
        );
        for sql in ["BEGIN", "BEGIN IMMEDIATE", "SELECT readonly", "é"] {
            assert_eq!(without_readonly(sql, 0), None, "{sql}");
        }
    }
}
