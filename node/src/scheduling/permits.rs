//! A fair semaphore for long-running statements: a few permits per processor, and a queue for the rest.
//!
//! A scan occupies a processor until it ends. A hundred concurrent scans would finish no sooner than one after another,
//! but all other work would wait for a hundred time slices, including writers and the threads that send the leader's
//! heartbeats. A statement that leaves the network threads therefore needs a [`Permit`], of which there are
//! [few](PER_PROCESSOR). The others wait in a FIFO queue, without a thread.
//!
//! A permit is held only while the statement works:
//!
//! - After a [time slice](SLICE), a statement yields to waiting ones and moves to the end of the queue, keeping its
//!   snapshot and its thread. An endless query thus does not block short ones.
//! - A statement that waits for its client to read rows [releases its permit](Working::aside).
//! - A statement that waits for the write lock has no permit yet, and one that waits for a quorum no longer has one.
//! - Other writers wait for the holder of a write lock, so holders have a separate queue, without readers. So do
//!   clients that open a database or prepare a statement: hundreds may arrive at once, and each is quick.
//!
//! The duration of a statement is known once it has run. Its first run is attempted on a network thread, which has
//! other work too. After [several](TRIALS) consecutive attempts have taken too long, new statements go directly to the
//! queue, until one turns out to be short.
//!
//! Started statements keep a thread, and the runtime has a limited number of threads. Only a
//! [limited number](MOST_READING) of statements is therefore started, and a released permit is never given to a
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
const SLICE: Duration = Duration::from_millis(50);
/// Maximum number of reading and of writing statements that hold threads. The sum is below the runtime's limit of 512.
const MOST_READING: usize = 320;
const MOST_WRITING: usize = 64;

/// Maximum number of consecutive new statements that may be tried on a network thread and take too long for it.
const TRIALS: usize = 16;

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
    reading: Arc<Row>,
    writing: Arc<Row>,
    preparing: Arc<Row>,
    /// The number of consecutive new statements that have taken long.
    long: AtomicUsize,
}

/// A set of permits and its queue.
#[derive(Debug)]
struct Row {
    state: Mutex<State>,
    most_begun: usize,
}

#[derive(Debug)]
struct State {
    free: usize,
    begun: usize,
    waiting: VecDeque<Waiter>,
}

#[derive(Debug)]
struct Waiter {
    granted: oneshot::Sender<()>,
    /// Whether the statement already has a thread.
    has_begun: bool,
}

/// The right to run a long statement, until dropped.
#[derive(Debug)]
pub(crate) struct Permit {
    row: Arc<Row>,
    /// Since when the permit is held; `None` while it is released to another statement.
    since: Option<Instant>,
}

/// A statement's position in the queue. Dropping it leaves the queue.
struct Standing {
    row: Arc<Row>,
    granted: oneshot::Receiver<()>,
}

impl WorkerPermits {
    /// Creates the permits for a machine with this many processors.
    pub(crate) fn new(processors: usize) -> Self {
        let row = |most_begun| {
            Arc::new(Row {
                state: Mutex::new(State {
                    free: processors.max(1) * PER_PROCESSOR,
                    begun: 0,
                    waiting: VecDeque::new(),
                }),
                most_begun,
            })
        };
        Self {
            reading: row(MOST_READING),
            writing: row(MOST_WRITING),
            preparing: row(MOST_WRITING),
            long: AtomicUsize::new(0),
        }
    }

    fn row(&self, purpose: Purpose) -> &Arc<Row> {
        match purpose {
            Purpose::Reading => &self.reading,
            Purpose::Writing => &self.writing,
            Purpose::Preparing => &self.preparing,
        }
    }

    /// Whether a statement that has never run may be tried on a network thread.
    pub(crate) fn may_try(&self) -> bool {
        self.long.load(Ordering::Relaxed) < TRIALS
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
        let row = self.row(purpose);
        let mut state = row.state.lock();
        if state.free == 0 || state.begun >= row.most_begun || !state.waiting.is_empty() {
            return None;
        }
        state.free -= 1;
        state.begun += 1;
        Some(Permit::of(row))
    }

