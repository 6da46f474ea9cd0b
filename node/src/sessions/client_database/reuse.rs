//! Session reuse: decides whether a session can serve another client.
//!
//! This is an allow-list: a session is reusable only while it has compiled nothing but queries, row changes and
//! transaction control. Any PRAGMA or schema statement rules it out, whatever its effect.
//!
//! The engine cannot reset `last_insert_rowid()` and `total_changes()`. The first is overwritten before a statement
//! reads it; for the second the session is replaced. That is not possible inside a transaction, so a session that
//! [has counters](ClientDatabase::has_counters) must only be reused for the same user.

use ferrolite_sql_text::lexer::{TokenKind, tokens};

use super::{ClientDatabase, SessionState};
use crate::sessions::change_counters::SessionCounters;

/// The first words of statements that leave no settings or objects in their session.
const STATELESS: [&str; 13] = [
    "select",
    "insert",
    "update",
    "delete",
    "with",
    "values",
    "replace",
    "begin",
    "commit",
    "end",
    "rollback",
    "savepoint",
    "release",
];

impl ClientDatabase {
    /// Must be called before SQL is compiled in a session that may be reused: some PRAGMAs take effect on compilation.
    pub(crate) fn note_statement(&mut self, sql: &str) {
        let is_stateless = begins_with(sql, &STATELESS);
        self.is_stateless &= is_stateless;
        if let SessionState::Open(session) = &self.state
            && session.counters.has_inherited()
            && session.counters.shares()
            && !session.sql.is_bound()
            && (!is_stateless || may_ask_total_changes(sql))
        {
            // The statement gets a new session, which takes over only this client's counters.
            self.park();
        }
    }

    /// Prepares the session for another client. Returns false if it cannot be reused.
    pub(crate) fn reset_for_reuse(&mut self) -> bool {
        let SessionState::Open(session) = &mut self.state else {
            return false;
        };
        let is_clean = self.is_stateless
            && !self.is_placeholder
            && self.aborted.is_none()
            && !session.sql.is_bound()
            && !session.sql.has_write_lock()
            && session.counters.shares()
            && !session.database.sql.is_closed();
        if is_clean {
            self.client_busy_timeout = None;
            session.counters = SessionCounters::for_next_client(&session.sql);
        }
        is_clean
    }

    /// Whether the client's next statement would certainly run outside a transaction.
    pub(crate) fn is_autocommit(&self) -> bool {
        !self.in_transaction() && !matches!(self.state, SessionState::Away)
    }

    /// Whether the engine still counts the writes of earlier clients.
    pub(crate) fn has_counters(&self) -> bool {
        matches!(&self.state, SessionState::Open(session) if session.counters.has_inherited())
    }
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

/// A long script is not searched, because that would be repeated for each of its statements.
fn may_ask_total_changes(sql: &str) -> bool {
    const SEARCHED_BYTES: usize = 16 << 10;
    const NAME: &[u8] = b"total_changes";
    let mut candidates = sql.as_bytes().windows(NAME.len());
    sql.len() > SEARCHED_BYTES || candidates.any(|candidate| candidate.eq_ignore_ascii_case(NAME))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Comments hide neither a harmless statement nor one that sets something.
    #[test]
    fn first_words() {
        for sql in ["SELECT 1", " ;/* x */ -- y\n Insert/**/INTO t", "end"] {
            assert!(begins_with(sql, &STATELESS), "{sql}");
        }
        for sql in [
            "",
            "PRAGMA cache_size = 1",
            "/*/ select */ PRAGMA temp_store = 2",
            "-- select\nCREATE TEMP TABLE t(a)",
            "/* select",
            "selected",
        ] {
            assert!(!begins_with(sql, &STATELESS), "{sql}");
        }
    }
}
