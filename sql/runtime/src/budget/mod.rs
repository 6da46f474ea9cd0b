//! Statement budgets: enforcement of limits and interrupts.
//!
//! Each session has a [`Budget`]. While the session compiles or steps a statement, the budget is
//! [current](Budget::enter) on the thread, so that the engine's callbacks can consult it without a reference to the
//! session:
//!
//! | caller | when | checks |
//! |---|---|---|
//! | the engine's progress handler, [`tick`] | every 128 instructions | allowance, stack, interrupt, time, memory |
//! | VACUUM, [`tick`] | for each page that it reads | the same |
//! | virtual tables, [`charge`] | for work that equals 512 instructions | the same |
//! | virtual tables, [`announce`] | before they allocate | memory |
//! | SQL functions, [`admit_value`] | before they allocate a result | value size, memory |
//! | rewrites and long functions, [`check_interrupt`] | in their loops | interrupt, time, memory |
//! | application-defined functions, [`check_cancelled`] | before each call that may block | interrupt, time |
//! | the engine's [compiler](compilation) | regularly, for a very large statement | interrupt, time, memory |
//! | database files, [`note_page`] | for each page that is read | memory, if the page is part of a large value |
//! | [all files](long_instructions) | for every 4 MiB without a tick | interrupt, time |
//! | [temporary files](temp_files) | for each transfer | temporary space, memory |
//!
//! # Stopping
//!
//! The engine does not preserve the reason for a stop: inside a trigger, a foreign key action or a nested
//! statement it reports an interrupt as `Busy`. The budget therefore records the reason, and the session reports it in
//! place of the engine's error.
//!
//! A statement is stopped once. The statements that undo its work run afterwards under the same budget, and must
//! complete.

pub mod borrowed_thread;
mod checks;
pub mod compilation;
pub mod held_files;
pub mod limits;
pub mod long_instructions;
mod memory;
mod run;
pub mod temp_files;
mod value_copies;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ferrolite_sql_bytecode::PreparedProgram;
use limbo_core::LimboError;
use parking_lot::Mutex;

use crate::error::Error;
use memory::Meter;

pub use borrowed_thread::BorrowedThread;
pub use checks::*;
pub use limits::{Exceeded, Host, Limits, Memory, Resources};

/// A query polls the session's interrupt callback once in this many ticks; one that handles large values, and a
/// write, poll in each.
const TICKS_PER_POLL: u64 = 32;
/// Each level of a recursive cascade counts its instructions from zero, and only ticks if it executes this many.
const RECURSION_TICK_INSTRUCTIONS: u64 = 8;
/// Calls of [`check_interrupt`] that count as one tick.
const CHECKS_PER_TICK: u32 = 32;
/// [Charged](charge) work is counted once it reaches this many instructions.
const CHARGE_BATCH: u64 = 512;
/// Time between two memory measurements of a statement that handles no large values.
const MEASURE_INTERVAL: Duration = Duration::from_millis(1);
/// From this size on, memory is measured before a value is allocated. Between two ticks, smaller ones add up to 32 MiB at most.
const LARGE_VALUE_BYTES: usize = 256 << 10;
/// Memory is measured whenever this much has been [announced](announce).
const ANNOUNCED_BATCH_BYTES: usize = 512 << 10;
/// An announcement of this size must fit into the node's account even if the work is [`unstoppable`].
const UNSTOPPABLE_BYTES: usize = 8 << 20;
/// Memory is measured whenever a statement has transferred this much to or from temporary files.
const MEASURE_TRANSFER_BYTES: usize = 4 << 20;
/// A statement gives notice before it allocates this much at once.
const NOTICE_BYTES: u64 = 4 << 20;
/// A write that makes more copies of a stored value reserves them even if it builds no record.
const MANY_COPIES: u64 = 8;

