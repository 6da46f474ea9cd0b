//! A fair semaphore for long-running statements: a few permits per processor, and a queue for the rest.
//!
//! A scan occupies a processor until it ends. A hundred concurrent scans would finish no sooner than one after another,
//! but all other work would wait for a hundred time slices, including writers and the threads that send the leader's
//! heartbeats. A statement that leaves the network threads therefore needs a [`Permit`], of which there are
//! [few](PER_PROCESSOR). The others wait in a FIFO queue, without a thread.
//!
//! A permit is held only while the statement works:
//!
//! - After a [time slice](TIME_SLICE), a statement yields to waiting ones and moves to the end of the queue, keeping its
//!   snapshot and its thread. An endless query thus does not block short ones.
//! - A statement that waits for its client to read rows [releases its permit](Working::aside).
//! - A statement that waits for the write lock has no permit yet, and one that waits for a quorum no longer has one.
//! - Other writers wait for the holder of a write lock, so holders have a separate queue, without readers. So do
//!   clients that open a database or prepare a statement: hundreds may arrive at once, and each is quick.
//!
//! The duration of a statement is known once it has run. Its first run is attempted on a network thread, which has
//! other work too. After [several](MAX_INLINE_ATTEMPTS) consecutive attempts have taken too long, new statements go directly to the
//! queue, until one turns out to be short.
//!
//! Started statements keep a thread, and the runtime has a limited number of threads. Only a
//! [limited number](MAX_READERS) of statements is therefore started, and a released permit is never given to a
//! statement that would have to wait for a thread.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::Instant;

/// More than one, since some statements wait for the disk.
const PER_PROCESSOR: usize = 2;
/// How long a statement runs before it yields to others.
const TIME_SLICE: Duration = Duration::from_millis(50);
/// Maximum number of reading and of writing statements that hold threads. The sum is below the runtime's limit of 512.
const MAX_READERS: usize = 320;
const MAX_WRITERS: usize = 64;

/// Maximum number of consecutive new statements that may be tried on a network thread and take too long for it.
const MAX_INLINE_ATTEMPTS: usize = 16;

/// The kind of work that a permit is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// The statement only reads, and only its client waits for it.
    Reading,
    /// The statement holds the write lock.
    Writing,
    /// Short work: opening a session or preparing a statement.
    Preparing,
}

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct WorkerPermits {
    reading: Arc<Pool>,
    writing: Arc<Pool>,
    preparing: Arc<Pool>,
    /// The number of consecutive new statements that have taken long.
    long: AtomicUsize,
}

/// A set of permits and its queue.
#[derive(Debug)]
struct Pool {
    state: Mutex<State>,
    max_started: usize,
}

#[derive(Debug)]
struct State {
    free: usize,
    started: usize,
    waiting: VecDeque<Waiter>,
}

#[derive(Debug)]
struct Waiter {
    granted: oneshot::Sender<()>,
    /// Whether the statement already has a thread.
    has_started: bool,
}

/// The right to run a long statement, until dropped.
#[derive(Debug)]
pub(crate) struct Permit {
    pool: Arc<Pool>,
    /// Since when the permit is held; `None` while it is released to another statement.
    since: Option<Instant>,
}

/// A statement's position in the queue. Dropping it leaves the queue.
struct Queued {
    pool: Arc<Pool>,
    granted: oneshot::Receiver<()>,
}

impl WorkerPermits {
    /// Creates the permits for a machine with this many processors.
    pub(crate) fn new(processors: usize) -> Self {
        let pool = |max_started| {
            Arc::new(Pool {
                state: Mutex::new(State {
                    free: processors.max(1) * PER_PROCESSOR,
                    started: 0,
                    waiting: VecDeque::new(),
                }),
                max_started,
            })
        };
        Self {
            reading: pool(MAX_READERS),
            writing: pool(MAX_WRITERS),
            preparing: pool(MAX_WRITERS),
            long: AtomicUsize::new(0),
        }
    }

    fn pool(&self, purpose: Purpose) -> &Arc<Pool> {
        match purpose {
            Purpose::Reading => &self.reading,
            Purpose::Writing => &self.writing,
            Purpose::Preparing => &self.preparing,
        }
    }

    /// Whether a statement that has never run may be tried on a network thread.
    pub(crate) fn may_try(&self) -> bool {
        self.long.load(Ordering::Relaxed) < MAX_INLINE_ATTEMPTS
    }

