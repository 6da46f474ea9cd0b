//! Sessions: one connection with one open database, on the leader or, for stale reads, on any server.
//!
//! A session holds all state that SQLite ties to a connection: prepared statements, the open transaction, temporary
//! tables and `last_insert_rowid()`. It therefore never changes servers. When its connection is lost, it is
//! [closed](Session::is_closed) and the server rolls back and discards that state. [`Client`](crate::Client) takes
//! sessions from its pool and reconnects transparently where that is safe.

use std::sync::Arc;

use ferrolite_wire::{Request, Response, Value};

use crate::connection::{Connection, check, unexpected};
use crate::error::CallError;
use crate::session_ref::SessionRef;
use crate::sql::{Effect, effect};
use crate::stale::Staleness;
use crate::{Error, FromRow, IntoParams, Result, RowStream, Transaction, TransactionMode};

/// The capacity of a session's prepared statement cache.
const MAX_PREPARED_STATEMENTS: usize = 64;

/// The result of executing a statement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ExecResult {
    /// The rowid of the last row that the connection inserted.
    pub last_insert_id: i64,
    /// The number of rows that the last statement changed.
    pub rows_affected: u64,
}

/// A statement to run: its SQL, its parameters and its retry classification.
#[derive(Debug)]
pub(crate) struct Call {
    request: Request,
    /// The SQL to prepare first, for a prepared statement.
    prepare: Option<Arc<str>>,
    pub(crate) effect: Effect,
}

impl Call {
    /// Creates a call that executes SQL without returning rows.
    pub(crate) fn execute(sql: &str, params: Vec<Value>) -> Self {
        let request = Request::ExecSql {
            db: 0,
            sql: sql.to_owned(),
            params,
        };
        Self {
            request,
            prepare: None,
            effect: effect(sql),
        }
    }

    /// Creates a call that returns rows.
    pub(crate) fn query(sql: &str, params: Vec<Value>) -> Self {
        let request = Request::QuerySql {
            db: 0,
            sql: sql.to_owned(),
            params,
        };
        Self {
            request,
            prepare: None,
            effect: effect(sql),
        }
    }

    /// Creates a call that executes a prepared statement without returning rows.
    pub(crate) fn execute_prepared(sql: Arc<str>, params: Vec<Value>) -> Self {
        let effect = effect(&sql);
        Self {
            request: Request::Exec {
                db: 0,
                stmt: 0,
                params,
            },
            prepare: Some(sql),
            effect,
        }
    }

    /// Creates a call that returns the rows of a prepared statement.
    pub(crate) fn query_prepared(sql: Arc<str>, params: Vec<Value>) -> Self {
        let effect = effect(&sql);
        Self {
            request: Request::Query {
                db: 0,
                stmt: 0,
                params,
            },
            prepare: Some(sql),
            effect,
        }
    }

    /// Whether the server executes all statements in the SQL string, not only the first.
    pub(crate) fn runs_scripts(&self) -> bool {
        matches!(self.request, Request::ExecSql { .. })
    }

    /// Returns the error for an unexpected first response.
    pub(crate) fn unexpected(&self, response: &Response) -> Error {
        unexpected(&self.request, response)
    }
}

/// A statement prepared on a session.
#[derive(Debug)]
struct Prepared {
    sql: Arc<str>,
    id: u32,
    params: u64,
}

/// The parameters of a session's OPEN request.
#[derive(Debug)]
pub(crate) struct OpenParams {
    pub(crate) database: String,
    /// The staleness bound, if stale reads are allowed.
    pub(crate) staleness: Option<Staleness>,
}

/// A dedicated connection with one open database, for state that SQLite ties to a connection.
/// [`Client::session`](crate::Client::session) connects to the leader, and
/// [`StaleClient::session`](crate::StaleClient::session) to any server.
#[derive(Debug)]
pub struct Session {
    pub(crate) connection: Connection,
    open_params: Arc<OpenParams>,
    /// The id of the open database, or `None` before the first statement.
    db: Option<u32>,
    /// The statement cache, with the most recently used statement last.
    prepared: Vec<Prepared>,
}

impl Session {
    pub(crate) fn new(connection: Connection, open_params: Arc<OpenParams>) -> Self {
        Self {
            connection,
            open_params,
            db: None,
            prepared: Vec::new(),
        }
    }

    /// Returns a placeholder session without a connection.
    pub(crate) fn closed() -> Self {
        let open_params = OpenParams {
            database: String::new(),
            staleness: None,
        };
        Self::new(Connection::closed(), Arc::new(open_params))
    }

    /// The address of the server.
    pub fn address(&self) -> &str {
        self.connection.address()
    }

    /// The name of the database.
    pub fn database(&self) -> &str {
        &self.open_params.database
    }

