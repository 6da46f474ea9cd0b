//! A transaction, and what is known when it ends early.
//!
//! | what fails | how | effect | connection |
//! |---|---|---|---|
//! | a statement outside of a transaction | Statement, Refused | none | goes on; dropped |
//! | a statement outside of a transaction | Unknown | unknown | dropped |
//! | BEGIN or a statement in a transaction | Statement | none, for ROLLBACK follows | goes on, if that succeeds |
//! | BEGIN or a statement in a transaction | Refused, Unknown | none: COMMIT was never sent | dropped |
//! | COMMIT | Statement | none, for ROLLBACK follows | goes on, if that succeeds |
//! | COMMIT | Refused | none | dropped |
//! | COMMIT | Unknown | unknown | dropped |
//!
//! Now and then something is sent in between that is bound to fail, when it has changed some rows or none. It must leave nothing
//! behind, and the transaction goes on as if it had not been sent.

use crate::connection::{Connection, Failure, FailureKind};
use crate::history::Outcome;
use crate::value::Value;

/// How statements are held together.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Begin {
    /// Not at all: each is a transaction of its own.
    Autocommit,
    /// By `BEGIN`: the transaction begins with its first read, and may have to be given up at its first write.
    Deferred,
    /// By `BEGIN IMMEDIATE`: nobody else writes until it ends.
    Immediate,
}

/// Fails, and changes nothing on the way to it.
pub(crate) const FAILING_QUERY: &str = "SELECT abs(-9223372036854775808)";

/// An expression that is 1 in all rows of a table but the last, where it fails.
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

/// How something is done, apart from what.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TransactionMode {
    /// How statements are held together.
    pub begin: Begin,
    /// Whether all is undone in the end.
    pub rollback: bool,
    /// What is sent in between that fails.
    pub failing_statement: Option<&'static str>,
}

impl TransactionMode {
    /// Any manner, for what needs no transaction: one statement does all of it.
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

    /// Any manner, for what takes several statements.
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

    /// The same, with something that fails in between now and then: a query, or `half_done`, which fails when it has changed
    /// something. It draws nothing from `rng`.
    pub(crate) fn with_failing_statement(
        self,
        half_done: &'static str,
        rng: &fastrand::Rng,
    ) -> Self {
        let chance = rng.clone().u64(..).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 61;
        let failing_statement = match (chance, self.begin) {
            // A transaction that has only read might not be let write.
            (0, Begin::Autocommit | Begin::Immediate) => Some(half_done),
            (0 | 1, _) => Some(FAILING_QUERY),
            _ => None,
        };
        Self {
            failing_statement,
            ..self
        }
    }

    /// For the last reads: together, and to the end.
    pub fn last() -> Self {
        Self {
            begin: Begin::Deferred,
            rollback: false,
            failing_statement: None,
        }
    }
}

/// Why something was not done to its end.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Abort {
    /// Whether it certainly had no effect.
    pub undone: bool,
    /// Whether the connection may be used again.
    pub usable: bool,
    /// What happened.
    pub why: String,
    /// What cannot be understood of an answer, if that is what happened.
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

    /// An answer is not of the shape that its statement asks for. What the operation did is left open.
    pub fn unexpected(why: impl ToString) -> Self {
        Self {
            malformed: true,
            ..Self::new(false, false, why)
        }
    }

    /// The outcome of an operation that stopped so.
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

/// Statements on a connection, held together or not.
#[derive(Debug)]
pub struct Transaction<'c, C> {
    connection: &'c mut C,
    mode: TransactionMode,
}

impl<'c, C: Connection> Transaction<'c, C> {
    /// Begins.
    ///
    /// # Errors
    /// When it does not come to that.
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

    /// How it is done.
    pub fn mode(&self) -> TransactionMode {
        self.mode
    }

    /// Runs a statement that returns no rows, and says how many rows it changed.
    ///
    /// # Errors
    /// The transaction is over.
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
    /// The transaction is over.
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

    /// Sends what fails, once: before a statement that is `alone`, or in a transaction in which something has been done.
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
            // There are no rows yet in which it could fail.
            Ok(0) => Ok(()),
            Ok(rows) => Err(Abort::unexpected(format!(
                "{sql} has not failed, in {rows} rows"
            ))),
            Err(failure) if failure.kind == FailureKind::Statement => Ok(()),
            Err(failure) => Err(Abort::new(true, false, format!("{sql}: {failure}"))),
        }
    }

    /// Ends it as its manner says.
    ///
    /// # Errors
    /// It is not committed, or perhaps not.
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

    /// Undoes it, and says so. Outside of a transaction there must be nothing to undo.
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
        // What is not answered is undone with the connection.
        Begin::Deferred | Begin::Immediate => connection.execute("ROLLBACK", &[]).await.is_ok(),
    };
    Abort::new(true, usable, why)
}

#[cfg(test)]
mod tests;
