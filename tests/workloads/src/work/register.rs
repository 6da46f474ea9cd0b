//! The register workload: read, write and compare-and-set of single values.
//!
//! There are few distinct values, so that compare-and-set often succeeds. A register is retired after a fixed number of
//! operations, because operations with unknown outcomes stay pending until the end, and each one slows the
//! linearizability search down.

use std::cell::RefCell;

use super::Workload;
use crate::check::Violation;
use crate::check::linearizable::{MAX_STEPS, Request, Response, check};
use crate::connection::{Connection, Failure};
use crate::history::History;
use crate::transaction::{Abort, Begin, Transaction, TransactionMode, failing_at_last};
use crate::value::Value;

pub(crate) const CREATE: &str =
    "CREATE TABLE IF NOT EXISTS register(key INTEGER PRIMARY KEY, value INTEGER NOT NULL)";
pub(crate) const READ: &str = "SELECT value FROM register WHERE key = ?";
pub(crate) const WRITE: &str = "INSERT INTO register(key, value) VALUES (?, ?) \
    ON CONFLICT(key) DO UPDATE SET value = excluded.value";
pub(crate) const SWAP: &str = "UPDATE register SET value = ? WHERE key = ? AND value = ?";

/// The number of active registers.
const REGISTERS: usize = 5;
/// The number of attempted operations after which a register is retired.
const OPERATIONS: u32 = 160;
/// The exclusive upper bound of the values.
const VALUES: i64 = 5;

/// The register workload.
#[derive(Debug)]
pub struct Register {
    /// The key of each active register, and its number of attempted operations.
    registers: RefCell<Vec<(i64, u32)>>,
    history: History<Request, Response>,
}

impl Default for Register {
    fn default() -> Self {
        let keys = 0_i64..;
        Self {
            registers: RefCell::new(keys.take(REGISTERS).map(|key| (key, 0)).collect()),
            history: History::default(),
        }
    }
}

impl Register {
    /// Chooses an active register.
    fn pick(&self, rng: &mut fastrand::Rng) -> i64 {
        let mut registers = self.registers.borrow_mut();
        let unused = registers.iter().map(|(key, _)| key + 1).max().unwrap_or(0);
        let Some(register) = rng.choice(registers.iter_mut()) else {
            return unused;
        };
        let key = register.0;
        register.1 += 1;
        if register.1 >= OPERATIONS {
            *register = (unused, 0);
        }
        key
    }

    async fn read<C: Connection>(
        transaction: &mut Transaction<'_, C>,
        key: i64,
    ) -> Result<Option<i64>, Abort> {
        let rows = transaction.query(READ, &[key.into()]).await?;
        match rows.first().map(Vec::as_slice) {
            None => Ok(None),
            Some([Value::Integer(value)]) if rows.len() == 1 => Ok(Some(*value)),
            Some(_) => Err(Abort::unexpected(format!("register {key} is {rows:?}"))),
        }
    }

    async fn swap<C: Connection>(
        mut transaction: Transaction<'_, C>,
        (key, old, new): (i64, i64, i64),
    ) -> Result<Response, Abort> {
        let together = transaction.mode().begin != Begin::Autocommit;
        if together && Self::read(&mut transaction, key).await? != Some(old) {
            // The swap has not matched. If the connection is lost, report that instead.
            let stop = transaction.rollback("another value").await;
            return match stop.usable {
                true => Ok(Response::Swapped(false)),
                false => Err(stop),
            };
        }
        let params = [new, key, old].map(Value::from);
        let changed = transaction.execute(SWAP, &params).await?;
        let swapped = match changed {
            0 => false,
            1 => true,
            _ => return Err(Abort::unexpected(format!("a swap changed {changed} rows"))),
        };
        if together && !swapped {
            return Err(Abort::unexpected(
                "the value that the transaction read is another at its next statement",
            ));
        }
        transaction.end().await?;
        Ok(Response::Swapped(swapped))
    }
}

impl Workload for Register {
    type Request = Request;
    type Response = Response;
    const HALF_DONE: &'static str = concat!(
        "UPDATE register SET value = -",
        failing_at_last!("key" of "register")
    );

    fn history(&self) -> &History<Request, Response> {
        &self.history
    }

    async fn setup<C: Connection>(&self, connection: &mut C) -> Result<(), Failure> {
        connection.execute(CREATE, &[]).await?;
        Ok(())
    }

    fn plan(&self, rng: &mut fastrand::Rng) -> (Request, TransactionMode) {
        let key = self.pick(rng);
        let value = rng.i64(0..VALUES);
        let request = match rng.u8(..3) {
            0 => Request::Read { key },
            1 => Request::Write { key, value },
            _ => Request::Swap {
                key,
                old: rng.i64(0..VALUES),
                new: value,
            },
        };
        (request, TransactionMode::any(rng))
    }

    fn last(&self) -> Vec<Request> {
        let registers = self.registers.borrow();
        let last = registers.iter().map(|(key, _)| *key).max().unwrap_or(0);
        (0..=last).map(|key| Request::Read { key }).collect()
    }

    async fn attempt<C: Connection>(
        &self,
        connection: &mut C,
        request: &mut Request,
        mode: TransactionMode,
    ) -> Result<Response, Abort> {
        let mut transaction = Transaction::begin(connection, mode).await?;
        let answer = match *request {
            Request::Read { key } => Response::Value(Self::read(&mut transaction, key).await?),
            Request::Write { key, value } => {
                let params = [key, value].map(Value::from);
                match transaction.execute(WRITE, &params).await? {
                    1 => Response::Written,
                    changed => {
                        return Err(Abort::unexpected(format!("a write changed {changed} rows")));
                    }
                }
            }
            Request::Swap { key, old, new } => {
                return Self::swap(transaction, (key, old, new)).await;
            }
        };
        transaction.end().await?;
        Ok(answer)
    }

    fn check_history(&self) -> Result<(), Violation> {
        self.history.with(|operations| check(operations, MAX_STEPS))
    }
}
