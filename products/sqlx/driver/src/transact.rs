//! Concurrent transactions with retries.

use ferrolite_sql_text::transaction::BEGIN_CONCURRENT;
use sqlx_core::Result;

use crate::{ErrorExt, FerroliteConnection, FerrolitePool};

/// After this many attempts, the transaction takes the write lock.
const CONCURRENT_ATTEMPTS: usize = 3;

/// Runs `body` in a transaction that holds no lock, and commits if it returns `Ok`.
///
/// After a conflict, or another [retryable](ErrorExt::is_retryable) error, a clone of `body` runs again. The fourth attempt takes the write
/// lock, and is the last. New rowids can have gaps, and commit out of order.
///
/// # Errors
/// Returns the error of the last attempt. Nothing was committed, unless its [outcome is unknown](ErrorExt::is_outcome_unknown).
pub async fn transact_concurrent<T>(
    pool: &FerrolitePool,
    body: impl AsyncFnOnce(&mut FerroliteConnection) -> Result<T> + Clone,
) -> Result<T> {
    for _ in 0..CONCURRENT_ATTEMPTS {
        let mut transaction = pool.begin_with(BEGIN_CONCURRENT).await?;
        let result = match body.clone()(&mut transaction).await {
            Ok(value) => transaction.commit().await.map(|()| value),
            Err(error) => Err(error),
        };
        if !result.as_ref().is_err_and(ErrorExt::is_retryable) {
            return result;
        }
    }
    let mut transaction = pool.begin_with("BEGIN EXCLUSIVE").await?;
    let value = body(&mut transaction).await?;
    transaction.commit().await.map(|()| value)
}
