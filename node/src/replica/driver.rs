//! Any thread that has an event for the replica also runs it.
//!
//! The replica is a state machine that owns no thread. Events are put into a queue, and one thread at a time takes them out,
//! gives them to the replica, and does what it wants done. A thread that has an event to bring, a session with a
//! transaction, a connection with a peer's message, the log writer with a completed sync, does that itself if no other
//! thread is at it; otherwise it leaves the event to that thread. So a message on its way through a node wakes no thread that is not
//! needed, and waking a thread is most of what a small write costs; and what comes while the replica is busy is taken
//! together, as one batch.
//!
//! No thread is kept for long: after a few rounds the rest is left to the replica's own thread, which is otherwise there for
//! the passing of time. It sleeps until the next thing is [due](super::driver::deadline), and is woken if an event brings something that is due
//! earlier.

mod deadline;
mod dispatch;
mod idle;

use std::collections::VecDeque;
use std::panic::AssertUnwindSafe;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, MutexGuard, OnceLock, PoisonError, TryLockError};
use std::thread::Thread;
use std::time::Duration;

use ferrolite_consensus::Event as Input;
use parking_lot::Mutex;

use super::Replica;
use crate::databases::checkpoint::Outcome;
use crate::replica::driver::idle::IdleTracker;
use crate::replica::event::Event;
use crate::replica::lease::Lease;
use crate::replica::transport::Transport;
use crate::storage::Completions;
use crate::storage::log_writer::Stored;

/// Maximum events handled in one round, so that time and peers get their turn under any load.
const EVENTS_AT_ONCE: usize = 256;
/// With more events waiting, peers are not read from until some are taken.
const MANY_EVENTS: usize = 1024;
/// Rounds that a thread which brought an event runs, before it leaves the rest to the replica's own thread.
const ROUNDS: usize = 8;
/// The longest sleep while statements run, and for how long after the last.
const LIGHT_SLEEP_MS: u64 = 50;
const LIGHT_FOR_MS: u64 = 500;
/// The cluster is at rest when no statement has come for so long.
const REST_AFTER_MS: u64 = 10_000;

/// Interval between looks at the data directory, and how much earlier one comes if the thread is up anyhow.
const LOOK_MS: u64 = 1000;
const LOOK_EARLIER_MS: u64 = 250;

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct Driver {
    waiting: Mutex<VecDeque<Event>>,
    /// The standard mutex, because poisoning is used here: a panic under this lock stops the replica.
    state: std::sync::Mutex<State>,
    clock: Arc<Lease>,
    /// The replica's own thread, once it runs.
    own: OnceLock<Own>,
    /// When the own thread wakes by itself; 0 while it is up.
    wakes_at: AtomicU64,
    rest: IdleTracker,
    rest_after_ms: AtomicU64,
    /// When the data directory is to be looked at again.
    looks_at: AtomicU64,
    /// The replica has stopped for good.
    has_stopped: AtomicBool,
}

/// What runs the replica when only time has passed.
#[derive(Debug)]
enum Own {
    Thread(Thread),
    #[cfg(feature = "simulation")]
    Task(Arc<tokio::sync::Notify>),
}

enum State {
    /// The replica is still being made; events wait for it.
    Starting,
    Running(Box<Running>),
    /// The replica is gone: events are dropped, and with them the senders of their answers.
    Stopped,
}

struct Running {
    replica: Replica,
    peers: Box<dyn Transport>,
}

impl std::fmt::Debug for State {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Starting => "Starting",
            Self::Running(_) => "Running",
            Self::Stopped => "Stopped",
        })
    }
}

impl Driver {
    /// A driver without a replica so far, whose time is that of `clock`.
    pub(crate) fn new(clock: Arc<Lease>) -> Self {
        Self {
            waiting: Mutex::default(),
            state: std::sync::Mutex::new(State::Starting),
            clock,
            own: OnceLock::new(),
            wakes_at: AtomicU64::new(0),
            rest: IdleTracker::default(),
            rest_after_ms: AtomicU64::new(REST_AFTER_MS),
            looks_at: AtomicU64::new(0),
            has_stopped: AtomicBool::new(false),
        }
    }

