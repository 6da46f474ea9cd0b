//! Imports of CSV, TSV, JSON, JSON Lines and xlsx files, for `.import` and `ferrolite import`.
//!
//! The file is read twice, in constant memory. The first pass ([`plan`]) determines the separator, header and column
//! types and validates every line, so that problems are reported before anything is written. The second pass ([`load`])
//! inserts the rows: in one transaction, or through a staging table if the file is large.
//!
//! Each automatic decision is reported on standard error, with the option that overrides it.

pub mod columns;
mod command;
mod comments;
pub mod encoding;
mod fields;
mod first_row;
pub mod header_row;
mod json;
pub mod load;
pub mod numbers;
pub mod options;
pub mod plan;
mod reader;
pub mod records;
mod region;
mod rows;
mod schema;
pub mod separator;
pub mod source;
mod staging;
mod survey;
mod tally;
#[cfg(test)]
mod tests;
mod tsv;
mod types;
mod workbook;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::connection::Connection;
use super::runner::counted;
use crate::error::{Error, Result};
use crate::input::{self, Input};
use crate::progress;
use crate::render::cell;
pub use command::{TableArgs, TableMode, import_table};
use load::{Failure, ImportProgress, Job, Prepared};
pub use options::ImportOptions;
use plan::Plan;
use schema::{Column, EmptyTable};
use source::Source;
use staging::{Destination, Staging};
pub(crate) use types::{is_missing_marker, spells_other_type};

/// The size up to which a file is loaded in one transaction. That blocks other writers, but leaves nothing behind even
/// if the client is killed.
const SINGLE_TRANSACTION_BYTES: u64 = 128 << 20;
/// The size of each transaction if there are several. Larger ones double the leader's memory, because its allocator
/// retains a commit's buffers for each thread.
const TRANSACTION_BYTES: usize = 2 << 20;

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
/// Fails if the file is unreadable or not tabular, or if a row is rejected.
pub async fn import(connection: &mut Connection, options: &ImportOptions) -> Result<Imported> {
    let input = Input::open_async(source::path(options)?).await?;
    let import = Import {
        options,
        prefix: "-- ",
    };
    let existing = import.existing_columns(connection).await?;
    let prepared = import.prepare(input, existing).await?;
    let plan = &prepared.plan;
    if plan.create.is_some() {
        print_note(import.prefix, &format!("columns: {}", plan.types()));
    }
    import.load(connection, &prepared).await?;
    Ok(Imported {
        rows: plan.rows,
        short_rows: plan.short_rows,
    })
}

fn print_note(prefix: &str, note: &str) {
    eprintln!("{prefix}{}", cell::escape_controls(note.into(), false));
}

/// The steps of an import.
struct Import<'a> {
    options: &'a ImportOptions,
    /// The prefix of notes.
    prefix: &'static str,
}

impl Import<'_> {
    /// Returns the columns that the rows must fit, or none if the import creates the table.
    async fn existing_columns(&self, connection: &mut Connection) -> Result<Vec<Column>> {
        let mut columns = schema::columns(connection, &self.options.table).await?;
        if self.options.replace && !columns.is_empty() {
            schema::check_replaceable(connection, &self.options.table).await?;
            columns.clear();
        }
        Ok(columns)
    }

    /// Runs the first pass and prints its notes.
    async fn prepare(&self, input: Input, existing: Vec<Column>) -> Result<Arc<Prepared>> {
        let options = self.options.clone();
        let prepared = input::in_background(move |is_awaited| {
            let source = Source::new(input, &options, is_awaited)?;
            let plan = Plan::new(&source, &options, &existing, is_awaited)?;
            Ok(Prepared {
                source,
                plan,
                transaction_bytes: TRANSACTION_BYTES,
            })
        })
        .await?;
        for note in &prepared.plan.notes {
            print_note(self.prefix, note);
        }
        Ok(Arc::new(prepared))
    }

    /// Runs the second pass.
    async fn load(&self, connection: &mut Connection, prepared: &Arc<Prepared>) -> Result<()> {
        let mut running = Running {
            import: self,
            progress: ImportProgress {
                bar: progress::bytes_bar(prepared.source.bytes, "importing"),
                rows: 0,
            },
            in_doubt: AtomicBool::new(false),
            is_over: false,
        };
        staging::drop_leftovers(connection, &self.options.table).await;
        let result = running.load(connection, prepared).await;
        running.is_over = true;
        result.map_err(|failure| explain(failure, &prepared.source.name, &running.outcome()))
    }
}

