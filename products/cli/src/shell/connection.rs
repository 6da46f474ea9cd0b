//! The shell's connection: to the leader, or to any server for stale reads.
//!
//! The client's [driver](ferrolite_client::driver) follows the leader, restores settings and resolves outcomes. This module passes
//! rows on, undoes batches, and tells the user about a failover.

use std::time::Duration;

use ferrolite_client::driver::run::Column;
use ferrolite_client::driver::{Driver, Sql};
use ferrolite_client::{Builder, Client, DatabaseInfo, Session, StaleClient, Staleness};
use ferrolite_wire::{ENGINE_RESTARTED, ErrorCode, Value};

use super::batch_inserts::UNDO;
use crate::cluster;
use crate::error::{Error, Result};
use crate::servers::Access;

/// The response timeout. It is effectively unlimited, because the user can press Ctrl-C.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(7 * 24 * 3600);
/// The timeout for finding a leader.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(20);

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
    /// It has no columns, and has changed this many rows.
    Changed(u64),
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

/// See the [module documentation](self).
pub struct Connection {
    target: Target,
    driver: Driver,
    /// The client for stale reads, if they are allowed.
    reader: Option<StaleClient>,
    /// The server that the user was last told about.
    server: String,
    /// Keeps all of its clients with one cluster.
    builder: Builder,
    /// Whether a batch within the user's transaction has not succeeded. It may have been cancelled.
    must_undo: bool,
    /// Notifies the user of a leader change.
    notify: fn(&str),
}

