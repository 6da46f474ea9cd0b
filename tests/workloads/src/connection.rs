//! The interfaces through which a workload reaches the cluster and the clock.
//!
//! The futures need not be [`Send`], because workloads run on one thread, whether simulated or not.

use std::error::Error;
use std::fmt;
use std::time::Duration;

use crate::value::Value;

/// A client's connection to the database.
///
/// After a failure of any [kind](FailureKind) except [`Statement`](FailureKind::Statement), a workload drops the
/// connection, and the server must roll back its open transaction.
#[allow(async_fn_in_trait)] // the futures stay on their thread
pub trait Connection {
    /// Runs a statement that returns no rows, and returns the number of changed rows.
    ///
    /// # Errors
    /// Returns the failure, including what is known about the statement's effect.
    async fn execute(&mut self, sql: &str, params: &[Value]) -> Result<u64, Failure>;

    /// Runs a statement that returns rows.
    ///
    /// # Errors
    /// Returns the failure, including what is known about the statement's effect.
    async fn query(&mut self, sql: &str, params: &[Value]) -> Result<Vec<Vec<Value>>, Failure>;
}

/// The environment of a workload: a clock and a cluster.
#[allow(async_fn_in_trait)] // the futures stay on their thread
pub trait World {
    /// The type that [`connect`](World::connect) returns.
    type Connection: Connection;

    /// Returns the time since the start. Histories record it for human readers; no checker uses it.
    fn now(&self) -> Duration;

    /// Sleeps for `time`.
    async fn pause(&self, time: Duration);

    /// Connects a client to the current leader.
    ///
    /// # Errors
    /// Returns an error if no connection is available. The workload retries later.
    async fn connect(&self, client: u64) -> Result<Self::Connection, Failure>;
}

/// The failure of a statement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// What is known about the statement's effect.
    pub kind: FailureKind,
    /// The error message.
    pub message: String,
}

/// What is known about the effect of a failed statement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailureKind {
    /// An SQL error, such as a constraint violation. The statement had no effect, and the connection and its
    /// transaction stay usable.
    Statement,
    /// The statement was rejected before it ran, because the server was busy or not the leader. It had no effect.
    Refused,
    /// The statement may take effect now, later or never: the connection broke, the request timed out, or leadership
    /// was lost.
    Unknown,
}

impl Failure {
    /// Creates a failure.
    pub fn new(kind: FailureKind, message: impl Into<String>) -> Self {
        let message = message.into();
        Self { kind, message }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self.kind {
            FailureKind::Statement => "error",
            FailureKind::Refused => "refused",
            FailureKind::Unknown => "outcome unknown",
        };
        write!(f, "{kind}: {}", self.message)
    }
}

impl Error for Failure {}
