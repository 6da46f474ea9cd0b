//! Loading of a planned file into its table.
//!
//! Rows are sent in multi-row prepared statements. A transaction that fails because of a leader change is retried. If a
//! row is rejected, the error names its line.

mod batches;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use ferrolite_client::{Session, Transaction};
use ferrolite_wire::Value;

use self::batches::{Batch, Batches};
use super::plan::{Binding, Plan};
use super::source::Source;
use crate::error::{Error, Result};
use crate::progress::Bar;
use crate::shell::connection::Connection;
use crate::sql::literal;

/// The maximum number of parameters per statement that all protocol versions support.
const PORTABLE_PARAMS: usize = 255;
/// The preferred number of parameters per statement. Fewer cost round trips, and more cost the server cache misses.
const STATEMENT_PARAMS: usize = 3_000;
/// The smallest transaction size to try if the server rejects a transaction as too large.
const MIN_TRANSACTION_BYTES: usize = 64 << 10;
/// The maximum number of attempts after transient failures.
pub(super) const MAX_ATTEMPTS: u32 = 5;

/// A file and its import plan.
#[derive(Debug)]
pub struct Prepared {
    /// The file.
    pub source: Source,
    /// The import plan.
    pub plan: Plan,
    /// A transaction ends with the batch that reaches this number of value bytes.
    pub transaction_bytes: usize,
}

/// The progress of an import.
pub struct ImportProgress {
    /// The progress bar, in bytes.
    pub bar: Bar,
    /// The number of committed rows.
    pub rows: u64,
}

impl ImportProgress {
    /// Updates the bar for this number of sent rows.
    fn show(&self, rows: u64, prepared: &Prepared) {
        let done = u128::from(prepared.source.bytes) * u128::from(rows)
            / u128::from(prepared.plan.rows.max(1));
        self.bar
            .set_position(u64::try_from(done).unwrap_or(u64::MAX));
    }
}

/// Why an import stopped.
#[derive(Debug)]
pub enum Failure {
    /// A file or connection error.
    Other(Error),
    /// An error from the server.
    Client(ferrolite_client::Error),
    /// The server rejected a row.
    Refused {
        /// The row's line.
        line: u64,
        /// The server's error.
        source: ferrolite_client::Error,
    },
}

impl From<ferrolite_client::Error> for Failure {
    fn from(error: ferrolite_client::Error) -> Self {
        Self::Client(error)
    }
}

impl Failure {
    /// Whether a transaction exceeded the server's `--max-transaction-mib`.
    pub(super) fn is_too_large(&self) -> bool {
        matches!(self, Self::Client(error) if is_too_large(error))
    }
}

fn is_too_large(error: &ferrolite_client::Error) -> bool {
    error.to_string().contains("transaction too large")
}

/// Loads all rows in transactions of [`Prepared::transaction_bytes`]. After an error, the committed rows remain.
///
/// # Errors
/// Fails if the file has changed, the cluster is unreachable, or a row is rejected.
#[cfg(test)]
pub async fn load(
    connection: &mut Connection,
    prepared: &Arc<Prepared>,
    table: &str,
    import_progress: &mut ImportProgress,
) -> Result<(), Failure> {
    let job = Job {
        table,
        setup: Vec::from_iter(prepared.plan.create.clone()),
        transaction_bytes: Some(prepared.transaction_bytes),
        is_countable: false,
        in_doubt: &AtomicBool::new(false),
    };
    job.run(connection, prepared, import_progress).await
}

/// A load into one table.
pub(super) struct Job<'a> {
    pub table: &'a str,
    /// The statements that begin the first transaction.
    pub setup: Vec<String>,
    /// The size of each transaction, or `None` for a single transaction.
    pub transaction_bytes: Option<usize>,
    /// Whether the table holds only imported rows, so that their number reveals the outcome of a commit.
    pub is_countable: bool,
    /// Set while the outcome of a commit is unknown.
    pub in_doubt: &'a AtomicBool,
}

