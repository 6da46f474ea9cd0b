//! A connection for database drivers, which must behave like one of SQLite.
//!
//! Unlike a [`Session`], a [`Driver`] returns declared types and exact values, and follows the leader. It repeats a
//! statement only if that cannot apply it twice:
//!
//! | the connection or the leader is lost | outcome |
//! |---|---|
//! | before a statement was sent, or during a read | it runs on the new leader |
//! | during a write outside a transaction, or during the COMMIT of a write | [`Error::OutcomeUnknown`] |
//! | anywhere else in a transaction | [`Error::TransactionLost`], also for later statements until the caller ends it |
//!
//! The new connection gets the old one's settings. What cannot be restored causes [`Error::StateLost`].

mod interrupt;
mod sql;
mod state;

use std::io;

use ferrolite_sql_text::transaction::Control;
use ferrolite_wire::run::{Column, ResultPart, Summary};
use ferrolite_wire::{ErrorCode, Request, Value};
use tokio::time::Instant;

pub use self::interrupt::Interrupt;
pub use self::sql::Sql;
use self::state::{Carried, OpenTransaction};
use crate::connection::{TransactionState, check};
use crate::discovery::Backoff;
use crate::error::CallError;
use crate::losses::Losses;
use crate::{Client, Error, Result, Session};

pub use ferrolite_wire::run;

const OLD_SERVER: &str =
    "the server is dqlite or an earlier release, which this driver cannot use; upgrade it";

/// See the [module](self).
#[derive(Debug)]
pub struct Driver {
    client: Client,
    session: Session,
    interrupt: Interrupt,
    transaction: Option<OpenTransaction>,
    carried: Carried,
    /// Whether the unread parts belong to a write that has committed.
    is_reading_write: bool,
    last_insert_id: i64,
}

impl Client {
    /// Opens a [`Driver`] on the client's database. It does not count towards the connection limit.
    ///
    /// # Errors
    /// Returns [`Error::NoLeader`] if no leader is found, and [`Error::Server`] if the database cannot be opened.
    pub async fn driver(&self) -> Result<Driver> {
        let mut driver = Driver {
            client: self.clone(),
            session: Session::closed(),
            interrupt: Interrupt::default(),
            transaction: None,
            carried: Carried::default(),
            is_reading_write: false,
            last_insert_id: 0,
        };
        let (deadline, mut backoff) = (self.deadline(), Backoff::new());
        loop {
            match driver.connect().await {
                Err(error) if is_failover(&error) && backoff.pause(deadline).await => {}
                connected => return connected.map(|()| driver),
            }
        }
    }
}

/// Whether an error shows that the connection or its server's leadership is gone.
fn is_failover(error: &Error) -> bool {
    matches!(
        error,
        Error::ConnectionLost { .. } | Error::Connect { .. } | Error::Closed
    ) || error.is_not_leader()
        || error.server_code() == Some(ErrorCode::IOERR_LEADERSHIP_LOST)
}

impl Driver {
    /// The client through which the driver finds the leader.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Returns the handle that stops this driver's statements.
    pub fn interrupt(&self) -> &Interrupt {
        &self.interrupt
    }

    /// Whether the caller has a transaction to end. This includes one that was lost.
    pub fn in_transaction(&self) -> bool {
        self.transaction.is_some()
    }

    /// Runs one statement `runs` times, each time with an equal share of `params`, and returns the first part of the
    /// result. Only a single run returns rows. Unread parts of the previous result are discarded.
    ///
    /// If the future is dropped, a statement that would have begun a transaction leaves none open. To learn the outcome
    /// of a statement that is stopped, use the [`Interrupt`] instead.
    ///
    /// # Errors
    /// Returns [`Error::Server`] if the statement fails, and the errors that the [module](self) describes.
    pub async fn run(&mut self, sql: &Sql, runs: u64, params: Vec<Value>) -> Result<ResultPart> {
        self.settle().await;
        if let Some(ended) = self.run_in_lost(sql) {
            return ended;
        }
        let mut request = sql.request(runs, params);
        let (mut retry, mut losses) = (None, Losses::default());
        loop {
            let failure = match self.attempt(sql, &mut request).await {
                Ok(part) => return Ok(self.succeeded(sql, part)),
                Err(failure) if self.session.connection.has_vanished() => {
                    failure.map(|error| losses.record(error))
                }
                Err(failure) => failure,
            };
            let error = self.failed(sql, failure)?;
            if let Some(ended) = self.run_in_lost(sql) {
                return ended;
            }
            let (deadline, backoff): &mut (Instant, _) =
                retry.get_or_insert_with(|| (self.client.deadline(), Backoff::new()));
            if !backoff.pause(*deadline).await {
                return Err(error);
            }
        }
    }

    /// Compiles one statement without running it, and returns its result columns.
    ///
    /// # Errors
    /// Fails like a query.
    pub async fn describe(&mut self, text: &str) -> Result<Vec<Column>> {
        let last_insert_id = self.last_insert_id;
        let part = self.run(&Sql::inert(text), 0, Vec::new()).await;
        self.last_insert_id = last_insert_id;
        Ok(part?.columns.unwrap_or_default())
    }

