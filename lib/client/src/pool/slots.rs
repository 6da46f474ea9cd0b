//! The limit on a pool's connections, which keeps writers that wait for the write lock from starving reads.
//!
//! Writers queue for their share of the connections before they take one, and the rest is reserved for reads. A deferred
//! transaction can turn into a writer after it has taken a reserved connection. While one does, reads may open one
//! connection beyond the limit. A pool of one connection has neither.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::{Instant, timeout_at};

use crate::{Error, Result};

/// One in this many connections is reserved for reads.
const CONNECTIONS_PER_RESERVED: usize = 8;

/// What a connection is needed for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    Read,
    DeferredTransaction,
    Write,
}

/// See the [module](self).
#[derive(Debug)]
pub(super) struct Slots {
    limit: usize,
    writer_limit: usize,
    connections: Arc<Semaphore>,
    writers: Arc<Semaphore>,
    /// The connection beyond the limit.
    extra: Arc<Semaphore>,
    /// The number of [`LateWriter`]s.
    late_writers: watch::Sender<usize>,
}

/// The right to use one connection.
#[derive(Debug)]
pub(super) struct Slot {
    _connection: OwnedSemaphorePermit,
    _writer: Option<OwnedSemaphorePermit>,
    has_waited: bool,
}

impl Slot {
    pub(super) fn has_waited(&self) -> bool {
        self.has_waited
    }
}

/// A deferred transaction that is running a write.
#[derive(Debug)]
pub(crate) struct LateWriter(watch::Sender<usize>);

impl Drop for LateWriter {
    fn drop(&mut self) {
        self.0.send_modify(|count| *count -= 1);
    }
}

impl Slots {
    pub(super) fn new(limit: usize) -> Self {
        let writer_limit = (limit - limit.div_ceil(CONNECTIONS_PER_RESERVED)).max(1);
        Self {
            limit,
            writer_limit,
            connections: Arc::new(Semaphore::new(limit)),
            writers: Arc::new(Semaphore::new(writer_limit)),
            extra: Arc::new(Semaphore::new(usize::from(limit > 1))),
            late_writers: watch::Sender::new(0),
        }
    }

    pub(super) fn late_writer(&self) -> LateWriter {
        self.late_writers.send_modify(|count| *count += 1);
        LateWriter(self.late_writers.clone())
    }

    /// Waits for a slot, in the order of arrival.
    pub(super) async fn acquire(&self, purpose: Purpose, deadline: Instant) -> Result<Slot> {
        match self.try_acquire(purpose) {
            Some(slot) => Ok(slot),
            None => Box::pin(self.wait(purpose, deadline)).await,
        }
    }

    fn try_acquire(&self, purpose: Purpose) -> Option<Slot> {
        let take = |permits: &Arc<Semaphore>| Arc::clone(permits).try_acquire_owned().ok();
        Some(Slot {
            _writer: match purpose {
                Purpose::Write => Some(take(&self.writers)?),
                _ => None,
            },
            _connection: take(&self.connections)?,
            has_waited: false,
        })
    }

    async fn wait(&self, purpose: Purpose, deadline: Instant) -> Result<Slot> {
        let take = |permits: &Arc<Semaphore>| {
            let acquiring = Arc::clone(permits).acquire_owned();
            async { acquiring.await.ok() }
        };
        let extra = async {
            let mut late_writers = self.late_writers.subscribe();
            late_writers.wait_for(|count| *count > 0).await.ok()?;
            take(&self.extra).await
        };
        let slot = async {
            let writer = match purpose {
                Purpose::Write => Some(take(&self.writers).await?),
                _ => None,
            };
            let connection = tokio::select! {
                biased;
                permit = take(&self.connections) => permit,
                permit = extra, if purpose == Purpose::Read => permit,
            };
            Some(Slot {
                _connection: connection?,
                _writer: writer,
                has_waited: true,
            })
        };
        let since = Instant::now();
        let slot = timeout_at(deadline, slot).await.ok().flatten();
        slot.ok_or_else(|| Error::PoolExhausted {
            waited: since.elapsed(),
            connections: match purpose {
                Purpose::Write => self.writer_limit,
                _ => self.limit,
            },
        })
    }
}
