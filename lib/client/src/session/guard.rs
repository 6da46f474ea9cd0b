//! Runs the calls of a session under its [contract](crate::contract).

use ferrolite_sql_text::transaction::Control;
use ferrolite_wire::{ErrorCode, Response};

use super::{Call, Session};
use crate::connection::TransactionState;
use crate::contract::{Admission, Owner, Verdict};
use crate::{Error, Result};

impl Session {
    /// Runs a call and returns its first response, with FAILURE converted to an error.
    pub(crate) async fn run(&mut self, call: &mut Call) -> Result<Response> {
        let course = self.contract.course(call.outline());
        let mut running = Running {
            rolls_back: self.contract.owner != Owner::Unchecked && (course.opens || course.closes),
            stays_open: self.contract.in_transaction() && course.ends_open,
            session: self,
        };
        let result = running.session.admit_and_send(call).await;
        running.rolls_back = false;
        result
    }

    async fn admit_and_send(&mut self, call: &mut Call) -> Result<Response> {
        if self.contract.in_transaction() && self.contract.owner != Owner::Unchecked {
            self.observe(call).await?;
        }
        let was_lost = self.contract.loss().is_some();
        let admitted = self.contract.admit(call.outline());
        if was_lost {
            self.roll_back_now();
        }
        if admitted? == Admission::Skip {
            // More statements may follow this ROLLBACK, so it is sent, and needs a transaction to end.
            Box::pin(self.begin_empty()).await.ok();
        }
        self.contract.sending(call.outline());
        let failure = match self.attempt(call).await {
            Ok(first) => {
                self.contract.succeeded(
                    call.outline(),
                    self.server_state().unwrap_or(TransactionState::Unknown),
                );
                return Ok(first);
            }
            Err(failure) => failure,
        };
        let (Verdict::Fail(error) | Verdict::Repeat(error) | Verdict::Lost(error)) =
            self.contract.failed(call.outline(), failure);
        if self.contract.loss().is_some() {
            self.roll_back_now();
        }
        Err(match error {
            // The server's own error says as much.
            Error::OutcomeUnknown { reason } if reason.is_outcome_unknown() => *reason,
            error => error,
        })
    }

    /// Tells the contract whether the server still has the transaction.
    async fn observe(&mut self, call: &Call) -> Result<()> {
        let is_retried = self.contract.owner == Owner::Retry;
        match (self.connection.drain().await, self.connection.transaction()) {
            (Err(error), _) if is_retried => self.contract.lose(&error),
            (Err(error), _) => return Err(error),
            _ if self.contract.loss().is_some() => {}
            // These fail without a transaction.
            (_, TransactionState::Unknown)
                if matches!(
                    call.outline().control(),
                    Some(Control::Commit | Control::Rollback)
                ) => {}
            (_, TransactionState::Unknown) => Box::pin(self.probe()).await,
            (_, state) => self.contract.observe(Some(state)),
        }
        Ok(())
    }

    /// Finds out whether the transaction is still open on a server that does not report it: BEGIN fails if it is.
    async fn probe(&mut self) {
        // If this future is dropped, BEGIN may have opened a new transaction that must not be mistaken for the old one.
        let intact = self.contract.clone();
        self.contract.observe(Some(TransactionState::Idle));
        if let Err(error) = self.begin_empty().await {
            self.contract = intact;
            match error.server_code() {
                Some(ErrorCode::ERROR) => self.connection.confirm_transaction(),
                _ => self.contract.lose(&error),
            }
        }
    }

    pub(crate) async fn begin_empty(&mut self) -> Result<Response> {
        self.attempt(&mut Call::execute("BEGIN", Vec::new()))
            .await
            .map_err(|it| it.error)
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
        if self.rolls_back {
            self.session.roll_back_now();
            self.session.contract.cancelled(self.stays_open);
        }
    }
}
