//! Writers, which write continuously and record the outcome of each row.
//!
//! Each row holds a unique number, and the table has no key, so a row that is written twice appears twice. The first
//! writers also increment one register each after every row. Every sixteenth writer inserts two rows at a time in
//! explicit transactions. Half of the others use a prepared statement, and half send SQL text.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use ferrolite_client::{Builder, Client, Error, Statement, params};
use tokio::task::JoinHandle;
use tokio::time::sleep;

use crate::ledger::{Ledger, REGISTERS};
use ferrolite_harness::Result;

/// The size of each writer's range of row numbers.
const ROWS_PER_WRITER: usize = 10_000_000;
/// One in this many writers uses explicit transactions.
const ONE_IN: usize = 16;
/// The delay after a rejected write.
const REFUSAL_BACKOFF: Duration = Duration::from_millis(20);
/// The maximum number of distinct rejection reasons that are counted.
const MAX_REASONS: usize = 20;

const INSERT: &str = "INSERT INTO rows VALUES (?, randomblob(40))";
/// A write that timed out may still be applied later, and must not undo newer writes.
const UPDATE: &str = "UPDATE registers SET number = ?1 WHERE id = ?2 AND number < ?1";

/// The outcome of writing a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// The row exists with this rowid.
    Acknowledged(i64),
    /// The row may or may not exist.
    Unknown,
    /// The row does not exist.
    Refused,
}

/// The outcomes of a writer's rows, ordered by row number.
#[derive(Debug, Default)]
pub(crate) struct WriterLog {
    pub(crate) outcomes: Vec<Outcome>,
    /// Whether rows were written in pairs, each starting at an even index.
    pub(crate) pairs: bool,
    /// The number of rejections, by reason.
    pub(crate) refusals: BTreeMap<String, u64>,
}

/// Returns the number of a writer's row.
pub(crate) fn number(writer: usize, index: usize) -> i64 {
    i64::try_from(writer * ROWS_PER_WRITER + index).unwrap_or(i64::MAX)
}

/// Splits a row number into the writer and the index among its rows.
pub(crate) fn writer_and_index(number: i64) -> Option<(usize, usize)> {
    let number = usize::try_from(number).ok()?;
    Some((number / ROWS_PER_WRITER, number % ROWS_PER_WRITER))
}

/// Creates the tables.
///
/// # Errors
/// Returns the error of the first statement that fails.
pub(crate) async fn make_tables(client: &Client) -> Result<()> {
    client
        .execute("CREATE TABLE rows(number INTEGER, noise BLOB)", ())
        .await?;
    client
        .execute(
            "CREATE TABLE registers(id INTEGER PRIMARY KEY, number INTEGER)",
            (),
        )
        .await?;
    for register in 0..REGISTERS {
        let id = i64::try_from(register)?;
        client
            .execute("INSERT INTO registers VALUES (?, 0)", (id,))
            .await?;
    }
    Ok(())
}

/// Starts a writer that runs until the load ends.
///
/// # Errors
/// Returns an error if the writer cannot connect.
pub(crate) async fn start(
    builder: &Builder,
    ledger: &Arc<Ledger>,
    writer: usize,
) -> Result<JoinHandle<WriterLog>> {
    let client = builder.clone().max_connections(2).connect().await?;
    let insert = match writer % 2 {
        0 => Some(client.prepare(INSERT).await?),
        _ => None,
    };
    let writer = Writer {
        client,
        insert,
        ledger: Arc::clone(ledger),
        number: writer,
        log: WriterLog {
            pairs: writer % ONE_IN == ONE_IN - 1,
            ..WriterLog::default()
        },
    };
    Ok(tokio::spawn(writer.run()))
}

struct Writer {
    client: Client,
    insert: Option<Statement>,
    ledger: Arc<Ledger>,
    number: usize,
    log: WriterLog,
}

impl Writer {
    async fn run(mut self) -> WriterLog {
        let rows = if self.log.pairs { 2 } else { 1 };
        while self.ledger.is_running() && self.log.outcomes.len() + rows <= ROWS_PER_WRITER {
            self.ledger.rows.send(if self.log.pairs { 2 } else { 1 });
            let first = number(self.number, self.log.outcomes.len());
            let written = match self.log.pairs {
                true => self.insert_two(first).await,
                false => self.insert(first).await,
            };
            self.note(first, rows, written).await;
            if let Some(register) = self.ledger.registers.get(self.number) {
                let number = register.send(1);
                let id = i64::try_from(self.number).unwrap_or(i64::MAX);
                let updated = self.client.execute(UPDATE, params![number, id]).await;
                if updated.is_ok() {
                    register.learn(number);
                    self.ledger.updates.fetch_add(1, Ordering::Relaxed);
                }
            }
        }
        self.log
    }

    /// Writes a row, and returns its rowid.
    async fn insert(&self, number: i64) -> Result<Vec<i64>, Error> {
        let done = match &self.insert {
            Some(insert) => insert.execute((number,)).await?,
            None => self.client.execute(INSERT, (number,)).await?,
        };
        if done.rows_affected != 1 {
            let rows = done.rows_affected;
            self.ledger
                .report(format!("the insert of row {number} changed {rows} rows"));
        }
        Ok(vec![done.last_insert_id])
    }

    /// Writes two rows in a transaction, and returns their rowids.
    async fn insert_two(&self, first: i64) -> Result<Vec<i64>, Error> {
        let mut transaction = self.client.transaction().await?;
        let mut rowids = Vec::new();
        for number in [first, first + 1] {
            let done = transaction.execute(INSERT, (number,)).await?;
            rowids.push(done.last_insert_id);
        }
        transaction.commit().await?;
        Ok(rowids)
    }

    /// Records the outcome of a write.
    async fn note(&mut self, first: i64, rows: usize, written: Result<Vec<i64>, Error>) {
        let outcomes = &mut self.log.outcomes;
        match written {
            Ok(rowids) => {
                let known: Vec<(i64, i64)> = rowids.iter().copied().zip(first..).collect();
                outcomes.extend(rowids.into_iter().map(Outcome::Acknowledged));
                self.ledger.acknowledged(self.number, &known);
            }
            Err(error) if error.is_outcome_unknown() => {
                outcomes.extend((0..rows).map(|_| Outcome::Unknown));
            }
            Err(error) => {
                outcomes.extend((0..rows).map(|_| Outcome::Refused));
                let refusals = &mut self.log.refusals;
                let reason = error.to_string();
                if refusals.len() < MAX_REASONS || refusals.contains_key(&reason) {
                    *refusals.entry(reason).or_default() += 1;
                }
                sleep(REFUSAL_BACKOFF).await;
            }
        }
    }
}
