//! `.import`: loads a CSV or TSV file into a table.
//!
//! The file is read twice. The first pass ([`plan`]) determines the encoding, separator, header and column types and
//! validates every line, so that problems are reported before anything is written. The second pass ([`load`]) inserts
//! the rows.
//!
//! Values are stored as written; see [`numbers`]. Each automatic decision is reported on standard error, with the
//! option that overrides it.

pub mod columns;
mod command;
pub mod encoding;
pub mod header_row;
pub mod load;
pub mod numbers;
pub mod options;
pub mod plan;
pub mod records;
pub mod separator;
pub mod source;

use std::sync::Arc;
use std::thread;

use ferrolite_wire::Value;
use tokio::sync::oneshot;

use super::reconnect::ReconnectingSession;
use super::runner::counted;
use crate::error::{Error, Result};
use crate::progress;
use crate::render::cell;
use crate::sql::literal;
pub use command::{TableArgs, import_table};
use header_row::ExistingColumn;
use load::{Failure, ImportProgress, Prepared};
pub use options::ImportOptions;
use source::Source;

/// The number of value bytes per transaction. Other writers wait a few seconds for each transaction.
const TRANSACTION_BYTES: usize = 64 << 20;

/// The result of an import.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Imported {
    /// The number of imported rows.
    pub rows: u64,
    /// The number of rows that had fewer fields than the table has columns.
    pub short_rows: u64,
}

/// Imports a file.
///
/// # Errors
/// Fails if the file is unreadable or not tabular, or if a row is rejected. Part of a large file may remain in the
/// table; the message gives the number of rows.
pub async fn import(
    connection: &mut ReconnectingSession,
    options: &ImportOptions,
) -> Result<Imported> {
    let existing = columns_of(connection, &options.table).await?;
    let prepared = Arc::new(prepare(options.clone(), existing).await?);
    let plan = &prepared.plan;
    for note in &plan.notes {
        eprintln!("-- {}", cell::escape_controls(note.into(), false));
    }
    let mut import_progress = Interruptible {
        table: &options.table,
        import_progress: ImportProgress {
            bar: progress::bytes_bar(prepared.source.bytes, "importing"),
            rows: 0,
        },
        is_over: false,
    };
    let table = options.table.as_str();
    let loaded = load::load(
        connection,
        &prepared,
        table,
        &mut import_progress.import_progress,
    )
    .await;
    import_progress.is_over = true;
    let rows = import_progress.import_progress.rows;
    loaded.map_err(|failure| explain(failure, rows, options))?;
    Ok(Imported {
        rows,
        short_rows: plan.short_rows,
    })
}

/// Returns the writable columns of a table in order, or none if the table does not exist.
async fn columns_of(
    connection: &mut ReconnectingSession,
    table: &str,
) -> Result<Vec<ExistingColumn>> {
    let table = literal::identifier(table);
    let rows = connection
        .fetch(&format!("PRAGMA table_info({table})"))
        .await?;
    let column = |row: Vec<Value>| {
        let mut texts = row.into_iter().skip(1).map(|value| match value {
            Value::Text(text) => Some(text),
            _ => None,
        });
        let name = texts.next()??;
        let declared = texts.next().flatten().unwrap_or_default();
        let is_for_numbers = is_for_numbers(&declared);
        Some(ExistingColumn {
            name,
            is_for_numbers,
        })
    };
    Ok(rows.into_iter().filter_map(column).collect())
}

/// Whether a declared type is meant for numbers. Affinity does not decide this, because date columns also have numeric
/// affinity.
fn is_for_numbers(declared: &str) -> bool {
    let declared = declared.to_ascii_uppercase();
    let parts = ["INT", "REAL", "FLOA", "DOUB", "DEC", "NUM", "MONEY"];
    parts.iter().any(|part| declared.contains(part))
}

/// Scans the file on a separate thread, so that Ctrl-C stays responsive.
async fn prepare(options: ImportOptions, existing: Vec<ExistingColumn>) -> Result<Prepared> {
    let (answer, answered) = oneshot::channel();
    spawn(move || {
        let is_awaited = || !answer.is_closed();
        let made = Source::open(&options).and_then(|source| {
            let plan = plan::make(&source, &options, &existing, &is_awaited)?;
            Ok(Prepared {
                source,
                plan,
                transaction_bytes: TRANSACTION_BYTES,
            })
        });
        // If the receiver has been dropped, the result is not needed.
        let _ = answer.send(made);
    })?;
    answered.await.map_err(|_| Error::Interrupted)?
}

fn spawn(work: impl FnOnce() + Send + 'static) -> Result<()> {
    let spawned = thread::Builder::new()
        .name("csv-reader".to_owned())
        .spawn(work);
    spawned.map(drop).map_err(|source| Error::Terminal {
        doing: "cannot start a thread to read the file",
        source,
    })
}

/// A running import. If Ctrl-C drops it, it reports how many rows were committed.
struct Interruptible<'o> {
    table: &'o str,
    import_progress: ImportProgress,
    is_over: bool,
}

impl Drop for Interruptible<'_> {
    fn drop(&mut self) {
        if !self.is_over {
            let partial_import_note = partial_import_note(self.import_progress.rows, self.table);
            self.import_progress
                .bar
                .note(&format!("-- {partial_import_note}"));
        }
    }
}

/// Describes what a failed import left in the table.
fn partial_import_note(rows: u64, table: &str) -> String {
    match rows {
        0 => format!("nothing was imported into {table}"),
        _ => format!(
            "{table} already contains the {} before the error",
            counted(rows, "row")
        ),
    }
}

fn explain(failure: Failure, rows: u64, options: &ImportOptions) -> Error {
    let ImportOptions { file, table, .. } = options;
    let partial_import_note = partial_import_note(rows, table);
    let (message, advice) = match failure {
        Failure::Other(Error::Interrupted) => return Error::Interrupted,
        Failure::Other(error) => {
            let advice = match error.advice() {
                Some(advice) => format!("{advice}; {partial_import_note}"),
                None => partial_import_note,
            };
            (format!("{file}: {error}"), advice)
        }
        Failure::Refused { line, source } => {
            (format!("{file} line {line}: {source}"), partial_import_note)
        }
        Failure::Client(source) if source.is_outcome_unknown() => (
            format!("{file}: {source}"),
            format!(
                "{partial_import_note}; the outcome for the following rows is unknown: count the rows"
            ),
        ),
        Failure::Client(source) => (format!("{file}: {source}"), partial_import_note),
    };
    Error::Input {
        message,
        advice: Some(advice),
    }
}

// Former names, kept for compatibility.
#[doc(hidden)]
pub use self::header_row as head;

#[cfg(test)]
mod tests {
    use super::*;

    /// Only columns with numeric types are checked for non-numeric values.
    #[test]
    fn columns_for_numbers_have_such_types() {
        for declared in ["INTEGER", "double", "DECIMAL(10,2)"] {
            assert!(is_for_numbers(declared), "{declared}");
        }
        for declared in ["date", "varchar(20)", "", "BOOLEAN"] {
            assert!(!is_for_numbers(declared), "{declared}");
        }
    }
}
