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
pub mod compilation;
pub mod held_files;
pub mod limits;
pub mod long_instructions;
mod memory;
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

impl State {
    fn instructions(&self) -> u64 {
        self.run.ticks.saturating_mul(self.run.tick_instructions)
    }

    /// Runs `check` unless the statement was stopped already. Records its error as the reason for the stop.
    fn enforce(&mut self, check: impl FnOnce(&mut Self) -> Result<(), Error>) -> bool {
        if self.run.stop.is_some() {
            return false;
        }
        self.run.stop = check(self).err();
        self.run.stop.is_some()
    }

    fn tick(&mut self) -> Result<(), Error> {
        self.advance(1)
    }

    #[inline]
    fn advance(&mut self, ticks: u64) -> Result<(), Error> {
        self.run.ticks = self.run.ticks.saturating_add(ticks);
        if self.run.kind == Stoppable::Never {
            return Ok(());
        }
        long_instructions::note_tick();
        let allowance = self.run.allowance;
        if allowance.is_some_and(|allowance| self.instructions() > allowance) {
            return Err(Error::AllowanceExceeded);
        }
        let is_writer = self.run.kind != Stoppable::Anywhere;
        if is_writer && self.run.stack_start.abs_diff(stack_position()) > self.limits.stack_bytes {
            return Err(Exceeded::Recursion.into());
        }
        if is_writer || self.run.is_heavy || self.run.ticks % TICKS_PER_POLL < ticks {
            self.check_callback()?;
        }
        let is_timed = self.limits.time.or(self.limits.allowance_time).is_some();
        if !is_timed && self.limits.resources.is_none() {
            return Ok(());
        }
        let now = Instant::now();
        self.check_allowance_time(now)?;
        let measured = self.check_time(now)?;
        if now - *measured < MEASURE_INTERVAL {
            return Ok(());
        }
        *measured = now;
        self.reserve(0)
    }

    fn check_callback(&self) -> Result<(), Error> {
        match &self.interrupted {
            Some(is_interrupted) if is_interrupted() => Err(Error::Interrupted),
            _ => Ok(()),
        }
    }

    /// Instructions alone do not bound a statement's duration: they may handle large values, or wait for a slow disk.
    fn check_allowance_time(&mut self, now: Instant) -> Result<(), Error> {
        let may_restart = self.run.allowance.is_some() && self.run.kind != Stoppable::Never;
        let (began, _) = *self.run.clock.get_or_insert((now, now));
        match self.limits.allowance_time {
            Some(limit) if may_restart && now - began >= limit => Err(Error::AllowanceExceeded),
            _ => Ok(()),
        }
    }

    /// Checks the time limit, and returns the time of the last memory measurement.
    fn check_time(&mut self, now: Instant) -> Result<&mut Instant, Error> {
        let (began, measured) = self.run.clock.get_or_insert((now, now));
        match self.limits.time {
            Some(limit) if now - *began > limit => Err(Exceeded::Time { limit }.into()),
            _ => Ok(measured),
        }
    }

    /// Checks that the statement may allocate `bytes` more.
    fn reserve(&mut self, bytes: u64) -> Result<(), Error> {
        self.run.is_heavy |= bytes >= LARGE_VALUE_BYTES as u64;
        self.give_notice(bytes.saturating_add(self.run.meter.held_bytes()));
        let Some(resources) = &self.limits.resources else {
            return Ok(());
        };
        let limit = self.limits.memory_bytes;
        let Run {
            meter,
            program,
            concatenates,
            ..
        } = &mut self.run;
        let held_bytes = meter.held_bytes();
        let find = || program.as_deref().is_some_and(value_copies::concatenates);
        if held_bytes >= LARGE_VALUE_BYTES as u64 && *concatenates.get_or_insert_with(find) {
            let result_bytes = held_bytes.min(self.limits.value_bytes);
            meter.expect(held_bytes + result_bytes * value_copies::OF_AGGREGATE);
        }
        Ok(self.run.meter.reserve(resources, limit, bytes)?)
    }

    fn give_notice(&mut self, bytes: u64) {
        if bytes >= NOTICE_BYTES
            && !std::mem::replace(&mut self.run.has_given_notice, true)
            && let Some(notice) = &self.notice
        {
            notice();
        }
    }

    /// How many copies of one value the program can make without a call to this module.
    fn copies(&mut self) -> u64 {
        let Run {
            copies, program, ..
        } = &mut self.run;
        *copies.get_or_insert_with(|| program.as_deref().map_or(1, value_copies::count))
    }

