//! A session that reconnects after failover, to the leader or to any server for stale reads.
//!
//! A client [`Session`] ends with its connection, along with all state that SQLite ties to it. The shell must keep
//! running, so it finds the new leader, notifies the user, and retries where the client's
//! [contract](ferrolite_client::contract) allows it, unless rows were already shown.
//!
//! An idle connection is probed with a small read before a statement is sent, so that a dead connection causes a
//! reconnect instead of a write with an unknown outcome.
//!
//! With stale reads, the session may be on any server. If that server rejects a write because it is not the leader, the
//! error is final.

use std::time::Duration;

use ferrolite_client::contract::{
    Admission, Contract, Failure, Outline, Owner, TransactionState, Verdict, is_aborted,
};
use ferrolite_client::{
    Builder, Client, DatabaseInfo, ExecResult, Losses, Session, StaleClient, Staleness,
};
use ferrolite_sql_text::lexer::Scanner;
use ferrolite_wire::{ENGINE_RESTARTED, ErrorCode, Value};
use tokio::time::Instant;

use crate::cluster;
use crate::error::{Error, Result};
use crate::servers::Access;
use crate::sql::classify;

/// The response timeout. It is effectively unlimited, because the user can press Ctrl-C.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(7 * 24 * 3600);
/// The timeout for finding a leader.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(20);
/// After this idle time, the connection is probed before a statement is sent.
const PROBE_AFTER_IDLE: Duration = Duration::from_millis(500);
/// The maximum number of attempts per statement.
const MAX_ATTEMPTS: u32 = 5;

/// The setup of a connection. Scripts for `sqlite3` expect foreign keys to be off, so their actions need `PRAGMA foreign_keys = ON`.
const REFUSE_ACTIONS: &str = "PRAGMA ferrolite_foreign_key_actions = refuse";

/// A consumer of a statement's result.
pub trait RowSink: Send {
    /// Receives the column names before the first row.
    ///
    /// # Errors
    /// Any error aborts the statement.
    fn columns(&mut self, columns: &[String]) -> Result<()>;

    /// Receives a row.
    ///
    /// # Errors
    /// Any error aborts the statement.
    fn row(&mut self, values: Vec<Value>) -> Result<()>;
}

/// Collects rows.
impl RowSink for Vec<Vec<Value>> {
    fn columns(&mut self, _: &[String]) -> Result<()> {
        Ok(())
    }

    fn row(&mut self, values: Vec<Value>) -> Result<()> {
        self.push(values);
        Ok(())
    }
}

/// The outcome of a successful statement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StatementOutcome {
    /// It returned this many rows.
    Rows(u64),
    /// It was executed without returning rows.
    Changed(ExecResult),
    /// It was run as a query but has no columns.
    Nothing,
}

/// The cluster and database that a shell connects to.
#[derive(Debug, Clone)]
pub struct Target {
    /// Addresses of nodes, `HOST:PORT`.
    pub servers: Vec<String>,
    /// The TLS and login settings.
    pub access: Access,
    /// The database.
    pub database: String,
    /// The staleness bound, if stale reads are allowed.
    pub staleness: Option<Staleness>,
}

/// The client that provides sessions.
enum Source {
    Leader(Client),
    Any(StaleClient),
}

/// A session that follows the leader across failovers. See the [module documentation](self).
pub struct Connection {
    target: Target,
    source: Source,
    session: Option<Session>,
    /// The address of the most recently used server.
    server: Option<String>,
    /// Keeps all of its clients with one cluster.
    builder: Builder,
    contract: Contract,
    /// The user's last `PRAGMA foreign_keys` that had an effect. Each new session repeats it.
    foreign_keys: Option<String>,
    /// The server has reported that its SQL engine failed during the open transaction.
    has_engine_failed: bool,
    /// The SQL that undoes the current batch. It is set until the batch succeeds, so that a cancelled batch is undone
    /// too.
    undo: Option<&'static str>,
    last_used: Instant,
    /// Notifies the user of a leader change.
    notify: fn(&str),
}

