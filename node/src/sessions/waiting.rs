//! Why an attempt to run a statement has stopped, and the waits before the next one.

use std::sync::Arc;
use std::time::Duration;

use ferrolite_sql::{Error, Slice, WriteLock};
use ferrolite_wire::ErrorCode;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::failure::Failure;
use super::interrupts::Interrupts;
use super::route::{Route, Routes};
use crate::databases::live::LiveDatabase;
use crate::metrics::Client;
use crate::replica::handle::Handle;
use crate::scheduling::permits::{Permit, Purpose, WorkerPermits};
use crate::scheduling::shortage::PATIENCE;
use crate::storage::disk_space::Short;

/// Delay before a statement is retried after a transient conflict, such as a checkpoint.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(2);
/// Interval for polling whether the node or a database is ready.
pub(crate) const REOPEN_PAUSE: Duration = Duration::from_millis(5);
/// New writes wait while more uncommitted bytes than this are in flight.
pub(super) const MAX_BEHIND_BYTES: u64 = 64 << 20;
/// How often a statement is restarted because others have taken its memory or its temporary space. Giving way to them does not count,
/// and is limited by time.
const MAX_RESTARTS: u8 = 2;

const UNREAD: &str = "database is locked: all threads for queries wait for clients that do not read their results; \
                      read or close those results, and retry";

/// What has to happen before the next attempt. The last one has had no effect.
#[derive(Debug)]
pub(crate) enum Blocked {
    /// The statement has to wait for the write lock.
    NeedsWriteLock(LockRequest),
    /// The statement may take long and has to wait for a [permit](crate::scheduling::permits).
    NeedsPermit(Purpose),
    /// The statement has lacked memory or temporary space beside others. It had no effect, and keeps its write lock.
    /// The flag is set if it gave way to another statement.
    NeedsRoom(Purpose, bool),
    /// A transient conflict.
    Retry,
    /// The checkpointer has suspended the snapshots of concurrent transactions for a moment.
    Suspended,
    /// This many bytes are waiting for the quorum. No write starts until it has caught up.
    QuorumLag(u64),
    /// The disk is nearly full, but space may be freed soon.
    LowDiskSpace(Short),
    /// The statement needs more time, memory or stack than the current thread has. It keeps any write lock that it was granted.
    NeedsWorker,
    /// No engine is idle, and creating one may block.
    NeedsEngine,
    /// The statement has got the write lock, and continues in the database's writer.
    NeedsWriter,
    /// A concurrent transaction cannot continue in its sandbox, and takes the write lock on a worker.
    NeedsReplay,
    /// The statement ends with this error, which depends on the data or the schema.
    Failed(Error),
    /// The statement cannot be run.
    Refused(Failure),
}

impl From<Failure> for Blocked {
    fn from(failure: Failure) -> Self {
        Self::Refused(failure)
    }
}

/// Why a statement waits for the write lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LockRequest {
    /// The statement writes.
    Writes,
    /// The statement writes in a transaction that has already read.
    Upgrades,
    /// The statement reads, but its transaction will probably write. The lock is optional.
    Predicted,
}

/// The resources that a statement has waited for and acquired.
#[derive(Debug, Default)]
pub(crate) struct Grants {
    pub(super) lock: Option<WriteLock>,
    pub(super) permit: Option<Permit>,
    /// Is notified when a statement that may take long is admitted.
    pub(super) observer: Option<Arc<Client>>,
    /// The point at which a merge of a full-text index continues.
    pub(super) slice: Option<Slice>,
    /// The statement has been restarted too often for lack of memory.
    pub(super) is_last_attempt: bool,
    /// The time, if the clock has just been read.
    pub(super) now: Option<Instant>,
}

/// What a wait depends on.
pub(super) struct Surroundings<'a> {
    pub(super) places: &'a WorkerPermits,
    pub(super) database: &'a LiveDatabase,
    pub(super) interrupts: &'a Interrupts,
    pub(super) busy_timeout: Duration,
}

/// The state of a statement across its attempts in one session.
pub(super) struct Attempts {
    pub(super) excluded: Routes,
    lock: Option<WriteLock>,
    permit: Option<Permit>,
    /// The client, once the statement has left the network threads.
    observer: Option<Arc<Client>>,
    slice: Option<Slice>,
    restarts: u8,
    first_restart: Option<Instant>,
    /// Set by the first pause.
    deadline: Option<Instant>,
}

impl Drop for Attempts {
    fn drop(&mut self) {
        self.observer.iter().for_each(|it| it.long_run_ends());
    }
}

impl Attempts {
    pub(super) fn without(excluded: Routes) -> Self {
        Self {
            excluded,
            lock: None,
            permit: None,
            observer: None,
            slice: None,
            restarts: 0,
            first_restart: None,
            deadline: None,
        }
    }

    /// Returns what an attempt in the client's session has acquired.
    pub(super) fn begin(&mut self, route: Route, client: &Arc<Client>) -> Grants {
        self.excluded = self.excluded.with(Route::Group);
        if route != Route::Inline {
            self.excluded = self.excluded.with(Route::Inline);
            self.observer = Some(Arc::clone(client));
        }
        Grants {
            lock: self.lock.take(),
            permit: self.permit.take(),
            observer: self.observer.clone(),
            slice: self.slice,
            is_last_attempt: self.restarts >= MAX_RESTARTS
                || self
                    .first_restart
                    .is_some_and(|it| it.elapsed() >= PATIENCE),
            now: None,
        }
    }

    /// Continues on another route, possibly with the next slice. The statement queues for the write lock like a new one.
    pub(super) fn leave(&mut self, route: Route, slice: Option<Slice>) {
        (self.excluded, self.slice, self.deadline) = (self.excluded.with(route), slice, None);
    }

