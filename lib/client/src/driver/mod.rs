//! A connection for database drivers, which must behave like one of SQLite.
//!
//! Unlike a [`Session`], a [`Driver`] returns declared types and exact values, and follows the leader. It repeats a
//! statement only if that cannot apply it twice:
//!
//! | the connection or the leader is lost | outcome |
//! |---|---|
//! | before a statement was sent, or during a read | it runs on the new leader |
//! | during a write outside a transaction, or during the COMMIT of a write | the next leader tells whether it has committed; [`Error::OutcomeUnknown`] if none can |
//! | anywhere else in a transaction | [`Error::TransactionLost`], also for later statements until the caller ends it |
//!
//! The new connection gets the old one's settings. What cannot be restored causes [`Error::StateLost`].
//!
//! With dqlite, columns have no declared types, values are converted as for a [`Session`], and a statement that returns rows reports
//! neither its changes nor a new rowid. No outcome is resolved, and [`Driver::describe`] fails.

mod dqlite;
mod interrupt;
mod shell;
mod sql;

use std::io;

use ferrolite_wire::run::{Column, ResultPart, Summary};
use ferrolite_wire::{Request, Value};

use self::dqlite::Translation;
pub use self::interrupt::Interrupt;
pub use self::sql::Sql;
use crate::connection::{Connection, Expectation, TransactionState, check};
use crate::contract::carried::Carried;
use crate::contract::{Admission, Contract, Failure, Outline, Owner, Verdict, is_failover};
use crate::coordination::retry::RetryBudget;
use crate::discovery::Backoff;
use crate::error::CallError;
use crate::losses::Losses;
use crate::session::outcome::is_stale;
use crate::sql::Effect;
use crate::{Client, Error, Result, Session, StaleClient};

pub use ferrolite_wire::run;

/// See the [module](self).
#[derive(Debug)]
pub struct Driver {
    client: Client,
    /// Provides the sessions instead, for stale reads.
    reader: Option<StaleClient>,
    session: Session,
    interrupt: Interrupt,
    contract: Contract,
    /// The statement that began the last transaction.
    begin: Option<Sql>,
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
        let mut driver = Driver::new(self.clone(), Owner::Driver);
        driver.connect_with_retries().await?;
        Ok(driver)
    }
}

