//! The write lock: a database has one writer at a time, and the others wait in a FIFO queue.
//!
//! SQLite returns "database is locked" to a second writer, which then has to poll. Here a writer joins the queue, is
//! called back when it gets the lock, and may leave the queue when its busy timeout expires.
//!
//! A transaction that has already read has priority ([`WriteQueue::join_ahead`]), because the next commit of another
//! session would make its snapshot stale. Priority is not granted twice in a row while others wait, so they cannot
//! starve.
//!
//! The queue depends on no clock or runtime: the lock is granted to a [`Waiter`] through a callback, immediately if it
//! is free. A [`WriteLock`] is released when it is dropped, so a session that disappears in the middle of a transaction
//! does not block its database.

use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;
use std::sync::mpsc::channel;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};

type Grant = Box<dyn FnOnce(WriteLock) + Send>;

#[derive(Default)]
struct Queue {
    taken: bool,
    next_number: u64,
    waiting: VecDeque<(u64, Grant)>,
    /// The waiters with priority.
    ahead: VecDeque<(u64, Grant)>,
    /// The current or last holder of the lock had priority.
    went_ahead: bool,
}

impl Queue {
    /// Removes the next waiter.
    fn next(&mut self) -> Option<(u64, Grant)> {
        let others_first = self.went_ahead && !self.waiting.is_empty();
        let next = if others_first {
            None
        } else {
            self.ahead.pop_front()
        };
        self.went_ahead = next.is_some();
        next.or_else(|| self.waiting.pop_front())
    }

    /// Removes the waiter with this number.
    fn leave(&mut self, number: u64) -> Option<(u64, Grant)> {
        [&mut self.waiting, &mut self.ahead]
            .into_iter()
            .find_map(|queue| {
                let place = queue.iter().position(|(other, _)| *other == number)?;
                queue.remove(place)
            })
    }
}

/// The queue for the write lock of one database.
#[derive(Clone, Default)]
pub struct WriteQueue {
    queue: Arc<Mutex<Queue>>,
}

impl fmt::Debug for WriteQueue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let queue = self.lock();
        f.debug_struct("WriteQueue")
            .field("taken", &queue.taken)
            .field("waiting", &queue.waiting.len())
            .field("ahead", &queue.ahead.len())
            .finish()
    }
}

/// The exclusive right to write to the database. It is released when dropped.
#[must_use = "the lock is released when it is dropped"]
pub struct WriteLock {
    queue: WriteQueue,
}

impl fmt::Debug for WriteLock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("WriteLock")
    }
}

impl Drop for WriteLock {
    fn drop(&mut self) {
        self.queue.release();
    }
}

/// A position in the queue. Dropping it leaves the queue; a lock that was already granted is not affected.
#[derive(Debug)]
#[must_use = "dropping the waiter leaves the queue"]
pub struct Waiter {
    queue: WriteQueue,
    number: u64,
}

impl Drop for Waiter {
    fn drop(&mut self) {
        let number = self.number;
        let left = self.queue.lock().leave(number);
        drop(left);
    }
}

