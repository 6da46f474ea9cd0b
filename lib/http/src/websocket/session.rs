//! A stream's session on the leader, and its replacement after an expiry or a leader change.
//!
//! A replacement is silent if the client loses nothing. Otherwise the loss is reported, and no statement that was meant
//! for a lost transaction runs outside it.

use std::sync::Arc;

use ferrolite_sql_text::{TransactionEffect, classify};

use super::protocol::Reply;
use super::settings::Settings;
use super::upstream::{Download, Login, Payload};
use crate::execution::sql::is_begin;
use crate::hrana::baton::{self, Loss};
use crate::hrana::error::StreamError;
use crate::hrana::model::Request;
use crate::memory::OUT_OF_MEMORY;
use crate::task::boxed;

pub(super) const EXPIRED: &str = "STREAM_EXPIRED";
/// Errors after which a session may reject every statement: an operator has ended its transaction, the engine has failed,
/// or the database was deleted.
const POSSIBLY_FATAL: [&str; 3] = ["SQLITE_INTERRUPT", "SQLITE_INTERNAL", "SQLITE_READONLY"];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Transaction {
    None,
    Open,
    /// An error has just rolled it back, which the client may not have noticed.
    Aborted,
    /// It ended with its session, and the client has not rolled back yet.
    Lost,
}

/// See the [module](self).
pub(super) struct Session {
    login: Arc<Login>,
    /// `None` if the leader has no session for the stream.
    baton: Option<String>,
    transaction: Transaction,
    settings: Settings,
    /// An earlier session may have written.
    has_lost_counts: bool,
    /// State was lost that cannot be restored, and that has not been reported yet.
    has_lost_state: bool,
    /// The error of the last request, if that was a commit and has ended the transaction.
    failed_commit: Option<StreamError>,
}

/// The effect of the last statement in a request that opens or closes a transaction.
fn transaction_effect(request: &Request) -> Option<TransactionEffect> {
    let controls = request.statements().filter(|sql| baton::is_control(sql));
    let effects = controls.map(|sql| classify(sql).transaction);
    effects
        .filter(|effect| *effect != TransactionEffect::None)
        .last()
}

fn is_commit(request: &Request) -> bool {
    transaction_effect(request) == Some(TransactionEffect::Closes)
        && matches!(request, Request::Execute { .. })
        && !request.statements().any(baton::rolls_back)
}

fn expired(loss: &str) -> StreamError {
    let cause = "inactivity, a leader change, a permission change or an aborted response";
    StreamError::new(
        EXPIRED,
        format!("The stream has expired due to {cause}; {loss}"),
    )
}

impl Session {
    pub(super) fn new(login: Arc<Login>) -> Self {
        Self {
            login,
            baton: None,
            transaction: Transaction::None,
            settings: Settings::default(),
            has_lost_counts: false,
            has_lost_state: false,
            failed_commit: None,
        }
    }

    /// Whether the client would notice a replacement.
    pub(super) fn has_state(&self) -> bool {
        self.transaction == Transaction::Open || self.settings.has_other_state
    }

    /// Continues with the credentials of the latest `hello`. A session never passes to another user.
    pub(super) fn log_in(&mut self, login: Arc<Login>) {
        let (old, new) = (&self.login.permit, &login.permit);
        if !old.has_sender_of(new) {
            // The leader identifies a client without a name by its token, so the session needs the old one while it is valid.
            let is_refresh = old.user() == new.user() && old.rights() == new.rights();
            if is_refresh && self.has_state() {
                return;
            }
            self.abandon();
        }
        self.login = login;
    }

    /// Runs a request. A repeated commit gets the first one's error, because "no transaction" would deny an unknown outcome.
    pub(super) async fn run(&mut self, payload: &Payload) -> Result<Reply, StreamError> {
        let (is_commit, was_open) = (is_commit(&payload.request), self.in_transaction());
        if is_commit && let Some(error) = &self.failed_commit {
            return Err(error.clone());
        }
        let result = self.send(payload).await;
        if !matches!(payload.request, Request::GetAutocommit) {
            let has_ended = is_commit && was_open && !self.in_transaction();
            self.failed_commit = result.as_ref().err().filter(|_| has_ended).cloned();
        }
        result
    }

    /// If the session has expired, the request had no effect and runs in a new one.
    async fn send(&mut self, payload: &Payload) -> Result<Reply, StreamError> {
        let mut may_retry = true;
        loop {
            if self.transaction == Transaction::Lost
                && matches!(payload.request, Request::GetAutocommit)
            {
                // The client still has to roll back.
                return Ok(Reply::small(
                    r#"{"type":"get_autocommit","is_autocommit":false}"#,
                ));
            }
            self.prepare(&payload.request).await?;
            match self.exchange(payload).await {
                Err(error) if error.code == EXPIRED && may_retry => may_retry = false,
                outcome => {
                    if matches!(&outcome, Ok(Err(error)) if POSSIBLY_FATAL.contains(&&*error.code))
                    {
                        self.probe().await;
                    }
                    if self.baton.is_none()
                        && payload
                            .request
                            .statements()
                            .next()
                            .is_some_and(baton::rolls_back)
                    {
                        // The client will not roll back again.
                        self.transaction = Transaction::None;
                    }
                    return outcome?;
                }
            }
        }
    }

    /// A request has failed, and the client has sent more without waiting. If the request lost its session instead of
    /// opening a transaction, they must not run in autocommit mode.
    pub(super) fn guard_requests_after(&mut self, failed: &Request) {
        if self.baton.is_none() && transaction_effect(failed) == Some(TransactionEffect::Opens) {
            self.transaction = Transaction::Lost;
        }
    }

