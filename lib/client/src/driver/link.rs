//! The part of a [`Driver`] that is the same for every protocol. Not part of the stable API.
//!
//! A [`Link`] only carries requests to a session on the leader. The driver decides what is sent and repeated, when a transaction is
//! lost, and what a new session needs.

use std::io;
use std::time::Duration;

use super::{Driver, Sql};
use crate::contract::carried::Carried;
use crate::contract::{Admission, Owner, Verdict};
pub use crate::contract::{Contract, Failure, TransactionState};
use crate::coordination::retry::RetryBudget;
pub use crate::error::CallError;
use crate::losses::Losses;
pub use crate::sql::state::is_temporary;
use crate::{Error, Result};

/// A session on the leader that can be replaced.
pub trait Link: Send {
    /// The session's state, or `None` if it is lost.
    fn state(&self) -> Option<TransactionState>;

    /// Where the session is or was.
    fn address(&self) -> &str;

    /// How long a call is repeated after its first failure.
    fn retry_deadline(&self) -> Duration;

    /// Opens a new session, and runs `setup` in it. [`Error::StateLost`] gives up the settings.
    fn connect(
        &mut self,
        setup: &[&Sql],
        contract: &Contract,
    ) -> impl Future<Output = Result<()>> + Send;

    /// Precedes a commit, whose outcome would needlessly be unknown in a session that is already dead.
    fn close_if_dead(&mut self) -> impl Future<Output = ()> + Send {
        async {}
    }

    /// Determines what a failed attempt has left behind. `losses` belongs to its call.
    fn examine(
        &mut self,
        failure: CallError,
        _contract: &mut Contract,
        _losses: &mut Losses,
    ) -> impl Future<Output = Failure> + Send {
        let server = self.state();
        async move {
            Failure {
                was_sent: matches!(failure, CallError::Sent(_)),
                error: failure.into_read_error(),
                is_partly_committed: false,
                server,
            }
        }
    }
}

/// A request in the protocol of a link.
pub trait Call<L>: Send {
    /// The first part of its response.
    type Reply;

    /// Sends it in the link's session, and resolves its outcome if the response is lost.
    fn send(
        &mut self,
        link: &mut L,
        sql: &Sql,
        contract: &Contract,
    ) -> impl Future<Output = Result<Self::Reply, CallError>> + Send;
}

impl<L: Link> Driver<L> {
    pub(super) fn new(link: L, owner: Owner) -> Self {
        Self {
            link,
            contract: Contract::new(owner),
            begin: None,
            carried: Carried::default(),
        }
    }

    /// Returns the driver of a server that relays the [requests](Sql::request) of its own client.
    #[doc(hidden)]
    pub fn relay(link: L) -> Self {
        Self::new(link, Owner::Relay)
    }

    #[doc(hidden)]
    pub fn link(&self) -> &L {
        &self.link
    }

    /// If the session is closed here, the next call treats it as lost.
    #[doc(hidden)]
    pub fn link_mut(&mut self) -> &mut L {
        &mut self.link
    }

    /// Whether the session has state that a new one would not get.
    #[doc(hidden)]
    pub fn has_objects(&self) -> bool {
        self.link.state().is_some() && self.carried.has_objects
    }

    /// Whether a closed session had such state. The caller reports that, and the next call does not.
    #[doc(hidden)]
    pub fn take_lost_objects(&mut self) -> bool {
        self.carried.disconnect();
        self.carried.admit(&Sql::inert("")).is_err()
    }

    /// Tells a driver without a session whether its caller believes that a transaction is open.
    #[doc(hidden)]
    pub fn set_lost_transaction(&mut self, is_lost: bool) {
        match is_lost {
            true => self.contract.lose_begin(),
            false => self.contract.roll_back(),
        }
    }

    /// Sends a call, and repeats it in a new session where that is safe. Returns `None` if its effect is in place already.
    #[doc(hidden)]
    pub async fn call<C: Call<L>>(&mut self, sql: &Sql, mut call: C) -> Result<Option<C::Reply>> {
        let mut budget = RetryBudget::within(self.link.retry_deadline());
        let mut losses = Losses::default();
        loop {
            if self.contract.admit(sql.outline())? == Admission::Skip {
                return Ok(None);
            }
            let failure = match self.attempt(sql, &mut call).await {
                Ok(reply) => return Ok(Some(reply)),
                Err(failure) => failure,
            };
            let failure = Box::pin(self.link.examine(failure, &mut self.contract, &mut losses));
            let failure = failure.await;
            if self.contract.owner == Owner::Relay && failure.was_sent && failure.server.is_some() {
                self.carried.record_failure(sql);
            }
            let error = match self.contract.failed(sql.outline(), failure) {
                Verdict::Fail(error) => return Err(error),
                Verdict::Lost(_) => continue,
                Verdict::Repeat(error) => error,
            };
            if !budget.pause().await {
                return Err(error);
            }
        }
    }

    /// Records the session's state after a call has succeeded. The link of a streamed call learns it only with the last part.
    #[doc(hidden)]
    pub fn complete(&mut self, sql: &Sql) {
        let state = self.link.state().unwrap_or(TransactionState::Unknown);
        self.contract.succeeded(sql.outline(), state);
    }

    async fn attempt<C: Call<L>>(
        &mut self,
        sql: &Sql,
        call: &mut C,
    ) -> Result<C::Reply, CallError> {
        if self.contract.may_commit(sql.outline()) {
            self.link.close_if_dead().await;
        }
        if self.link.state().is_none() {
            Box::pin(self.reconnect(sql))
                .await
                .map_err(CallError::NotSent)?;
        }
        self.carried.admit(sql).map_err(CallError::NotSent)?;
        let was_open =
            self.contract.in_transaction() && self.link.state() != Some(TransactionState::Aborted);
        self.contract.sending(sql.outline());
        let reply = call.send(&mut self.link, sql, &self.contract).await?;
        self.carried.record(sql, was_open);
        self.complete(sql);
        if !was_open && self.contract.in_transaction() {
            self.begin = Some(sql.clone());
        }
        Ok(reply)
    }

    /// Opens a session with the caller's settings, and repeats the BEGIN of a transaction that has run nothing else.
    async fn reconnect(&mut self, sql: &Sql) -> Result<()> {
        self.carried.disconnect();
        if !self.contract.can_move(sql.outline()) {
            return Err(Error::ConnectionLost {
                address: self.link.address().to_owned(),
                source: io::ErrorKind::NotConnected.into(),
            });
        }
        let begin = self.begin.iter().filter(|_| self.contract.in_transaction());
        let setup: Vec<_> = self.carried.settings().chain(begin).collect();
        let connected = self.link.connect(&setup, &self.contract).await;
        if let Err(Error::StateLost(_)) = connected {
            self.carried = Carried::default();
        }
        connected
    }
}