    /// The replica to drive from now on.
    pub(crate) fn start(&self, replica: Replica, peers: Box<dyn Transport>) {
        let running = Box::new(Running { replica, peers });
        *self.state.lock().unwrap_or_else(PoisonError::into_inner) = State::Running(running);
    }

    /// Puts an event into the queue; the caller [drives](Self::drive) the replica, now or after a few more.
    pub(crate) fn post(&self, event: Event) {
        self.waiting.lock().push_back(event);
    }

    /// Whether so many events wait that callers should bring no more if they can help it.
    pub(crate) fn is_behind(&self) -> bool {
        self.waiting.lock().len() > MANY_EVENTS
    }

    /// [Puts](Self::post) an event into the queue, and drives the replica.
    pub(crate) fn send(&self, event: Event) {
        self.post(event);
        self.drive();
    }

    /// Has the replica take what waits, by this thread unless another is at it already.
    pub(crate) fn drive(&self) {
        for _ in 0..ROUNDS {
            let mut state = match self.state.try_lock() {
                Ok(state) => state,
                // The thread that has it looks at the queue again after it has let go of it.
                Err(TryLockError::WouldBlock) => return,
                Err(TryLockError::Poisoned(poisoned)) => self.stop(poisoned.into_inner()),
            };
            if !self.round(&mut state) {
                drop(state);
                // It ends as well.
                self.wake();
                return;
            }
            let is_due_earlier = match &*state {
                State::Running(running) => {
                    let due = running.replica.due_at(self.clock.now_ms());
                    due < self.wakes_at.load(Ordering::Relaxed)
                }
                State::Starting | State::Stopped => false,
            };
            drop(state);
            if is_due_earlier {
                self.wake();
            }
            if self.waiting.lock().is_empty() {
                return;
            }
        }
        self.wake();
    }

    /// Has the own thread look what there is to do.
    fn wake(&self) {
        match self.own.get() {
            Some(Own::Thread(thread)) => thread.unpark(),
            #[cfg(feature = "simulation")]
            Some(Own::Task(bell)) => bell.notify_one(),
            None => {}
        }
    }

    /// A statement runs.
    pub(crate) fn note_activity(&self) {
        if self.rest.note_activity() {
            self.wake();
        }
    }

    /// The replica's own thread: gives it the time, until it is stopped. Calls `between` again and again while statements run; it says
    /// whether one does.
    pub(crate) fn run(&self, between: impl Fn() -> bool) {
        // Only this thread sets it.
        let _ = self.own.set(Own::Thread(std::thread::current()));
        loop {
            self.look();
            let mut state = match self.state.lock() {
                Ok(state) => state,
                Err(poisoned) => self.stop(poisoned.into_inner()),
            };
            if !self.round(&mut state) {
                return;
            }
            let Some(due) = self.note_due(&state) else {
                return;
            };
            drop(state);
            let sleeps_lightly = between();
            if self.waiting.lock().is_empty() {
                let due = if sleeps_lightly {
                    due.min(Duration::from_millis(LIGHT_SLEEP_MS))
                } else {
                    due
                };
                std::thread::park_timeout(due);
            }
        }
    }

    /// How long the replica may be left alone, if nothing happens; `None` if there is none any more. Whoever has an event for it from now
    /// on that makes something due earlier wakes the thread which asks.
    fn note_due(&self, state: &State) -> Option<Duration> {
        let now = self.clock.now_ms();
        let replica = match state {
            State::Running(running) => &running.replica,
            State::Starting => return Some(Duration::ZERO),
            State::Stopped => return None,
        };
        let due = replica
            .due_at(now)
            .min(self.looks_at.load(Ordering::Relaxed));
        let is_light = self.rest.quiet_ms(now) < LIGHT_FOR_MS || !self.rest.try_park();
        let due = if is_light {
            due.min(now.saturating_add(LIGHT_SLEEP_MS))
        } else {
            due
        };
        self.wakes_at.store(due, Ordering::Relaxed);
        Some(Duration::from_millis(due.saturating_sub(now)))
    }

