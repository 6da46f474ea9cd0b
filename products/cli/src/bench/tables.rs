//! Creation, population and cleanup of the benchmark's tables.
//!
//! Table names contain a random number, so that they do not collide with concurrent runs or with the leftovers of
//! killed runs. A table is recorded before it is created, so that it is dropped even if Ctrl-C arrives in between.
//! Creating and dropping are idempotent, and are retried after any transient failure.

use std::time::Duration;

use ferrolite_client::{Client, Session};
use tokio::time::{Instant, sleep};

use super::phase::{Phase, SCAN_ROWS, STATEMENT_ROWS};
use super::worker::{self, Values};
use super::{RunSettings, live};
use crate::error::{Error, Result};
use crate::interrupt::Interrupts;

/// The prefix of all benchmark table names.
const PREFIX: &str = "ferrolite_bench_";
/// How long to retry a setup or cleanup statement.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);
/// The pause between two attempts.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// The tables of a run.
#[derive(Debug)]
pub struct Tables {
    client: Client,
    prefix: String,
    /// The tables that may exist.
    made: Vec<String>,
    /// The number of rows in the read table.
    filled_rows: u64,
}

/// The table names and statements that the clients of a phase use.
#[derive(Debug, Clone)]
pub struct Target {
    /// The client to get connections from.
    pub client: Client,
    /// The number of rows in the table for reads and updates. Their ids start at 1.
    pub filled_rows: u64,
    /// The table that rows are inserted into.
    pub inserts: String,
    /// Inserts a row.
    pub insert: String,
    /// Changes a row.
    pub update: String,
    /// Reads a row by its key.
    pub read: String,
    /// Reads [`SCAN_ROWS`] rows, starting at a key.
    pub scan: String,
}

impl Tables {
    /// Chooses the table names without creating any table.
    pub fn new(client: Client) -> Self {
        Self {
            client,
            prefix: format!("{PREFIX}{:08x}", fastrand::u32(..)),
            made: Vec::new(),
            filled_rows: 0,
        }
    }

    /// Returns the table names and statements for a phase.
    pub fn target(&self) -> Target {
        let (rows, inserts) = (self.name("rows"), self.name("inserts"));
        Target {
            client: self.client.clone(),
            filled_rows: self.filled_rows,
            insert: format!("INSERT INTO {inserts} (value) VALUES (?)"),
            update: format!("UPDATE {rows} SET value = ? WHERE id = ?"),
            read: format!("SELECT value FROM {rows} WHERE id = ?"),
            scan: format!(
                "SELECT id, value FROM {rows} WHERE id >= ? ORDER BY id LIMIT {SCAN_ROWS}"
            ),
            inserts,
        }
    }

    fn name(&self, of: &str) -> String {
        format!("{}_{of}", self.prefix)
    }

    /// Prints a warning if another run's tables exist. Errors are ignored, because the next statement reports them.
    pub async fn warn_of_others(&self) {
        let sql = format!(
            "SELECT name FROM sqlite_master WHERE type = 'table' AND name GLOB '{PREFIX}*'"
        );
        let others: Vec<String> = self.client.query(&sql, ()).await.unwrap_or_default();
        if !others.is_empty() {
            eprintln!(
                "note: found tables of another run, which is still active or was killed: {}",
                others.join(", ")
            );
        }
    }