/// A running import. If Ctrl-C drops it, it reports the state of the table.
struct Running<'a> {
    import: &'a Import<'a>,
    progress: ImportProgress,
    /// Whether the outcome of a commit to the target table is unknown.
    in_doubt: AtomicBool,
    is_over: bool,
}

impl Running<'_> {
    /// Loads the rows directly, or through a staging table if they are too many for one transaction.
    async fn load(
        &mut self,
        connection: &mut Connection,
        prepared: &Arc<Prepared>,
    ) -> Result<(), Failure> {
        let table = self.import.options.table.as_str();
        let (replace, no_atomic) = (self.import.options.replace, self.import.options.no_atomic);
        let create = prepared.plan.create.as_deref();
        let drop = replace.then(|| staging::drop_table(table));
        let direct = || Job {
            table,
            setup: drop.iter().chain(&prepared.plan.create).cloned().collect(),
            transaction_bytes: no_atomic.then_some(prepared.transaction_bytes),
            is_countable: create.is_some() && !replace,
            in_doubt: &self.in_doubt,
        };
        let mut too_large = None;
        if no_atomic || prepared.source.bytes <= SINGLE_TRANSACTION_BYTES {
            match direct().run(connection, prepared, &mut self.progress).await {
                Err(failure) if failure.is_too_large() && !no_atomic => too_large = Some(failure),
                result => return result,
            }
        }
        let destination = match create {
            Some(create) => Some(Destination::New {
                table,
                create,
                replace,
            }),
            None => EmptyTable::find(connection, table)
                .await
                .map_err(Failure::Other)?
                .map(Destination::Empty),
        };
        match (destination.map(Staging::new), too_large) {
            (Some(staging), _) => {
                staging
                    .run(connection, prepared, &mut self.progress, &self.in_doubt)
                    .await
            }
            (None, Some(failure)) => Err(failure),
            (None, None) => direct().run(connection, prepared, &mut self.progress).await,
        }
    }

    /// Describes what a failed import left in the table.
    fn outcome(&self) -> String {
        let table = &self.import.options.table;
        match self.progress.rows {
            _ if self.in_doubt.load(Ordering::Relaxed) => {
                format!("the outcome of the last commit is unknown: count the rows of {table}")
            }
            rows @ 1.. if self.import.options.no_atomic => {
                format!(
                    "{table} already contains the first {}",
                    counted(rows, "row")
                )
            }
            _ => format!("nothing was imported into {table}"),
        }
    }
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        if !self.is_over {
            self.progress
                .bar
                .note(&format!("{}{}", self.import.prefix, self.outcome()));
        }
    }
}

fn explain(failure: Failure, file: &str, outcome: &str) -> Error {
    let remedy = "import into a new table, or commit in batches with --no-atomic";
    let remedy = failure.is_too_large().then(|| remedy.to_owned());
    let (message, advice) = match failure {
        Failure::Other(Error::Interrupted) => return Error::Interrupted,
        Failure::Other(Error::Input { message, advice })
            if message.starts_with(&format!("{file} line ")) =>
        {
            (message, advice)
        }
        Failure::Other(error) => (format!("{file}: {error}"), error.advice()),
        Failure::Refused { line, source } => (format!("{file} line {line}: {source}"), None),
        Failure::Client(source) => (format!("{file}: {source}"), remedy),
    };
    match advice {
        Some(advice) => Error::advised(message, format!("{advice}; {outcome}")),
        None => Error::advised(message, outcome),
    }
}