impl Connection {
    /// Finds the leader, or any server for stale reads, and opens the database.
    ///
    /// # Errors
    /// Fails if no server is found or the server rejects the database.
    pub async fn connect(target: Target, notify: fn(&str)) -> Result<Self> {
        Self::connect_with(builder(&target)?, target, notify).await
    }

    /// Like [`connect`](Self::connect), but every connection begins with `PRAGMA foreign_keys = ON`.
    pub(super) async fn connect_with_actions(target: Target, notify: fn(&str)) -> Result<Self> {
        let builder = builder(&target)?.connection_setup("PRAGMA foreign_keys = ON");
        Self::connect_with(builder, target, notify).await
    }

    async fn connect_with(builder: Builder, target: Target, notify: fn(&str)) -> Result<Self> {
        let builder = builder.database(&target.database);
        let source = match target.staleness {
            None => Source::Leader(cluster::connect_with(builder.clone()).await?),
            Some(staleness) => {
                let reader = builder.clone().connect_stale(staleness).await;
                Source::Any(reader.map_err(Error::client("cannot connect"))?)
            }
        };
        let mut connection = Self {
            target,
            source,
            session: None,
            server: None,
            builder,
            contract: Contract::new(Owner::Shell),
            foreign_keys: None,
            has_engine_failed: false,
            undo: None,
            last_used: Instant::now(),
            notify,
        };
        connection.session().await?;
        Ok(connection)
    }

    /// Returns the client that is connected to the leader, or `None` with stale reads.
    pub fn known_client(&self) -> Option<&Client> {
        match &self.source {
            Source::Leader(client) => Some(client),
            Source::Any(_) => None,
        }
    }

    /// Returns a client for the leader, and connects one if necessary.
    ///
    /// # Errors
    /// Fails if no leader is found.
    pub async fn client(&self) -> Result<Client> {
        match self.known_client() {
            Some(client) => Ok(client.clone()),
            None => cluster::connect_with(self.builder.clone()).await,
        }
    }

    /// Lists the databases of the cluster. With stale reads, any node lists them, even without a leader.
    ///
    /// # Errors
    /// Fails if no server responds.
    pub async fn databases(&self) -> Result<Vec<DatabaseInfo>> {
        match &self.source {
            Source::Leader(client) => cluster::databases(client).await,
            Source::Any(reader) => {
                let listed = reader.databases().await;
                listed.map_err(Error::client("cannot list the databases"))
            }
        }
    }

    /// Returns the target, for another connection to the same database.
    pub(super) fn target(&self) -> Target {
        self.target.clone()
    }

    /// Returns the seed addresses and the access settings.
    pub fn servers(&self) -> (Vec<String>, Access) {
        (self.target.servers.clone(), self.target.access.clone())
    }

    /// The database's name.
    pub fn database(&self) -> &str {
        &self.target.database
    }

    /// Returns the staleness bound, if stale reads are allowed.
    pub fn staleness(&self) -> Option<Staleness> {
        self.target.staleness
    }

    /// Returns the address of the most recently used server.
    pub fn server(&self) -> &str {
        self.server.as_deref().unwrap_or("")
    }

    /// Whether a transaction is open.
    pub fn in_transaction(&self) -> bool {
        self.contract.in_transaction()
    }

    /// Whether the open transaction was rolled back with its connection.
    pub(super) fn has_lost_transaction(&self) -> bool {
        self.contract.loss().is_some()
    }

    /// Switches to another database.
    ///
    /// # Errors
    /// Fails if no server is found or the server rejects the database. The previous database then stays in use.
    pub async fn use_database(&mut self, database: &str) -> Result<()> {
        let database = database.to_owned();
        self.go_to(Target {
            database,
            ..self.target()
        })
        .await
    }