impl Job<'_> {
    /// Loads the rows after the first `progress.rows`, and retries transient failures.
    pub async fn run(
        mut self,
        connection: &mut Connection,
        prepared: &Arc<Prepared>,
        progress: &mut ImportProgress,
    ) -> Result<(), Failure> {
        let params = statement_params(connection, &prepared.plan).await;
        let insert = Insert::new(
            self.table,
            &prepared.plan.columns,
            &prepared.plan.bindings,
            params,
        );
        let (mut attempts, mut sent) = (0, progress.rows);
        let mut losses = ferrolite_client::Losses::default();
        loop {
            let before = progress.rows;
            let session = connection.session().await.map_err(Failure::Other)?;
            let error = match self
                .attempt(session, &insert, prepared, progress, &mut sent)
                .await
            {
                Err(Failure::Client(error)) => error,
                result => return result,
            };
            connection.note(&error);
            attempts = if progress.rows > before {
                losses = ferrolite_client::Losses::default();
                1
            } else {
                attempts + 1
            };
            let is_transient = may_resume(&error, &mut losses);
            let can_resume = self.is_countable || !self.in_doubt.load(Ordering::Relaxed);
            match &mut self.transaction_bytes {
                Some(bytes) if is_too_large(&error) && *bytes > MIN_TRANSACTION_BYTES => {
                    *bytes /= 4;
                    attempts = 0;
                }
                _ if is_transient && can_resume && attempts < MAX_ATTEMPTS => {}
                _ => return Err(Failure::Client(error)),
            }
        }
    }

    /// Runs transactions on one session. `sent` counts the rows up to the end of the current transaction.
    async fn attempt(
        &self,
        session: &mut Session,
        insert: &Insert,
        prepared: &Arc<Prepared>,
        progress: &mut ImportProgress,
        sent: &mut u64,
    ) -> Result<(), Failure> {
        if self.in_doubt.load(Ordering::Relaxed)
            && self.was_committed(session, progress.rows, *sent).await?
        {
            progress.rows = *sent;
            if *sent == prepared.plan.rows {
                return Ok(());
            }
        }
        *sent = progress.rows;
        let batches = Batches::start(Arc::clone(prepared), *sent, insert.rows_per_statement);
        let mut batches = batches.map_err(Failure::Other)?;
        // Skipping the committed rows can take longer than a transaction may be idle.
        let mut next = batches.next().await.map_err(Failure::Other)?;
        loop {
            let mut transaction = session.transaction().await?;
            if progress.rows == 0 {
                for sql in &self.setup {
                    transaction.execute(sql, ()).await?;
                }
            }
            let mut bytes = 0;
            while let Some((values, batch)) = next.take() {
                // The next parameters are built while the server works.
                let inserting = insert.run(&mut transaction, values, &batch);
                let (inserted, following) = tokio::join!(inserting, batches.next());
                inserted?;
                next = following.map_err(Failure::Other)?;
                *sent += batch.lines.len() as u64;
                progress.show(*sent, prepared);
                bytes = batch.bytes().saturating_add(bytes);
                if self.transaction_bytes.is_some_and(|limit| bytes >= limit) {
                    break;
                }
            }
            if next.is_none() && *sent != prepared.plan.rows {
                return Err(Failure::Other(Error::input(
                    "the file changed while it was being read",
                )));
            }
            commit(transaction, self.in_doubt).await?;
            progress.rows = *sent;
            if next.is_none() {
                return Ok(());
            }
        }
    }

    /// Resolves the outcome of a commit that would have raised the row count from `before` to `after`.
    async fn was_committed(
        &self,
        session: &mut Session,
        before: u64,
        after: u64,
    ) -> Result<bool, Failure> {
        // The write lock is granted only after that commit has been decided.
        let mut transaction = session.transaction().await?;
        let sql = format!("SELECT count(*) FROM {}", literal::identifier(self.table));
        let committed = match transaction
            .query_one::<i64>(&sql, ())
            .await
            .map(i64::unsigned_abs)
        {
            Ok(rows) if rows == after || rows == before => rows == after,
            Ok(_) => {
                return Err(Failure::Other(Error::input(
                    "the connection was lost during the commit",
                )));
            }
            Err(error) if before == 0 && error.to_string().contains("no such table") => false,
            Err(error) => return Err(error.into()),
        };
        self.in_doubt.store(false, Ordering::Relaxed);
        Ok(committed)
    }
}