impl Connection {
    /// Finds the leader, or any server for stale reads.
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
        let (driver, reader) = match target.staleness {
            None => (
                cluster::connect_with(builder.clone())
                    .await?
                    .shell_driver()
                    .await,
                None,
            ),
            Some(staleness) => {
                let reader = builder.clone().connect_stale(staleness).await;
                let reader = reader.map_err(Error::client("cannot connect"))?;
                (reader.shell_driver().await, Some(reader))
            }
        };
        let driver = driver.map_err(unreachable(&target))?;
        Ok(Self {
            target,
            server: driver.address().to_owned(),
            driver,
            reader,
            builder,
            must_undo: false,
            notify,
        })
    }

    /// Returns the client that is connected to the leader, or `None` with stale reads.
    pub fn known_client(&self) -> Option<&Client> {
        self.reader.is_none().then(|| self.driver.client())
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
        match &self.reader {
            None => cluster::databases(self.driver.client()).await,
            Some(reader) => {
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
        &self.server
    }

    /// Whether a transaction is open.
    pub fn in_transaction(&self) -> bool {
        self.driver.in_transaction()
    }

    /// Switches to another database.
    ///
    /// # Errors
    /// Fails if no server is found or the server rejects the database. The previous database then stays in use.
    pub async fn use_database(&mut self, database: &str) -> Result<()> {
        let database = database.to_owned();
        let target = Target {
            database,
            ..self.target()
        };
        *self = Self::connect_with(self.builder.clone(), target, self.notify).await?;
        Ok(())
    }

    /// Sets the staleness bound, and keeps the other settings.
    ///
    /// # Errors
    /// Fails if no server is found. The previous setting then stays in effect.
    pub async fn set_staleness(&mut self, staleness: Option<Staleness>) -> Result<()> {
        let target = Target {
            staleness,
            ..self.target()
        };
        let mut other = Self::connect_with(self.builder.clone(), target, self.notify).await?;
        for setting in self.driver.settings() {
            if !setting
                .text()
                .to_ascii_lowercase()
                .contains("ferrolite_staleness")
            {
                other.send(setting, Vec::new(), &mut Vec::new()).await?;
            }
        }
        *self = other;
        Ok(())
    }

    /// Lends a live session, for work that has transactions of its own. Pass its errors to [`note`](Self::note).
    ///
    /// # Errors
    /// Fails if no suitable server is found.
    pub async fn session(&mut self) -> Result<&mut Session> {
        let session = self
            .driver
            .session()
            .await
            .map_err(unreachable(&self.target))?;
        announce(
            &self.target,
            &mut self.server,
            session.address(),
            self.notify,
        );
        Ok(session)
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
        self.send(&Sql::new(sql), values.to_vec(), sink).await
    }

    async fn send(
        &mut self,
        sql: &Sql,
        values: Vec<Value>,
        sink: &mut dyn RowSink,
    ) -> Result<StatementOutcome> {
        let first = self.driver.run(sql, 1, values).await;
        announce(
            &self.target,
            &mut self.server,
            self.driver.address(),
            self.notify,
        );
        let mut part = first.map_err(|error| self.explain(error))?;
        let columns = part.columns.take().unwrap_or_default();
        if columns.is_empty() {
            return Ok(StatementOutcome::Changed(
                part.summary.unwrap_or_default().rows_affected,
            ));
        }
        let result = Unread(self);
        sink.columns(&Vec::from_iter(columns.iter().map(|it| it.name.clone())))?;
        let mut rows = 0;
        loop {
            let mut values = part.values.into_iter();
            while values.len() > 0 {
                let row = columns.iter().zip(&mut values);
                sink.row(
                    row.map(|(column, value)| as_declared(column, value))
                        .collect(),
                )?;
                rows += 1;
            }
            if part.summary.is_some() {
                return Ok(StatementOutcome::Rows(rows));
            }
            let next = result.0.driver.next().await;
            part = next.map_err(|error| result.0.explain(error))?;
        }
    }

    /// Runs a batch of statements that is atomic and leaves the transaction state unchanged. If the batch fails or is
    /// cancelled, it is undone before the next statement.
    ///
    /// # Errors
    /// Same as [`run`](Self::run).
    pub async fn run_batch(&mut self, sql: &str) -> Result<()> {
        self.settle().await?;
        // The driver itself rolls back a transaction that the user has not begun.
        self.must_undo = self.in_transaction();
        self.send(&Sql::atomic_script(sql), Vec::new(), &mut Vec::new())
            .await?;
        self.must_undo = false;
        Ok(())
    }

    /// Undoes a batch that failed or was cancelled.
    ///
    /// # Errors
    /// Fails if the undo statement fails, because the server has already rolled back or the connection is lost.
    pub async fn undo_batch(&mut self) -> Result<()> {
        if !self.must_undo {
            return Ok(());
        }
        let undone = self
            .send(&Sql::atomic_script(UNDO), Vec::new(), &mut Vec::new())
            .await;
        self.must_undo = false;
        undone.map(drop)
    }

    /// Undoes a pending batch, and reports an error only if the user's transaction was lost.
    async fn settle(&mut self) -> Result<()> {
        match self.undo_batch().await {
            Err(error) if self.driver.has_lost_transaction() => Err(error),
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

    /// Records an error of the lent session. Drops the session if its server is no longer the leader.
    pub fn note(&mut self, error: &ferrolite_client::Error) {
        let has_lost_leader =
            error.is_not_leader() || error.server_code() == Some(ErrorCode::IOERR_LEADERSHIP_LOST);
        if self.reader.is_none() && has_lost_leader {
            self.driver.disconnect();
        }
    }

    fn explain(&self, error: ferrolite_client::Error) -> Error {
        use ferrolite_client::Error::{NoLeader, NoServer, TransactionLost};
        match error {
            TransactionLost {
                reason,
                is_failover,
            } => {
                let cause = match is_failover {
                    true if reason.starts_with(ENGINE_RESTARTED) => ENGINE_RESTARTED,
                    true => "the connection to the server was lost",
                    false => &reason,
                };
                let advice = match is_failover {
                    true => "run the transaction again from its BEGIN, or end it with ROLLBACK",
                    false => "end the transaction with ROLLBACK",
                };
                Error::advised(
                    format!("{cause}, and the open transaction was rolled back"),
                    advice,
                )
            }
            NoLeader { .. } | NoServer { .. } => unreachable(&self.target)(error),
            _ => Error::Statement(error),
        }
    }
}

/// Stops a query whose rows are no longer wanted.
struct Unread<'c>(&'c mut Connection);

impl Drop for Unread<'_> {
    fn drop(&mut self) {
        self.0.driver.abandon();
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

fn unreachable(target: &Target) -> impl FnOnce(ferrolite_client::Error) -> Error + use<> {
    Error::client(match target.staleness {
        None => "cannot reach the cluster's leader",
        Some(_) => "cannot read from the cluster",
    })
}

/// Tells the user if the server is no longer the `known` one.
fn announce(target: &Target, known: &mut String, address: &str, notify: fn(&str)) {
    if known != address {
        address.clone_into(known);
        notify(&match target.staleness {
            None => format!("the leader changed: now {address}"),
            Some(_) => format!("reading from another node: now {address}"),
        });
    }
}

/// JSON output shows 0 and 1 in a BOOLEAN column as truth values.
fn as_declared(column: &Column, value: Value) -> Value {
    match value {
        Value::Integer(number @ (0 | 1))
            if column.declared_type.eq_ignore_ascii_case("BOOLEAN") =>
        {
            Value::Boolean(number == 1)
        }
        other => other,
    }
}