    /// Waits for a permit.
    pub(crate) async fn enter(&self, purpose: Purpose) -> Permit {
        if let Some(place) = self.try_enter(purpose) {
            return place;
        }
        let row = self.row(purpose);
        let mut standing = Standing {
            row: Arc::clone(row),
            granted: row.stand(false),
        };
        // The sender is kept in the queue until it is used.
        let _ = (&mut standing.granted).await;
        Permit::of(row)
    }
}

impl Drop for Standing {
    fn drop(&mut self) {
        self.granted.close();
        // Release a permit that was granted but never taken.
        if self.granted.try_recv().is_ok() {
            drop(Permit::of(&self.row));
        }
    }
}

impl State {
    /// Removes the next eligible waiter.
    fn next(&mut self, most_begun: usize) -> Option<Waiter> {
        let may_begin = self.begun < most_begun;
        let mut waiting = self.waiting.iter();
        let next = waiting.position(|waiter| waiter.has_begun || may_begin)?;
        self.waiting.remove(next)
    }
}

impl Row {
    /// Joins the end of the queue.
    fn stand(&self, has_begun: bool) -> oneshot::Receiver<()> {
        let (granted, grant) = oneshot::channel();
        self.state
            .lock()
            .waiting
            .push_back(Waiter { granted, has_begun });
        self.hand_out();
        grant
    }

    /// Grants free permits to waiters.
    fn hand_out(&self) {
        loop {
            let next = {
                let mut state = self.state.lock();
                if state.free == 0 {
                    return;
                }
                let Some(next) = state.next(self.most_begun) else {
                    return;
                };
                state.free -= 1;
                state.begun += usize::from(!next.has_begun);
                next
            };
            let has_begun = next.has_begun;
            if next.granted.send(()).is_err() {
                // The waiter has left the queue.
                let mut state = self.state.lock();
                state.free += 1;
                state.begun -= usize::from(!has_begun);
            }
        }
    }
}

impl Permit {
    fn of(row: &Arc<Row>) -> Self {
        Self {
            row: Arc::clone(row),
            since: Some(Instant::now()),
        }
    }

    /// Temporarily releases the permit.
    fn leave(&mut self) {
        if self.since.take().is_some() {
            self.row.state.lock().free += 1;
            self.row.hand_out();
        }
    }

    /// Reacquires the permit. Blocks.
    fn come_back(&mut self) {
        // The sender is kept in the queue until it is used.
        let _ = self.row.stand(true).blocking_recv();
        self.since = Some(Instant::now());
    }

    fn make_way(&mut self) {
        let is_long = self.since.is_some_and(|since| since.elapsed() >= SLICE);
        if is_long && !self.row.state.lock().waiting.is_empty() {
            self.leave();
            self.come_back();
        }
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        {
            let mut state = self.row.state.lock();
            state.begun -= 1;
            state.free += usize::from(self.since.is_some());
        }
        self.row.hand_out();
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
        let place = self.0.0.lock().take();
        drop(place);
    }
}

impl Working {
    /// Gives the session this permit until the returned guard is dropped.
    pub(crate) fn begin(self: &Arc<Self>, place: Permit) -> AtWork {
        *self.0.lock() = Some(place);
        AtWork(Arc::clone(self))
    }

    /// Yields if the statement has used its time slice and others are waiting. A running statement calls this
    /// periodically. Blocks until the permit is reacquired.
    pub(crate) fn make_way(&self) {
        if let Some(place) = &mut *self.0.lock() {
            place.make_way();
        }
    }