    /// Whether the server has opened the database.
    pub(crate) fn is_open(&self) -> bool {
        self.db.is_some()
    }

    /// Whether the connection is lost. A closed session cannot be used again.
    pub fn is_closed(&self) -> bool {
        self.connection.is_closed()
    }

    /// Executes one or more statements without returning rows.
    ///
    /// # Errors
    /// Returns [`Error::Server`] if a statement fails; earlier statements are not undone. Returns
    /// [`Error::OutcomeUnknown`] if the connection is lost after the SQL was sent.
    pub async fn execute(&mut self, sql: &str, params: impl IntoParams) -> Result<ExecResult> {
        self.run_exec(Call::execute(sql, params.try_into_params(sql)?))
            .await
    }

    /// Runs a statement and collects its rows.
    ///
    /// # Errors
    /// Same as [`execute`](Self::execute), and the errors of [`FromRow`].
    pub async fn query<T: FromRow>(
        &mut self,
        sql: &str,
        params: impl IntoParams,
    ) -> Result<Vec<T>> {
        self.query_stream(sql, params).await?.collect().await
    }

    /// Runs a statement and returns its first row.
    ///
    /// # Errors
    /// Returns [`Error::NoRow`] if the result is empty. Otherwise the same as [`query`](Self::query).
    pub async fn query_one<T: FromRow>(&mut self, sql: &str, params: impl IntoParams) -> Result<T> {
        self.query_optional(sql, params).await?.ok_or(Error::NoRow)
    }

    /// Runs a statement and returns its first row, if any.
    ///
    /// # Errors
    /// Same as [`query`](Self::query).
    pub async fn query_optional<T: FromRow>(
        &mut self,
        sql: &str,
        params: impl IntoParams,
    ) -> Result<Option<T>> {
        self.query_stream(sql, params).await?.into_first().await
    }

