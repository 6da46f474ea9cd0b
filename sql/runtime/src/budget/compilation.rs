//! Interruption and memory of the engine's compiler, which checks neither itself.
//!
//! Two mechanisms cover the two ways in which a short statement can take seconds to compile:
//!
//! - Views and common table expressions expand to thousands of queries. Each gets an
//!   interrupt point, which calls [`poll`].
//! - Triggers and foreign key actions expand to thousands of writes, and the engine calls nothing of ours between them. It
//!   does refuse to compile a write on a `query_only` connection. A [watchdog](watch) thread therefore polls the budget,
//!   and sets that flag once the statement has to stop.

use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use limbo_core::{Connection, LimboError};

use super::{Budget, CURRENT, SUSPENDED, State, TICKS_PER_POLL, enforce, stop_if, with_current};
use crate::error::Error;

/// Triggers and foreign key actions with fewer terms, about 100 statements, compile in milliseconds and get no watchdog.
const WATCHED_TERMS: u64 = 10_000;
/// A compilation that needs less memory does not reserve it.
const EXPECTED_BYTES: u64 = 1 << 20;
const WATCH_INTERVAL: Duration = Duration::from_millis(10);

thread_local! {
    /// This thread is inside [`interruptible`].
    static IS_ACTIVE: Cell<bool> = const { Cell::new(false) };
    static WATCHDOG: RefCell<Option<Watchdog>> = const { RefCell::new(None) };
}

struct Watchdog {
    /// Dropping the sender ends the thread.
    finished: mpsc::Sender<()>,
    /// Returns whether it has set `query_only`.
    thread: JoinHandle<bool>,
    connection: Arc<Connection>,
}

/// Ends the outermost compilation, also when the engine panics.
struct Active;

impl Drop for Active {
    fn drop(&mut self) {
        IS_ACTIVE.set(false);
        if let Some(watchdog) = WATCHDOG.take() {
            drop(watchdog.finished);
            if watchdog.thread.join().unwrap_or(true) {
                watchdog.connection.set_query_only(false);
            }
        }
    }
}

/// Runs `compile` such that it fails once the current statement has to stop.
///
/// A statement is stopped only once, so the statements that undo it compile without interruption.
pub fn interruptible<T>(compile: impl FnOnce() -> Result<T, LimboError>) -> Result<T, LimboError> {
    if IS_ACTIVE.get() || with_current(|state| state.run.stop.is_some()) != Some(false) {
        return compile();
    }
    IS_ACTIVE.set(true);
    let active = Active;
    let compiled = compile();
    drop(active);
    // The engine ignores the errors of some function lookups, and may have finished before it saw the watchdog's flag.
    stop_if(|state| state.run.stop.is_some())?;
    compiled
}

/// Returns whether this thread is inside [`interruptible`].
pub(super) fn is_active() -> bool {
    IS_ACTIVE.get()
}

/// Checks the budget at once, including the interrupt callback. After a stop, it fails until the compilation has ended.
pub fn poll() -> Result<(), LimboError> {
    if !is_active() {
        return Ok(());
    }
    stop_if(|state| {
        state.run.ticks = (state.run.ticks + 1).next_multiple_of(TICKS_PER_POLL) - 1;
        state.enforce(State::tick) || state.run.stop.is_some()
    })
}

/// Reserves `bytes` until the compilation has ended. Neither the parser nor the compiler can be measured while it allocates.
pub fn expect_memory(bytes: u64) -> Result<(), LimboError> {
    if bytes < EXPECTED_BYTES {
        return Ok(());
    }
    enforce(|state| {
        state.run.meter.expect(bytes);
        state.give_notice(bytes);
        state.reserve(0)
    })
}

/// Starts a watchdog if the statement that is being compiled fires triggers and foreign key actions of this many terms. A
/// statement with an allowance is stopped instead, so that it is compiled again where it blocks no other.
pub fn watch(connection: &Arc<Connection>, terms: u64) -> Result<(), LimboError> {
    if terms < WATCHED_TERMS || !is_active() || SUSPENDED.get() {
        return Ok(());
    }
    enforce(|state| match state.run.allowance {
        Some(_) => Err(Error::AllowanceExceeded),
        None => Ok(()),
    })?;
    WATCHDOG.with_borrow_mut(|watchdog| {
        if watchdog.is_none() {
            let budget = CURRENT.with_borrow(Clone::clone);
            *watchdog = budget.and_then(|budget| Watchdog::start(budget, connection));
        }
    });
    Ok(())
}

/// The watchdog's check. The stack and the memory can only be measured on the statement's own thread.
fn has_to_stop(state: &mut State) -> bool {
    state.enforce(|state| {
        state.check_callback()?;
        state.check_time(Instant::now()).map(drop)
    })
}

impl Watchdog {
    /// Returns `None` if the system has no thread to spare. The compilation then runs to its end.
    fn start(budget: Arc<Budget>, connection: &Arc<Connection>) -> Option<Self> {
        let (finished, is_finished) = mpsc::channel();
        let watched = Arc::clone(connection);
        let watch = move || loop {
            if has_to_stop(&mut budget.0.lock()) {
                watched.set_query_only(true);
                return true;
            }
            if is_finished.recv_timeout(WATCH_INTERVAL) != Err(RecvTimeoutError::Timeout) {
                return false;
            }
        };
        let thread = std::thread::Builder::new().name("ferrolite-watch".to_owned());
        Some(Self {
            finished,
            thread: thread.spawn(watch).ok()?,
            connection: Arc::clone(connection),
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use limbo_core::{Database, MemoryIO, OpenFlags, OpenOptions, SqliteDialect};

    use super::*;

    #[test]
    fn the_watchdog_makes_the_compiler_fail_until_the_compilation_ends() {
        let options = OpenOptions::new(Arc::new(SqliteDialect)).flags(OpenFlags::Create);
        let engine = Database::do_open(Arc::new(MemoryIO::new()), ":memory:", options).unwrap();
        let connection = &engine.connect(limbo_core::ConnectOpts::new()).unwrap();
        connection.execute("CREATE TABLE t(a)").unwrap();
        let budget = Arc::new(Budget::default());
        budget.set_callback(Box::new(|| true));
        let _scope = budget.enter(usize::MAX);
        let compiled = interruptible(|| {
            watch(connection, WATCHED_TERMS)?;
            let deadline = Instant::now() + Duration::from_secs(120);
            while !connection.get_query_only() {
                assert!(Instant::now() < deadline, "the watchdog did not stop");
                std::thread::yield_now();
            }
            assert!(connection.prepare("DELETE FROM t").is_err());
            Ok(())
        });
        assert!(matches!(compiled, Err(LimboError::Interrupt)));
        assert!(matches!(budget.stop(), Some(Error::Interrupted)));
        connection.prepare("DELETE FROM t").unwrap();
    }
}