    /// Sets the staleness bound.
    ///
    /// # Errors
    /// Fails if no server is found. The previous setting then stays in effect.
    pub async fn set_staleness(&mut self, staleness: Option<Staleness>) -> Result<()> {
        let foreign_keys = self.foreign_keys.clone();
        self.go_to(Target {
            staleness,
            ..self.target()
        })
        .await?;
        if let Some(pragma) = foreign_keys {
            self.run(&pragma, &mut Vec::new()).await?;
        }
        Ok(())
    }

    async fn go_to(&mut self, target: Target) -> Result<()> {
        let other = Self::connect_with(self.builder.clone(), target, self.notify).await?;
        *self = other;
        Ok(())
    }

    /// Returns a session that is believed to be live, and reconnects if necessary.
    ///
    /// # Errors
    /// Fails if no suitable server is found.
    pub async fn session(&mut self) -> Result<&mut Session> {
        self.settle().await?;
        self.drop_dead_session().await;
        if self.in_transaction() && self.session.is_none() {
            self.contract.lose(&ferrolite_client::Error::Closed);
            return Err(self.transaction_lost(None));
        }
        self.open().await
    }

    async fn open(&mut self) -> Result<&mut Session> {
        let session = match self.session.take() {
            Some(session) => session,
            None => {
                let (mut session, moved) = match &self.source {
                    Source::Leader(client) => {
                        let opened = client.session().await;
                        let unable = Error::client("cannot reach the cluster's leader");
                        (opened.map_err(unable)?, "the leader changed: now")
                    }
                    Source::Any(reader) => {
                        let opened = reader.session().await;
                        let unable = Error::client("cannot read from the cluster");
                        (opened.map_err(unable)?, "reading from another node: now")
                    }
                };
                // The user's SQL means what it means in SQLite's shell.
                session.disable_checks();
                if let Some(pragma) = &self.foreign_keys {
                    let restored = session.execute(pragma, ()).await;
                    restored.map_err(Error::client("cannot restore PRAGMA foreign_keys"))?;
                }
                let address = session.address().to_owned();
                let mut before = self.server.iter();
                if before.any(|before| *before != address) {
                    (self.notify)(&format!("{moved} {address}"));
                }
                self.server = Some(address);
                session
            }
        };
        self.last_used = Instant::now();
        Ok(self.session.insert(session))
    }

    /// Drops the session if its connection is dead. Returns the server's error if the probe finds that the transaction
    /// has lost its snapshot, which older servers report only once.
    async fn drop_dead_session(&mut self) -> Option<ferrolite_client::Error> {
        let session = self.session.as_mut()?;
        if !session.is_closed() && self.last_used.elapsed() > PROBE_AFTER_IDLE {
            // Any response from a leader is enough. The actual statement reports engine errors.
            match session.query::<i64>("SELECT 1", ()).await {
                Err(error) if error.is_not_leader() || session.is_closed() => {
                    self.note(&error);
                    self.session = None;
                }
                Err(error) if self.in_transaction() && is_aborted(&error) => return Some(error),
                _ => {}
            }
        } else if session.is_closed() {
            self.session = None;
        }
        None
    }

    /// Runs one statement and passes its rows to `sink`.
    ///
    /// # Errors
    /// Returns the error from the server or from `sink`, or fails if no leader is found.
    pub async fn run(&mut self, sql: &str, sink: &mut dyn RowSink) -> Result<StatementOutcome> {
        self.run_with(sql, &[], sink).await
    }

    /// Like [`run`](Self::run), with parameters.
    ///
    /// # Errors
    /// Same as [`run`](Self::run).
    pub async fn run_with(
        &mut self,
        sql: &str,
        values: &[Value],
        sink: &mut dyn RowSink,
    ) -> Result<StatementOutcome> {
        self.settle().await?;
        self.send(sql, &Outline::of(sql), values, sink).await
    }

