//! The monotonic workload: increments and reads of counters.
//!
//! An increment is either one statement, which does not return the new value, or a read and a write in a transaction.

use super::Workload;
use crate::check::Violation;
use crate::check::monotonic::{Request, Response, check};
use crate::connection::{Connection, Failure};
use crate::history::History;
use crate::transaction::{Abort, Begin, Transaction, TransactionMode, failing_at_last};
use crate::value::Value;

pub(crate) const CREATE: &str =
    "CREATE TABLE IF NOT EXISTS monotonic(key INTEGER PRIMARY KEY, value INTEGER NOT NULL)";
pub(crate) const OPEN: &str = "INSERT OR IGNORE INTO monotonic(key, value) VALUES (?, 0)";
pub(crate) const READ: &str = "SELECT value FROM monotonic WHERE key = ?";
pub(crate) const WRITE: &str = "UPDATE monotonic SET value = ? WHERE key = ?";
pub(crate) const INCREMENT: &str = "UPDATE monotonic SET value = value + 1 WHERE key = ?";

/// The number of counters.
const COUNTERS: i64 = 3;

/// Counters that only increase.
#[derive(Debug, Default)]
pub struct Monotonic {
    history: History<Request, Response>,
}

impl Monotonic {
    async fn read<C: Connection>(
        transaction: &mut Transaction<'_, C>,
        key: i64,
    ) -> Result<i64, Abort> {
        let rows = transaction.query(READ, &[key.into()]).await?;
        match rows.first().map(Vec::as_slice) {
            Some([Value::Integer(value)]) if rows.len() == 1 => Ok(*value),
            _ => Err(Abort::unexpected(format!("counter {key} is {rows:?}"))),
        }
    }

    async fn increment<C: Connection>(
        transaction: &mut Transaction<'_, C>,
        key: i64,
    ) -> Result<Response, Abort> {
        let (changed, answer) = if transaction.mode().begin == Begin::Autocommit {
            let changed = transaction.execute(INCREMENT, &[key.into()]).await?;
            (changed, Response::Incremented)
        } else {
            let value = Self::read(transaction, key).await? + 1;
            let params = [value, key].map(Value::from);
            (
                transaction.execute(WRITE, &params).await?,
                Response::Value(value),
            )
        };
        match changed {
            1 => Ok(answer),
            _ => Err(Abort::unexpected(format!(
                "an increment changed {changed} rows"
            ))),
        }
    }
}

impl Workload for Monotonic {
    type Request = Request;
    type Response = Response;
    const HALF_DONE: &'static str = concat!(
        "UPDATE monotonic SET value = value - ",
        failing_at_last!("key" of "monotonic")
    );

    fn history(&self) -> &History<Request, Response> {
        &self.history
    }

    async fn setup<C: Connection>(&self, connection: &mut C) -> Result<(), Failure> {
        connection.execute(CREATE, &[]).await?;
        for key in 0..COUNTERS {
            connection.execute(OPEN, &[key.into()]).await?;
        }
        Ok(())
    }

    fn plan(&self, rng: &mut fastrand::Rng) -> (Request, TransactionMode) {
        let key = rng.i64(0..COUNTERS);
        let request = match rng.bool() {
            true => Request::Increment { key },
            false => Request::Read { key },
        };
        (request, TransactionMode::any(rng))
    }

    fn last(&self) -> Vec<Request> {
        (0..COUNTERS).map(|key| Request::Read { key }).collect()
    }

    async fn attempt<C: Connection>(
        &self,
        connection: &mut C,
        request: &mut Request,
        mode: TransactionMode,
    ) -> Result<Response, Abort> {
        let mut transaction = Transaction::begin(connection, mode).await?;
        let answer = match *request {
            Request::Increment { key } => Self::increment(&mut transaction, key).await?,
            Request::Read { key } => Response::Value(Self::read(&mut transaction, key).await?),
        };
        transaction.end().await?;
        Ok(answer)
    }

    fn check_history(&self) -> Result<(), Violation> {
        self.history.with(check)
    }
}
