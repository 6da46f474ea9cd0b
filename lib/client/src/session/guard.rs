//! The transaction as the caller sees it.
//!
//! SQLite can roll back a transaction when one of its statements fails, and then commits each later statement on its own.
//! The guard follows the caller's transaction control, compares it with the server's [`TransactionState`] before each
//! statement, and refuses the statement if the transaction is gone.
//!
//! | next call after a rollback | [`Owner::Sql`] | [`Owner::Handle`] | [`Owner::Retry`] |
//! |---|---|---|---|
//! | ROLLBACK | ends it | ends it | fails |
//! | COMMIT | fails and ends it | fails and ends it | fails |
//! | BEGIN | begins another | fails | fails |
//! | any other | fails | fails | fails |
//!
//! For [`Owner::Retry`], the guard also records transient failures, so that the retry does not depend on how the caller
//! converts or ignores errors.

use std::io;

use ferrolite_sql_text::transaction::Control;
use ferrolite_wire::{ErrorCode, Response};

use super::{Call, Session};
use crate::connection::TransactionState;
use crate::coordination::retry::is_transient;
use crate::sql::Effect;
use crate::sql::control::{Course, Nesting};
use crate::{Error, Result};

const ENDS_TRANSACTION: &str = "COMMIT and ROLLBACK are not allowed inside transact(): return Ok to commit, or Err to roll back";
const ROLLED_BACK: &str = "an earlier statement failed and rolled back the transaction, so no further statement can run in it";
const ENDED: &str =
    "an earlier COMMIT or ROLLBACK statement has ended the transaction; begin a new one";

