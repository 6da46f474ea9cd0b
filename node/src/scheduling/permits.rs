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
//! - A statement that waits for its client to read rows [releases its permit](super::working::Working::aside).
//! - A statement that waits for the write lock has no permit yet, and one that waits for a quorum no longer has one.
//! - Other writers wait for the holder of a write lock, so holders have a separate queue, without readers. So do
//!   clients that open a database or prepare a statement: hundreds may arrive at once, and each is quick.
//!
//! The duration of a statement is known once it has run. Its first run is attempted on a network thread, which has
//! other work too. After [several](MAX_INLINE_ATTEMPTS) consecutive attempts have taken too long, new statements go directly to the
//! queue, until one turns out to be short or the network threads have had a pause.
//!
//! A started statement keeps its thread and its memory, so further ones start only within these bounds:
//!
//! - Queries leave some of the [workers](super::threads) to other work.
//! - A *window* follows the memory limit. It widens while no statement ends, because the started ones may be endless.
//! - None starts while one [waits for memory](super::shortage), and one that was restarted for lack of memory runs alone.
//!
//! The system may still refuse a thread. A statement that has one therefore never waits for a statement that has none.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use ferrolite_memory::Account;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

use super::shortage::{Activity, Jobs};
use super::threads::SMALL_NODE_BYTES;

/// More than one, since some statements wait for the disk.
const PER_PROCESSOR: usize = 2;
/// How long a statement runs before it yields to others.
const TIME_SLICE: Duration = Duration::from_millis(50);
/// The window has one statement for this much of the memory limit, and at least two.
const WINDOW_BYTES: u64 = 64 << 20;
/// The window widens if no statement has started or ended for this long: while half of the memory is free, and otherwise.
const SHORT_STALL: Duration = Duration::from_secs(1);
const LONG_STALL: Duration = Duration::from_secs(10);
/// How often a waiter checks for a stall.
const STALL_INTERVAL: Duration = Duration::from_millis(100);
/// A query fails once all threads for queries have waited this long for their clients, which may be waiting for that query.
const UNREAD_TIMEOUT: Duration = Duration::from_secs(30);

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
    last_long: Mutex<Instant>,
    is_inline_allowed: AtomicBool,
}

/// A set of permits and its queue.
#[derive(Debug)]
struct Pool {
    state: Mutex<State>,
    purpose: Purpose,
    permits: usize,
    max_started: usize,
    jobs: Arc<Jobs>,
    progress: AtomicU64,
    /// How often its statements have paused for memory.
    shortages: AtomicU64,
}

#[derive(Debug)]
struct State {
    started: usize,
    /// The started statements that have not reached their thread, and those that work on it.
    arriving: usize,
    running: usize,
    /// The last change was the start of a statement that should run alone.
    is_exclusive: bool,
    /// The window, if it has been widened.
    widened: usize,
    /// When a statement last started or ended.
    changed: Instant,
    waiting: VecDeque<Waiter>,
}

#[derive(Debug)]
enum Waiter {
    New {
        granted: oneshot::Sender<Permit>,
        is_alone: bool,
    },
    /// The statement already has a thread.
    Started(oneshot::Sender<()>),
}

/// The right to run a long statement, until dropped.
#[derive(Debug)]
pub(crate) struct Permit {
    pool: Arc<Pool>,
    stage: Stage,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    Arriving,
    RunningSince(Instant),
    Released,
}

impl WorkerPermits {
    /// Creates the permits for a node with this many processors and worker threads.
    pub(crate) fn new(processors: usize, workers: usize, account: &Account) -> Self {
        let jobs = Jobs::new(account.clone());
        let pool = |purpose, max_started| {
            Arc::new(Pool {
                state: Mutex::new(State {
                    started: 0,
                    arriving: 0,
                    running: 0,
                    is_exclusive: false,
                    widened: 0,
                    changed: Instant::now(),
                    waiting: VecDeque::new(),
                }),
                permits: processors.max(1) * PER_PROCESSOR,
                purpose,
                max_started,
                jobs: Arc::clone(&jobs),
                progress: AtomicU64::new(0),
                shortages: AtomicU64::new(0),
            })
        };
        Self {
            reading: pool(Purpose::Reading, (workers * 5 / 8).max(2)),
            writing: pool(Purpose::Writing, (workers / 8).max(2)),
            preparing: pool(Purpose::Preparing, (workers / 8).max(2)),
            long: AtomicUsize::new(0),
            last_long: Mutex::new(Instant::now()),
            is_inline_allowed: AtomicBool::new(true),
        }
    }

