//! The long fork workload: independent clients write each key once, and read keys in groups.
//!
//! A group is read in one statement, or key by key in a transaction. Two groups are active at a time, and a group is
//! retired after a fixed number of operations.

use std::cell::RefCell;

use super::Workload;
use crate::check::Violation;
use crate::check::long_fork::{Request, Response, check};
use crate::connection::{Connection, Failure};
use crate::history::History;
use crate::transaction::{Abort, Begin, Transaction, TransactionMode, failing_at_last};
use crate::value::Value;

pub(crate) const CREATE: &str =
    "CREATE TABLE IF NOT EXISTS long_fork(key INTEGER PRIMARY KEY, value INTEGER NOT NULL)";
pub(crate) const WRITE: &str = "INSERT INTO long_fork(key, value) VALUES (?, 1)";
pub(crate) const READ: &str = "SELECT value FROM long_fork WHERE key = ?";
pub(crate) const READ_GROUP: &str =
    "SELECT key, value FROM long_fork WHERE key >= ? AND key < ? ORDER BY key";

/// The number of keys in a group.
const KEYS: i64 = 6;
/// The number of attempted operations after which a group is retired.
const OPERATIONS: i64 = 36;
/// The number of active groups.
const GROUPS: usize = 2;

/// An active group of keys.
#[derive(Debug, Clone, Copy)]
struct Group {
    number: i64,
    /// The number of keys whose write was attempted.
    written: i64,
    /// The number of attempted operations.
    operations: i64,
}

/// The long fork workload.
#[derive(Debug)]
pub struct LongFork {
    groups: RefCell<Vec<Group>>,
    history: History<Request, Response>,
}

impl Group {
    fn new(number: i64) -> Self {
        Self {
            number,
            written: 0,
            operations: 0,
        }
    }
}

impl Default for LongFork {
    fn default() -> Self {
        let numbers = 0_i64..;
        Self {
            groups: RefCell::new(numbers.take(GROUPS).map(Group::new).collect()),
            history: History::default(),
        }
    }
}

impl LongFork {
    async fn read<C: Connection>(
        transaction: &mut Transaction<'_, C>,
        group: i64,
    ) -> Result<Vec<i64>, Abort> {
        let (first, end) = (group * KEYS, (group + 1) * KEYS);
        let mut keys = Vec::new();
        if transaction.mode().begin == Begin::Autocommit {
            for row in transaction
                .query(READ_GROUP, &[first, end].map(Value::from))
                .await?
            {
                match row.as_slice() {
                    [Value::Integer(key), Value::Integer(1)] => keys.push(*key),
                    other => return Err(Abort::unexpected(format!("a row of keys is {other:?}"))),
                }
            }
            return Ok(keys);
        }
        for key in first..end {
            let rows = transaction.query(READ, &[key.into()]).await?;
            match rows.first().map(Vec::as_slice) {
                None => {}
                Some([Value::Integer(1)]) if rows.len() == 1 => keys.push(key),
                Some(_) => return Err(Abort::unexpected(format!("key {key} is {rows:?}"))),
            }
        }
        Ok(keys)
    }
}

impl Workload for LongFork {
    type Request = Request;
    type Response = Response;
    const HALF_DONE: &'static str = concat!(
        "DELETE FROM long_fork WHERE key > (SELECT max(key) FROM long_fork) - 8 AND ",
        failing_at_last!("key" of "long_fork")
    );

    fn history(&self) -> &History<Request, Response> {
        &self.history
    }

    async fn setup<C: Connection>(&self, connection: &mut C) -> Result<(), Failure> {
        connection.execute(CREATE, &[]).await?;
        Ok(())
    }

    fn plan(&self, rng: &mut fastrand::Rng) -> (Request, TransactionMode) {
        let mode = TransactionMode::any(rng);
        let mut groups = self.groups.borrow_mut();
        let unused = groups
            .iter()
            .map(|group| group.number + 1)
            .max()
            .unwrap_or(0);
        let Some(group) = rng.choice(groups.iter_mut()) else {
            return (Request::Read { group: unused }, mode);
        };
        let number = group.number;
        group.operations += 1;
        // Writes are frequent enough that, on average, operations remain for reading the complete group.
        let writes = group.written < KEYS && rng.i64(0..OPERATIONS) < KEYS * 2;
        let request = match writes {
            true => {
                let key = number * KEYS + group.written;
                group.written += 1;
                Request::Write { group: number, key }
            }
            false => Request::Read { group: number },
        };
        if group.operations >= OPERATIONS {
            *group = Group::new(unused);
        }
        (request, mode)
    }

    fn last(&self) -> Vec<Request> {
        let groups = self.groups.borrow();
        let last = groups.iter().map(|group| group.number).max().unwrap_or(0);
        (0..=last).map(|group| Request::Read { group }).collect()
    }

    async fn attempt<C: Connection>(
        &self,
        connection: &mut C,
        request: &mut Request,
        mode: TransactionMode,
    ) -> Result<Response, Abort> {
        let mut transaction = Transaction::begin(connection, mode).await?;
        let answer = match *request {
            Request::Write { key, .. } => match transaction.execute(WRITE, &[key.into()]).await? {
                1 => Response::Written,
                changed => {
                    return Err(Abort::unexpected(format!(
                        "an insert changed {changed} rows"
                    )));
                }
            },
            Request::Read { group } => Response::Keys(Self::read(&mut transaction, group).await?),
        };
        transaction.end().await?;
        Ok(answer)
    }

    fn check_history(&self) -> Result<(), Violation> {
        self.history.with(check)
    }
}