thread_local! {
    static CURRENT: RefCell<Option<Arc<Budget>>> = const { RefCell::new(None) };
    /// The value limit of the current budget, where functions can read it without a lock.
    static MAX_VALUE_BYTES: Cell<usize> = const { Cell::new(limits::MAX_VALUE_BYTES) };
    /// The current budget does not apply; see [`unstoppable`].
    static SUSPENDED: Cell<bool> = const { Cell::new(false) };
    /// Bytes read so far of the current chain of overflow pages.
    static CHAIN_BYTES: Cell<usize> = const { Cell::new(0) };
    /// Work that was [charged](charge) to the current run and is not yet counted in ticks.
    static CHARGED: Cell<u64> = const { Cell::new(0) };
    /// Memory that was [announced](announce) in the current run and is not yet checked.
    static ANNOUNCED: Cell<usize> = const { Cell::new(0) };
    static CHECKS: Cell<u32> = const { Cell::new(0) };
}

type Callback = Box<dyn Fn() -> bool + Send + Sync>;

/// A session's limits, and what its current statement has used.
#[derive(Default)]
pub struct Budget(Mutex<State>);

#[derive(Default)]
struct State {
    limits: Limits,
    interrupted: Option<Callback>,
    /// Called before a run first allocates [`NOTICE_BYTES`] at once.
    notice: Option<Box<dyn Fn() + Send + Sync>>,
    /// Instructions that each following statement may execute.
    allowance: Option<u64>,
    /// The interval of the engine's progress handler.
    tick_instructions: u64,
    /// The charges that end with the transaction, by database: for its own schema, or for the commit of a temporary or
    /// private database.
    of_transaction: BTreeMap<usize, ferrolite_memory::Charge>,
    run: Run,
}

/// One compilation or execution of a statement.
#[derive(Default)]
struct Run {
    kind: Stoppable,
    program: Option<Arc<PreparedProgram>>,
    allowance: Option<u64>,
    /// The engine compiled something during the run, so the running program may lack a statement journal.
    recompiled: bool,
    ticks: u64,
    tick_instructions: u64,
    /// The position of the stack at the start of the run.
    stack_start: usize,
    /// The time of the first tick, and of the last memory measurement. Short statements never read the clock.
    clock: Option<(Instant, Instant)>,
    meter: Meter,
    /// The results of [`value_copies::count`] and [`value_copies::concatenates`], once they are needed.
    copies: Option<u64>,
    concatenates: Option<bool>,
    transferred_bytes: usize,
    has_given_notice: bool,
    /// It has asked for much memory at once, so each of its instructions may be slow.
    is_heavy: bool,
    /// Set once its temporary files may be held in memory.
    held: Option<Arc<held_files::Share>>,
    transfers: long_instructions::Transfers,
    stop: Option<Error>,
}

/// Where a run may be stopped.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Stoppable {
    /// Anywhere: it changes nothing.
    #[default]
    Anywhere,
    /// Between two instructions. It writes, and the engine rolls back its implicit transaction.
    WithTransaction,
    /// Between two instructions. It writes inside a transaction, and its statement journal undoes it if it has one.
    WithJournal,
    /// Only by the error of a function, or in a [long instruction](long_instructions). It ends within a few instructions, or controls a transaction.
    Never,
}

/// Keeps a budget current on this thread.
pub struct Scope {
    outer: Option<Arc<Budget>>,
    outer_value_bytes: usize,
}

impl Drop for Scope {
    fn drop(&mut self) {
        CURRENT.set(self.outer.take());
        MAX_VALUE_BYTES.set(self.outer_value_bytes);
    }
}

impl Budget {
    pub fn set_limits(&self, limits: Limits) {
        self.0.lock().limits = limits;
    }

    pub fn limits(&self) -> Limits {
        self.0.lock().limits.clone()
    }

    pub fn set_callback(&self, interrupted: Callback) {
        self.0.lock().interrupted = Some(interrupted);
    }

    pub fn set_notice(&self, notice: Box<dyn Fn() + Send + Sync>) {
        self.0.lock().notice = Some(notice);
    }

    pub fn set_allowance(&self, instructions: Option<u64>) {
        self.0.lock().allowance = instructions;
    }

    pub fn has_allowance(&self) -> bool {
        self.0.lock().allowance.is_some()
    }

