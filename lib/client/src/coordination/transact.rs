//! Transactions that are retried while that is safe.
//!
//! | failure | BEGIN | statement | COMMIT |
//! |---|---|---|---|
//! | busy, or the server is not the leader | retry | retry | retry |
//! | the connection was lost before the request was sent | retry | retry | retry |
//! | the connection or leadership was lost after that | retry | retry | *unknown* |
//! | a statement [may have ended the server](crate::losses) | | error | |
//! | any other failure | error | the closure decides | error |

use ferrolite_sql_text::transaction::BEGIN_CONCURRENT;

use super::retry::{RetryBudget, is_transient};
use crate::losses::Losses;
use crate::{Client, Error, Result, Transaction, TransactionMode};

/// After this many attempts, a concurrent transaction takes the write lock.
const CONCURRENT_ATTEMPTS: u8 = 3;

impl Client {
    /// Runs `body` in a transaction, which is committed if `body` returns `Ok` and rolled back otherwise.
    ///
    /// If the database is busy, the connection is lost or the leader changes, the transaction is rolled back and `body`
    /// runs again, whatever it has returned. Retries end at the [retry deadline](crate::Builder::retry_deadline),
    /// counted from the first failure. A transaction whose commit has an unknown outcome is never retried, so at most
    /// one run of `body` is committed.
    ///
    /// Each run uses a clone of `body`. It can borrow variables but not assign to them; return its results instead.
    /// Effects outside the database are repeated with each run. The transaction holds the write lock, so `body` must
    /// write through its argument, not through the client.
    ///
    /// ```no_run
    /// use ferrolite_client::{Client, Error};
    ///
    /// # async fn example(db: Client) -> Result<(), Error> {
    /// let balance = db
    ///     .transact(async |tx| {
    ///         tx.execute("UPDATE account SET balance = balance - ? WHERE id = 1", (10,)).await?;
    ///         tx.execute("UPDATE account SET balance = balance + ? WHERE id = 2", (10,)).await?;
    ///         let balance: i64 = tx.query_one("SELECT balance FROM account WHERE id = 1", ()).await?;
    ///         Ok::<_, Error>(balance) // or any error type that implements From<Error>
    ///     })
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// - The error of `body`, or of the last attempt. Nothing was committed.
    /// - [`Error::ServerLost`] if a statement may have ended the server. Nothing was committed.
    /// - An error for which [`Error::is_outcome_unknown`] is true if the connection or leadership was lost during the
    ///   commit.
    ///
    /// Inside `body`, COMMIT and ROLLBACK fail with [`Error::Misuse`]. Savepoints are allowed.
    pub async fn transact<T, E: From<Error>>(
        &self,
        // With `AsyncFn` or `AsyncFnMut`, the compiler cannot prove that the future of a borrowing closure is `Send`.
        body: impl AsyncFnOnce(&mut Transaction<'_>) -> Result<T, E> + Clone,
    ) -> Result<T, E> {
        Attempts::new(self).run(body).await
    }

    /// Like [`transact`](Self::transact), with BEGIN CONCURRENT: `body` holds no lock, and runs again if a transaction that has committed
    /// meanwhile has changed one of its results. The fourth attempt takes the write lock.
    ///
    /// New rowids can have gaps, and commit out of order.
    ///
    /// # Errors
    /// The same as those of [`transact`](Self::transact).
    pub async fn transact_concurrent<T, E: From<Error>>(
        &self,
        body: impl AsyncFnOnce(&mut Transaction<'_>) -> Result<T, E> + Clone,
    ) -> Result<T, E> {
        Attempts::concurrent(self).run(body).await
    }
}

/// The retry policy of [`Client::transact`], independent of how the transaction's body is run.
pub(crate) struct Attempts<'a> {
    client: &'a Client,
    budget: RetryBudget,
    losses: Losses,
    /// For a concurrent transaction, the remaining attempts without the write lock.
    concurrent: Option<u8>,
}

impl<'a> Attempts<'a> {
    pub(crate) fn new(client: &'a Client) -> Self {
        Self {
            client,
            budget: RetryBudget::new(client),
            losses: Losses::default(),
            concurrent: None,
        }
    }

    pub(crate) fn concurrent(client: &'a Client) -> Self {
        Self {
            concurrent: Some(CONCURRENT_ATTEMPTS),
            ..Self::new(client)
        }
    }

    async fn run<T, E: From<Error>>(
        mut self,
        body: impl AsyncFnOnce(&mut Transaction<'_>) -> Result<T, E> + Clone,
    ) -> Result<T, E> {
        loop {
            let mut transaction = self.begin().await?;
            let result = body.clone()(&mut transaction).await;
            if let Some(result) = self.finish(transaction, result).await {
                return result;
            }
        }
    }

    /// Begins the transaction of the next attempt.
    pub(crate) async fn begin(&mut self) -> Result<Transaction<'static>> {
        loop {
            let begun = match self.concurrent {
                None => self.client.transaction().await,
                // No setting of the connection converts this one.
                Some(0) => {
                    self.client
                        .begin_with("BEGIN EXCLUSIVE", TransactionMode::Immediate)
                        .await
                }
                Some(_) => {
                    self.client
                        .begin_with(BEGIN_CONCURRENT, TransactionMode::Deferred)
                        .await
                }
            };
            match begun {
                Ok(transaction) => {
                    self.concurrent = self.concurrent.map(|left| left.saturating_sub(1));
                    return Ok(transaction.guarded());
                }
                // The wait for a leader or a connection has already taken the whole retry deadline.
                Err(error @ (Error::NoLeader { .. } | Error::PoolExhausted { .. })) => {
                    return Err(error);
                }
                Err(error) if is_transient(&error) && self.budget.pause().await => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// Commits or rolls back according to the `result` of the body. Returns the final result, or `None` if the caller
    /// must make another attempt.
    pub(crate) async fn finish<T, E: From<Error>>(
        &mut self,
        transaction: Transaction<'_>,
        result: Result<T, E>,
    ) -> Option<Result<T, E>> {
        if let Err(error) = transaction.permit_retry(&mut self.losses) {
            return Some(Err(error.into()));
        }
        let (error, is_retryable) = match result {
            Ok(value) => match transaction.commit().await {
                Ok(()) => return Some(Ok(value)),
                Err(error) => {
                    let is_retryable = is_transient(&error) && !error.is_outcome_unknown();
                    (error.into(), is_retryable)
                }
            },
            Err(error) => (error, transaction.abort().await),
        };
        if is_retryable && self.budget.pause().await {
            return None;
        }
        Some(Err(error))
    }
}