    /// Records the outcome of a statement's first run or attempt.
    pub(crate) fn learn(&self, took_long: bool) {
        if took_long {
            self.long.fetch_add(1, Ordering::Relaxed);
        } else {
            self.long.store(0, Ordering::Relaxed);
        }
    }

    /// Returns a permit if one is free and no statement is waiting.
    pub(crate) fn try_enter(&self, purpose: Purpose) -> Option<Permit> {
        let pool = self.pool(purpose);
        let mut state = pool.state.lock();
        if state.free == 0 || state.started >= pool.max_started || !state.waiting.is_empty() {
            return None;
        }
        state.free -= 1;
        state.started += 1;
        Some(Permit::of(pool))
    }

    /// Waits for a permit.
    pub(crate) async fn enter(&self, purpose: Purpose) -> Permit {
        if let Some(permit) = self.try_enter(purpose) {
            return permit;
        }
        let pool = self.pool(purpose);
        let mut queued = Queued {
            pool: Arc::clone(pool),
            granted: pool.enqueue(false),
        };
        // The sender is kept in the queue until it is used.
        let _ = (&mut queued.granted).await;
        Permit::of(pool)
    }
}

impl Drop for Queued {
    fn drop(&mut self) {
        self.granted.close();
        // Release a permit that was granted but never taken.
        if self.granted.try_recv().is_ok() {
            drop(Permit::of(&self.pool));
        }
    }
}

impl State {
    /// Removes the next eligible waiter.
    fn next(&mut self, max_started: usize) -> Option<Waiter> {
        let may_begin = self.started < max_started;
        let mut waiting = self.waiting.iter();
        let next = waiting.position(|waiter| waiter.has_started || may_begin)?;
        self.waiting.remove(next)
    }
}

impl Pool {
    /// Joins the end of the queue.
    fn enqueue(&self, has_started: bool) -> oneshot::Receiver<()> {
        let (granted, grant) = oneshot::channel();
        self.state.lock().waiting.push_back(Waiter {
            granted,
            has_started,
        });
        self.grant_permits();
        grant
    }

    /// Grants free permits to waiters.
    fn grant_permits(&self) {
        loop {
            let next = {
                let mut state = self.state.lock();
                if state.free == 0 {
                    return;
                }
                let Some(next) = state.next(self.max_started) else {
                    return;
                };
                state.free -= 1;
                state.started += usize::from(!next.has_started);
                next
            };
            let has_started = next.has_started;
            if next.granted.send(()).is_err() {
                // The waiter has left the queue.
                let mut state = self.state.lock();
                state.free += 1;
                state.started -= usize::from(!has_started);
            }
        }
    }
}

impl Permit {
    fn of(pool: &Arc<Pool>) -> Self {
        Self {
            pool: Arc::clone(pool),
            since: Some(Instant::now()),
        }
    }

    /// Temporarily releases the permit.
    fn leave(&mut self) {
        if self.since.take().is_some() {
            self.pool.state.lock().free += 1;
            self.pool.grant_permits();
        }
    }

    /// Reacquires the permit. Blocks.
    fn reacquire(&mut self) {
        // The sender is kept in the queue until it is used.
        let _ = self.pool.enqueue(true).blocking_recv();
        self.since = Some(Instant::now());
    }

    fn make_way(&mut self) {
        let is_long = self
            .since
            .is_some_and(|since| since.elapsed() >= TIME_SLICE);
        if is_long && !self.pool.state.lock().waiting.is_empty() {
            self.leave();
            self.reacquire();
        }
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        {
            let mut state = self.pool.state.lock();
            state.started -= 1;
            state.free += usize::from(self.since.is_some());
        }
        self.pool.grant_permits();
    }
}

/// Holds a session's permit while it runs a statement that needs one.
#[derive(Debug, Default)]
pub(crate) struct Working(Mutex<Option<Permit>>);

/// Releases the permit when dropped, even if the statement panics.
#[derive(Debug)]
pub(crate) struct AtWork(Arc<Working>);

impl Drop for AtWork {
    fn drop(&mut self) {
        let permit = self.0.0.lock().take();
        drop(permit);
    }
}

impl Working {
    /// Gives the session this permit until the returned guard is dropped.
    pub(crate) fn begin(self: &Arc<Self>, permit: Permit) -> AtWork {
        *self.0.lock() = Some(permit);
        AtWork(Arc::clone(self))
    }

    /// Yields if the statement has used its time slice and others are waiting. A running statement calls this
    /// periodically. Blocks until the permit is reacquired.
    pub(crate) fn make_way(&self) {
        if let Some(permit) = &mut *self.0.lock() {
            permit.make_way();
        }
    }

