//! Resource limits of statements, derived from the memory and temporary space available to this process.

use std::ops::RangeInclusive;
use std::sync::{Arc, Weak};

use ferrolite_sql::{Limits, Resources};
use parking_lot::Mutex;

use crate::options::Options;
use crate::sys::memory::{Machine, mapping_limit};
use crate::thresholds::{MAX_INLINE_TIME, Thresholds};

const MIN_VALUE_BYTES: u64 = 16 << 20;
/// Above the 64 MiB that the engine gives to the hash table of a join.
const MIN_STATEMENT_BYTES: u64 = 96 << 20;
/// A sort of a whole table needs up to twice the size of the database.
const TEMPORARY_PER_DATABASE_BYTE: u64 = 4;

/// The engine recurses for each level of a statement, which needs up to 5 MiB, and for each level of a cascade.
const STACK_BYTES: RangeInclusive<u64> = 16 << 20..=64 << 20;

/// The resources of this process. All its nodes share them, and the last one to close releases their descriptor.
fn resources() -> Arc<Resources> {
    static SHARED: Mutex<Weak<Resources>> = Mutex::new(Weak::new());
    let mut shared = SHARED.lock();
    shared.upgrade().unwrap_or_else(|| {
        let resources = Resources::new(Machine::new());
        *shared = Arc::downgrade(&resources);
        resources
    })
}

/// The memory that this process may use, in bytes: the lowest of the machine's memory, the limit of its cgroup, and its own limits
/// for data and address space. `None` where that cannot be measured.
#[must_use]
pub fn memory_limit() -> Option<u64> {
    Some(resources().host().memory()?.total_bytes)
}

/// The stack of a thread that runs SQL. Only the used part takes memory, but `ulimit -d` and `-v` count all of it.
pub(crate) fn sql_stack_bytes() -> usize {
    let share = mapping_limit().unwrap_or(u64::MAX) / 128;
    usize::try_from(share.clamp(*STACK_BYTES.start(), *STACK_BYTES.end())).unwrap_or(usize::MAX)
}

/// The statement limits that `options` set. With `on_this_machine`, unset limits are derived from the machine.
pub(crate) fn statement_limits(options: &Options, on_this_machine: bool) -> Limits {
    if !on_this_machine {
        return limits_for(options, None);
    }
    let resources = resources();
    let mut limits = limits_for(options, memory_limit());
    limits.resources = Some(resources);
    limits.allowance_time = Some(MAX_INLINE_TIME);
    limits.stack_bytes = sql_stack_bytes() / 4;
    limits
}

/// How much more memory this process can allocate, if the operating system provides the figure.
pub(crate) fn available_memory_bytes() -> Option<u64> {
    Some(resources().host().memory()?.available_bytes)
}

fn limits_for(options: &Options, memory_bytes: Option<u64>) -> Limits {
    let memory_bytes = memory_bytes.unwrap_or(u64::MAX);
    let mut limits = Limits::default();
    let value_bytes = (memory_bytes / 16).clamp(MIN_VALUE_BYTES, limits.value_bytes);
    limits.value_bytes = options.max_value_bytes.unwrap_or(value_bytes);
    let statement_bytes = (memory_bytes / 3).max(MIN_STATEMENT_BYTES);
    limits.memory_bytes = options.max_statement_bytes.unwrap_or(statement_bytes);
    (limits.temporary_bytes, limits.temporary_per_database_byte) = match options.max_temporary_bytes
    {
        Some(bytes) => (bytes, 0),
        None => (memory_bytes / 2, TEMPORARY_PER_DATABASE_BYTE),
    };
    limits.time = options.max_statement_time;
    let thresholds = Thresholds::new(options.tiny_thresholds);
    limits.tick_instructions = thresholds
        .tick_instructions
        .unwrap_or(limits.tick_instructions);
    limits.cache_pages = thresholds.cache_pages;
    limits
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    const MIB: u64 = 1 << 20;

    #[test]
    fn defaults_follow_the_memory_and_options_override_them() {
        let sizes = |options: &Options, memory_bytes| {
            let limits = limits_for(options, Some(memory_bytes));
            assert_eq!(limits.time, None);
            [
                limits.value_bytes,
                limits.memory_bytes,
                limits.temporary_bytes,
            ]
            .map(|it| it / MIB)
        };
        let mut options = Options::default();
        assert_eq!(sizes(&options, 128 * MIB), [16, 96, 64]);
        assert_eq!(sizes(&options, 1024 * MIB), [64, 341, 512]);
        assert_eq!(sizes(&options, 65_536 * MIB), [953, 21_845, 32_768]);
        options.max_value_bytes = Some(MIB);
        options.max_statement_bytes = Some(20 * MIB);
        options.max_temporary_bytes = Some(30 * MIB);
        assert_eq!(sizes(&options, 1024 * MIB), [1, 20, 30]);
    }
}
