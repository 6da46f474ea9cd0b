//! Statement checks for a transaction that may be retried.
//!
//! A retry is safe only if no part of the failed attempt was committed. The guard therefore rejects statements that end
//! the transaction, and statements that would be autocommitted because SQLite has rolled the transaction back. It also
//! records transient failures, so that the retry does not depend on how the caller converts or ignores errors.

use std::io;

use ferrolite_sql_text::{TransactionEffect, classify, statements};
use ferrolite_wire::{ErrorCode, Response};

use super::retry::is_transient;
use crate::session::Call;
use crate::sql::Effect;
use crate::{Error, Result, Session};

const ENDS_TRANSACTION: &str = "COMMIT and ROLLBACK are not allowed inside transact(): return Ok to commit, or Err to roll back";
const ROLLED_BACK: &str = "an earlier statement failed and rolled back the transaction, so no further statement can run in it";

/// The state of a guarded transaction.
#[derive(Debug, Default)]
pub(crate) struct Guard {
    /// Why the transaction cannot continue.
    aborted: Option<Abort>,
    /// Whether the last statement may have ended the transaction: it failed, was cancelled, or had several batches.
    may_have_ended: bool,
    /// Whether a result had several batches. The guard does not see an error that follows the first.
    has_streamed: bool,
}

/// The reason why a transaction cannot continue. Unlike an [`Error`], it can be reported repeatedly.
#[derive(Debug)]
enum Abort {
    Refused(ErrorCode, String),
    Disconnected(String, io::ErrorKind, String),
    RolledBack,
}

impl Abort {
    fn of(error: Error, session: &Session) -> Self {
        match error {
            // No COMMIT was sent, so the outcome is known.
            Error::Server { code, message } if code == ErrorCode::IOERR_LEADERSHIP_LOST => {
                Self::Refused(ErrorCode::IOERR_NOT_LEADER, message)
            }
            Error::Server { code, message } => Self::Refused(code, message),
            Error::ConnectionLost { address, source } => {
                Self::Disconnected(address, source.kind(), source.to_string())
            }
            other => Self::Disconnected(
                session.address().to_owned(),
                io::ErrorKind::NotConnected,
                other.to_string(),
            ),
        }
    }

    fn error(&self) -> Error {
        match self {
            Self::Refused(code, message) => Error::Server {
                code: *code,
                message: message.clone(),
            },
            Self::Disconnected(address, kind, reason) => Error::ConnectionLost {
                address: address.clone(),
                source: io::Error::new(*kind, reason.clone()),
            },
            Self::RolledBack => Error::Misuse(ROLLED_BACK),
        }
    }
}

impl Guard {
    /// Returns the error that has aborted the transaction, if any.
    pub(crate) fn failure(&self) -> Option<Error> {
        self.aborted.as_ref().map(Abort::error)
    }

    /// Whether a statement may have failed without the guard's knowledge.
    pub(crate) fn has_streamed(&self) -> bool {
        self.has_streamed
    }

    /// Runs `call`, whose text is `sql`, and returns its first response.
    pub(crate) async fn run(
        &mut self,
        session: &mut Session,
        sql: &str,
        call: &mut Call,
    ) -> Result<Response> {
        let closes = |statement| classify(statement).transaction == TransactionEffect::Closes;
        if matches!(call.effect, Effect::Transaction | Effect::Script)
            && statements(sql).any(closes)
        {
            return Err(Error::Misuse(ENDS_TRANSACTION));
        }
        if self.may_have_ended && self.aborted.is_none() {
            self.check_open(session).await;
        }
        if let Some(error) = self.failure() {
            return Err(error);
        }
        self.may_have_ended = true;
        // The statement cannot commit, so a lost connection has the same meaning as for a read.
        match session.run(Effect::Read, call).await {
            Ok(first) => {
                let streams = matches!(&first, Response::Rows(batch) if batch.more);
                self.may_have_ended = streams;
                self.has_streamed |= streams;
                Ok(first)
            }
            Err(error) if is_transient(&error) => {
                Err(self.aborted.insert(Abort::of(error, session)).error())
            }
            Err(error) => Err(error),
        }
    }

    /// Finds out whether the transaction is still open. The protocol does not report that, but BEGIN fails if it is.
    async fn check_open(&mut self, session: &mut Session) {
        // If this future is dropped, BEGIN may have opened a new transaction that must not be mistaken for the old one.
        self.aborted = Some(Abort::RolledBack);
        let mut begin = Call::execute("BEGIN", Vec::new());
        match session.run(Effect::Read, &mut begin).await {
            Err(Error::Server {
                code: ErrorCode::ERROR,
                ..
            }) => self.aborted = None,
            Err(error) if is_transient(&error) => self.aborted = Some(Abort::of(error, session)),
            Ok(_) | Err(_) => {}
        }
    }
}
