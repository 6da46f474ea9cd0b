//! Stops a statement in the middle of an instruction, by failing its I/O.
//!
//! One instruction may free a whole table, check a whole database or merge a sort. All such work transfers pages, so a
//! statement that transfers many without a tick is polled here. Once it has to stop, all of its transfers fail, even if the
//! engine tries to continue. The run is then *torn*: a write cannot be undone alone, and its transaction is rolled back.

use std::cell::Cell;
use std::time::Instant;

use limbo_core::LimboError;

use super::{Budget, State, Stoppable, stop_if, with_current};

/// A statement is polled whenever it has transferred this much without a tick.
const POLL_BYTES: usize = 4 << 20;

thread_local! {
    static TRANSFERRED_BYTES: Cell<usize> = const { Cell::new(0) };
}

/// Whether the I/O of a run may fail.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Transfers {
    #[default]
    Stoppable,
    /// The run controls a transaction, or has committed one.
    Sealed,
    Torn,
}

impl Budget {
    /// Lets all further I/O of the current run succeed.
    pub fn seal(&self) {
        self.0.lock().run.transfers = Transfers::Sealed;
    }

    /// Whether the current run was stopped in the middle of an instruction.
    pub fn is_torn(&self) -> bool {
        self.0.lock().run.transfers == Transfers::Torn
    }
}

impl State {
    fn poll_transfer(&mut self) -> bool {
        if self.run.program.is_none() {
            return false;
        }
        if self.run.transfers == Transfers::Stoppable
            && self.enforce(|state| {
                state.check_callback()?;
                match state.run.kind {
                    Stoppable::Never => Ok(()),
                    _ => state.check_time(Instant::now()).map(drop),
                }
            })
        {
            self.run.transfers = Transfers::Torn;
        }
        self.run.transfers == Transfers::Torn
    }
}

/// Records that the current statement has just had a chance to stop.
pub(super) fn note_tick() {
    TRANSFERRED_BYTES.set(0);
}

/// Counts a read, or a transfer of a temporary file, and fails if the current statement has to stop.
pub(crate) fn admit(bytes: usize) -> Result<(), LimboError> {
    admit_if(bytes, |_| true)
}

/// Counts a write to the WAL. A query only spills the pages of earlier statements, which must not be lost.
pub(crate) fn admit_write(bytes: usize) -> Result<(), LimboError> {
    admit_if(bytes, |state| state.run.kind != Stoppable::Anywhere)
}

fn admit_if(bytes: usize, may_fail: impl FnOnce(&State) -> bool) -> Result<(), LimboError> {
    let transferred = TRANSFERRED_BYTES.get().saturating_add(bytes);
    TRANSFERRED_BYTES.set(transferred);
    if transferred < POLL_BYTES {
        return Ok(());
    }
    stop_if(|state| may_fail(state) && state.poll_transfer())?;
    TRANSFERRED_BYTES.set(0);
    Ok(())
}

/// Fails the read of a large record of which `bytes` have been read, if there is no memory for it.
pub(super) fn admit_record(bytes: usize) -> Result<(), LimboError> {
    stop_if(|state| {
        let is_stopped = state.run.transfers != Transfers::Sealed
            && state.enforce(|state| state.reserve_record(bytes));
        if is_stopped && state.run.kind != Stoppable::Anywhere {
            state.run.transfers = Transfers::Torn;
        }
        is_stopped
    })
}

/// Runs before a commit frame is written. A statement that has committed must not fail.
pub(crate) fn admit_commit() -> Result<(), LimboError> {
    stop_if(|state| {
        let is_torn = state.run.program.is_some() && state.run.transfers == Transfers::Torn;
        if !is_torn {
            state.run.transfers = Transfers::Sealed;
        }
        is_torn
    })
}

/// Runs `query`, which changes nothing, so that it can be stopped even if the current statement cannot.
pub fn stoppable<T>(query: impl FnOnce() -> T) -> T {
    let outer = with_current(|state| {
        let run = &mut state.run;
        (run.kind == Stoppable::Never && run.transfers == Transfers::Sealed).then(|| {
            run.kind = Stoppable::Anywhere;
            run.transfers = Transfers::Stoppable;
        })
    });
    let result = query();
    if outer.flatten().is_some() {
        with_current(|state| {
            state.run.kind = Stoppable::Never;
            state.run.transfers = Transfers::Sealed;
        });
    }
    result
}