    /// Tells the replica whether the cluster is at rest, and now and then how the data directory is. The replica is not locked while
    /// that is looked at: the disk may not answer.
    pub(crate) fn look(&self) {
        self.wakes_at.store(0, Ordering::Relaxed);
        let now = self.clock.now_ms();
        let rests = self.rest.quiet_ms(now) >= self.rest_after_ms.load(Ordering::Relaxed);
        let store = match self.state.lock().as_deref_mut() {
            Ok(State::Running(running)) => {
                running.replica.set_at_rest(now, rests);
                Arc::clone(&running.replica.node.store)
            }
            // After a panic it is stopped with the next round.
            Ok(State::Starting | State::Stopped) | Err(_) => return,
        };
        if now.saturating_add(LOOK_EARLIER_MS) < self.looks_at.load(Ordering::Relaxed) {
            return;
        }
        self.looks_at
            .store(now.saturating_add(LOOK_MS), Ordering::Relaxed);
        if let Some(look) = store.space.look() {
            self.post(Event::Disk(look));
        }
    }

    /// In place of a thread: `bell` wakes the task that runs the replica.
    #[cfg(feature = "simulation")]
    pub(crate) fn attend(&self, bell: Arc<tokio::sync::Notify>) {
        // Nobody else sets it in a simulation.
        let _ = self.own.set(Own::Task(bell));
    }

    /// How long the replica may be left alone, if nothing happens; `None` if there is none any more.
    #[cfg(feature = "simulation")]
    pub(crate) fn due_in(&self) -> Option<Duration> {
        self.note_due(&self.state.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// The cluster is at rest so soon after the last statement.
    #[cfg(feature = "simulation")]
    pub(crate) fn rest_after(&self, pause: Duration) {
        let ms = u64::try_from(pause.as_millis()).unwrap_or(u64::MAX);
        self.rest_after_ms.store(ms, Ordering::Relaxed);
    }

    /// The machine has lost its power: the replica is gone as it is.
    #[cfg(feature = "simulation")]
    pub(crate) fn cut(&self) {
        *self.state.lock().unwrap_or_else(PoisonError::into_inner) = State::Stopped;
        self.waiting.lock().clear();
    }

    /// Gives the replica the time and what waits, and does what it wants done. Says whether there is still a replica, or
    /// will be one.
    fn round(&self, state: &mut State) -> bool {
        let running = match state {
            State::Running(running) => running,
            State::Starting => return true,
            State::Stopped => {
                self.waiting.lock().clear();
                return false;
            }
        };
        let events: Vec<Event> = {
            let mut waiting = self.waiting.lock();
            let count = waiting.len().min(EVENTS_AT_ONCE);
            waiting.drain(..count).collect()
        };
        let now = self.clock.now_ms();
        for event in events {
            running.replica.handle(now, event);
        }
        running.replica.step(now, Input::Tick);
        running.replica.act(now, &mut *running.peers);
        running.peers.flush();
        if !running.replica.stopping {
            return true;
        }
        self.has_stopped.store(true, Ordering::Release);
        if let State::Running(running) = std::mem::replace(state, State::Stopped) {
            running.replica.close();
        }
        self.waiting.lock().clear();
        false
    }

    /// The replica has panicked: nobody can tell what state it is in, so it takes no further part.
    fn stop<'a>(&self, mut state: MutexGuard<'a, State>) -> MutexGuard<'a, State> {
        self.has_stopped.store(true, Ordering::Release);
        if let State::Running(mut running) = std::mem::replace(&mut *state, State::Stopped) {
            let told = std::panic::catch_unwind(AssertUnwindSafe(|| running.replica.fail()));
            if told.is_err() {
                log::error!("the replica has failed, and has not told those who wait");
            }
        }
        state
    }
}

impl Completions<Stored> for Driver {
    fn post(&self, done: Stored) {
        Self::post(self, Event::Stored(done));
    }

    fn drive(&self) {
        Self::drive(self);
    }

    fn has_stopped(&self) -> bool {
        self.has_stopped.load(Ordering::Acquire)
    }

    fn is_quiet(&self) -> bool {
        self.rest.is_quiet()
    }
}

impl Completions<Outcome> for Driver {
    fn post(&self, done: Outcome) {
        Self::post(self, Event::Checkpointed(done));
    }

    fn drive(&self) {
        Self::drive(self);
    }

    fn has_stopped(&self) -> bool {
        self.has_stopped.load(Ordering::Acquire)
    }

    fn is_quiet(&self) -> bool {
        self.rest.is_quiet()
    }
}