    /// Makes this budget current. `max_value_bytes` is its value limit.
    pub fn enter(self: &Arc<Self>, max_value_bytes: usize) -> Scope {
        Scope {
            outer: CURRENT.replace(Some(Arc::clone(self))),
            outer_value_bytes: MAX_VALUE_BYTES.replace(max_value_bytes),
        }
    }

    /// Starts the compilation of a statement, which may take about as long as `allowance` instructions.
    pub fn begin_compilation(&self, allowance: Option<u64>) {
        let mut state = self.0.lock();
        state.run = Run {
            allowance,
            tick_instructions: state.limits.tick_instructions,
            ..Run::default()
        };
    }

    /// Starts an execution of `program`. Returns the instructions between its ticks, if those of the last run were different.
    pub fn begin_run(
        &self,
        program: &Arc<PreparedProgram>,
        kind: Stoppable,
        may_recurse: bool,
        cache_bytes: u64,
    ) -> Option<u64> {
        let mut state = self.0.lock();
        let tick_instructions = match may_recurse {
            true => RECURSION_TICK_INSTRUCTIONS,
            false => state.limits.tick_instructions,
        };
        ANNOUNCED.set(0);
        CHARGED.set(0);
        long_instructions::note_tick();
        let before = std::mem::replace(&mut state.tick_instructions, tick_instructions);
        state.run = Run {
            kind,
            tick_instructions,
            stack_start: stack_position(),
            program: Some(Arc::clone(program)),
            allowance: state.allowance,
            meter: Meter::with_cache(cache_bytes),
            ..Run::default()
        };
        (before != tick_instructions).then_some(tick_instructions)
    }

    /// Releases the memory that the run has reserved. Returns the charge for what it holds until its statement is reset.
    pub fn end_run(&self, in_transaction: bool) -> Option<ferrolite_memory::Charge> {
        let state = &mut *self.0.lock();
        if !in_transaction {
            state.of_transaction.clear();
        }
        let run = &mut state.run;
        run.program = None;
        std::mem::take(&mut run.meter).finish()
    }

    /// Why the current run was stopped, if it was.
    pub fn stop(&self) -> Option<Error> {
        self.0.lock().run.stop.clone()
    }

    /// Whether the run involved other programs than the one that it began with, before it was stopped.
    pub fn was_recompiled(&self) -> bool {
        self.0.lock().run.recompiled
    }

    /// Whether the last run has reserved memory for a large value.
    pub fn had_large_values(&self) -> bool {
        self.0.lock().run.copies.is_some()
    }

    /// Approximate number of instructions of the last run, including triggers and nested statements.
    pub fn instructions(&self) -> u64 {
        self.0.lock().instructions()
    }
}

fn stack_position() -> usize {
    let marker = 0u8;
    std::ptr::from_ref(std::hint::black_box(&marker)).addr()
}

fn with_current<T>(act: impl FnOnce(&mut State) -> T) -> Option<T> {
    if SUSPENDED.get() {
        return None;
    }
    CURRENT.with_borrow(|budget| Some(act(&mut budget.as_ref()?.0.lock())))
}

/// Returns the engine's error for an interrupt if there is a current budget and `has_stopped` holds for it.
fn stop_if(has_stopped: impl FnOnce(&mut State) -> bool) -> Result<(), LimboError> {
    match with_current(has_stopped) {
        Some(true) => Err(LimboError::Interrupt),
        _ => Ok(()),
    }
}

/// Runs `check` on the current budget, if there is one, and returns an engine error if that stops the statement.
fn enforce(check: impl FnOnce(&mut State) -> Result<(), Error>) -> Result<(), LimboError> {
    stop_if(|state| state.enforce(check))
}

/// Runs `work` outside of any budget: it cannot be stopped.
pub fn unstoppable<T>(work: impl FnOnce() -> T) -> T {
    struct Resume(bool);

    impl Drop for Resume {
        fn drop(&mut self) {
            SUSPENDED.set(self.0);
        }
    }

    let _resume = Resume(SUSPENDED.replace(true));
    work()
}
