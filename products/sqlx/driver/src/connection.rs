//! A connection, which follows the leader.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ferrolite_client::driver::run::ResultPart;
use ferrolite_client::driver::{Driver, Sql};
use ferrolite_client::{Client, Value};
use sqlx_core::connection::{Connection, LogSettings};
use sqlx_core::sql_str::SqlStr;
use sqlx_core::transaction::Transaction;
use sqlx_core::{Error, Result};

use crate::error::convert;
use crate::options::Throwaway;
use crate::script::Script;
use crate::transaction::Levels;
use crate::{Ferrolite, FerroliteConnectOptions};

/// How long a response proves that the server is there. The pool pings twice for each query.
const PING_VALIDITY: Duration = Duration::from_secs(1);

/// A connection to a database. Outside a transaction it moves to a new leader by itself.
pub struct FerroliteConnection {
    /// The pool moves a connection, and the futures of its methods, many times for each query. Both must be small.
    pub(crate) driver: Box<Driver>,
    pub(crate) levels: Levels,
    pub(crate) log_settings: LogSettings,
    scripts: HashMap<SqlStr, Arc<Script>>,
    max_scripts: usize,
    last_response: Instant,
    /// After `driver`, so that the connection is closed before its database is deleted.
    pub(crate) throwaway: Option<Arc<Throwaway>>,
}

impl FerroliteConnection {
    pub(crate) fn new(driver: Driver, log_settings: LogSettings, max_scripts: usize) -> Self {
        Self {
            driver: Box::new(driver),
            levels: Levels::default(),
            log_settings,
            scripts: HashMap::new(),
            max_scripts,
            last_response: Instant::now(),
            throwaway: None,
        }
    }

    /// The Rust client of the same database, for leases, the change feed and administration. It has its own connections.
    pub fn client(&self) -> &Client {
        self.driver.client()
    }

    pub(crate) fn script(&mut self, sql: &SqlStr, is_cached: bool) -> Arc<Script> {
        if let Some(script) = self.scripts.get(sql) {
            return Arc::clone(script);
        }
        let script = Arc::new(Script::new(sql.as_str()));
        if is_cached && self.max_scripts > 0 {
            // An entry is cheap to make again, so any may go.
            if self.scripts.len() >= self.max_scripts {
                self.scripts.extract_if(|_, _| true).next();
            }
            self.scripts.insert(sql.clone(), Arc::clone(&script));
        }
        script
    }

    /// Runs one statement, and returns the first part of its result.
    pub(crate) async fn run(
        &mut self,
        sql: &Sql,
        values: Vec<Value>,
    ) -> ferrolite_client::Result<ResultPart> {
        self.undo_savepoint().await?;
        let part = self.driver.run(sql, 1, values).await?;
        self.last_response = Instant::now();
        Ok(part)
    }
}

impl Connection for FerroliteConnection {
    type Database = Ferrolite;
    type Options = FerroliteConnectOptions;

    async fn close(self) -> Result<()> {
        Box::pin(self.driver.close()).await;
        Ok(())
    }

    async fn close_hard(self) -> Result<()> {
        Ok(())
    }

    /// Fails inside a transaction and after a loss of temporary objects, because that is the only way to keep the pool from reusing the connection.
    async fn ping(&mut self) -> Result<()> {
        self.flush().await?;
        if self.is_in_transaction() || self.driver.in_transaction() {
            let message = "the connection is inside a transaction";
            return Err(Error::Protocol(message.to_owned()));
        }
        if !self.driver.is_connected() || self.last_response.elapsed() > PING_VALIDITY {
            Box::pin(self.run(&Sql::new("SELECT 1"), Vec::new()))
                .await
                .map_err(convert)?;
        }
        if self.driver.has_lost_state() {
            return Err(Error::Protocol(
                "the connection has lost its temporary objects".to_owned(),
            ));
        }
        Ok(())
    }

    fn begin(&mut self) -> impl Future<Output = Result<Transaction<'_, Ferrolite>>> + Send + '_ {
        Transaction::begin(self, None)
    }

    fn cached_statements_size(&self) -> usize {
        self.scripts.len()
    }

    async fn clear_cached_statements(&mut self) -> Result<()> {
        self.scripts.clear();
        Ok(())
    }

    fn shrink_buffers(&mut self) {}

    async fn flush(&mut self) -> Result<()> {
        self.driver.settle().await;
        self.undo_savepoint().await.map_err(convert)
    }

    fn should_flush(&self) -> bool {
        self.levels.has_savepoint_to_undo()
    }
}

impl fmt::Debug for FerroliteConnection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FerroliteConnection")
            .field("database", &self.client().database())
            .finish_non_exhaustive()
    }
}
