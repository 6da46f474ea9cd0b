//! The messages between a scenario and an adapter, one JSON object per line.
//!
//! An adapter reads [`Request`]s from standard input, writes a [`Report`] for each to standard output, and exits at the
//! end of its input. It makes one call of its client per request, and never consults the database to find out what
//! happened. What an application does after an error is up to the scenario.

use serde::{Deserialize, Serialize};

/// A call of a client.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    /// The connection, which its first request opens. Connections run concurrently, with one request at a time each.
    pub connection: u64,
    /// The nodes. A client that accepts only one uses the first.
    pub servers: Vec<String>,
    /// The database, which is the same in all requests.
    pub database: String,
    /// The part of the client's API to use.
    pub method: Method,
    /// The statements.
    pub statements: Vec<Statement>,
    /// When the caller abandons the call.
    pub cancel: Option<Cancel>,
}

/// A way to run statements. Each adapter supports some of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Method {
    /// One statement outside a transaction.
    Statement,
    /// The same, prepared first.
    Prepared,
    /// One linearizable query that a follower may serve.
    FollowerRead,
    /// Writes in one string, which the server runs as one transaction.
    Script,
    /// Writes in one string, each of which commits separately. `failed` means that none had an effect.
    Sequence,
    /// Statements that the client sends together, as one transaction.
    Batch,
    /// Begins a transaction, and acquires the write lock.
    Transaction,
    /// Begins a transaction that acquires the write lock at its first write.
    Deferred,
    /// A transaction that the client retries.
    Transact,
    /// One statement on a dedicated session, which later requests reuse.
    SessionStatement,
    /// Begins a transaction on such a session.
    SessionTransaction,
    /// One statement of the transaction.
    Step,
    /// One statement of another task, which uses the same connection or pool during the transaction.
    Shared,
    /// Commits the transaction. If the API prevents a second attempt, that reports the first one's error.
    Commit,
    /// Ends the transaction after a failure.
    Rollback,
    /// Closes the connection.
    Close,
}

impl Method {
    /// Whether it begins an interactive transaction.
    pub fn begins(self) -> bool {
        matches!(
            self,
            Self::Transaction | Self::Deferred | Self::SessionTransaction
        )
    }
}

/// An SQL statement without parameters.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Statement {
    /// The text.
    pub sql: String,
    /// How to treat its result.
    pub kind: Kind,
}

/// How to treat the result of a statement.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// The statement returns one text value, which the adapter reports.
    Read,
    /// The statement returns nothing.
    Write,
    /// The statement violates a constraint. The caller ignores that error and continues its transaction.
    Ignored,
}

/// The point at which a call is abandoned.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Cancel {
    /// After this many milliseconds.
    Milliseconds(u64),
    /// When its future has waited this many times. This reaches every await point on a machine of any speed.
    Waits(u32),
}

/// What the client reported about a request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The connection of the request.
    pub connection: u64,
    /// The outcome.
    pub outcome: Outcome,
    /// If the outcome is `ok`, the result of each read.
    #[serde(default)]
    pub values: Vec<String>,
    /// Otherwise, the client's error.
    #[serde(default)]
    pub error: String,
}

/// The meaning of a client's result, according to the documentation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    /// The request has succeeded.
    Ok,
    /// The request had no effect, and never will.
    Failed,
    /// The request may take effect at any time, or never.
    Unknown,
    /// The first statements of a sequence have committed.
    Partial,
}
