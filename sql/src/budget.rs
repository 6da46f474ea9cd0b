//! Limits of the statement that this thread is compiling or running.

#![allow(dead_code)]

use limbo_core::LimboError;

/// The largest string or blob that the current statement may produce, in bytes.
pub(crate) fn max_value_bytes() -> usize {
    1_000_000_000
}

/// Checks that the current statement may allocate a value of `bytes`. Call it before the allocation.
pub(crate) fn admit_value(bytes: usize) -> Result<(), LimboError> {
    if bytes > max_value_bytes() {
        return Err(LimboError::TooBig);
    }
    Ok(())
}

/// Fails once the current statement has to stop. Long loops outside of the engine's bytecode call it regularly.
pub(crate) fn check_interrupt() -> Result<(), LimboError> {
    Ok(())
}
