//! The set workload: elements are added a few at a time, and the whole set is read. A set is retired after a fixed
//! number of elements, so reads stay short in long runs.
//!
//! Each element is added by its own statement, so several elements need a transaction. Each row has padding whose
//! length depends on the element, so that pages fill and split at different times.

use std::cell::Cell;
use std::marker::PhantomData;

use super::Workload;
use crate::check::Violation;
use crate::check::set::{Request, Response, check};
use crate::connection::{Connection, Failure};
use crate::history::History;
use crate::transaction::{Abort, Transaction, TransactionMode, failing_at_last};
use crate::value::Value;

pub(crate) const CREATE: &str = "CREATE TABLE IF NOT EXISTS set_element\
    (id INTEGER PRIMARY KEY, number INTEGER NOT NULL, element INTEGER NOT NULL, filling TEXT NOT NULL)";
pub(crate) const CREATE_INDEX: &str =
    "CREATE INDEX IF NOT EXISTS set_element_by_number ON set_element(number, element)";
pub(crate) const ADD: &str = "INSERT INTO set_element(number, element, filling) VALUES (?, ?, ?)";
pub(crate) const READ: &str = "SELECT element FROM set_element WHERE number = ? ORDER BY element";

/// The maximum number of elements that are added together.
const TOGETHER: i64 = 4;
/// The number of attempted elements after which a set is retired.
const ELEMENTS: i64 = 400;
/// The maximum length of the padding, in characters.
const FILLING: usize = 300;

/// The SQL that stores sets.
pub trait Storage {
    /// Idempotent statements that create the schema.
    const SETUP: &[&str];
    /// Adds an element. The parameters are the set, the element and its padding.
    const ADD: &str;
    /// Returns the elements of a set in ascending order.
    const READ: &str;
    /// See [`Workload::HALF_DONE`].
    const HALF_DONE: &str;
}

/// An ordinary table with an index.
#[derive(Debug, Default)]
pub struct Table;

impl Storage for Table {
    const SETUP: &[&str] = &[CREATE, CREATE_INDEX];
    const ADD: &str = ADD;
    const READ: &str = READ;
    const HALF_DONE: &str = concat!(
        "UPDATE set_element SET element = -",
        failing_at_last!("id" of "set_element"),
        " WHERE id > (SELECT max(id) FROM set_element) - 8"
    );
}

/// The set workload.
pub type Set = SetIn<Table>;

/// The set workload on a given storage.
#[derive(Debug, Default)]
pub struct SetIn<S> {
    storage: PhantomData<S>,
    /// The next element.
    next: Cell<i64>,
    history: History<Request, Response>,
}

/// Returns the padding of an element.
fn filling(element: i64) -> String {
    let length = usize::try_from(element.wrapping_mul(7919)).unwrap_or(0) % FILLING;
    let letters = "abcdefghijklmnopqrstuvwxyz".chars().cycle();
    letters.take(length).collect()
}

impl<S: Storage> Workload for SetIn<S> {
    type Request = Request;
    type Response = Response;
    const HALF_DONE: &'static str = S::HALF_DONE;

    fn history(&self) -> &History<Request, Response> {
        &self.history
    }

    async fn setup<C: Connection>(&self, connection: &mut C) -> Result<(), Failure> {
        for sql in S::SETUP {
            connection.execute(sql, &[]).await?;
        }
        Ok(())
    }

    fn plan(&self, rng: &mut fastrand::Rng) -> (Request, TransactionMode) {
        // Reads are expensive, so they are less frequent.
        let first = self.next.get();
        let set = first / ELEMENTS;
        if rng.u8(..6) == 0 {
            return (Request::Read { set }, TransactionMode::any(rng));
        }
        let next = first + rng.i64(1..=TOGETHER);
        self.next.set(next);
        let mode = match next - first {
            1 => TransactionMode::any(rng),
            _ => TransactionMode::together(rng),
        };
        let elements = (first..next).collect();
        (Request::Add { set, elements }, mode)
    }

    fn last(&self) -> Vec<Request> {
        let sets = 0..=self.next.get() / ELEMENTS;
        sets.map(|set| Request::Read { set }).collect()
    }

    async fn attempt<C: Connection>(
        &self,
        connection: &mut C,
        request: &mut Request,
        mode: TransactionMode,
    ) -> Result<Response, Abort> {
        let mut transaction = Transaction::begin(connection, mode).await?;
        let answer = match request {
            Request::Add { set, elements } => {
                for element in elements {
                    let params = [
                        Value::from(*set),
                        Value::from(*element),
                        filling(*element).into(),
                    ];
                    match transaction.execute(S::ADD, &params).await? {
                        1 => {}
                        changed => {
                            return Err(Abort::unexpected(format!(
                                "an insert changed {changed} rows"
                            )));
                        }
                    }
                }
                Response::Added
            }
            Request::Read { set } => {
                let mut elements = Vec::new();
                for row in transaction.query(S::READ, &[Value::from(*set)]).await? {
                    match row.as_slice() {
                        [Value::Integer(element)] => elements.push(*element),
                        other => {
                            return Err(Abort::unexpected(format!(
                                "a row of elements is {other:?}"
                            )));
                        }
                    }
                }
                Response::Elements(elements)
            }
        };
        transaction.end().await?;
        Ok(answer)
    }

    fn check_history(&self) -> Result<(), Violation> {
        self.history.with(check)
    }
}
