//! Loading of a planned file into its table.
//!
//! A thread reads ahead, and rows are sent in multi-row statements. The rows and any CREATE TABLE form one transaction.
//! A very large file is split into several, so that other writers do not wait too long for the write lock. A
//! transaction that fails because of a leader change is retried. If a row is rejected, the error names its line.

use std::sync::Arc;

use ferrolite_client::{Session, Transaction};
use ferrolite_wire::Value;
use tokio::sync::mpsc;

use super::plan::{Plan, Row};
use super::source::Source;
use crate::error::{Error, Result};
use crate::progress::Bar;
use crate::shell::reconnect::ReconnectingSession;
use crate::sql::literal;

/// The maximum number of rows in a read-ahead batch.
const BATCH_ROWS: usize = 5_000;
/// A read-ahead batch ends with the row that reaches this number of value bytes.
const BATCH_BYTES: usize = 4 << 20;
/// The maximum number of parameters per statement that all protocol versions support.
const STATEMENT_PARAMS: usize = 255;
/// The maximum number of attempts after transient failures.
const MAX_ATTEMPTS: u32 = 5;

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

/// A read-ahead batch of rows.
#[derive(Debug, Default)]
struct Batch {
    rows: Vec<Row>,
    bytes: usize,
}

/// Loads all rows.
///
/// # Errors
/// Fails if the file has changed, the cluster is unreachable, or a row is rejected.
pub async fn load(
    connection: &mut ReconnectingSession,
    prepared: &Arc<Prepared>,
    table: &str,
    import_progress: &mut ImportProgress,
) -> Result<(), Failure> {
    let insert = Insert::new(table, &prepared.plan.columns);
    let mut attempt = 1;
    loop {
        let before = import_progress.rows;
        let mut queue = read_ahead(Arc::clone(prepared), before).map_err(Failure::Other)?;
        let ended = loop {
            let session = connection.session().await.map_err(Failure::Other)?;
            let ran = transaction(session, &mut queue, &insert, prepared, import_progress).await;
            match ran {
                Ok(true) => {}
                Ok(false) => return Ok(()),
                Err(failure) => break failure,
            }
        };
        if import_progress.rows > before {
            attempt = 1;
        }
        match ended {
            Failure::Client(error) => {
                connection.note(&error);
                if !error.is_retryable() || attempt >= MAX_ATTEMPTS {
                    return Err(Failure::Client(error));
                }
                attempt += 1;
            }
            other => return Err(other),
        }
    }
}

/// Runs one transaction. Returns whether more rows may follow.
async fn transaction(
    session: &mut Session,
    queue: &mut mpsc::Receiver<Result<Batch>>,
    insert: &Insert,
    prepared: &Prepared,
    import_progress: &mut ImportProgress,
) -> Result<bool, Failure> {
    let mut transaction = session.transaction().await?;
    if let (Some(create), 0) = (&prepared.plan.create, import_progress.rows) {
        transaction.execute(create, ()).await?;
    }
    let mut rows = import_progress.rows;
    let mut bytes = 0usize;
    let mut has_more = true;
    while has_more && bytes < prepared.transaction_bytes {
        match queue.recv().await {
            Some(batch) => {
                let batch = batch.map_err(Failure::Other)?;
                insert.run(&mut transaction, &batch.rows).await?;
                rows = rows.saturating_add(u64::try_from(batch.rows.len()).unwrap_or(u64::MAX));
                bytes = bytes.saturating_add(batch.bytes);
                import_progress.show(rows, prepared);
            }
            None => has_more = false,
        }
    }
    if !has_more && rows != prepared.plan.rows {
        return Err(Failure::Other(Error::input(
            "the file changed while it was being read",
        )));
    }
    transaction.commit().await?;
    import_progress.rows = rows;
    Ok(has_more)
}

/// The INSERT statements of an import.
struct Insert {
    prefix: String,
    columns: usize,
    rows_per_statement: usize,
}

impl Insert {
    fn new(table: &str, columns: &[String]) -> Self {
        let names: Vec<String> = columns
            .iter()
            .map(|name| literal::identifier(name))
            .collect();
        Self {
            prefix: format!(
                "INSERT INTO {} ({}) VALUES ",
                literal::identifier(table),
                names.join(",")
            ),
            columns: columns.len(),
            rows_per_statement: (STATEMENT_PARAMS / columns.len().max(1)).max(1),
        }
    }

    fn sql(&self, rows: usize) -> String {
        let row = format!("({})", vec!["?"; self.columns].join(","));
        format!("{}{}", self.prefix, vec![row; rows].join(","))
    }