    /// Sends a statement. `outline` has its effect on the user's transaction.
    async fn send(
        &mut self,
        sql: &str,
        outline: &Outline,
        values: &[Value],
        sink: &mut dyn RowSink,
    ) -> Result<StatementOutcome> {
        let (kind, control, mut cause) = (classify(sql), outline.control(), None);
        let (mut attempt, mut losses) = (0, Losses::default());
        loop {
            attempt += 1;
            if let Some(error) = self.drop_dead_session().await
                && control.is_none()
            {
                return Err(Error::Statement(error));
            }
            if self.session.is_none() {
                self.contract.lose(&ferrolite_client::Error::Closed);
            }
            let is_lost = self.has_lost_transaction();
            match self.contract.admit(outline) {
                Ok(Admission::Send) => self.has_engine_failed = false,
                Ok(Admission::Skip) => return Ok(StatementOutcome::Nothing),
                Err(_) if is_lost => return Err(self.transaction_lost(cause)),
                Err(error) => return Err(Error::Statement(error)),
            }
            let mut progress = Progress {
                sink,
                rows: 0,
                sink_error: None,
            };
            let session = self.open().await?;
            let queried = match kind.returns_rows {
                true => Some(progress.query(session, sql, values).await),
                false => None,
            };
            let ran = match queried {
                Some(ran) if !ran.as_ref().is_err_and(has_no_columns) => ran,
                _ => session
                    .execute(sql, values)
                    .await
                    .map(StatementOutcome::Changed),
            };
            let rows = progress.rows;
            if let Some(error) = progress.sink_error {
                return Err(error);
            }
            self.last_used = Instant::now();
            let error = match ran {
                Ok(done) => {
                    self.contract.succeeded(outline, TransactionState::Unknown);
                    if !self.in_transaction() && sets_foreign_keys(sql) {
                        self.foreign_keys = Some(sql.to_owned());
                    }
                    return Ok(done);
                }
                Err(error) if control.is_none() => losses.record(error),
                Err(error) => error,
            };
            self.note(&error);
            let server = self.session.as_ref().and_then(Session::server_state);
            // The session has found out whether a lost request can have had an effect.
            let was_sent = server.is_some()
                || self.in_transaction() && control.is_none()
                || error.is_outcome_unknown();
            match self.contract.failed(
                outline,
                Failure {
                    error,
                    was_sent,
                    is_partly_committed: false,
                    server,
                },
            ) {
                Verdict::Lost(error) => cause = Some(error),
                Verdict::Repeat(_) if rows == 0 && attempt < MAX_ATTEMPTS => {}
                Verdict::Fail(error) | Verdict::Repeat(error) => {
                    return Err(Error::Statement(error));
                }
            }
        }
    }

    /// Runs a batch of statements that is atomic and leaves the transaction state unchanged. If the batch fails or is
    /// cancelled, `undo` runs before the next statement.
    ///
    /// # Errors
    /// Same as [`run`](Self::run).
    pub async fn run_batch(&mut self, sql: &str, undo: &'static str) -> Result<()> {
        self.settle().await?;
        self.undo = Some(undo);
        self.send(sql, &Outline::atomic_write(), &[], &mut Vec::new())
            .await?;
        self.undo = None;
        Ok(())
    }

    /// Undoes a batch that failed or was cancelled.
    ///
    /// # Errors
    /// Fails if the undo statement fails, because the server has already rolled back or the connection is lost.
    pub async fn undo_batch(&mut self) -> Result<()> {
        let Some(undo) = self.undo else {
            return Ok(());
        };
        if self.session.as_ref().is_none_or(Session::is_closed) {
            // The batch was rolled back with its connection.
            self.undo = None;
            return Ok(());
        }
        let undone = self
            .send(undo, &Outline::atomic_write(), &[], &mut Vec::new())
            .await;
        self.undo = None;
        undone.map(drop)
    }

    /// Undoes a pending batch, and reports an error only if the user's transaction was lost.
    async fn settle(&mut self) -> Result<()> {
        match self.undo_batch().await {
            Err(error) if self.has_lost_transaction() => Err(error),
            _ => Ok(()),
        }
    }