    /// Checks that the statement may hold a value of `bytes`, and its copies.
    fn reserve_value(&mut self, bytes: usize) -> Result<(), Error> {
        // With large values, the next tick may be seconds away. A write must wait for it.
        if self.run.kind == Stoppable::Anywhere {
            self.check_allowance_time(Instant::now())?;
        }
        if self.limits.resources.is_none() {
            return Ok(());
        }
        let copies = self.copies();
        self.reserve((bytes as u64).saturating_mul(copies))
    }

    /// Checks that the statement may hold a stored record of which it has read `bytes`, and the copies of its values.
    fn reserve_record(&mut self, bytes: usize) -> Result<(), Error> {
        if self.run.kind == Stoppable::Anywhere {
            self.check_allowance_time(Instant::now())?;
        }
        if self.limits.resources.is_none() {
            return Ok(());
        }
        self.run.is_heavy = true;
        // A write that builds no record may read such pages only to free or move them, which takes no memory.
        let builds_records = self
            .run
            .program
            .as_deref()
            .is_some_and(value_copies::builds_records);
        if self.run.kind == Stoppable::Anywhere || builds_records || self.copies() > MANY_COPIES {
            let copies = value_copies::OF_RECORD.max(1 + self.copies());
            let expected_bytes = (bytes as u64).saturating_mul(copies);
            self.give_notice(expected_bytes);
            self.run.meter.expect(expected_bytes);
        }
        self.reserve(0)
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

/// The engine's progress handler. Returns whether the statement has to stop.
pub fn tick() -> bool {
    enforce(State::tick).is_err()
}

/// Counts work outside of the engine as this many instructions, and fails if the statement has to stop.
#[inline]
pub(crate) fn charge(instructions: usize) -> Result<(), LimboError> {
    let charged = CHARGED.get().saturating_add(instructions as u64);
    if charged < CHARGE_BATCH {
        CHARGED.set(charged);
        return Ok(());
    }
    CHARGED.set(0);
    enforce(|state| state.advance(charged / state.run.tick_instructions.max(1)))
}

/// The largest string or blob that the current statement may produce, in bytes.
pub fn max_value_bytes() -> usize {
    MAX_VALUE_BYTES.get()
}

/// Charges the copy of the main schema that a transaction keeps until it ends. The current statement has reserved it.
pub fn keep_schema(bytes: u64) {
    with_current(|state| {
        let account = state.limits.resources.as_ref()?.account();
        let open = || account.charge(ferrolite_memory::Purpose::Statements);
        let charge = state
            .of_transaction
            .entry(limbo_core::MAIN_DB_ID)
            .or_insert_with(open);
        charge.settle(usize::try_from(bytes).unwrap_or(usize::MAX));
        Some(())
    });
}

/// The size at which the hash tables of the current statement spill, in bytes.
pub fn hash_bytes() -> u64 {
    with_current(|state| state.limits.hash_bytes).unwrap_or(u64::MAX)
}

/// Whether the current statement may run for any number of instructions.
pub fn may_be_long() -> bool {
    with_current(|state| state.run.allowance.is_none()).unwrap_or(true)
}

/// Checks that the current statement may allocate a value of `bytes`. Call it before the allocation.
pub fn admit_value(bytes: usize) -> Result<(), LimboError> {
    if bytes > max_value_bytes() {
        return Err(LimboError::TooBig);
    }
    if bytes < LARGE_VALUE_BYTES {
        return Ok(());
    }
    enforce(|state| state.reserve_value(bytes))
}

/// Like [`admit_value`], for the largest parameter. A write also copies it into a record and a cell, possibly without a tick.
pub fn admit_parameter(bytes: usize, is_write: bool) -> Result<(), LimboError> {
    admit_value(bytes)?;
    if !is_write || bytes < LARGE_VALUE_BYTES {
        return Ok(());
    }
    enforce(|state| {
        let copies = state.copies();
        state
            .run
            .meter
            .expect((bytes as u64).saturating_mul(copies));
        state.reserve(0)
    })
}

/// Checks that the current statement may allocate `bytes` for something other than a value.
pub fn admit_memory(bytes: u64) -> Result<(), LimboError> {
    enforce(|state| state.reserve(bytes))
}

/// Grows a charge that outlives the current statement to `bytes`, and stops the statement if the account has no room.
pub(crate) fn grow_charge(
    charge: &mut Option<ferrolite_memory::Charge>,
    purpose: ferrolite_memory::Purpose,
    bytes: u64,
) -> Result<(), LimboError> {
    enforce(|state| {
        let Some(resources) = &state.limits.resources else {
            return Ok(());
        };
        let charge = charge.get_or_insert_with(|| resources.account().charge(purpose));
        let grown = charge.grow_to(usize::try_from(bytes).unwrap_or(usize::MAX));
        Ok(grown.map_err(Exceeded::from)?)
    })
}

/// Like [`admit_memory`], for a caller with many small allocations. They are checked once they add up.
#[inline]
pub(crate) fn announce(bytes: usize) -> Result<(), LimboError> {
    let sum = ANNOUNCED.get().saturating_add(bytes);
    if sum < ANNOUNCED_BATCH_BYTES {
        ANNOUNCED.set(sum);
        return Ok(());
    }
    ANNOUNCED.set(0);
    if SUSPENDED.get() && bytes >= UNSTOPPABLE_BYTES {
        // Failing costs the transaction, but not failing could cost the process.
        let resources = CURRENT.with_borrow(|it| it.as_ref()?.limits().resources);
        let purpose = ferrolite_memory::Purpose::Statements;
        if resources.is_some_and(|it| it.account().reserve(purpose, bytes).is_err()) {
            return Err(LimboError::OutOfMemory);
        }
    }
    admit_memory(sum as u64)
}

/// Opens a charge for memory that outlives the current statement, if that draws on an account.
pub(crate) fn open_charge() -> Option<ferrolite_memory::Charge> {
    let resources = with_current(|state| state.limits.resources.clone())??;
    Some(
        resources
            .account()
            .charge(ferrolite_memory::Purpose::Statements),
    )
}

/// Fails once the current statement has to stop. Long loops outside of the engine's bytecode call it regularly.
pub fn check_interrupt() -> Result<(), LimboError> {
    let checks = CHECKS.get().wrapping_add(1);
    CHECKS.set(checks);
    if !checks.is_multiple_of(CHECKS_PER_TICK) {
        return Ok(());
    }
    stop_if(|state| {
        // Rewrites may recover from an error, so a compilation keeps failing. It has nothing to undo.
        let is_compiling = state.run.program.is_none() || compilation::is_active();
        state.enforce(State::tick) || is_compiling && state.run.stop.is_some()
    })
}

/// Fails if the current statement was interrupted or has exceeded its time. Unlike [`check_interrupt`], it checks on every call.
pub fn check_cancelled() -> Result<(), LimboError> {
    enforce(|state| {
        if state.run.kind == Stoppable::Never {
            return Ok(());
        }
        state.check_callback()?;
        state.check_time(Instant::now()).map(drop)
    })
}

/// Records that the engine compiles a statement. Inside a transaction, the current run can then no longer be restarted.
pub fn note_compilation() {
    with_current(|state| {
        state.run.recompiled |= state.run.stop.is_none();
        if state.run.kind == Stoppable::WithJournal {
            state.run.allowance = None;
        }
    });
}

/// Stops a write that has an allowance at once, because it is about to read something that a restart could not restore.
pub fn restart_now() -> Result<(), LimboError> {
    enforce(|state| match state.run.kind {
        Stoppable::WithTransaction | Stoppable::WithJournal if state.run.allowance.is_some() => {
            Err(Error::AllowanceExceeded)
        }
        _ => Ok(()),
    })
}

/// Stops a statement that has an allowance at once, because it is about to call a function that may block.
pub(crate) fn refuse_blocking() -> Result<(), LimboError> {
    enforce(|state| match state.run.allowance {
        Some(_) if state.run.kind != Stoppable::Never => Err(Error::AllowanceExceeded),
        _ => Ok(()),
    })
}

/// Accounts for a database page that was read. A long chain of overflow pages is a large value that the engine is assembling.
pub(crate) fn note_page(page: &[u8]) -> Result<(), LimboError> {
    // An overflow page starts with the number of the next one, which is zero at the end of the chain. A b-tree page starts with
    // its type, which is at least 2.
    let continues = matches!(page.first_chunk(), Some(next @ [0 | 1, _, _, _]) if *next != [0; 4]);
    let before = CHAIN_BYTES.get();
    let bytes = if continues { before + page.len() } else { 0 };
    CHAIN_BYTES.set(bytes);
    if bytes / LARGE_VALUE_BYTES <= before / LARGE_VALUE_BYTES {
        return Ok(());
    }
    long_instructions::admit_record(bytes.min(max_value_bytes()))
}

/// Accounts for a transfer to or from a temporary file. The engine's sorter allocates buffers in proportion to these.
fn note_transfer(bytes: usize) -> Result<(), LimboError> {
    long_instructions::admit(bytes)?;
    enforce(|state| {
        state.run.transferred_bytes += bytes;
        if state.run.transferred_bytes < MEASURE_TRANSFER_BYTES {
            return Ok(());
        }
        state.run.transferred_bytes = 0;
        state.reserve(bytes as u64)
    })
}