/// What begins and ends the transaction.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Owner {
    /// The statements of a session.
    #[default]
    Sql,
    /// A [`Transaction`](crate::Transaction).
    Handle,
    /// A transaction that may be retried, which is safe only if no part of it was committed.
    Retry,
}

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Guard {
    pub(crate) owner: Owner,
    nesting: Nesting,
    /// Why the transaction cannot continue.
    aborted: Option<Abort>,
    /// Whether a result had several batches. The guard does not see an error that follows the first.
    has_streamed: bool,
    is_disabled: bool,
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
        match error.before_commit() {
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
    pub(super) fn disable(&mut self) {
        self.is_disabled = true;
    }

    pub(super) fn checks_parameters(&self) -> bool {
        !self.is_disabled
    }

    fn checks_transactions(&self) -> bool {
        !self.is_disabled || self.owner != Owner::Sql
    }

    /// Records that a [`Transaction`](crate::Transaction) has begun.
    pub(crate) fn begin(&mut self) {
        self.reset();
        (self.owner, self.nesting) = (Owner::Handle, Nesting::begun());
    }

    /// Records that the transaction and its owner are gone.
    pub(crate) fn reset(&mut self) {
        *self = Self {
            is_disabled: self.is_disabled,
            ..Self::default()
        };
    }

    /// Whether the caller has a transaction to end.
    pub(crate) fn in_transaction(&self) -> bool {
        self.nesting.is_open()
    }

    /// Returns what a call does to the transaction if it succeeds.
    pub(crate) fn course(&self, call: &Call) -> Course {
        self.nesting.course(&call.outline().steps)
    }

    /// Returns the error that has aborted the transaction, if any.
    pub(crate) fn failure(&self) -> Option<Error> {
        self.aborted.as_ref().map(Abort::error)
    }

    /// Whether a statement may have failed without the guard's knowledge.
    pub(crate) fn has_streamed(&self) -> bool {
        self.has_streamed
    }
}

impl Session {
    /// Runs a call and returns its first response, with FAILURE converted to an error. `effect` determines whether a
    /// lost connection means an unknown outcome.
    pub(crate) async fn run(&mut self, effect: Effect, call: &mut Call) -> Result<Response> {
        let mut course = self.guard.course(call);
        if self.guard.owner == Owner::Retry && course.closes {
            return Err(Error::Misuse(ENDS_TRANSACTION));
        }
        let is_checked = self.guard.checks_transactions();
        let mut running = Running {
            rolls_back: is_checked && (course.opens || course.closes),
            stays_open: self.guard.in_transaction() && course.ends_open,
            session: self,
        };
        let result = async {
            let session = &mut *running.session;
            if is_checked {
                session.admit(call).await?;
                course = session.guard.course(call);
            }
            let result = session.run_unguarded(effect, call).await;
            match &result {
                Ok(first) => session.succeeded(call, first),
                Err(_) => session.failed(call, course),
            }
            result
        };
        let result = result.await;
        running.rolls_back = false;
        result.map_err(|error| running.session.remember(error))
    }

    /// Fails if the call belongs to a transaction that is gone.
    async fn admit(&mut self, call: &Call) -> Result<()> {
        let owner = self.guard.owner;
        let first = call.outline().steps.first().and_then(Option::as_ref);
        if !self.guard.in_transaction() {
            return match owner == Owner::Sql || first == Some(&Control::Begin) {
                true => Ok(()),
                false => Err(Error::Misuse(ENDED)),
            };
        }
        if self.guard.aborted.is_none() {
            self.connection.drain().await?;
            match (self.connection.transaction(), first) {
                (TransactionState::Idle, _) => self.guard.aborted = Some(Abort::RolledBack),
                // These fail without a transaction.
                (TransactionState::Unknown, Some(Control::Commit | Control::Rollback)) => {}
                (TransactionState::Unknown, _) => Box::pin(self.probe()).await,
                (TransactionState::Open, _) => {}
            }
        }
        let Some(error) = self.guard.failure() else {
            return Ok(());
        };
        match first {
            Some(Control::Rollback) => {
                // ROLLBACK needs a transaction to end. If the connection is lost, it reports that itself.
                self.roll_back_now();
                Box::pin(self.begin_empty()).await.ok();
                Ok(())
            }
            Some(control) if self.guard.nesting.commits(control) => {
                self.end_transaction();
                Err(error)
            }
            Some(Control::Begin) if owner == Owner::Sql => {
                self.end_transaction();
                Ok(())
            }
            _ => Err(error),
        }
    }

    /// Finds out whether the transaction is still open on a server that does not report it: BEGIN fails if it is.
    async fn probe(&mut self) {
        // If this future is dropped, BEGIN may have opened a new transaction that must not be mistaken for the old one.
        self.guard.aborted = Some(Abort::RolledBack);
        match self.begin_empty().await {
            Err(Error::Server {
                code: ErrorCode::ERROR,
                ..
            }) => {
                self.guard.aborted = None;
                self.connection.confirm_transaction();
            }
            Err(error) if is_transient(&error) => self.guard.aborted = Some(Abort::of(error, self)),
            Ok(_) | Err(_) => {}
        }
    }

    async fn begin_empty(&mut self) -> Result<Response> {
        let mut begin = Call::execute("BEGIN", Vec::new());
        self.run_unguarded(Effect::Read, &mut begin).await
    }

    fn succeeded(&mut self, call: &Call, first: &Response) {
        let (guard, steps) = (&mut self.guard, &call.outline().steps);
        guard.has_streamed |= matches!(first, Response::Rows(batch) if batch.more);
        guard.aborted = None;
        guard.nesting.apply(steps);
        // The savepoints are uncertain after a script that has failed halfway.
        match self.connection.transaction() {
            _ if steps.is_empty() => {}
            TransactionState::Idle => guard.nesting = Nesting::default(),
            TransactionState::Open if !guard.in_transaction() => guard.nesting = Nesting::begun(),
            _ => {}
        }
    }

    fn failed(&mut self, call: &Call, course: Course) {
        let is_idle = self.connection.transaction() == TransactionState::Idle;
        let is_checked = self.guard.checks_transactions();
        let was_ended = call.is_sent && course.closes && !course.ends_open;
        if is_idle && (was_ended || !is_checked) {
            self.end_transaction();
        } else if is_checked && call.is_sent && course.opens && call.effect == Effect::Script {
            match course.ends_open {
                // The caller expects a transaction. If the script did not get that far, the next call finds out.
                true => (self.guard.nesting, self.guard.aborted) = (Nesting::begun(), None),
                false => self.abort_transaction(),
            }
        }
    }

    /// Records a transient failure of a transaction that may be retried.
    fn remember(&mut self, error: Error) -> Error {
        if self.guard.owner != Owner::Retry || !is_transient(&error) {
            return error;
        }
        let abort = Abort::of(error, self);
        self.guard.aborted.insert(abort).error()
    }

    /// Rolls back without waiting, and considers the transaction ended.
    fn end_transaction(&mut self) {
        self.roll_back_now();
        (self.guard.nesting, self.guard.aborted) = (Nesting::default(), None);
    }

    /// Rolls back without waiting, and refuses statements until the caller ends the transaction.
    fn abort_transaction(&mut self) {
        self.roll_back_now();
        (self.guard.nesting, self.guard.aborted) = (Nesting::begun(), Some(Abort::RolledBack));
    }
}

/// A call in progress. If it is cancelled while it begins or ends a transaction, its caller cannot know whether one is
/// open, so none is left.
struct Running<'a> {
    session: &'a mut Session,
    rolls_back: bool,
    /// Whether the caller expects a transaction both before and after the call.
    stays_open: bool,
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        match (self.rolls_back, self.stays_open) {
            (true, true) => self.session.abort_transaction(),
            (true, false) => self.session.end_transaction(),
            (false, _) => {}
        }
    }
}
