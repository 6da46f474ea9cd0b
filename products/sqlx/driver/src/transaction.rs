//! Transactions and savepoints.
//!
//! sqlx calls `start_rollback` for every `begin` that no successful `commit` or `rollback` follows, even if that `begin` has failed
//! or was cancelled. A level is therefore recorded before its statement is sent.

use ferrolite_client::ErrorCode;
use ferrolite_client::driver::Sql;
use sqlx_core::executor::Executor;
use sqlx_core::sql_str::{SqlSafeStr, SqlStr};
use sqlx_core::transaction::TransactionManager;
use sqlx_core::{Error, Result};

use crate::error::convert;
use crate::{Ferrolite, FerroliteConnection};

/// The open [`Transaction`](sqlx_core::transaction::Transaction)s of a connection.
#[derive(Debug, Default)]
pub(crate) struct Levels {
    open: Vec<Level>,
    /// The number of savepoints in this transaction. Each has its own name, because a cancelled call can leave one behind.
    savepoints: u64,
    /// A savepoint that was dropped. Nothing may run before it has been rolled back.
    to_undo: Option<u64>,
}

#[derive(Debug, Clone, Copy)]
enum Level {
    Transaction,
    Savepoint(u64),
    /// There is nothing to roll back.
    Empty,
}

impl Levels {
    pub(crate) fn has_savepoint_to_undo(&self) -> bool {
        self.to_undo.is_some()
    }

    fn replace_last(&mut self, level: Level) {
        self.open.pop();
        self.open.push(level);
    }
}

impl FerroliteConnection {
    /// Rolls back the savepoint that was dropped, if any. This method is cancel safe.
    pub(crate) async fn undo_savepoint(&mut self) -> ferrolite_client::Result<()> {
        let Some(number) = self.levels.to_undo else {
            return Ok(());
        };
        for verb in ["ROLLBACK TO", "RELEASE"] {
            match Box::pin(self.driver.run(&savepoint(verb, number), 1, Vec::new())).await {
                Ok(_) => {}
                // A cancelled call has released it.
                Err(error) if error.server_code() == Some(ErrorCode::ERROR) => break,
                Err(error) => return Err(error),
            }
        }
        self.levels.to_undo = None;
        Ok(())
    }

    async fn control(&mut self, sql: &Sql) -> Result<()> {
        self.run(sql, Vec::new()).await.map(drop).map_err(convert)
    }
}

fn savepoint(verb: &str, number: u64) -> Sql {
    Sql::new(&format!("{verb} _sqlx_savepoint_{number}"))
}

/// Begins and ends the transactions of a [`FerroliteConnection`].
#[derive(Debug)]
pub struct FerroliteTransactionManager;

impl TransactionManager for FerroliteTransactionManager {
    type Database = Ferrolite;

    async fn begin(connection: &mut FerroliteConnection, statement: Option<SqlStr>) -> Result<()> {
        let is_nested = !connection.levels.open.is_empty();
        connection.levels.open.push(Level::Empty);
        if is_nested {
            if statement.is_some() {
                return Err(Error::InvalidSavePointStatement);
            }
            connection.levels.savepoints += 1;
            let number = connection.levels.savepoints;
            connection.control(&savepoint("SAVEPOINT", number)).await?;
            connection.levels.replace_last(Level::Savepoint(number));
            return Ok(());
        }
        connection.levels.savepoints = 0;
        // A transaction that the program has begun in SQL makes this one fail, and is not affected.
        if !connection.driver.in_transaction() {
            connection.levels.replace_last(Level::Transaction);
        }
        let statement = statement.unwrap_or("BEGIN".into_sql_str());
        connection.execute(statement).await?;
        connection.driver.protect_transaction();
        match connection.driver.in_transaction() {
            true => Ok(()),
            false => Err(Error::BeginFailed),
        }
    }

    async fn commit(connection: &mut FerroliteConnection) -> Result<()> {
        match connection.levels.open.last().copied() {
            Some(Level::Savepoint(number)) => {
                connection.control(&savepoint("RELEASE", number)).await?;
            }
            Some(_) => connection.control(&Sql::new("COMMIT")).await?,
            None => {}
        }
        connection.levels.open.pop();
        Ok(())
    }

    async fn rollback(connection: &mut FerroliteConnection) -> Result<()> {
        Self::start_rollback(connection);
        // If this call is cancelled, the level is dropped once more.
        connection.levels.open.push(Level::Empty);
        connection.driver.settle().await;
        connection.undo_savepoint().await.map_err(convert)?;
        connection.levels.open.pop();
        Ok(())
    }

    fn start_rollback(connection: &mut FerroliteConnection) {
        match connection.levels.open.pop() {
            Some(Level::Transaction) => {
                connection.levels.to_undo = None;
                connection.driver.roll_back_now();
            }
            Some(Level::Savepoint(number)) => connection.levels.to_undo = Some(number),
            Some(Level::Empty) | None => {}
        }
    }

    fn get_transaction_depth(connection: &FerroliteConnection) -> usize {
        connection.levels.open.len()
    }
}
