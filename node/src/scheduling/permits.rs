//! Places for statements that take long: a few for each processor, and a queue for the rest.
//!
//! A scan keeps a processor busy for as long as it takes. A hundred at once would not be done any sooner than one after the other,
//! but everything else that wants the processor would have to wait for a hundred slices of time: writers, and the threads that
//! tell the other nodes that this one still leads. So a statement that leaves the network threads needs a [`Permit`], of which
//! there are [few](PER_PROCESSOR); the others wait in a queue, first come, first served, and without a thread.
//!
//! Nobody may keep a place without working:
//!
//! - A statement that has worked for a [while](SLICE) makes way for those that wait, and goes to the end of the queue with its
//!   snapshot and its thread. So a query that never ends does not hold up those that take a moment.
//! - One that waits for its client to take rows [steps aside](Working::aside).
//! - One that waits for the write lock has no place yet, and one that waits for a quorum has none any more.
//! - Others wait for the holder of a write lock, so holders have a queue of their own, without readers. So do clients that open a
//!   database or prepare a statement: hundreds may come at once, and each takes a moment only.
//!
//! How long a statement takes is known when it has been run once. The first time it is tried on a network thread, and those have
//! other things to do as well: after [several](TRIALS) in a row that were tried in vain, new ones go to the queue at once, until
//! one turns out to be short.
//!
//! Statements that were begun keep a thread, and of these the runtime has a limited number. So only a [limited number](MOST_READING)
//! is begun, and the place of one that has ended or stepped aside is never given to one that would have to wait for a thread.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::Instant;

/// More than one, since some wait for the disk.
const PER_PROCESSOR: usize = 2;
/// How long a statement works before it makes way for others.
const SLICE: Duration = Duration::from_millis(50);
/// Statements that have threads at once, of those that read and of those that write: together fewer than the runtime has (512).
const MOST_READING: usize = 320;
const MOST_WRITING: usize = 64;

/// New statements in a row that may be tried on a network thread, and take too long for it.
const TRIALS: usize = 16;

/// What a statement needs a place for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// It only reads, and nobody waits for it but its client.
    Reading,
    /// It has the write lock.
    Writing,
    /// It is soon done, whatever it is: a session is opened, or a statement prepared.
    Preparing,
}

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct WorkerPermits {
    reading: Arc<Row>,
    writing: Arc<Row>,
    preparing: Arc<Row>,
    /// How many new statements in a row have taken long.
    long: AtomicUsize,
}

/// Some places, and the queue for them.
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
    /// It has a thread already.
    has_begun: bool,
}

/// The right to work for long, until it is dropped.
#[derive(Debug)]
pub(crate) struct Permit {
    row: Arc<Row>,
    /// Since when; `None` while somebody else has it.
    since: Option<Instant>,
}

/// A statement in the queue, which it may leave.
struct Standing {
    row: Arc<Row>,
    granted: oneshot::Receiver<()>,
}

impl WorkerPermits {
    /// Places on a machine with this many processors.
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

    /// Whether a statement that was never run may be tried on a network thread.
    pub(crate) fn may_try(&self) -> bool {
        self.long.load(Ordering::Relaxed) < TRIALS
    }

    /// A statement was run, or tried, for the first time.
    pub(crate) fn learn(&self, took_long: bool) {
        if took_long {
            self.long.fetch_add(1, Ordering::Relaxed);
        } else {
            self.long.store(0, Ordering::Relaxed);
        }
    }

    /// A place, if one is free and nobody waits for it.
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

    /// A place, as soon as one is free for this caller.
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
        // Granted, and nobody has come to take it.
        if self.granted.try_recv().is_ok() {
            drop(Permit::of(&self.row));
        }
    }
}

impl State {
    /// Takes out the next one.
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

    /// Gives free places to those who wait.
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
                // It has left the queue.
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

    /// Lets somebody else have it.
    fn leave(&mut self) {
        if self.since.take().is_some() {
            self.row.state.lock().free += 1;
            self.row.hand_out();
        }
    }

    /// Waits for a place again. Blocks.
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

/// The place of a session while it runs a statement that needs one.
#[derive(Debug, Default)]
pub(crate) struct Working(Mutex<Option<Permit>>);

/// Gives the place up when it is dropped, also when the statement panics.
#[derive(Debug)]
pub(crate) struct AtWork(Arc<Working>);

impl Drop for AtWork {
    fn drop(&mut self) {
        let place = self.0.0.lock().take();
        drop(place);
    }
}

impl Working {
    /// The session works in this place from now on.
    pub(crate) fn begin(self: &Arc<Self>, place: Permit) -> AtWork {
        *self.0.lock() = Some(place);
        AtWork(Arc::clone(self))
    }

    /// To be called now and then by a statement that works: makes way if it has worked for long, and others wait. Blocks meanwhile.
    pub(crate) fn make_way(&self) {
        if let Some(place) = &mut *self.0.lock() {
            place.make_way();
        }
    }

    /// Does what may wait for others, while somebody else has the place.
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

    /// Protects: the processors, and the order of those who wait; writers are not among them.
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
        // One leaves the queue before it is granted a place, and one after that.
        drop(gone);
        drop(first);
        drop(second);
        assert!(places.try_enter(Purpose::Reading).is_some());
    }

    /// Protects: those who wait from one that works for ever, or for a client that does not read.
    #[test]
    fn places_are_not_kept_for_nothing() {
        let places = WorkerPermits::new(1);
        let mut taken = fill(&places);
        let working = Arc::new(Working::default());
        let at_work = working.begin(taken.pop().unwrap());
        let mut waiting = pin!(places.enter(Purpose::Reading));
        assert!(poll(waiting.as_mut()).is_pending());
        // Not for long enough.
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

    /// Protects: the network threads from hundreds of clients that send something long for the first time.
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

    /// Protects: the threads that the runtime has. What was begun goes on before anything new.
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