/// Commits a transaction. `in_doubt` stays set if the outcome is unknown or the future is dropped.
pub(super) async fn commit(
    transaction: Transaction<'_>,
    in_doubt: &AtomicBool,
) -> Result<(), Failure> {
    in_doubt.store(true, Ordering::Relaxed);
    let result = transaction.commit().await;
    in_doubt.store(
        result
            .as_ref()
            .is_err_and(|error| error.is_outcome_unknown()),
        Ordering::Relaxed,
    );
    Ok(result?)
}

/// Returns the number of parameters per statement. Old dqlite servers read only the lowest byte of that number.
async fn statement_params(connection: &mut Connection, plan: &Plan) -> usize {
    if plan.rows.saturating_mul(plan.columns.len() as u64) < STATEMENT_PARAMS as u64 {
        return PORTABLE_PARAMS;
    }
    let (probe, mut rows) = (Value::from("probe"), Vec::new());
    let result = connection
        .run_with("SELECT ?256", &vec![probe.clone(); 256], &mut rows)
        .await;
    match result.is_ok() && rows == [[probe]] {
        true => STATEMENT_PARAMS,
        false => PORTABLE_PARAMS,
    }
}

/// The INSERT statements of an import.
struct Insert {
    prefix: String,
    /// The expressions of one row, and their number of parameters.
    row: String,
    row_params: usize,
    rows_per_statement: usize,
    /// The statement for a full batch.
    full: String,
}

impl Insert {
    fn new(table: &str, columns: &[String], bindings: &[Binding], params: usize) -> Self {
        let (mut names, mut row, mut row_params) = (Vec::new(), Vec::new(), 0);
        for (name, binding) in columns.iter().zip(bindings) {
            let (expression, count) = match binding {
                Binding::Value => ("?".to_owned(), 1),
                Binding::ValueOrDefault(default) => {
                    (format!("CASE WHEN ? THEN ({default}\n) ELSE ? END"), 2)
                }
                Binding::Omitted => continue,
            };
            names.push(literal::identifier(name));
            row.push(expression);
            row_params += count;
        }
        let mut insert = Self {
            prefix: format!(
                "INSERT INTO {} ({}) VALUES ",
                literal::identifier(table),
                names.join(",")
            ),
            row: format!("({})", row.join(",")),
            row_params,
            rows_per_statement: (params / row_params.max(1)).max(1),
            full: String::new(),
        };
        insert.full = insert.sql(insert.rows_per_statement);
        insert
    }

    fn sql(&self, rows: usize) -> String {
        format!("{}{}", self.prefix, vec![self.row.as_str(); rows].join(","))
    }

    async fn run(
        &self,
        transaction: &mut Transaction<'_>,
        values: Vec<Value>,
        batch: &Batch,
    ) -> Result<(), Failure> {
        let ran = match batch.lines.len() {
            rows if rows == self.rows_per_statement => {
                transaction.execute_prepared(&self.full, values).await
            }
            rows => transaction.execute(&self.sql(rows), values).await,
        };
        match ran {
            Ok(_) => Ok(()),
            Err(error) => Err(self.blame(transaction, batch, error).await),
        }
    }

