//! The list-append workload: transactions that append to lists and read whole lists.
//!
//! Every element is unique, so a list reveals the order of the transactions that wrote it, and a read reveals exactly
//! which prefix of that order it saw. The checker (`check::serializable`) relies on this.
//!
//! Depending on its key, a list is stored as text in one row, which each append extends, or as rows whose positions follow
//! the order of the transactions. A list is retired after a fixed number of appends, so reads stay short in long runs.

use std::cell::RefCell;

use super::Workload;
use crate::check::Violation;
use crate::check::serializable::{Committed, MicroOp, Transaction as Request, check};
use crate::connection::{Connection, Failure};
use crate::history::History;
use crate::transaction::{Abort, Transaction, TransactionMode, failing_at_last};
use crate::value::Value;

pub(crate) const CREATE_TEXT: &str =
    "CREATE TABLE IF NOT EXISTS append_text(key INTEGER PRIMARY KEY, list TEXT NOT NULL)";
pub(crate) const CREATE_ROWS: &str = "CREATE TABLE IF NOT EXISTS append_row(id INTEGER PRIMARY KEY, key INTEGER NOT NULL, element INTEGER NOT NULL, position INTEGER NOT NULL)";
pub(crate) const CREATE_INDEX: &str =
    "CREATE INDEX IF NOT EXISTS append_row_by_key ON append_row(key, position)";
pub(crate) const APPEND_TEXT: &str = "INSERT INTO append_text(key, list) VALUES (?, ?) \
    ON CONFLICT(key) DO UPDATE SET list = list || ' ' || excluded.list";
/// The rowids of concurrent transactions are not in the order of their commits.
pub(crate) const APPEND_ROW: &str = "INSERT INTO append_row(key, element, position) \
    VALUES (?1, ?2, coalesce((SELECT max(position) FROM append_row WHERE key = ?1), 0) + 1)";
pub(crate) const READ_TEXT: &str = "SELECT list FROM append_text WHERE key = ?";
pub(crate) const READ_ROWS: &str = "SELECT element FROM append_row WHERE key = ? ORDER BY position";

/// The number of active lists.
const LISTS: usize = 6;
/// The number of attempted appends after which a list is retired.
const APPENDS: i64 = 48;
/// The maximum number of appends and reads in a transaction.
const MICROS: usize = 4;
/// The number of lists per transaction in the final reads.
const LAST: usize = 64;

/// The list-append workload.
#[derive(Debug)]
pub struct Append {
    /// The key of each active list, and its number of attempted appends.
    lists: RefCell<Vec<(i64, i64)>>,
    history: History<Request, Committed>,
}

impl Default for Append {
    fn default() -> Self {
        let keys = 0_i64..;
        Self {
            lists: RefCell::new(keys.take(LISTS).map(|key| (key, 0)).collect()),
            history: History::default(),
        }
    }
}

impl Append {
    /// Chooses an operation on an active list. The elements of a list count up from 1.
    fn step(&self, rng: &mut fastrand::Rng) -> Option<MicroOp> {
        let mut lists = self.lists.borrow_mut();
        let unused = lists.iter().map(|(key, _)| key + 1).max()?;
        let list = rng.choice(lists.iter_mut())?;
        let key = list.0;
        if rng.bool() {
            return Some(MicroOp::Read { key, list: None });
        }
        list.1 += 1;
        let element = list.1;
        if element >= APPENDS {
            *list = (unused, 0);
        }
        Some(MicroOp::Append { key, element })
    }

    async fn append<C: Connection>(
        transaction: &mut Transaction<'_, C>,
        key: i64,
        element: i64,
    ) -> Result<(), Abort> {
        let changed = if is_text(key) {
            let params = [key.into(), element.to_string().into()];
            transaction.execute(APPEND_TEXT, &params).await?
        } else {
            let params = [key, element].map(Value::from);
            transaction.execute(APPEND_ROW, &params).await?
        };
        match changed {
            1 => Ok(()),
            other => Err(Abort::unexpected(format!("an append changed {other} rows"))),
        }
    }

    async fn read<C: Connection>(
        transaction: &mut Transaction<'_, C>,
        key: i64,
    ) -> Result<Vec<i64>, Abort> {
        let sql = if is_text(key) { READ_TEXT } else { READ_ROWS };
        let rows = transaction.query(sql, &[key.into()]).await?;
        let odd = || Abort::unexpected(format!("list {key} is {rows:?}"));
        let mut list = Vec::new();
        for row in &rows {
            match row.as_slice() {
                [Value::Integer(element)] if !is_text(key) => list.push(*element),
                [Value::Text(text)] if is_text(key) && rows.len() == 1 => {
                    for element in text.split(' ') {
                        list.push(element.parse().map_err(|_| odd())?);
                    }
                }
                _ => return Err(odd()),
            }
        }
        Ok(list)
    }
}

/// Returns whether a list is stored as text.
fn is_text(key: i64) -> bool {
    key % 2 == 0
}

impl Workload for Append {
    type Request = Request;
    type Response = Committed;
    const HALF_DONE: &'static str = concat!(
        "UPDATE append_text SET list = list || ",
        failing_at_last!("key" of "append_text")
    );

    fn history(&self) -> &History<Request, Committed> {
        &self.history
    }

    async fn setup<C: Connection>(&self, connection: &mut C) -> Result<(), Failure> {
        for sql in [CREATE_TEXT, CREATE_ROWS, CREATE_INDEX] {
            connection.execute(sql, &[]).await?;
        }
        Ok(())
    }

    fn plan(&self, rng: &mut fastrand::Rng) -> (Request, TransactionMode) {
        let steps = 0..rng.usize(1..=MICROS);
        let ops: Vec<MicroOp> = steps.filter_map(|_| self.step(rng)).collect();
        let mode = match ops.len() {
            1 => TransactionMode::any(rng),
            _ => TransactionMode::together(rng),
        };
        (Request { ops }, mode)
    }

    fn last(&self) -> Vec<Request> {
        let lists = self.lists.borrow();
        let last = lists.iter().map(|(key, _)| *key).max().unwrap_or(0);
        let keys: Vec<i64> = (0..=last).collect();
        let reads = keys.chunks(LAST).map(|keys| Request {
            ops: keys
                .iter()
                .map(|key| MicroOp::Read {
                    key: *key,
                    list: None,
                })
                .collect(),
        });
        reads.collect()
    }

    async fn attempt<C: Connection>(
        &self,
        connection: &mut C,
        request: &mut Request,
        mode: TransactionMode,
    ) -> Result<Committed, Abort> {
        let mut transaction = Transaction::begin(connection, mode).await?;
        for op in &mut request.ops {
            match op {
                MicroOp::Append { key, element } => {
                    Self::append(&mut transaction, *key, *element).await?;
                }
                MicroOp::Read { key, list } => {
                    *list = Some(Self::read(&mut transaction, *key).await?);
                }
            }
        }
        transaction.end().await?;
        Ok(Committed)
    }

    fn check_history(&self) -> Result<(), Violation> {
        self.history.with(check)
    }
}
