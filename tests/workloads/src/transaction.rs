//! Transactions, and what is known about their effect when they fail.
//!
//! | failed statement | kind of failure | effect | connection |
//! |---|---|---|---|
//! | outside a transaction | Statement | none | usable |
//! | outside a transaction | Refused | none | dropped |
//! | outside a transaction | Unknown | unknown | dropped |
//! | BEGIN, or in a transaction | Statement | none, because ROLLBACK follows | usable if that succeeds |
//! | BEGIN, or in a transaction | Refused, Unknown | none, because COMMIT was never sent | dropped |
//! | COMMIT | Statement | none, because ROLLBACK follows | usable if that succeeds |
//! | COMMIT | Refused | none | dropped |
//! | COMMIT | Unknown | unknown | dropped |
//!
//! Occasionally an extra statement is sent that is designed to fail, possibly after changing some rows. It must leave
//! no changes, and the transaction continues as if it had not been sent.

use crate::connection::{Connection, Failure, FailureKind};
use crate::history::Outcome;
use crate::value::Value;

/// How statements are grouped into a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Begin {
    /// Each statement is its own transaction.
    Autocommit,
    /// `BEGIN`: the transaction starts at its first read, and may be aborted at its first write.
    Deferred,
    /// `BEGIN IMMEDIATE`: no other transaction writes until this one ends.
    Immediate,
}

/// A query that fails without changing anything.
pub(crate) const FAILING_QUERY: &str = "SELECT abs(-9223372036854775808)";

/// An expression that is 1 in all rows of a table except the last, in which it fails.
macro_rules! failing_at_last {
    ($key:literal of $table:literal) => {
        concat!(
            "abs(CASE ",
            $key,
            " WHEN (SELECT max(",
            $key,
            ") FROM ",
            $table,
            ") THEN -9223372036854775808 ELSE 1 END)"
        )
    };
}
pub(crate) use failing_at_last;

/// How an operation is executed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TransactionMode {
    /// How its statements are grouped.
    pub begin: Begin,
    /// Whether the transaction ends with ROLLBACK.
    pub rollback: bool,
    /// An extra statement that is designed to fail.
    pub failing_statement: Option<&'static str>,
}

impl TransactionMode {
    /// Chooses a mode for an operation that can run as a single statement.
    pub fn any(rng: &mut fastrand::Rng) -> Self {
        if rng.bool() {
            return Self {
                begin: Begin::Autocommit,
                rollback: false,
                failing_statement: None,
            };
        }
        Self::together(rng)
    }

    /// Chooses a mode for an operation that needs several statements.
    pub fn together(rng: &mut fastrand::Rng) -> Self {
        let begin = match rng.bool() {
            true => Begin::Deferred,
            false => Begin::Immediate,
        };
        let rollback = rng.u8(..12) == 0;
        Self {
            begin,
            rollback,
            failing_statement: None,
        }
    }

    /// Occasionally adds a failing statement: a query, or `half_done`, which fails after changing rows. Does not
    /// advance `rng`.
    pub(crate) fn with_failing_statement(
        self,
        half_done: &'static str,
        rng: &fastrand::Rng,
    ) -> Self {
        let chance = rng.clone().u64(..).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 61;
        let failing_statement = match (chance, self.begin) {
            // A deferred transaction that has only read might not be allowed to write.
            (0, Begin::Autocommit | Begin::Immediate) => Some(half_done),
            (0 | 1, _) => Some(FAILING_QUERY),
            _ => None,
        };
        Self {
            failing_statement,
            ..self
        }
    }

    /// Returns the mode of the final reads: one transaction that commits.
    pub fn last() -> Self {
        Self {
            begin: Begin::Deferred,
            rollback: false,
            failing_statement: None,
        }
    }
}

/// The reason why an operation did not complete.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Abort {
    /// Whether the operation definitely had no effect.
    pub undone: bool,
    /// Whether the connection is still usable.
    pub usable: bool,
    /// A description of the failure.
    pub why: String,
    /// Whether the cause is a malformed response.
    pub malformed: bool,
}

impl Abort {
    fn new(undone: bool, usable: bool, why: impl ToString) -> Self {
        let why = why.to_string();
        Self {
            undone,
            usable,
            why,
            malformed: false,
        }
    }

    /// Reports a response that does not have the shape that its statement requires. The operation's outcome is unknown.
    pub fn unexpected(why: impl ToString) -> Self {
        Self {
            malformed: true,
            ..Self::new(false, false, why)
        }
    }

    /// Returns the outcome of the aborted operation.
    pub fn outcome<A>(self) -> Outcome<A> {
        match self.undone {
            true => Outcome::Failed(self.why),
            false => Outcome::Unknown(self.why),
        }
    }
}

impl From<Abort> for Failure {
    fn from(stop: Abort) -> Self {
        let kind = match (stop.undone, stop.usable) {
            (true, true) => FailureKind::Statement,
            (true, false) => FailureKind::Refused,
            (false, _) => FailureKind::Unknown,
        };
        Self::new(kind, stop.why)
    }
}