    /// Runs a statement and streams its rows, holding one batch in memory at a time.
    ///
    /// # Errors
    /// Same as [`execute`](Self::execute).
    pub async fn query_stream(
        &mut self,
        sql: &str,
        params: impl IntoParams,
    ) -> Result<RowStream<'_>> {
        self.run_stream(Call::query(sql, params.try_into_params(sql)?))
            .await
    }

    /// Like [`execute`](Self::execute), but prepares a single statement once and caches it.
    ///
    /// # Errors
    /// Same as [`execute`](Self::execute).
    pub async fn execute_prepared(
        &mut self,
        sql: &str,
        params: impl IntoParams,
    ) -> Result<ExecResult> {
        let params = params.try_into_params(sql)?;
        let sql = self.known(sql);
        self.run_exec(Call::execute_prepared(sql, params)).await
    }

    /// Like [`query_stream`](Self::query_stream), but prepares the statement once and caches it.
    ///
    /// # Errors
    /// Same as [`query_stream`](Self::query_stream).
    pub async fn query_prepared(
        &mut self,
        sql: &str,
        params: impl IntoParams,
    ) -> Result<RowStream<'_>> {
        let params = params.try_into_params(sql)?;
        let sql = self.known(sql);
        self.run_stream(Call::query_prepared(sql, params)).await
    }

    /// Begins a transaction that acquires the write lock immediately.
    ///
    /// # Errors
    /// Returns a busy [`Error::Server`] if the lock is not acquired within the server's busy timeout.
    pub async fn transaction(&mut self) -> Result<Transaction<'_>> {
        self.transaction_with(TransactionMode::Immediate).await
    }

    /// Begins a transaction.
    ///
    /// # Errors
    /// Same as [`transaction`](Self::transaction).
    pub async fn transaction_with(&mut self, mode: TransactionMode) -> Result<Transaction<'_>> {
        let mut call = mode.call();
        let first = self.run(Effect::Read, &mut call).await?;
        exec_result(&call, first)?;
        Ok(Transaction::new(SessionRef::Borrowed(self), mode))
    }

    async fn run_exec(&mut self, mut call: Call) -> Result<ExecResult> {
        let first = self.run(call.effect, &mut call).await?;
        exec_result(&call, first)
    }

    async fn run_stream(&mut self, mut call: Call) -> Result<RowStream<'_>> {
        let first = self.run(call.effect, &mut call).await?;
        RowStream::new(SessionRef::Borrowed(self), &call, first)
    }

    /// Returns the SQL as a shared string, reusing the cached one if the statement is already prepared.
    pub(crate) fn known(&self, sql: &str) -> Arc<str> {
        let mut latest_first = self.prepared.iter().rev();
        let known = latest_first.find(|known| *known.sql == *sql);
        known.map_or_else(|| sql.into(), |known| Arc::clone(&known.sql))
    }

    /// Runs a call and returns its first response, with FAILURE converted to an error. `effect` determines whether a
    /// lost connection means an unknown outcome.
    pub(crate) async fn run(&mut self, effect: Effect, call: &mut Call) -> Result<Response> {
        let answer = self.start(call).await;
        check(answer.map_err(|error| match effect {
            Effect::Read => error.into_read_error(),
            _ => error.into_write_error(),
        })?)
    }

    /// Runs a call inside a transaction. A lost connection rolls it back, so the outcome is unknown only if the SQL can
    /// commit.
    pub(crate) async fn run_uncommitted(&mut self, call: &mut Call) -> Result<Response> {
        let effect = match call.effect {
            Effect::Read | Effect::Write => Effect::Read,
            other @ (Effect::Transaction | Effect::Script) => other,
        };
        self.run(effect, call).await
    }

    /// Sends a call and returns its first response unchecked.
    pub(crate) async fn start(&mut self, call: &mut Call) -> Result<Response, CallError> {
        let db = match self.open().await? {
            Ok(db) => db,
            Err(failure) => return Ok(failure),
        };
        let request = &mut call.request;
        if let Some(sql) = &call.prepare {
            match self.prepare(db, sql).await? {
                Ok((id, _)) => {
                    if let Request::Exec { stmt, .. } | Request::Query { stmt, .. } = request {
                        *stmt = id;
                    }
                }
                Err(failure) => return Ok(failure),
            }
        }
        match request {
            Request::Exec { db: slot, .. } | Request::Query { db: slot, .. } => *slot = db,
            Request::ExecSql { db: slot, .. } | Request::QuerySql { db: slot, .. } => {
                *slot = db.into()
            }
            _ => {}
        }
        self.connection.call(request).await
    }

    /// Returns the number of parameters of a statement, which stays prepared.
    pub(crate) async fn parameter_count(
        &mut self,
        sql: &Arc<str>,
    ) -> Result<Result<u64, Response>, CallError> {
        let db = match self.open().await? {
            Ok(db) => db,
            Err(failure) => return Ok(Err(failure)),
        };
        Ok(self.prepare(db, sql).await?.map(|(_, params)| params))
    }

    /// Opens the database unless it is already open. The inner error is the server's FAILURE.
    pub(crate) async fn open(&mut self) -> Result<Result<u32, Response>, CallError> {
        if let Some(db) = self.db {
            return Ok(Ok(db));
        }
        let request = Request::Open {
            name: self.open_params.database.clone(),
            flags: 0,
            vfs: self
                .open_params
                .staleness
                .map(Staleness::vfs)
                .unwrap_or_default(),
        };
        match self.preparatory_call(&request).await? {
            Response::Database { id } => {
                self.db = Some(id);
                Ok(Ok(id))
            }
            other => Ok(Err(other)),
        }
    }

    /// Prepares a statement unless it is cached. The inner error is the server's FAILURE.
    async fn prepare(
        &mut self,
        db: u32,
        sql: &Arc<str>,
    ) -> Result<Result<(u32, u64), Response>, CallError> {
        if let Some(at) = self.prepared.iter().rposition(|known| known.sql == *sql) {
            let known = self.prepared.remove(at);
            let found = (known.id, known.params);
            self.prepared.push(known);
            return Ok(Ok(found));
        }
        if self.prepared.len() >= MAX_PREPARED_STATEMENTS {
            let oldest = self.prepared.remove(0);
            let request = Request::Finalize {
                db,
                stmt: oldest.id,
            };
            match self.preparatory_call(&request).await? {
                Response::Empty => {}
                other => return Ok(Err(other)),
            }
        }
        let request = Request::Prepare {
            db: db.into(),
            sql: sql.to_string(),
            with_tail: false,
        };
        match self.preparatory_call(&request).await? {
            Response::Statement { id, params, .. } => {
                self.prepared.push(Prepared {
                    sql: sql.clone(),
                    id,
                    params,
                });
                Ok(Ok((id, params)))
            }
            other => Ok(Err(other)),
        }
    }

    /// Sends a request that precedes the actual call. Any failure counts as "not sent" for that call.
    async fn preparatory_call(&mut self, request: &Request) -> Result<Response, CallError> {
        let answer = self.connection.call(request).await;
        answer.map_err(|error| CallError::NotSent(error.into_read_error()))
    }

    /// Rolls back a dropped transaction without waiting.
    pub(crate) fn roll_back_now(&mut self) {
        self.connection.roll_back_now(self.db.unwrap_or_default());
    }
}

/// Converts the response to an execute call.
pub(crate) fn exec_result(call: &Call, response: Response) -> Result<ExecResult> {
    match response {
        Response::Result {
            last_insert_id,
            rows_affected,
        } => Ok(ExecResult {
            last_insert_id: last_insert_id.cast_signed(),
            rows_affected,
        }),
        other => Err(call.unexpected(&other)),
    }
}
