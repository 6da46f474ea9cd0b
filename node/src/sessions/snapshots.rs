//! Snapshots that keep too much of the log, and are let go of whatever their reader does.
//!
//! A snapshot keeps what was written after it in the log. Past a bound ([`reader_log_bytes`](crate::Options::reader_log_bytes))
//! the checkpointer gives all snapshots up. A statement that runs notices by itself and ends. But a reader may also stand still:
//! in the middle of a result that nobody takes from it, or between two statements of a transaction. It is told then
//! ([`HeldSnapshot::revoked`]), its snapshot goes at once, and its client learns of it whenever it goes on.

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::Poll;

use tokio::sync::mpsc;

use super::client_database::{ClientDatabase, SessionState};
use super::failure::Failure;
use super::streaming::{Client, RowFormat};
use crate::databases::live::LiveDatabase;

/// In place of a number of [`LiveDatabase::snapshots`]: a writer has the write lock, and nothing that it keeps from others can be
/// had earlier by ending it.
pub(super) const WRITES: u64 = u64::MAX;

/// The snapshot that a session has, or will have.
#[derive(Debug, Clone)]
pub(crate) struct HeldSnapshot {
    database: Arc<LiveDatabase>,
    /// What [`LiveDatabase::snapshots`] was before it was taken.
    began: Arc<AtomicU64>,
}

impl HeldSnapshot {
    pub(super) fn new(database: &Arc<LiveDatabase>, began: &Arc<AtomicU64>) -> Self {
        Self {
            database: Arc::clone(database),
            began: Arc::clone(began),
        }
    }

    /// That of a copy of the whole database, which is about to be made.
    pub(crate) fn of_copy(database: &Arc<LiveDatabase>) -> Self {
        Self::new(database, &Arc::new(AtomicU64::new(database.snapshots())))
    }

    /// Whether it has been given up.
    pub(crate) fn is_too_old(&self) -> bool {
        is_too_old(&self.database, &self.began)
    }

    /// Waits until it is given up.
    pub(crate) async fn revoked(&self) {
        loop {
            let mut notified = pin!(self.database.snapshots_revoked());
            // From here on it is told.
            notified.as_mut().enable();
            if self.is_too_old() {
                return;
            }
            notified.await;
        }
    }
}

/// Whether the snapshot that was taken then has been given up.
pub(super) fn is_too_old(database: &LiveDatabase, began: &AtomicU64) -> bool {
    let began = began.load(Ordering::Acquire);
    began != WRITES && began != database.snapshots()
}

/// Gives a client what is `ready`. If the snapshot that it comes from is given up first, the statement that makes more of it is told that
/// nobody wants that; the client may take what is left as slowly as it likes.
pub(super) async fn forward_parts<F: RowFormat>(
    ready: &mut mpsc::Receiver<F::Part>,
    held: &HeldSnapshot,
    client: &mut impl Client<F>,
) -> Result<(), Failure> {
    let mut revoked = pin!(held.revoked());
    let mut is_held = true;
    while let Some(part) = ready.recv().await {
        let mut sending = pin!(client.take(part));
        if is_held {
            tokio::select! {
                biased;
                sent = &mut sending => {
                    sent?;
                    continue;
                }
                () = &mut revoked => {
                    is_held = false;
                    ready.close();
                }
            }
        }
        sending.await?;
    }
    Ok(())
}

/// Waits until one of these is given up; for ever if there are none.
pub(crate) async fn any_revoked(held: Vec<HeldSnapshot>) {
    type Wait<'a> = Pin<Box<dyn Future<Output = ()> + Send + 'a>>;
    let wait = |held| -> Wait<'_> { Box::pin(HeldSnapshot::revoked(held)) };
    let mut waits: Vec<Wait<'_>> = held.iter().map(wait).collect();
    std::future::poll_fn(|context| {
        let is_over = |wait: &mut Wait<'_>| wait.as_mut().poll(context).is_ready();
        if waits.iter_mut().any(is_over) {
            Poll::Ready(())
        } else {
            Poll::Pending
        }
    })
    .await;
}

impl ClientDatabase {
    /// The snapshot of the transaction that is open, if it only reads.
    pub(crate) fn held(&self) -> Option<HeldSnapshot> {
        match &self.state {
            SessionState::Open(session)
                if session.sql.in_transaction() && !session.sql.has_write_lock() =>
            {
                Some(session.held())
            }
            _ => None,
        }
    }

    /// Ends a transaction whose snapshot was given up while its client said nothing. The next statement says so.
    pub(crate) fn end_if_revoked(&mut self) {
        if self.held().is_some_and(|held| held.is_too_old())
            && let SessionState::Open(session) = &self.state
        {
            session.sql.lose_snapshot(false);
        }
    }
}