    /// Waits for what the next attempt needs.
    pub(super) async fn wait(
        &mut self,
        blocked: Blocked,
        around: Surroundings<'_>,
    ) -> Result<(), Failure> {
        let deadline = || Instant::now() + around.busy_timeout;
        let deadline = *self.deadline.get_or_insert_with(deadline);
        match blocked {
            Blocked::NeedsWriteLock(lock_request) => {
                let timeout = around.places.lock_timeout(around.busy_timeout);
                let lock = tokio::select! {
                    biased;
                    lock = wait_to(lock_request, around.database, timeout) => lock,
                    () = around.interrupts.requested() => Err(Error::Interrupted.into()),
                };
                match lock {
                    Err(failure)
                        if lock_request == LockRequest::Predicted
                            && failure.code == ErrorCode::BUSY => {}
                    lock => self.lock = Some(lock?),
                }
            }
            Blocked::NeedsPermit(purpose) => self.queue(purpose, &around).await?,
            Blocked::NeedsRoom(purpose, gave_way) => {
                self.restarts += u8::from(!gave_way);
                self.first_restart.get_or_insert_with(Instant::now);
                self.queue(purpose, &around).await?;
            }
            Blocked::Retry => pause_until(deadline).await?,
            Blocked::Suspended => tokio::time::sleep(RETRY_PAUSE).await,
            Blocked::QuorumLag(bytes) => {
                let paused = pause_until(deadline).await;
                paused.map_err(|_| Failure::behind(bytes))?;
            }
            Blocked::LowDiskSpace(short) => {
                let paused = pause_until(deadline).await;
                paused.map_err(|_| Failure::from(short))?;
            }
            Blocked::NeedsWorker | Blocked::NeedsReplay => {
                self.excluded = self.excluded.with(Route::Inline);
            }
            // The session sees to these.
            Blocked::NeedsEngine | Blocked::NeedsWriter => {}
            Blocked::Failed(error) => return Err(error.into()),
            Blocked::Refused(failure) => return Err(failure),
        }
        Ok(())
    }

    /// Waits for a permit. Only an attempt releases the write lock, so its holder cannot leave the queue.
    async fn queue(&mut self, purpose: Purpose, around: &Surroundings<'_>) -> Result<(), Failure> {
        let reads = purpose == Purpose::Reading;
        self.permit = Some(tokio::select! {
            biased;
            permit = around.places.queue(purpose, self.first_restart.is_some()) => permit,
            () = around.database.closed() => return Err(Failure::not_leader()),
            () = around.interrupts.requested(), if reads => return Err(Error::Interrupted.into()),
            () = around.places.blocked_by_clients(), if reads => return Err(Failure::new(ErrorCode::BUSY, UNREAD)),
        });
        Ok(())
    }
}

async fn pause_until(deadline: Instant) -> Result<(), Failure> {
    if Instant::now() >= deadline {
        return Err(Failure::from(Error::Busy));
    }
    tokio::time::sleep(RETRY_PAUSE).await;
    Ok(())
}

/// Repeats `attempt` until `deadline` while its database is busy, because it is being replaced or deleted.
pub(crate) async fn retry_while_busy<T, F: Future<Output = Result<T, Failure>>>(
    deadline: Instant,
    attempt: impl FnMut() -> F,
) -> Result<T, Failure> {
    retry_while(ErrorCode::BUSY, deadline, REOPEN_PAUSE, attempt).await
}

/// Repeats `attempt` while it lacks memory, for as long as a statement would wait. It holds no thread meanwhile.
pub(crate) async fn retry_for_memory<T, F: Future<Output = Result<T, Failure>>>(
    attempt: impl FnMut() -> F,
) -> Result<T, Failure> {
    const PAUSE: Duration = Duration::from_millis(100);
    retry_while(ErrorCode::NOMEM, Instant::now() + PATIENCE, PAUSE, attempt).await
}

/// Repeats `open` while the buffers of other open databases fill a limit on mappings.
pub(crate) async fn retry_opening<T, F: Future<Output = Result<T, Failure>>>(
    handle: &Handle,
    mut open: impl FnMut() -> F,
) -> Result<T, Failure> {
    let resources = handle.store.memory.resources.as_ref();
    match resources.is_some_and(|it| it.host().limits_mappings()) {
        true => Box::pin(retry_for_memory(open)).await,
        false => open().await,
    }
}

async fn retry_while<T, F: Future<Output = Result<T, Failure>>>(
    code: ErrorCode,
    deadline: Instant,
    pause: Duration,
    mut attempt: impl FnMut() -> F,
) -> Result<T, Failure> {
    loop {
        match attempt().await {
            Err(failure) if failure.code == code && Instant::now() < deadline => {
                tokio::time::sleep(pause).await;
            }
            outcome => return outcome,
        }
    }
}

/// Waits in the database's queue for the write lock, at most for `timeout`.
pub(crate) async fn wait_for_write_lock(
    database: &LiveDatabase,
    timeout: Duration,
) -> Result<WriteLock, Failure> {
    wait_to(LockRequest::Writes, database, tokio::time::sleep(timeout)).await
}

async fn wait_to(
    lock_request: LockRequest,
    database: &LiveDatabase,
    timeout: impl Future<Output = ()>,
) -> Result<WriteLock, Failure> {
    let (granted, lock) = oneshot::channel();
    let _waiter = database.join(lock_request == LockRequest::Upgrades, move |lock| {
        // If the waiter is gone, the lock is dropped with the error and goes to the next waiter.
        let _ = granted.send(lock);
    });
    tokio::select! {
        biased;
        lock = lock => lock.map_err(|_| Failure::not_leader()),
        () = database.closed() => Err(Failure::not_leader()),
        () = timeout => Err(Failure::from(Error::Busy)),
    }
}
