//! What the engine's callbacks, functions and rewrites call to consult the current budget.

use std::time::Instant;

use limbo_core::LimboError;

use super::{
    ANNOUNCED, ANNOUNCED_BATCH_BYTES, CHAIN_BYTES, CHARGE_BATCH, CHARGED, CHECKS, CHECKS_PER_TICK,
    CURRENT, Exceeded, LARGE_VALUE_BYTES, MAX_VALUE_BYTES, MEASURE_TRANSFER_BYTES, SUSPENDED,
    State, Stoppable, UNSTOPPABLE_BYTES, compilation, enforce, long_instructions, stop_if,
    with_current,
};
use crate::error::Error;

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

/// Grows a charge that outlives the current statement to `allocated_bytes` and `bytes` more. Stops the statement if the account
/// has no room.
pub(crate) fn grow_charge(
    charge: &mut Option<ferrolite_memory::Charge>,
    purpose: ferrolite_memory::Purpose,
    allocated_bytes: u64,
    bytes: u64,
) -> Result<(), LimboError> {
    enforce(|state| {
        let Some(resources) = &state.limits.resources else {
            return Ok(());
        };
        let size = |bytes| usize::try_from(bytes).unwrap_or(usize::MAX);
        let charge = charge.get_or_insert_with(|| {
            let mut charge = resources.account().charge(purpose);
            charge.settle(size(allocated_bytes));
            charge
        });
        let grown = charge.grow_to(size(allocated_bytes + bytes));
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

/// Fails if the current statement was interrupted or has exceeded its time, or was stopped before. Unlike [`check_interrupt`], it
/// checks on every call. Call it after work whose errors are ignored, because all other checks report a stop only once.
pub fn check_cancelled() -> Result<(), LimboError> {
    let check = |state: &mut State| {
        state.check_callback()?;
        state.check_time(Instant::now()).map(drop)
    };
    stop_if(|state| {
        state.run.kind != Stoppable::Never && (state.run.stop.is_some() || state.enforce(check))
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
pub(super) fn note_transfer(bytes: usize) -> Result<(), LimboError> {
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