    /// Returns the next part, after one without a summary. This method is cancel safe.
    ///
    /// # Errors
    /// Fails like [`run`](Self::run), except that nothing is repeated. An error ends the result.
    pub async fn next(&mut self) -> Result<ResultPart> {
        let connection = &mut self.session.connection;
        if !connection.is_awaiting() {
            return Err(Error::Misuse("the result has no further part"));
        }
        let error = match connection.next_part(self.interrupt.raised()).await {
            Ok(part) => {
                self.last_insert_id = part
                    .summary
                    .map_or(self.last_insert_id, |it| it.last_insert_id);
                return Ok(part);
            }
            Err(error) => error,
        };
        if self.is_reading_write {
            return Err(error.outcome_unknown());
        }
        if !self.is_connection_gone(&error) {
            self.follow_server(&error);
            return Err(error);
        }
        Err(match &mut self.transaction {
            Some(transaction) => transaction.lose(&error),
            None => error,
        })
    }

    /// Stops the query whose parts are unread, without waiting.
    pub fn abandon(&mut self) {
        self.session.connection.abandon();
    }

    /// Drops the connection, which stops its statement and rolls back its transaction. The next statement connects again.
    pub fn disconnect(&mut self) {
        self.session.connection.close();
    }

    /// Rolls back any transaction, without waiting.
    pub fn roll_back_now(&mut self) {
        self.transaction = None;
        self.session.roll_back_now();
    }

    /// Whether the last connection is still open, as far as is known without a request.
    pub fn is_connected(&self) -> bool {
        !self.session.is_closed()
    }

    /// Rolls back any transaction, and waits until its locks are released.
    pub async fn close(mut self) {
        self.session.roll_back_now();
        // A lost connection is rolled back too.
        self.session.connection.drain().await.ok();
    }

    /// Reads abandoned responses, and makes the server's transaction state agree with the caller's. Every statement begins with this.
    pub async fn settle(&mut self) {
        let is_connected = self.session.connection.drain().await.is_ok();
        let state = is_connected.then(|| self.session.connection.transaction());
        match (state, &mut self.transaction) {
            (Some(TransactionState::Idle) | None, None) => return,
            (Some(TransactionState::Open), Some(open)) => return open.is_committing = false,
            (None, Some(transaction)) if !transaction.is_committing => return,
            (_, Some(transaction)) => {
                transaction.lose(&Error::Misuse("one of its statements was cancelled"));
            }
            (Some(_), None) => {}
        }
        self.session.roll_back_now();
        self.session.connection.drain().await.ok();
    }

    /// Handles a statement in a lost transaction, which only ROLLBACK ends without an error, unless it was empty.
    fn run_in_lost(&mut self, sql: &Sql) -> Option<Result<ResultPart>> {
        let transaction = self.transaction.as_ref()?;
        let error = transaction.loss()?;
        if !transaction.ends_with(sql) {
            return Some(Err(error));
        }
        let succeeds = sql.control() == Some(&Control::Rollback) || transaction.begin().is_some();
        self.transaction = None;
        let summary = Summary {
            last_insert_id: self.last_insert_id,
            rows_affected: 0,
        };
        Some(
            succeeds
                .then(|| ResultPart::without_rows(summary))
                .ok_or(error),
        )
    }

    fn may_commit(&self, sql: &Sql) -> bool {
        match &self.transaction {
            Some(transaction) => transaction.commits_write_with(sql),
            None => sql.may_write(),
        }
    }

    async fn attempt(&mut self, sql: &Sql, request: &mut Request) -> Result<ResultPart, CallError> {
        if self.may_commit(sql) {
            // On a connection that is already dead, the outcome would needlessly be unknown.
            let limit = self.client.pool.config.connect_timeout;
            let connection = &mut self.session.connection;
            if connection.looks_dead() || !connection.is_alive(limit).await {
                connection.close();
            }
        }
        if self.session.is_closed() {
            let interrupt = self.interrupt.clone();
            tokio::select! {
                biased;
                () = interrupt.raised() => Err(Error::interrupted()),
                connected = Box::pin(self.reconnect(sql)) => connected,
            }
            .map_err(CallError::NotSent)?;
        }
        self.carried.admit(sql).map_err(CallError::NotSent)?;
        if self.interrupt.is_raised() {
            return Err(CallError::NotSent(Error::interrupted()));
        }
        // Other writers may be waiting for the transaction. Its commit waits for a disk.
        let is_brief = self.transaction.is_some() && sql.control().is_none();
        self.session.connection.set_busy_poll(is_brief);
        self.set_committing(self.may_commit(sql));
        let first = send(&mut self.session, sql, request, &self.interrupt).await;
        self.set_committing(false);
        first
    }

    fn set_committing(&mut self, is_committing: bool) {
        if let Some(transaction) = &mut self.transaction {
            transaction.is_committing = is_committing;
        }
    }