    fn pool(&self, purpose: Purpose) -> &Arc<Pool> {
        match purpose {
            Purpose::Reading => &self.reading,
            Purpose::Writing => &self.writing,
            Purpose::Preparing => &self.preparing,
        }
    }

    pub(super) fn jobs(&self) -> &Arc<Jobs> {
        &self.reading.jobs
    }

    /// For each purpose, a number that grows while its statements make progress, or `None` while none holds a permit.
    pub(crate) fn progress(&self) -> [Option<u64>; 3] {
        let pools = [&self.reading, &self.writing, &self.preparing];
        pools.map(|it| (it.state.lock().held() > 0).then(|| it.progress.load(Ordering::Relaxed)))
    }

    /// Whether the node is small, and statements are queueing for permits or for a write lock.
    pub(crate) fn is_crowded(&self, waiting_writers: usize) -> bool {
        let is_crowded = self.jobs().account.limit_bytes() < SMALL_NODE_BYTES
            && (waiting_writers > 0
                || [&self.reading, &self.writing]
                    .iter()
                    .any(|it| !it.state.lock().waiting.is_empty()));
        if is_crowded {
            self.jobs().note_burst();
        }
        is_crowded
    }

    /// Sets whether statements may start on network threads.
    pub(crate) fn set_inline_allowed(&self, is_allowed: bool) {
        self.is_inline_allowed.store(is_allowed, Ordering::Relaxed);
    }

    pub(crate) fn is_inline_allowed(&self) -> bool {
        self.is_inline_allowed.load(Ordering::Relaxed)
    }

    /// Whether a statement that has never run may be tried on a network thread.
    pub(crate) fn may_try(&self) -> bool {
        self.is_inline_allowed()
            && (self.long.load(Ordering::Relaxed) < MAX_INLINE_ATTEMPTS
                || self.last_long.lock().elapsed() >= TIME_SLICE)
    }

    /// Records the outcome of a statement's first run or attempt.
    pub(crate) fn learn(&self, took_long: bool, was_inline: bool) {
        if !took_long {
            self.long.store(0, Ordering::Relaxed);
        } else if was_inline {
            self.long.fetch_add(1, Ordering::Relaxed);
            *self.last_long.lock() = Instant::now();
        }
    }

    /// Returns a permit if one is free and no statement is waiting.
    pub(crate) fn try_enter(&self, purpose: Purpose) -> Option<Permit> {
        let pool = self.pool(purpose);
        let mut state = pool.state.lock();
        let is_free = state.waiting.is_empty() && pool.may_start(&state, false);
        is_free.then(|| pool.start(&mut state, false))
    }

    /// Waits for a permit.
    pub(crate) async fn enter(&self, purpose: Purpose) -> Permit {
        match self.try_enter(purpose) {
            Some(permit) => permit,
            None => Box::pin(self.queue(purpose, false)).await,
        }
    }

    /// Waits for a permit at the end of the queue. A statement that `is_alone` also waits for the started ones to end.
    pub(crate) async fn queue(&self, purpose: Purpose, is_alone: bool) -> Permit {
        let (pool, (granted, mut grant)) = (self.pool(purpose), oneshot::channel());
        pool.update(|state| state.waiting.push_back(Waiter::New { granted, is_alone }));
        loop {
            // The sender is kept in the queue until it is used.
            if let Ok(Ok(permit)) = timeout(STALL_INTERVAL, &mut grant).await {
                return permit;
            }
            pool.grant_permits();
        }
    }

    /// Sleeps for the timeout of a write lock. It begins again if the holder of such a lock has waited for memory meanwhile.
    pub(crate) async fn lock_timeout(&self, timeout: Duration) {
        let shortages = || Some(self.writing.shortages.load(Ordering::Relaxed));
        let mut seen = None;
        while std::mem::replace(&mut seen, shortages()) != seen {
            tokio::time::sleep(timeout).await;
        }
    }

    /// Waits until the clients of all the queries that can have a thread have stopped reading.
    pub(crate) async fn blocked_by_clients(&self) {
        let pool = &self.reading;
        loop {
            let before = pool.progress.load(Ordering::Relaxed);
            tokio::time::sleep(UNREAD_TIMEOUT).await;
            if pool.progress.load(Ordering::Relaxed) == before
                && pool.jobs.count(Activity::AwaitsClient) >= pool.max_started
            {
                return;
            }
        }
    }
}

impl State {
    fn held(&self) -> usize {
        self.arriving + self.running
    }
}

