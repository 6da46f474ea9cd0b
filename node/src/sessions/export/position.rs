//! Takes a copy on the leader together with the log index that it corresponds to.

use std::sync::Arc;
use std::time::Duration;

use ferrolite_consensus::Index;
use ferrolite_sql::PageSnapshot;

use super::run_blocking;
use crate::databases::live::LiveDatabase;
use crate::replica::handle::Handle;
use crate::sessions::failure::Failure;
use crate::sessions::waiting::wait_for_write_lock;

/// How long one attempt waits for the write lock.
const LOCK_TIMEOUT: Duration = Duration::from_millis(100);

/// A copy that has all transactions of the database up to the returned index, and no later one.
///
/// An attempt succeeds if no transaction commits while it runs. The first needs no lock, so an open transaction does not delay it. Later
/// attempts hold the write lock if they get it soon, for one round trip to the quorum.
pub(super) async fn exact_copy(
    handle: &Handle,
    database: &Arc<LiveDatabase>,
) -> Result<(PageSnapshot, Index), Failure> {
    let mut lock = None;
    loop {
        let number = database.observable();
        database.commits.wait(number).await?;
        // An import bypasses the engine, but closes the database before its index is published.
        let published = handle.status.borrow().committed;
        let index = published.max(database.committed_through().index);
        let copied = Arc::clone(database);
        let copy = run_blocking(move || copied.sql.copy()).await??;
        if database.sql.is_closed() {
            return Err(Failure::not_leader());
        }
        if database.observable() == number {
            return Ok((copy, index));
        }
        drop((copy, lock));
        lock = wait_for_write_lock(database, LOCK_TIMEOUT).await.ok();
    }
}