/// A sequence of statements on a connection, in one transaction or in autocommit mode.
#[derive(Debug)]
pub struct Transaction<'c, C> {
    connection: &'c mut C,
    mode: TransactionMode,
}

impl<'c, C: Connection> Transaction<'c, C> {
    /// Begins the transaction.
    ///
    /// # Errors
    /// Returns an error if BEGIN fails.
    pub async fn begin(connection: &'c mut C, mode: TransactionMode) -> Result<Self, Abort> {
        let sql = match mode.begin {
            Begin::Autocommit => return Ok(Self { connection, mode }),
            Begin::Deferred => "BEGIN",
            Begin::Immediate => "BEGIN IMMEDIATE",
        };
        match connection.execute(sql, &[]).await {
            Ok(_) => Ok(Self { connection, mode }),
            Err(failure) => {
                let usable = failure.kind == FailureKind::Statement;
                Err(Abort::new(true, usable, format!("{sql}: {failure}")))
            }
        }
    }

    /// Returns the mode.
    pub fn mode(&self) -> TransactionMode {
        self.mode
    }

    /// Runs a statement that returns no rows, and returns the number of changed rows.
    ///
    /// # Errors
    /// Returns an error if the statement fails, which ends the transaction.
    pub async fn execute(&mut self, sql: &str, params: &[Value]) -> Result<u64, Abort> {
        self.failing_statement(true).await?;
        match self.connection.execute(sql, params).await {
            Ok(changed) => {
                self.failing_statement(false).await?;
                Ok(changed)
            }
            Err(failure) => Err(self.stopped(failure).await),
        }
    }

    /// Runs a statement that returns rows.
    ///
    /// # Errors
    /// Returns an error if the statement fails, which ends the transaction.
    pub async fn query(&mut self, sql: &str, params: &[Value]) -> Result<Vec<Vec<Value>>, Abort> {
        self.failing_statement(true).await?;
        match self.connection.query(sql, params).await {
            Ok(rows) => {
                self.failing_statement(false).await?;
                Ok(rows)
            }
            Err(failure) => Err(self.stopped(failure).await),
        }
    }

    /// Sends the failing statement once: before an autocommit statement (`alone`), or after a statement in a
    /// transaction.
    async fn failing_statement(&mut self, alone: bool) -> Result<(), Abort> {
        if alone != (self.mode.begin == Begin::Autocommit) {
            return Ok(());
        }
        let Some(sql) = self.mode.failing_statement.take() else {
            return Ok(());
        };
        let answer = match sql == FAILING_QUERY {
            true => {
                let rows = self.connection.query(sql, &[]).await;
                rows.map(|rows| rows.len() as u64)
            }
            false => self.connection.execute(sql, &[]).await,
        };
        match answer {
            // There are no rows yet on which the statement could fail.
            Ok(0) => Ok(()),
            Ok(rows) => Err(Abort::unexpected(format!(
                "{sql} has not failed, in {rows} rows"
            ))),
            Err(failure) if failure.kind == FailureKind::Statement => Ok(()),
            Err(failure) => Err(Abort::new(true, false, format!("{sql}: {failure}"))),
        }
    }

    /// Commits or rolls back, depending on the mode.
    ///
    /// # Errors
    /// Returns an error if the transaction was not committed or its outcome is unknown.
    pub async fn end(self) -> Result<(), Abort> {
        if self.mode.rollback {
            return Err(self.rollback("rolled back").await);
        }
        if self.mode.begin == Begin::Autocommit {
            return Ok(());
        }
        match self.connection.execute("COMMIT", &[]).await {
            Ok(_) => Ok(()),
            Err(failure) => {
                let why = format!("COMMIT: {failure}");
                Err(match failure.kind {
                    FailureKind::Statement => self.rollback(why).await,
                    FailureKind::Refused => Abort::new(true, false, why),
                    FailureKind::Unknown => Abort::new(false, false, why),
                })
            }
        }
    }

    /// Rolls back and returns the reason. In autocommit mode, no write may have happened.
    pub async fn rollback(self, why: impl ToString) -> Abort {
        undo(self.connection, self.mode.begin, why).await
    }

    async fn stopped(&mut self, failure: Failure) -> Abort {
        let alone = self.mode.begin == Begin::Autocommit;
        match failure.kind {
            FailureKind::Statement => undo(self.connection, self.mode.begin, failure).await,
            FailureKind::Refused => Abort::new(true, false, failure),
            FailureKind::Unknown => Abort::new(!alone, false, failure),
        }
    }
}

async fn undo<C: Connection>(connection: &mut C, begin: Begin, why: impl ToString) -> Abort {
    let usable = match begin {
        Begin::Autocommit => true,
        // If ROLLBACK fails, dropping the connection rolls the transaction back.
        Begin::Deferred | Begin::Immediate => connection.execute("ROLLBACK", &[]).await.is_ok(),
    };
    Abort::new(true, usable, why)
}

#[cfg(test)]
mod tests;
