//! The time limit for retries.

use std::time::Duration;

use tokio::time::Instant;

use crate::discovery::Backoff;
use crate::{Client, Error};

/// Whether the cause of an error is a concurrent writer, a lost connection or a leader change. The failed request may
/// have been applied.
pub(crate) fn is_transient(error: &Error) -> bool {
    error.is_retryable() || error.is_outcome_unknown() || matches!(error, Error::Closed)
}

/// Limits retries to the client's retry deadline. The time counts from the first failure, so that an operation which
/// takes longer than the deadline is still retried.
pub(crate) struct RetryBudget {
    limit: Duration,
    deadline: Option<Instant>,
    backoff: Backoff,
}

impl RetryBudget {
    pub(crate) fn new(client: &Client) -> Self {
        Self::within(client.pool.config.retry_deadline)
    }

    pub(crate) fn within(limit: Duration) -> Self {
        Self {
            limit,
            deadline: None,
            backoff: Backoff::new(),
        }
    }

    /// Sleeps before the next attempt. Returns false immediately if no time is left.
    pub(crate) async fn pause(&mut self) -> bool {
        let deadline = self
            .deadline
            .get_or_insert_with(|| Instant::now() + self.limit);
        self.backoff.pause(*deadline).await
    }
}
