//! What a session is asked about its earlier writes, though others may have run them for it.
//!
//! Writes that are [shared](super::group_commit::queue) are run by another session. `last_insert_rowid()`, `changes()` and
//! `total_changes()` are about those of one's own. So a session keeps account of what was done for it, and answers requests
//! by that; and before the first statement that may ask for it in SQL, or that makes the session unlike others, it takes
//! over what was done for it, and shares no more.

use ferrolite_sql::{Error, Session, Statement};

use super::client_session::Effect;
use super::group_commit::queue::Changed;

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct SessionCounters {
    /// Whether its writes may be shared.
    shares: bool,
    /// Whether it may have temporary objects, or settings that affect results.
    has_state: bool,
    /// The last row that was inserted by the session, or for it.
    rowid: i64,
    /// How many rows the last change was of.
    rows: i64,
    /// All rows that were changed for it by others.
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
    /// The account as the next session of the same client goes on with it.
    pub(super) fn for_new_session(&self, session: &Session) -> Self {
        let shared = if self.shares { self.total } else { 0 };
        Self {
            shares: !session.settings().matter(),
            has_state: session.settings().matter(),
            total: shared + session.total_changes() - self.inherited,
            inherited: 0,
            ..*self
        }
    }

    /// The account of the next client of a session that is [as it was opened](Self::shares).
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

    /// What is said of a statement that has changed nothing.
    pub(super) fn known(&self) -> Effect {
        Effect {
            last_insert_id: self.rowid,
            rows_affected: 0,
        }
    }

    /// Whether the session's writes may be run by another.
    pub(super) fn shares(&self) -> bool {
        self.shares
    }

    /// Whether the session has state that another session could not take over.
    pub(super) fn has_session_state(&self) -> bool {
        self.has_state
    }

    /// A write was run for the session.
    pub(super) fn shared(&mut self, changed: Changed) -> Effect {
        self.rowid = changed.rowid.unwrap_or(self.rowid);
        self.rows = changed.rows;
        self.total += changed.total;
        Effect {
            last_insert_id: self.rowid,
            rows_affected: self.rows,
        }
    }

    /// The session is about to run this statement: if that must not be shared, nothing is any more.
    pub(super) fn before(&mut self, session: &Session, statement: &Statement) -> Result<(), Error> {
        self.has_state |= statement.has_session_state();
        if !self.shares || !statement.is_personal() {
            return Ok(());
        }
        self.shares = false;
        if self.total == 0 && self.inherited == 0 {
            return Ok(());
        }
        let total = self.total + session.total_changes();
        session.take_over(self.rowid, self.rows, total)
    }

    /// The session has run a statement; before it, its own last rowid was `before`.
    pub(super) fn after(
        &mut self,
        session: &Session,
        statement: &Statement,
        before: i64,
    ) -> Effect {
        let (own, rows) = (session.last_insert_rowid(), session.changes());
        // An insert may have been of the row that the one before had.
        if !self.shares || own != before || (statement.inserts() && rows > 0) {
            self.rowid = own;
        }
        self.rows = rows;
        Effect {
            last_insert_id: self.rowid,
            rows_affected: rows,
        }
    }
}