    /// Starts a cursor. The caller continues with [`Self::set_baton`], and then [`Self::end_cursor`] or [`Self::abandon`].
    pub(super) async fn begin_cursor(
        &mut self,
        payload: &Payload,
    ) -> Result<Download, StreamError> {
        self.failed_commit = None;
        if self.loss() >= Loss::Settings {
            // Detects an expiry, which `prepare` then handles.
            self.refresh().await;
        }
        self.prepare(&payload.request).await?;
        let started = self.login.cursor(self.baton.as_deref(), payload).await;
        let download = started.inspect_err(|_| self.abandon())?;
        self.settings.record(
            &payload.request,
            true,
            self.transaction == Transaction::Open,
        );
        if transaction_effect(&payload.request) == Some(TransactionEffect::Opens) {
            self.transaction = Transaction::Open;
        }
        Ok(download)
    }

    pub(super) fn set_baton(&mut self, baton: String) {
        self.baton = Some(baton);
    }

    /// Determines whether the cursor's batch has left a transaction open.
    pub(super) async fn end_cursor(&mut self, batch: &Request) {
        if self.loss() == Loss::Transaction {
            self.refresh().await;
        }
        self.note_end(batch);
    }

    /// Gives up the session, whose state is no longer known.
    pub(super) fn abandon(&mut self) {
        if self.transaction != Transaction::None {
            self.transaction = Transaction::Lost;
        }
        self.has_lost_state |= std::mem::take(&mut self.settings.has_other_state);
        if let Some(baton) = self.take_baton() {
            self.has_lost_counts = true;
            tokio::spawn(boxed(Arc::clone(&self.login).close(baton)));
        }
    }

    pub(super) fn in_transaction(&self) -> bool {
        self.transaction == Transaction::Open
    }

    /// Closes the session, which rolls back its transaction.
    pub(super) async fn close(&mut self) {
        if let Some(baton) = self.take_baton() {
            Box::pin(Arc::clone(&self.login).close(baton)).await;
        }
    }

    fn loss(&self) -> Loss {
        self.baton
            .as_deref()
            .and_then(baton::loss)
            .unwrap_or_default()
    }

    /// Removes the baton, and returns it if the leader keeps a session for it.
    fn take_baton(&mut self) -> Option<String> {
        let is_kept = self.loss() > Loss::Nothing;
        self.baton.take().filter(|_| is_kept)
    }

    /// If the session was lost, reports that or opens a replacement for `request`.
    async fn prepare(&mut self, request: &Request) -> Result<(), StreamError> {
        if self.baton.is_some() {
            return Ok(());
        }
        let mut setup = self.settings.statements();
        if self.transaction == Transaction::Lost {
            let first = request.statements().next().unwrap_or_default();
            if baton::rolls_back(first) {
                setup.push("BEGIN".to_owned());
            } else if !is_begin(first) {
                return Err(expired(match std::mem::take(&mut self.has_lost_state) {
                    true => {
                        "its transaction, temporary objects and settings are lost: send ROLLBACK"
                    }
                    false => "its transaction is lost: send ROLLBACK",
                }));
            }
            self.transaction = Transaction::None;
        }
        if std::mem::take(&mut self.has_lost_state) {
            return Err(expired("its temporary objects and settings are lost"));
        }
        if self.has_lost_counts {
            // For this baton, the leader opens a session that rejects `last_insert_rowid()` instead of returning 0.
            self.baton = Some(baton::new(Loss::Counts)?);
        }
        for sql in setup {
            let restored = self.exchange(&Payload::sql(sql)).await?;
            restored.inspect_err(|_| self.abandon())?;
        }
        Ok(())
    }

    /// Abandons the session if it no longer runs statements.
    async fn probe(&mut self) {
        let query = Payload::sql("SELECT 1".to_owned());
        let Ok(exchange) = self.login.exchange(self.baton.as_deref(), &query).await else {
            return self.abandon();
        };
        self.baton = Some(exchange.baton);
        if exchange.result.is_err() {
            self.abandon();
        }
    }

    /// Updates the transaction state. A failure is recorded there.
    async fn refresh(&mut self) {
        let _ = self
            .exchange(&Payload::internal(Request::GetAutocommit))
            .await;
    }

    /// Sends one request. The outer error means that the session is lost.
    async fn exchange(
        &mut self,
        payload: &Payload,
    ) -> Result<Result<Reply, StreamError>, StreamError> {
        let exchange = self.login.exchange(self.baton.as_deref(), payload).await;
        // A request that was refused for lack of memory has not touched the session. If it would have opened a
        // transaction, the session is given up all the same, so that the requests after it can be guarded.
        if let Err(error) = &exchange
            && error.code == OUT_OF_MEMORY
            && self.baton.is_some()
            && (self.transaction == Transaction::Open
                || transaction_effect(&payload.request) != Some(TransactionEffect::Opens))
        {
            return Ok(Err(error.clone()));
        }
        let exchange = exchange.inspect_err(|_| self.abandon())?;
        self.baton = Some(exchange.baton);
        let was_open = self.transaction == Transaction::Open;
        self.settings
            .record(&payload.request, exchange.result.is_ok(), was_open);
        self.transaction = match (exchange.is_autocommit, was_open) {
            (false, _) => Transaction::Open,
            (true, true) => Transaction::Aborted,
            (true, false) => Transaction::None,
        };
        if exchange.result.is_ok() {
            self.note_end(&payload.request);
        }
        Ok(exchange.result)
    }

    /// A transaction was not aborted if the client ended it.
    fn note_end(&mut self, request: &Request) {
        if self.transaction == Transaction::Aborted
            && transaction_effect(request) != Some(TransactionEffect::Opens)
            && request.statements().any(baton::is_control)
        {
            self.transaction = Transaction::None;
        }
    }
}