    async fn reconnect(&mut self, sql: &Sql) -> Result<()> {
        self.carried.disconnect();
        if (self.transaction.as_ref()).is_some_and(|it| !it.can_move_for(sql)) {
            return Err(Error::ConnectionLost {
                address: self.session.address().to_owned(),
                source: io::ErrorKind::NotConnected.into(),
            });
        }
        self.connect().await
    }

    /// Opens a session with the caller's settings, and repeats the BEGIN of a transaction that has run nothing else.
    async fn connect(&mut self) -> Result<()> {
        let mut session = self.client.session().await?;
        let begin = self.transaction.as_ref().and_then(OpenTransaction::begin);
        let restored = async {
            open(&mut session).await?;
            for sql in self.carried.settings().chain(begin) {
                let mut request = sql.request(1, Vec::new());
                send(&mut session, sql, &mut request, &self.interrupt).await?;
            }
            Ok(())
        };
        if let Err(error) = restored.await.map_err(CallError::into_read_error) {
            if is_failover(&error) {
                self.client.pool.not_leader(session.address());
            }
            return Err(error);
        }
        self.session = session;
        Ok(())
    }

    fn succeeded(&mut self, sql: &Sql, mut part: ResultPart) -> ResultPart {
        self.is_reading_write = self.transaction.is_none() && sql.may_write();
        self.carried.record(sql, self.transaction.is_some());
        // Only the last part of a result comes with a report, and a statement with several parts controls no transaction.
        if part.summary.is_some() {
            match self.session.connection.transaction() {
                TransactionState::Open => drop(self.transaction.get_or_insert_default()),
                _ => self.transaction = None,
            }
        }
        if let Some(transaction) = &mut self.transaction {
            transaction.record(sql);
        }
        if let Some(summary) = &mut part.summary {
            // The new connection has inserted nothing yet.
            if summary.last_insert_id == 0 && self.carried.lacks_counters() {
                summary.last_insert_id = self.last_insert_id;
            }
            self.last_insert_id = summary.last_insert_id;
        }
        part
    }

    /// Returns `Err` if the error is final, and `Ok` if the statement may be repeated or its transaction is lost.
    fn failed(&mut self, sql: &Sql, failure: CallError) -> Result<Error> {
        let was_sent = matches!(failure, CallError::Sent(_));
        let report = self.session.connection.last_report();
        let is_partly_committed = was_sent && report.is_some_and(|it| it.is_partly_committed);
        let error = failure.into_read_error();
        if !was_sent && !is_failover(&error) {
            return Err(error);
        }
        let ends = (self.transaction.as_ref()).is_some_and(|it| it.ends_with(sql));
        if !self.is_connection_gone(&error) {
            let is_idle = self.is_idle();
            match &mut self.transaction {
                Some(_) if ends && is_idle => self.transaction = None,
                Some(transaction) => transaction.record_failure(sql),
                None => {}
            }
            self.follow_server(&error);
            return Err(error);
        }
        let has_run = was_sent && (!error.is_not_leader() || is_partly_committed);
        if has_run && self.may_commit(sql) {
            self.transaction = None;
            return Err(error.outcome_unknown());
        }
        match &mut self.transaction {
            Some(transaction) if !transaction.can_move_for(sql) || !is_failover(&error) => {
                // The caller reports the loss, or completes a ROLLBACK.
                Ok(transaction.lose(&error))
            }
            _ if is_failover(&error) => Ok(error),
            _ => Err(error),
        }
    }

    fn is_idle(&self) -> bool {
        self.session.connection.transaction() == TransactionState::Idle
    }

    /// Closes the session if the error shows that its server no longer leads. Returns whether it is closed.
    fn is_connection_gone(&mut self, error: &Error) -> bool {
        if is_failover(error) {
            self.client.pool.not_leader(self.session.address());
            self.session.connection.close();
        }
        self.session.is_closed()
    }

    /// Records that a failed statement has rolled back its transaction, if it has.
    fn follow_server(&mut self, error: &Error) {
        if !self.is_idle() {
            return;
        }
        match &mut self.transaction {
            // The SQL has asked for that, with OR ROLLBACK or RAISE(ROLLBACK).
            Some(_) if error.is_constraint() => self.transaction = None,
            Some(transaction) => drop(transaction.lose(error)),
            None => {}
        }
    }
}

/// Returns the ID of the session's database.
async fn open(session: &mut Session) -> Result<u32, CallError> {
    let refused = |failure| match check(failure) {
        Ok(other) => Error::UnexpectedAnswer {
            request: "OPEN",
            answer: other.name(),
        },
        Err(error) => error,
    };
    let opened = session.open().await?;
    opened.map_err(|failure| CallError::NotSent(refused(failure)))
}

async fn send(
    session: &mut Session,
    sql: &Sql,
    request: &mut Request,
    interrupt: &Interrupt,
) -> Result<ResultPart, CallError> {
    let opened = open(session).await?;
    if let Request::Run { db, .. } = request {
        *db = opened.into();
    }
    let first = session
        .connection
        .run(request, sql.effect(), interrupt.raised());
    first.await.map_err(|failure| {
        failure.map(|error| match error.server_code() {
            Some(ErrorCode::PARSE) => Error::Misuse(OLD_SERVER),
            _ => error,
        })
    })
}