impl Driver {
    fn new(client: Client, owner: Owner) -> Self {
        Self {
            client,
            reader: None,
            session: Session::closed(),
            interrupt: Interrupt::default(),
            contract: Contract::new(owner),
            begin: None,
            carried: Carried::default(),
            is_reading_write: false,
            last_insert_id: 0,
        }
    }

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
        self.contract.in_transaction()
    }

    /// For a transaction that the application holds as an object: if OR ROLLBACK ends it, its later statements fail instead of
    /// running in autocommit mode.
    pub fn protect_transaction(&mut self) {
        self.contract.protect_transaction();
    }

    /// Whether COMMIT would fail because of a transaction that has ended. ROLLBACK then succeeds, and clears that.
    pub fn has_failed_commit(&self) -> bool {
        self.contract.has_failed_commit()
    }

    /// Checks that a transaction may begin without the application's request.
    ///
    /// # Errors
    /// Returns the error of a failed commit, whose transaction the application may believe to be open.
    pub fn permit_implicit_begin(&self) -> Result<()> {
        self.contract.permit_implicit_begin()
    }

    /// Names the task that makes the following calls, by a number other than 0. Its COMMIT fails if its writes were lost, even if
    /// another task has ended that transaction.
    pub fn set_caller(&mut self, caller: u64) {
        self.contract.callers.current = caller;
    }

    /// The number of statements that have committed. A call of several statements reads it first, for [`error_of_call`](Self::error_of_call).
    pub fn commits(&self) -> u64 {
        self.contract.commits
    }

    /// Turns a statement's error into that of its whole call, which is [`Error::PartlyApplied`] if a repetition could apply a part twice.
    pub fn error_of_call(&self, commits_before: u64, error: Error) -> Error {
        self.contract.error_of_call(commits_before, error)
    }

    /// Whether it has ever lost temporary objects or attachments. A pool should then replace it.
    pub fn has_lost_state(&self) -> bool {
        self.carried.is_degraded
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
        let mut request = sql.request(runs, params);
        let (mut budget, mut losses) = (RetryBudget::new(&self.client), Losses::default());
        loop {
            if self.contract.admit(sql.outline())? == Admission::Skip {
                return Ok(ResultPart::without_rows(Summary {
                    last_insert_id: self.last_insert_id,
                    rows_affected: 0,
                }));
            }
            let failure = match self.attempt(sql, &mut request).await {
                Ok(part) => return Ok(self.succeeded(sql, part)),
                Err(failure) if self.session.connection.has_vanished() => {
                    failure.map(|error| losses.record(error))
                }
                Err(failure) => failure,
            };
            if self.must_probe() {
                Box::pin(self.probe()).await;
            }
            let error = match self.failed(sql.outline(), failure) {
                Verdict::Fail(error) => return Err(error),
                Verdict::Lost(_) => continue,
                Verdict::Repeat(error) => error,
            };
            if !budget.pause().await {
                return Err(error);
            }
        }
    }

    /// Compiles one statement without running it, and returns its result columns.
    ///
    /// # Errors
    /// Fails like a query, and with [`Error::Misuse`] if the server is dqlite.
    pub async fn describe(&mut self, text: &str) -> Result<Vec<Column>> {
        let last_insert_id = self.last_insert_id;
        let part = self.run(&Sql::inert(text), 0, Vec::new()).await;
        self.last_insert_id = last_insert_id;
        let columns = part?.columns.unwrap_or_default();
        match self.session.connection.is_reported() {
            true => Ok(columns),
            false => Err(Error::Misuse(
                "the server is dqlite, which cannot describe a statement",
            )),
        }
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
            Ok(mut part) => {
                // dqlite repeats them.
                part.columns = None;
                self.track_rowid(&mut part);
                return Ok(part);
            }
            Err(error) => error,
        };
        if self.is_reading_write {
            return Err(error.outcome_unknown());
        }
        Err(
            match self.failed(&Outline::single(Effect::Read), CallError::Sent(error)) {
                Verdict::Lost(error) => self.contract.loss().unwrap_or(error),
                Verdict::Fail(error) | Verdict::Repeat(error) => error,
            },
        )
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
        self.contract.roll_back();
        self.session.roll_back_now();
    }

    /// Rolls back because a call was cancelled, and not because the application has asked for it. A later COMMIT fails if that loses writes.
    pub async fn abandon_transaction(&mut self) {
        self.contract.cancelled(false);
        self.settle().await;
    }

    /// Whether the last connection is still open, as far as is known without a request.
    pub fn is_connected(&self) -> bool {
        !self.session.is_closed()
    }

    /// Rolls back any transaction, and waits until its locks are released.
    pub async fn close(mut self) {
        self.roll_back_and_wait().await;
    }

    /// Reads abandoned responses, and makes the server's transaction state agree with the caller's. Every statement begins with this.
    pub async fn settle(&mut self) {
        // An error closes the connection.
        self.session.connection.drain().await.ok();
        if self.must_probe() {
            Box::pin(self.probe()).await;
        }
        let state = self.session.server_state();
        self.contract.observe(state);
        if state.is_some_and(|it| it != TransactionState::Idle)
            && (!self.in_transaction() || self.contract.loss().is_some())
        {
            self.roll_back_and_wait().await;
        }
    }

    async fn roll_back_and_wait(&mut self) {
        self.session.roll_back_now();
        // A lost connection is rolled back too.
        self.session.connection.drain().await.ok();
    }

    /// On a connection that is already dead, the outcome of a commit would needlessly be unknown.
    async fn close_if_dead(&mut self) {
        let limit = self.client.pool.config.connect_timeout;
        let connection = &mut self.session.connection;
        if connection.looks_dead() || !connection.is_alive(limit).await {
            connection.close();
        }
    }

    async fn attempt(&mut self, sql: &Sql, request: &mut Request) -> Result<ResultPart, CallError> {
        let may_commit = self.contract.may_commit(sql.outline());
        if may_commit {
            self.close_if_dead().await;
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
        let db = open(&mut self.session).await?;
        self.carried.admit(sql).map_err(CallError::NotSent)?;
        if self.interrupt.is_raised() {
            return Err(CallError::NotSent(Error::interrupted()));
        }
        // Other writers may be waiting for the transaction. Its commit waits for a disk.
        let is_brief = self.in_transaction() && sql.outline().control().is_none();
        self.session.connection.set_busy_poll(is_brief);
        self.contract.sending(sql.outline());
        let mut is_first = true;
        let (ticket, failure) = loop {
            let ticket = if may_commit {
                self.session.ticket().await
            } else {
                None
            };
            let connection = &mut self.session.connection;
            match send(
                connection,
                db,
                sql,
                request,
                &self.contract,
                &self.interrupt,
            )
            .await
            {
                Err(failure) if is_stale(&failure) && std::mem::take(&mut is_first) => {}
                Err(failure) => break (ticket, failure),
                first => return first,
            }
        };
        let statements = match request {
            Request::Run { runs, .. } => usize::try_from(*runs).unwrap_or(0) * sql.statements(),
            _ => 0,
        };
        let (step, values) = tokio::select! {
            biased;
            resolved = self.session.resolve(ticket, statements, failure) => resolved?,
            () = self.interrupt.raised() => return Err(CallError::Sent(Error::interrupted().outcome_unknown())),
        };
        let summary = Summary {
            last_insert_id: step.last_insert_id,
            rows_affected: step.rows_affected(),
        };
        let column = |(name, declared, _): (_, Option<_>, _)| Column {
            name,
            declared_type: declared.unwrap_or_default(),
        };
        Ok(ResultPart {
            columns: Some(step.columns.into_iter().map(column).collect()),
            values,
            summary: Some(summary),
        })
    }

    async fn reconnect(&mut self, sql: &Sql) -> Result<()> {
        self.carried.disconnect();
        if !self.contract.can_move(sql.outline()) {
            return Err(Error::ConnectionLost {
                address: self.session.address().to_owned(),
                source: io::ErrorKind::NotConnected.into(),
            });
        }
        self.connect().await
    }

    async fn connect_with_retries(&mut self) -> Result<()> {
        let (deadline, mut backoff) = (self.client.deadline(), Backoff::new());
        loop {
            match self.connect().await {
                Err(error) if is_failover(&error) && backoff.pause(deadline).await => {}
                connected => return connected,
            }
        }
    }

    /// Opens a session with the caller's settings, and repeats the BEGIN of a transaction that has run nothing else.
    async fn connect(&mut self) -> Result<()> {
        let mut session = match &self.reader {
            Some(reader) => reader.session().await?,
            None => self.client.session().await?,
        };
        let begin = self.begin.as_ref().filter(|_| self.in_transaction());
        let restored = async {
            let db = open(&mut session).await?;
            for sql in self.carried.settings().chain(begin) {
                let mut request = sql.request(1, Vec::new());
                send(
                    &mut session.connection,
                    db,
                    sql,
                    &mut request,
                    &self.contract,
                    &self.interrupt,
                )
                .await?;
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
        let was_open = self.in_transaction();
        self.is_reading_write = !was_open && sql.outline().may_write();
        self.carried.record(sql, was_open);
        self.contract
            .succeeded(sql.outline(), self.session.connection.transaction());
        if !was_open && self.in_transaction() {
            self.begin = Some(sql.clone());
        }
        self.track_rowid(&mut part);
        part
    }

    fn track_rowid(&mut self, part: &mut ResultPart) {
        let Some(summary) = &mut part.summary else {
            return;
        };
        // A new connection has inserted nothing yet, and dqlite sends no rowid with rows.
        let may_lack = self.carried.lacks_counters() || !self.session.connection.is_reported();
        if summary.last_insert_id == 0 && may_lack {
            summary.last_insert_id = self.last_insert_id;
        }
        self.last_insert_id = summary.last_insert_id;
    }

    fn failed(&mut self, sql: &Outline, failure: CallError) -> Verdict {
        let was_sent = matches!(failure, CallError::Sent(_));
        let error = failure.into_read_error();
        let is_partly_committed = was_sent
            && match self.session.connection.last_report() {
                Some(report) => report.is_partly_committed,
                None => matches!(error, Error::OutcomeUnknown { .. }),
            };
        let needs_leader = self.reader.is_none();
        if needs_leader && is_failover(&error) || error.is_outcome_unknown() {
            self.client.pool.not_leader(self.session.address());
            self.session.connection.close();
        }
        self.contract.failed(
            sql,
            Failure {
                error,
                was_sent,
                is_partly_committed,
                server: self.session.server_state(),
            },
        )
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
    connection: &mut Connection,
    opened: u32,
    sql: &Sql,
    request: &mut Request,
    contract: &Contract,
    interrupt: &Interrupt,
) -> Result<ResultPart, CallError> {
    if let Request::Run {
        db, runs, params, ..
    } = request
    {
        *db = opened.into();
        if sql.statements() > 1 || !connection.is_reported() {
            let mut expectation =
                Expectation::of(sql.outline(), connection.transaction(), contract);
            if sql.statements() > 1 {
                expectation.meanwhile = TransactionState::Unknown;
            }
            let translation = Translation {
                connection,
                db: *db,
                sql,
                expectation,
                interrupt,
            };
            return Box::pin(translation.run(*runs, params)).await;
        }
    }
    let effect = sql.outline().effect;
    connection
        .run(request, effect, Expectation::REPORTED, interrupt.raised())
        .await
}