    /// Inserts the rows of a rejected statement one by one to find the failing row. The caller then rolls everything
    /// back.
    async fn blame(
        &self,
        transaction: &mut Transaction<'_>,
        batch: &Batch,
        error: ferrolite_client::Error,
    ) -> Failure {
        let is_about_rows = |error: &ferrolite_client::Error| {
            error.sqlite_code().is_some()
                && !error.is_retryable()
                && !error.is_outcome_unknown()
                && !is_too_large(error)
        };
        // Some errors end the transaction. The savepoint then begins a new one, so that no row is committed.
        if !is_about_rows(&error) || transaction.execute("SAVEPOINT blame", ()).await.is_err() {
            return Failure::Client(error);
        }
        let single = self.sql(1);
        for (&line, row) in batch
            .lines
            .iter()
            .zip(batch.values().chunks(self.row_params.max(1)))
        {
            match transaction.execute_prepared(&single, row).await {
                Ok(_) => {}
                Err(source) if is_about_rows(&source) => return Failure::Refused { line, source },
                Err(other) => return Failure::Client(other),
            }
        }
        let (first, last) = (
            batch.lines.first().unwrap_or(&0),
            batch.lines.last().unwrap_or(&0),
        );
        Failure::Other(Error::input(format!("lines {first} to {last}: {error}")))
    }
}

/// Whether an import may continue after an error. Its statements are always running, so that says nothing about why a server
/// was lost. It stops when it has lost two servers.
pub(super) fn may_resume(
    error: &ferrolite_client::Error,
    losses: &mut ferrolite_client::Losses,
) -> bool {
    use ferrolite_client::Error::{ConnectionLost, ServerLost};
    match error {
        ConnectionLost { address, .. } | ServerLost { address } => !losses.is_second(address),
        error => error.is_retryable() || error.is_outcome_unknown(),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]
    use super::*;
    use crate::shell::import::ImportOptions;

    /// Batches are bounded and neither lose nor repeat rows, including when committed rows are skipped.
    #[tokio::test]
    async fn batches_are_bounded() {
        const BATCH_ROWS: usize = 50;
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("f.csv");
        let lines: String = (0..BATCH_ROWS + 3).map(|n| format!("{n}\n")).collect();
        std::fs::write(&path, format!("n\n{lines}")).unwrap();
        let options = ImportOptions {
            file: path.display().to_string(),
            table: "t".into(),
            ..ImportOptions::default()
        };
        let source = Source::open(&options).unwrap();
        let plan = Plan::new(&source, &options, &[], &|| true).unwrap();
        let prepared = Arc::new(Prepared {
            source,
            plan,
            transaction_bytes: 0,
        });
        for (without, sizes) in [(0, vec![BATCH_ROWS, 3]), (4, vec![BATCH_ROWS - 1])] {
            let mut values = Vec::new();
            let mut lengths = Vec::new();
            let mut batches = Batches::start(Arc::clone(&prepared), without, BATCH_ROWS).unwrap();
            while let Some((params, batch)) = batches.next().await.unwrap() {
                lengths.push(batch.lines.len());
                values.extend(params);
            }
            assert_eq!(lengths, sizes);
            let all = usize::try_from(without).unwrap()..BATCH_ROWS + 3;
            let expected: Vec<Value> = all.map(|n| Value::Integer(n.try_into().unwrap())).collect();
            assert_eq!(values, expected);
        }
    }

    /// Statements stay within the parameter limit for any number of columns.
    #[test]
    fn statements_stay_within_the_protocols_parameters() {
        let columns = |n: usize| (0..n).map(|i| format!("c{i}")).collect::<Vec<_>>();
        for n in [1, 3, 255, 300] {
            let insert = Insert::new("t", &columns(n), &vec![Binding::Value; n], PORTABLE_PARAMS);
            let params = insert.sql(insert.rows_per_statement).matches('?').count();
            assert!(params <= PORTABLE_PARAMS.max(n), "{n} columns: {params}");
        }
        assert_eq!(
            Insert::new(
                "a\"b",
                &columns(2),
                &[Binding::Value, Binding::Value],
                PORTABLE_PARAMS
            )
            .sql(2),
            "INSERT INTO \"a\"\"b\" (\"c0\",\"c1\") VALUES (?,?),(?,?)"
        );
    }
}