    /// Runs an internal query and collects its rows.
    ///
    /// # Errors
    /// Same as [`run`](Self::run).
    pub async fn fetch(&mut self, sql: &str) -> Result<Vec<Vec<Value>>> {
        let mut rows = Vec::new();
        self.run(sql, &mut rows).await?;
        Ok(rows)
    }

    /// Records an error from direct use of the session. Drops the session if its server is no longer the leader.
    pub fn note(&mut self, error: &ferrolite_client::Error) {
        self.has_engine_failed |= self.in_transaction()
            && matches!(error, ferrolite_client::Error::Server { message, .. } if message.starts_with(ENGINE_RESTARTED));
        if matches!(self.source, Source::Leader(_)) && leader_lost(error) {
            self.session = None;
        }
    }

    fn transaction_lost(&self, error: Option<ferrolite_client::Error>) -> Error {
        let advice = match error.as_ref().is_some_and(|it| it.is_server_lost()) {
            true => "end the transaction with ROLLBACK",
            false => "run the transaction again from its BEGIN, or end it with ROLLBACK",
        };
        let cause = match error {
            // The server may have reported why it closed the connection.
            Some(error)
                if error.is_server_lost()
                    || error.server_code().is_some() && !leader_lost(&error) =>
            {
                error.to_string()
            }
            _ if self.has_engine_failed => ENGINE_RESTARTED.to_owned(),
            _ => "the connection to the server was lost".to_owned(),
        };
        Error::advised(
            format!("{cause}, and the open transaction was rolled back"),
            advice,
        )
    }
}

/// Returns a builder with the shell's settings.
fn builder(target: &Target) -> Result<Builder> {
    let builder = target.access.builder()?;
    Ok(builder
        .servers(target.servers.iter().cloned())
        .connection_setup(REFUSE_ACTIONS)
        .answer_timeout(ANSWER_TIMEOUT)
        .retry_deadline(FAILOVER_TIMEOUT))
}

fn sets_foreign_keys(sql: &str) -> bool {
    let mut words = Scanner::new(sql).take(5);
    words.next().is_some_and(|it| it.is("PRAGMA"))
        && words.any(|it| it.inner().eq_ignore_ascii_case("foreign_keys"))
        && words.next().is_some_and(|it| it.is_any(&["=", "("]))
}

fn leader_lost(error: &ferrolite_client::Error) -> bool {
    error.is_not_leader() || error.server_code() == Some(ErrorCode::IOERR_LEADERSHIP_LOST)
}

/// Whether the server rejected a query for having no columns, which dqlite reports as "not an error". It is not known
/// in advance whether a PRAGMA that sets a value returns a row.
fn has_no_columns(error: &ferrolite_client::Error) -> bool {
    matches!(error, ferrolite_client::Error::Server { message, .. } if message == "not an error")
}

/// Forwards rows to a sink and counts them.
struct Progress<'s> {
    sink: &'s mut dyn RowSink,
    rows: u64,
    sink_error: Option<Error>,
}

impl Progress<'_> {
    async fn query(
        &mut self,
        session: &mut Session,
        sql: &str,
        values: &[Value],
    ) -> ferrolite_client::Result<StatementOutcome> {
        let mut stream = session.query_stream(sql, values).await?;
        let mut began = false;
        let mut passed = Ok(());
        loop {
            let row = stream.next().await?;
            if !began {
                began = true;
                passed = self.sink.columns(stream.columns());
            }
            let Some(row) = row else { break };
            if passed.is_ok() {
                passed = self.sink.row(row.into_values());
            }
            if passed.is_err() {
                // Discard the remaining rows.
                stream.interrupt().await?;
                break;
            }
            self.rows = self.rows.saturating_add(1);
        }
        self.sink_error = passed.err();
        Ok(StatementOutcome::Rows(self.rows))
    }
}