    /// Creates and populates the read table, using one client.
    ///
    /// # Errors
    /// Fails on a permanent error or when the retries time out.
    pub async fn fill_rows(&mut self, setting: &RunSettings) -> Result<()> {
        const FILLING: &str = "cannot fill the table for reads";
        let line = live::Line::new();
        line.show("creating the table for reads");
        let table = self.make("rows").await?;
        let mut values = Values::new(setting.seed, 0, setting.value_bytes);
        let mut session: Option<Session> = None;
        let deadline_of_batch = || Instant::now() + RETRY_TIMEOUT;
        let mut deadline = deadline_of_batch();
        while self.filled_rows < setting.rows {
            let first = self.filled_rows.saturating_add(1);
            let count = worker::load_rows(first, setting.rows);
            let loaded = match &mut session {
                Some(session) => worker::load(session, &table, first, count, &mut values).await,
                None => self.client.session().await.map(|opened| {
                    session = Some(opened);
                    0
                }),
            };
            match loaded {
                Ok(0) => {}
                Ok(loaded) => {
                    self.filled_rows = self.filled_rows.saturating_add(loaded);
                    line.show(&format!(
                        "filling the table for reads: {} of {} rows",
                        self.filled_rows, setting.rows
                    ));
                    deadline = deadline_of_batch();
                }
                Err(error) if is_transient(&error) && Instant::now() < deadline => {
                    session = None;
                    // A batch with an unknown outcome is deleted before it is retried.
                    let clear = format!("DELETE FROM {table} WHERE id >= {first}");
                    self.execute(&clear, FILLING).await?;
                }
                Err(error) => return Err(Error::client(FILLING)(error)),
            }
        }
        Ok(())
    }

    /// Creates an empty table for a phase that inserts.
    ///
    /// # Errors
    /// Fails on a permanent error or when the retries time out.
    pub async fn prepare(&mut self, phase: Phase) -> Result<()> {
        if phase.reads_rows() {
            return Ok(());
        }
        let drop = format!("DROP TABLE IF EXISTS {}", self.name("inserts"));
        self.execute(&drop, "cannot drop the table of the previous phase")
            .await?;
        self.make("inserts").await.map(|_| ())
    }

    async fn make(&mut self, of: &str) -> Result<String> {
        let name = self.name(of);
        if !self.made.contains(&name) {
            self.made.push(name.clone());
        }
        let sql = format!("CREATE TABLE IF NOT EXISTS {name} (id INTEGER PRIMARY KEY, value TEXT)");
        self.execute(&sql, "cannot create a table").await?;
        Ok(name)
    }

    /// Drops all tables.
    ///
    /// # Errors
    /// Fails if a table cannot be dropped or Ctrl-C is pressed. The message lists the remaining tables.
    pub async fn drop_all(&mut self, interrupts: &mut Interrupts) -> Result<()> {
        while let Some(table) = self.made.last() {
            let sql = format!("DROP TABLE IF EXISTS {table}");
            let (tables, database) = (self.made.join(", "), self.client.database());
            let left = format!("{tables} in the database {database}");
            let doing = format!(
                "cannot drop the benchmark tables; drop them when the cluster is available again: {left}"
            );
            tokio::select! {
                dropped = self.execute(&sql, &doing) => dropped?,
                () = interrupts.next() => return Err(Error::advised(
                    format!("interrupted before the benchmark tables were dropped: {left}"),
                    "drop them with `ferrolite shell`",
                )),
            }
            self.made.pop();
        }
        Ok(())
    }

    /// Runs an idempotent statement, and retries after transient errors.
    async fn execute(&self, sql: &str, doing: &str) -> Result<()> {
        let deadline = Instant::now() + RETRY_TIMEOUT;
        loop {
            match self.client.execute(sql, ()).await {
                Err(error) if is_transient(&error) && Instant::now() < deadline => {
                    sleep(RETRY_INTERVAL).await
                }
                done => return done.map(drop).map_err(Error::client(doing)),
            }
        }
    }
}

fn is_transient(error: &ferrolite_client::Error) -> bool {
    error.is_retryable() || error.is_outcome_unknown()
}

/// Returns an INSERT statement for this number of rows.
pub fn insert_rows_sql(table: &str, rows: u64) -> String {
    let rows: Vec<&str> = (0..rows.min(STATEMENT_ROWS)).map(|_| "(?, ?)").collect();
    format!("INSERT INTO {table} (id, value) VALUES {}", rows.join(", "))
}