    /// Runs `wait`, which may block on others, with the permit released.
    pub(crate) fn aside<T>(&self, wait: impl FnOnce() -> T) -> T {
        let mut place = self.0.lock();
        if let Some(place) = &mut *place {
            place.leave();
        }
        let outcome = wait();
        if let Some(place) = &mut *place {
            place.come_back();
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

    fn fill(places: &WorkerPermits) -> Vec<Permit> {
        std::iter::from_fn(|| places.try_enter(Purpose::Reading)).collect()
    }

    /// Concurrency is limited and waiters are served in order. Writers do not queue with readers.
    #[test]
    fn some_work_and_the_others_wait() {
        let places = WorkerPermits::new(1);
        let mut taken = fill(&places);
        assert_eq!(taken.len(), PER_PROCESSOR);
        assert!(places.try_enter(Purpose::Writing).is_some());
        let mut first = Box::pin(places.enter(Purpose::Reading));
        let mut gone = Box::pin(places.enter(Purpose::Reading));
        let mut second = Box::pin(places.enter(Purpose::Reading));
        for waiting in [&mut first, &mut gone, &mut second] {
            assert!(poll(waiting.as_mut()).is_pending());
        }
        drop(taken.pop());
        assert!(poll(second.as_mut()).is_pending());
        assert!(places.try_enter(Purpose::Reading).is_none());
        let Poll::Ready(first) = poll(first.as_mut()) else {
            panic!("the first in the queue has a place");
        };
        // One waiter leaves the queue before it is granted a permit, and one after.
        drop(gone);
        drop(first);
        drop(second);
        assert!(places.try_enter(Purpose::Reading).is_some());
    }

    /// Neither an endless statement nor a client that does not read starves the waiters.
    #[test]
    fn places_are_not_kept_for_nothing() {
        let places = WorkerPermits::new(1);
        let mut taken = fill(&places);
        let working = Arc::new(Working::default());
        let at_work = working.begin(taken.pop().unwrap());
        let mut waiting = pin!(places.enter(Purpose::Reading));
        assert!(poll(waiting.as_mut()).is_pending());
        // The time slice is not used up yet.
        working.make_way();
        assert!(poll(waiting.as_mut()).is_pending());
        let next = working.aside(|| poll(waiting.as_mut()).map(drop));
        assert!(next.is_ready());

        if let Some(place) = &mut *working.0.lock() {
            place.since = place.since.and_then(|since| since.checked_sub(SLICE));
        }
        let (seen, see) = std::sync::mpsc::channel();
        std::thread::scope(|scope| {
            let mut waiting = Box::pin(places.enter(Purpose::Reading));
            assert!(poll(waiting.as_mut()).is_pending());
            scope.spawn(move || {
                let place = tokio::runtime::Builder::new_current_thread()
                    .build()
                    .unwrap()
                    .block_on(waiting);
                seen.send(()).unwrap();
                drop(place);
            });
            working.make_way();
            see.try_recv().unwrap();
        });
        drop(at_work);
        assert_eq!(fill(&places).len(), 1);
    }

    /// Hundreds of clients that each send a new long statement do not tie up the network threads.
    #[test]
    fn what_takes_long_is_not_tried_for_ever() {
        let places = WorkerPermits::new(1);
        for _ in 0..TRIALS {
            assert!(places.may_try());
            places.learn(true);
        }
        assert!(!places.may_try());
        places.learn(false);
        assert!(places.may_try());
    }

    /// The number of started statements stays within the runtime's threads, and started ones resume before new ones
    /// start.
    #[test]
    fn no_more_are_begun_than_have_threads() {
        let places = WorkerPermits::new(MOST_READING);
        let mut begun = fill(&places);
        assert_eq!(begun.len(), MOST_READING);
        let mut new = pin!(places.enter(Purpose::Reading));
        assert!(poll(new.as_mut()).is_pending());
        let mut paused = begun.pop().unwrap();
        paused.leave();
        assert!(poll(new.as_mut()).is_pending());
        paused.come_back();
        drop(paused);
        assert!(poll(new.as_mut()).is_ready());
    }
}