    async fn run(&self, transaction: &mut Transaction<'_>, rows: &[Row]) -> Result<(), Failure> {
        let full = self.sql(self.rows_per_statement);
        for chunk in rows.chunks(self.rows_per_statement) {
            let params: Vec<Value> = chunk
                .iter()
                .flat_map(|row| row.values.iter().cloned())
                .collect();
            let ran = if chunk.len() == self.rows_per_statement {
                transaction.execute_prepared(&full, params).await
            } else {
                transaction.execute(&self.sql(chunk.len()), params).await
            };
            if let Err(error) = ran {
                return Err(self.blame(transaction, chunk, error).await);
            }
        }
        Ok(())
    }

    /// Inserts the rows of a rejected statement one by one to find the failing row. The caller then rolls everything
    /// back.
    async fn blame(
        &self,
        transaction: &mut Transaction<'_>,
        rows: &[Row],
        error: ferrolite_client::Error,
    ) -> Failure {
        let is_about_rows = error.sqlite_code().is_some() && !error.is_retryable();
        // Some errors end the transaction. The savepoint then begins a new one, so that no row is committed.
        if !is_about_rows || transaction.execute("SAVEPOINT blame", ()).await.is_err() {
            return Failure::Client(error);
        }
        let single = self.sql(1);
        for row in rows {
            if let Err(source) = transaction.execute_prepared(&single, &row.values).await {
                let line = row.line;
                return Failure::Refused { line, source };
            }
        }
        Failure::Client(error)
    }
}

/// Reads batches of rows on a separate thread, and skips the first `without` rows.
fn read_ahead(prepared: Arc<Prepared>, without: u64) -> Result<mpsc::Receiver<Result<Batch>>> {
    let (sender, queue) = mpsc::channel(2);
    let read_all = move || {
        let read = read(&prepared, without, |batch| {
            sender.blocking_send(Ok(batch)).is_ok()
        });
        if let Err(error) = read {
            // If the receiver has been dropped, the error is not needed.
            let _ = sender.blocking_send(Err(error));
        }
    };
    super::spawn(read_all)?;
    Ok(queue)
}

fn read(prepared: &Prepared, without: u64, mut send: impl FnMut(Batch) -> bool) -> Result<()> {
    let mut rows = prepared.plan.rows(&prepared.source)?;
    let mut left_out = 0;
    let mut batch = Batch::default();
    while let Some(row) = rows.next_row()? {
        if left_out < without {
            left_out += 1;
            continue;
        }
        for value in &row.values {
            if let Value::Text(text) = value {
                batch.bytes = batch.bytes.saturating_add(text.len());
            }
        }
        batch.rows.push(row);
        let is_full = batch.rows.len() >= BATCH_ROWS || batch.bytes >= BATCH_BYTES;
        if is_full && !send(std::mem::take(&mut batch)) {
            return Ok(());
        }
    }
    if !batch.rows.is_empty() {
        send(batch);
    }
    Ok(())
}

// Former names, kept for compatibility.
#[doc(hidden)]
pub use self::ImportProgress as Underway;

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]
    use super::*;
    use crate::shell::import::ImportOptions;

    /// Batches are bounded and neither lose nor repeat rows, including when committed rows are skipped.
    #[test]
    fn batches_are_bounded() {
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
        let plan = super::super::plan::make(&source, &options, &[], &|| true).unwrap();
        let prepared = Prepared {
            source,
            plan,
            transaction_bytes: 0,
        };
        for (without, sizes) in [(0, vec![BATCH_ROWS, 3]), (4, vec![BATCH_ROWS - 1])] {
            let mut values = Vec::new();
            let mut lengths = Vec::new();
            let send = |batch: Batch| {
                lengths.push(batch.rows.len());
                values.extend(batch.rows.into_iter().flat_map(|row| row.values));
                true
            };
            read(&prepared, without, send).unwrap();
            assert_eq!(lengths, sizes);
            let all = usize::try_from(without).unwrap()..BATCH_ROWS + 3;
            let expected: Vec<Value> = all.map(|n| n.to_string().into()).collect();
            assert_eq!(values, expected);
        }
    }

    /// Statements stay within the parameter limit for any number of columns.
    #[test]
    fn statements_stay_within_the_protocols_parameters() {
        let columns = |n: usize| (0..n).map(|i| format!("c{i}")).collect::<Vec<_>>();
        for n in [1, 3, 255, 300] {
            let insert = Insert::new("t", &columns(n));
            let params = insert.sql(insert.rows_per_statement).matches('?').count();
            assert!(params <= STATEMENT_PARAMS.max(n), "{n} columns: {params}");
        }
        assert_eq!(
            Insert::new("a\"b", &columns(2)).sql(2),
            "INSERT INTO \"a\"\"b\" (\"c0\",\"c1\") VALUES (?,?),(?,?)"
        );
    }
}