    /// Runs `wait`, which may block on others, with the permit released.
    pub(crate) fn aside<T>(&self, wait: impl FnOnce() -> T) -> T {
        let mut permit = self.0.lock();
        if let Some(permit) = &mut *permit {
            permit.leave();
        }
        let outcome = wait();
        if let Some(permit) = &mut *permit {
            permit.reacquire();
        }
        outcome
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use std::future::Future;
    use std::pin::{Pin, pin};
    use std::task::{Context, Poll, Waker};

    fn poll<T>(future: Pin<&mut impl Future<Output = T>>) -> Poll<T> {
        future.poll(&mut Context::from_waker(Waker::noop()))
    }

    fn fill(permits: &WorkerPermits) -> Vec<Permit> {
        std::iter::from_fn(|| permits.try_enter(Purpose::Reading)).collect()
    }

    /// Concurrency is limited and waiters are served in order. Writers do not queue with readers.
    #[test]
    fn permits_are_granted_in_order() {
        let permits = WorkerPermits::new(1);
        let mut taken = fill(&permits);
        assert_eq!(taken.len(), PER_PROCESSOR);
        assert!(permits.try_enter(Purpose::Writing).is_some());
        let mut first = Box::pin(permits.enter(Purpose::Reading));
        let mut gone = Box::pin(permits.enter(Purpose::Reading));
        let mut second = Box::pin(permits.enter(Purpose::Reading));
        for waiting in [&mut first, &mut gone, &mut second] {
            assert!(poll(waiting.as_mut()).is_pending());
        }
        drop(taken.pop());
        assert!(poll(second.as_mut()).is_pending());
        assert!(permits.try_enter(Purpose::Reading).is_none());
        let Poll::Ready(first) = poll(first.as_mut()) else {
            panic!("the first in the queue has a place");
        };
        // One waiter leaves the queue before it is granted a permit, and one after.
        drop(gone);
        drop(first);
        drop(second);
        assert!(permits.try_enter(Purpose::Reading).is_some());
    }

    /// Neither an endless statement nor a client that does not read starves the waiters.
    #[test]
    fn long_or_blocked_statements_yield() {
        let permits = WorkerPermits::new(1);
        let mut taken = fill(&permits);
        let working = Arc::new(Working::default());
        let at_work = working.begin(taken.pop().unwrap());
        let mut waiting = pin!(permits.enter(Purpose::Reading));
        assert!(poll(waiting.as_mut()).is_pending());
        // The time slice is not used up yet.
        working.make_way();
        assert!(poll(waiting.as_mut()).is_pending());
        let next = working.aside(|| poll(waiting.as_mut()).map(drop));
        assert!(next.is_ready());

        if let Some(permit) = &mut *working.0.lock() {
            permit.since = permit.since.and_then(|since| since.checked_sub(TIME_SLICE));
        }
        let (seen, see) = std::sync::mpsc::channel();
        std::thread::scope(|scope| {
            let mut waiting = Box::pin(permits.enter(Purpose::Reading));
            assert!(poll(waiting.as_mut()).is_pending());
            scope.spawn(move || {
                let permit = tokio::runtime::Builder::new_current_thread()
                    .build()
                    .unwrap()
                    .block_on(waiting);
                seen.send(()).unwrap();
                drop(permit);
            });
            working.make_way();
            see.try_recv().unwrap();
        });
        drop(at_work);
        assert_eq!(fill(&permits).len(), 1);
    }

    /// Hundreds of clients that each send a new long statement do not tie up the network threads.
    #[test]
    fn inline_attempts_are_limited() {
        let permits = WorkerPermits::new(1);
        for _ in 0..MAX_INLINE_ATTEMPTS {
            assert!(permits.may_try());
            permits.learn(true);
        }
        assert!(!permits.may_try());
        permits.learn(false);
        assert!(permits.may_try());
    }

    /// The number of started statements stays within the runtime's threads, and started ones resume before new ones
    /// start.
    #[test]
    fn started_statements_are_limited() {
        let permits = WorkerPermits::new(MAX_READERS);
        let mut started = fill(&permits);
        assert_eq!(started.len(), MAX_READERS);
        let mut new = pin!(permits.enter(Purpose::Reading));
        assert!(poll(new.as_mut()).is_pending());
        let mut paused = started.pop().unwrap();
        paused.leave();
        assert!(poll(new.as_mut()).is_pending());
        paused.reacquire();
        drop(paused);
        assert!(poll(new.as_mut()).is_ready());
    }
}