impl WriteQueue {
    /// Creates an empty queue.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    fn lock(&self) -> MutexGuard<'_, Queue> {
        // No callback runs under the mutex, so a panic in one cannot leave the queue inconsistent.
        self.queue.lock()
    }

    /// Joins the queue. `grant` is called with the lock on the thread that releases it, or before this returns if the
    /// lock is free.
    pub fn join(&self, grant: impl FnOnce(WriteLock) + Send + 'static) -> Waiter {
        self.join_at(|queue| &mut queue.waiting, grant)
    }

    /// Like [`join`](Self::join), with priority. It is for a transaction that has already read and whose snapshot would
    /// become stale while it waits.
    pub fn join_ahead(&self, grant: impl FnOnce(WriteLock) + Send + 'static) -> Waiter {
        self.join_at(|queue| &mut queue.ahead, grant)
    }

    fn join_at(
        &self,
        end: impl FnOnce(&mut Queue) -> &mut VecDeque<(u64, Grant)>,
        grant: impl FnOnce(WriteLock) + Send + 'static,
    ) -> Waiter {
        let mut queue = self.lock();
        let number = queue.next_number;
        queue.next_number += 1;
        let waiter = Waiter {
            queue: self.clone(),
            number,
        };
        if queue.taken {
            end(&mut queue).push_back((number, Box::new(grant)));
        } else {
            queue.taken = true;
            drop(queue);
            grant(WriteLock {
                queue: self.clone(),
            });
        }
        waiter
    }

    /// Takes the lock if it is free.
    #[must_use]
    pub fn try_take(&self) -> Option<WriteLock> {
        let mut queue = self.lock();
        if queue.taken {
            return None;
        }
        queue.taken = true;
        drop(queue);
        Some(WriteLock {
            queue: self.clone(),
        })
    }

    /// Blocks in the queue until the lock is granted. Returns `None` if `limit` expires first.
    #[must_use]
    pub fn wait(&self, limit: Duration) -> Option<WriteLock> {
        let (granted, lock) = channel();
        let _waiter = self.join(move |lock| {
            // If the wait has ended, the error returns the lock, and dropping it passes the lock on.
            let _ = granted.send(lock);
        });
        lock.recv_timeout(limit).ok()
    }

    /// Returns the number of waiters.
    #[must_use]
    pub fn waiting(&self) -> usize {
        let queue = self.lock();
        queue.waiting.len() + queue.ahead.len()
    }

    fn release(&self) {
        let next = {
            let mut queue = self.lock();
            let next = queue.next();
            queue.taken = next.is_some();
            next
        };
        if let Some((_, grant)) = next {
            grant(WriteLock {
                queue: self.clone(),
            });
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use std::sync::mpsc::Receiver;

    fn join(queue: &WriteQueue) -> (Waiter, Receiver<WriteLock>) {
        let (tx, rx) = channel();
        let waiter = queue.join(move |lock| {
            // If the receiver is gone, the lock is dropped and thereby released.
            let _ = tx.send(lock);
        });
        (waiter, rx)
    }

    /// The lock is granted in FIFO order, to one waiter at a time.
    #[test]
    fn locks_are_granted_in_order() {
        let queue = WriteQueue::new();
        let (_a, first) = join(&queue);
        let (_b, second) = join(&queue);
        let (_c, third) = join(&queue);
        let lock = first.try_recv().unwrap();
        assert!(second.try_recv().is_err());
        assert!(queue.try_take().is_none());
        drop(lock);
        let lock = second.try_recv().unwrap();
        assert!(third.try_recv().is_err());
        drop(lock);
        drop(third.try_recv().unwrap());
        assert!(queue.try_take().is_some());
    }

    /// Transactions that have read have priority, but do not starve the others.
    #[test]
    fn priority_does_not_starve_others() {
        let queue = WriteQueue::new();
        let lock = queue.try_take().unwrap();
        let (_a, first) = join(&queue);
        let (_b, second) = join(&queue);
        let join_ahead = || {
            let (tx, rx) = channel();
            (queue.join_ahead(move |lock| drop(tx.send(lock))), rx)
        };
        let (_c, upgrade) = join_ahead();
        let (_d, later) = join_ahead();
        let (gives_up, gone) = join_ahead();
        assert_eq!(queue.waiting(), 5);
        drop(gives_up);
        drop(lock);
        for next in [upgrade, first, later, second] {
            drop(next.try_recv().unwrap());
        }
        assert!(gone.try_recv().is_err());
        assert!(queue.try_take().is_some());
    }

    /// A waiter that leaves does not hold up the others.
    #[test]
    fn leaving_the_queue() {
        let queue = WriteQueue::new();
        let lock = queue.try_take().unwrap();
        let (waiter, gone) = join(&queue);
        let (_stays, rx) = join(&queue);
        drop(waiter);
        drop(lock);
        assert!(gone.try_recv().is_err());
        assert!(rx.try_recv().is_ok());
    }

    /// A lock that is granted to a waiter that is gone passes to the next one.
    #[test]
    fn a_lock_granted_to_a_departed_waiter_passes_on() {
        let queue = WriteQueue::new();
        let lock = queue.try_take().unwrap();
        let (_ticket, gone) = join(&queue);
        drop(gone);
        let (_stays, rx) = join(&queue);
        drop(lock);
        assert!(rx.try_recv().is_ok());
    }
}
