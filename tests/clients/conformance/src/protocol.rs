//! The messages between the driver and a worker, one JSON object per line.
//!
//! A worker's arguments are the addresses of the nodes. It reads [`Request`]s from standard input, runs them
//! concurrently on the database `default`, writes a [`Report`] for each to standard output, and exits at the end of its
//! input. It never consults the database to find out what happened.

use serde::{Deserialize, Serialize};

/// Statements for a worker to run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    /// The ID that the report repeats.
    pub id: u64,
    /// The part of the client's API to use.
    pub method: Method,
    /// The statements.
    pub statements: Vec<Statement>,
    /// The index of the node to use, for clients that do not find the leader themselves.
    pub node: usize,
    /// When the caller abandons the call.
    pub cancel: Option<Cancel>,
}

/// A way to run statements. Each worker supports some of them.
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
    /// An interactive transaction that acquires the write lock when it begins.
    Transaction,
    /// An interactive transaction that acquires the write lock at its first write.
    Deferred,
    /// A transaction that the client retries.
    Transact,
    /// One statement on a dedicated session, which later requests reuse.
    SessionStatement,
    /// An interactive transaction on such a session.
    SessionTransaction,
}

/// An SQL statement without parameters.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Statement {
    /// The text.
    pub sql: String,
    /// How to treat its result.
    pub kind: Kind,
}

/// How a worker treats the result of a statement.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// The statement returns one text value, which the worker reports.
    Read,
    /// The statement returns nothing.
    Write,
    /// The statement violates a constraint. The worker ignores that error and continues its transaction.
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
    /// The ID of the request.
    pub id: u64,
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
    /// The request was committed.
    Ok,
    /// The request had no effect, and never will.
    Failed,
    /// The request may take effect at any time, or never.
    Unknown,
}
