//! Per-client values of `last_insert_rowid()`, `changes()` and `total_changes()`.
//!
//! Writes in a [group commit](super::group_commit::queue) run in another session, but these functions must report on
//! the client's own writes. A session therefore tracks the writes that were run for it, and builds its responses from
//! these counters. Before the first statement that may read them in SQL, or that creates session state, it transfers
//! the counters to its engine and stops using group commit.

use ferrolite_sql::{Error, Session, Statement};

use super::client_session::Effect;
use super::group_commit::queue::Changed;
use super::result_set::may_change_rows;

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct SessionCounters {
    /// Whether the session's writes may join a group commit.
    shares: bool,
    /// Whether the session may have temporary objects, or settings that affect results.
    has_state: bool,
    /// The last rowid inserted by or for the session.
    rowid: i64,
    /// The row count of the last write.
    rows: i64,
    /// The total number of rows that group commits have changed for the session.
    total: i64,
    /// The rows that the engine has counted for earlier clients of the session.
    inherited: i64,
}

impl Default for SessionCounters {
    fn default() -> Self {
        Self {
            shares: true,
            has_state: false,
            rowid: 0,
            rows: 0,
            total: 0,
            inherited: 0,
        }
    }
}

impl SessionCounters {
    /// The counters for the same client's next session.
    pub(super) fn for_new_session(&self, session: &Session) -> Self {
        let shared = if self.shares { self.total } else { 0 };
        Self {
            shares: !session.settings().affect_statements(),
            has_state: session.settings().affect_statements(),
            total: shared + session.total_changes() - self.inherited,
            inherited: 0,
            ..*self
        }
    }

    /// The counters for the next client of a session that has [no state](Self::shares).
    pub(super) fn for_next_client(session: &Session) -> Self {
        Self {
            inherited: session.total_changes(),
            ..Self::default()
        }
    }

    /// Whether the engine's counters include the writes of earlier clients.
    pub(super) fn has_inherited(&self) -> bool {
        self.inherited > 0
    }

    /// The effect to report for a statement that changed nothing.
    pub(super) fn known(&self) -> Effect {
        Effect {
            last_insert_id: self.rowid,
            rows_affected: 0,
        }
    }

    /// Whether the session's writes may join a group commit.
    pub(super) fn shares(&self) -> bool {
        self.shares
    }

    /// Whether the session has state that another session could not take over.
    pub(super) fn has_session_state(&self) -> bool {
        self.has_state
    }

    /// Records a write that a group commit has run for the session.
    pub(super) fn shared(&mut self, changed: Changed) -> Effect {
        self.rowid = changed.rowid.unwrap_or(self.rowid);
        self.rows = changed.rows;
        self.total += changed.total;
        Effect {
            last_insert_id: self.rowid,
            rows_affected: self.rows,
        }
    }

    /// Records a write that has failed in a group commit.
    pub(super) fn shared_failed(&mut self) {
        self.rows = 0;
    }

    /// Called before the session runs a statement. One that depends on the session turns group commit off permanently.
    pub(super) fn before(&mut self, session: &Session, statement: &Statement) -> Result<(), Error> {
        self.has_state |= statement.has_session_state();
        if self.shares && may_set_changes(statement) {
            // The engine decides whether the statement keeps the count.
            session.restore_changes(self.rows);
        }
        if !self.shares || !statement.is_session_specific() {
            return Ok(());
        }
        self.stop_sharing(session)
    }

    /// Records state that the session has received without a statement.
    pub(super) fn note_session_state(&mut self, session: &Session) -> Result<(), Error> {
        self.has_state = true;
        self.stop_sharing(session)
    }

    fn stop_sharing(&mut self, session: &Session) -> Result<(), Error> {
        if !std::mem::take(&mut self.shares) {
            return Ok(());
        }
        if self.total == 0 && self.inherited == 0 {
            session.restore_changes(self.rows);
            return Ok(());
        }
        let total = self.total + session.total_changes();
        session.restore_counters(self.rowid, self.rows, total)
    }

    /// Records a statement that the session has run itself. `before` is the engine's last rowid before the statement.
    pub(super) fn after(
        &mut self,
        session: &Session,
        statement: &Statement,
        before: i64,
    ) -> Effect {
        let (own, rows) = (session.last_insert_rowid(), session.changes());
        // An insert can produce the same rowid as the previous one.
        if !self.shares || own != before || (statement.inserts() && rows > 0) {
            self.rowid = own;
        }
        self.note_changes(session, statement);
        Effect {
            last_insert_id: self.rowid,
            rows_affected: self.rows,
        }
    }

    /// Records the row count after a statement that the session has run itself, even if it has failed.
    pub(super) fn note_changes(&mut self, session: &Session, statement: &Statement) {
        // Other statements leave the count of the last write, which a group commit may have run.
        if !self.shares || may_set_changes(statement) {
            self.rows = session.changes();
        }
    }
}

/// DROP TABLE counts the rows that it deletes for foreign keys.
fn may_set_changes(statement: &Statement) -> bool {
    may_change_rows(statement) || statement.may_change_schema()
}
