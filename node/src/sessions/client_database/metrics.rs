//! Statement metrics, and tracking of transactions that may run for long.
//!
//! An autocommit statement that is known to be light is only counted. Tracking it would cost more than it is worth.

use std::sync::atomic::Ordering;

use ferrolite_users::Level;
use ferrolite_wire::ErrorCode;
use tokio::time::Instant;

use super::{ClientDatabase, SessionState};
use crate::sessions::failure::Failure;
use crate::sessions::statements::Cost;
use crate::sessions::text::Text;

/// The state that is recorded when a statement starts.
pub(super) struct StatementStart {
    at: Instant,
    /// Whether the statement writes or runs in a write transaction. `None` if it has not been compiled yet.
    writes: Option<bool>,
    is_noted: bool,
}

impl ClientDatabase {
    /// Whether a statement writes, if it is cached, and whether it is known to be light.
    fn knows(&self, text: &Text) -> (Option<bool>, bool) {
        let statements = match &self.state {
            SessionState::Open(session) => &session.statements,
            SessionState::Parked(parked) => &parked.statements,
            SessionState::Away => return (None, false),
        };
        let known = statements.get(text);
        let writes = known.map(|known| known.statement.needs_write_lock());
        (writes, known.is_some_and(|known| known.cost == Cost::Light))
    }

    pub(super) fn has_write_lock(&self) -> bool {
        matches!(&self.state, SessionState::Open(session) if session.sql.has_write_lock())
    }

    /// `written` is the client's own statement, which operators see even if `text` is its shape.
    pub(super) fn record_start(
        &mut self,
        text: &Text,
        written: &Text,
    ) -> Result<StatementStart, Failure> {
        let in_transaction = self.in_transaction();
        if self.interrupts.ends(in_transaction) {
            // Closing the session rolls back the transaction.
            self.park();
            let message = "an operator terminated this transaction; it was rolled back";
            return Err(Failure::new(ErrorCode::INTERRUPT, message).closing());
        }
        if let SessionState::Open(session) = &mut self.state {
            // The caller may have dropped the previous statement before it ended.
            session.meter.abandon();
            session.count_statement();
        }
        let (writes, is_small) = self.knows(text);
        let is_noted = in_transaction || !is_small;
        if is_noted {
            self.client.begins(self.sql_of(written));
        }
        let writes = writes.map(|writes| writes || self.has_write_lock());
        self.may_commit = self.level >= Level::Write && writes != Some(false);
        Ok(StatementStart {
            at: Instant::now(),
            writes,
            is_noted,
        })
    }

    pub(super) fn record_end(
        &mut self,
        begun: &StatementStart,
        text: &Text,
        failure: Option<&Failure>,
    ) {
        self.may_commit = false;
        self.return_ticket();
        if begun.is_noted {
            let in_transaction = self.in_transaction();
            self.client.ends(in_transaction, self.has_write_lock());
            self.interrupts.ends(in_transaction);
        }
        let writes = begun.writes.or_else(|| self.knows(text).0);
        let counters = &self.handle.store.counters;
        let counted = match writes {
            Some(true) => &counters.writes,
            _ => &counters.reads,
        };
        let (elapsed, code) = (begun.at.elapsed(), failure.map(|failure| failure.code));
        if let SessionState::Open(session) = &mut self.state {
            match code {
                Some(ErrorCode::IOERR_NOT_LEADER) => session.meter.discard(),
                _ => session
                    .meter
                    .end(elapsed, code.is_some(), self.user.as_deref()),
            }
        }
        match code {
            None => counted.times.record(elapsed),
            // The statement is retried on another node and counted there.
            Some(ErrorCode::IOERR_NOT_LEADER) => {}
            Some(ErrorCode::IOERR_LEADERSHIP_LOST) => {
                counted.unknown.fetch_add(1, Ordering::Relaxed);
            }
            Some(_) => {
                counted.errors.fetch_add(1, Ordering::Relaxed);
            }
        }
    }
}