impl Pool {
    fn update(self: &Arc<Self>, change: impl FnOnce(&mut State)) {
        change(&mut self.state.lock());
        self.grant_permits();
    }

    fn note_progress(&self) {
        self.progress.fetch_add(1, Ordering::Relaxed);
    }

    fn may_start(&self, state: &State, is_alone: bool) -> bool {
        let is_awaited = || self.jobs.count(Activity::AwaitsMemory) > 0;
        // Even a single query would take the memory that a write is waiting for.
        if state.started == 0 && !(self.purpose == Purpose::Reading && is_awaited()) {
            return true;
        }
        if state.held() >= self.permits || state.started >= self.max_started {
            return false;
        }
        let (account, stall) = (&self.jobs.account, state.changed.elapsed());
        if is_alone || state.is_exclusive || state.started == 0 || is_awaited() {
            return stall >= LONG_STALL;
        }
        let window = usize::try_from(account.limit_bytes() / WINDOW_BYTES).unwrap_or(usize::MAX);
        let is_stalled = stall >= SHORT_STALL || state.held() == 0 && stall >= STALL_INTERVAL;
        state.started < window.max(2).max(state.widened)
            || stall >= LONG_STALL
            || is_stalled && account.is_half_free()
    }

    fn start(self: &Arc<Self>, state: &mut State, is_alone: bool) -> Permit {
        state.started += 1;
        state.arriving += 1;
        state.is_exclusive = is_alone;
        state.widened = match state.started == 1 || is_alone {
            true => 0,
            false => state.widened.max(state.started),
        };
        state.changed = Instant::now();
        self.note_progress();
        Permit {
            pool: Arc::clone(self),
            stage: Stage::Arriving,
        }
    }

    /// Grants free permits to waiters. New statements start in order, and started ones pass those that cannot.
    fn grant_permits(self: &Arc<Self>) {
        loop {
            let mut state = self.state.lock();
            let is_gone =
                |it: &mut Waiter| matches!(it, Waiter::New { granted, .. } if granted.is_closed());
            while state.waiting.pop_front_if(is_gone).is_some() {}
            let next = match state.waiting.front() {
                Some(Waiter::New { is_alone, .. }) if self.may_start(&state, *is_alone) => Some(0),
                _ if state.running >= self.permits || state.started == state.held() => None,
                _ => state
                    .waiting
                    .iter()
                    .position(|it| matches!(it, Waiter::Started(_))),
            };
            match next.and_then(|next| state.waiting.remove(next)) {
                Some(Waiter::New { granted, is_alone }) => {
                    let permit = self.start(&mut state, is_alone);
                    drop(state);
                    drop(granted.send(permit));
                }
                Some(Waiter::Started(granted)) => {
                    state.running += usize::from(granted.send(()).is_ok())
                }
                None => return,
            }
        }
    }
}

impl Permit {
    /// Records that the statement has reached its thread.
    pub(super) fn arrive(&mut self) {
        self.stage = Stage::RunningSince(Instant::now());
        let mut state = self.pool.state.lock();
        state.arriving -= 1;
        state.running += 1;
    }

    pub(super) fn note_shortage(&self) {
        self.pool.shortages.fetch_add(1, Ordering::Relaxed);
    }

    /// Temporarily releases the permit.
    pub(super) fn leave(&mut self) {
        self.stage = Stage::Released;
        self.pool.note_progress();
        self.pool.update(|state| state.running -= 1);
    }

    /// Reacquires the permit. Blocks.
    pub(super) fn reacquire(&mut self) {
        let (granted, grant) = oneshot::channel();
        self.pool
            .update(|state| state.waiting.push_back(Waiter::Started(granted)));
        // The sender is kept in the queue until it is used.
        let _ = grant.blocking_recv();
        self.stage = Stage::RunningSince(Instant::now());
    }

    pub(super) fn make_way(&mut self) {
        if matches!(self.stage, Stage::RunningSince(since) if since.elapsed() >= TIME_SLICE) {
            self.pool.note_progress();
            self.stage = Stage::RunningSince(Instant::now());
            if !self.pool.state.lock().waiting.is_empty() {
                self.leave();
                self.reacquire();
            }
        }
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.pool.note_progress();
        self.pool.update(|state| {
            state.started -= 1;
            state.is_exclusive = false;
            state.arriving -= usize::from(self.stage == Stage::Arriving);
            state.running -= usize::from(matches!(self.stage, Stage::RunningSince(_)));
            state.changed = Instant::now();
        });
    }
}

#[cfg(test)]
mod tests;
