//! Memory accounting for a statement.
//!
//! The engine does not count its allocations, and a library cannot replace the global allocator of the program that
//! embeds it. The meter therefore measures the process. A statement is charged with the growth of the process between
//! two measurements, but with no more than its own thread has touched or announced in that time. Memory that the
//! allocator reuses is not charged.
//!
//! The estimate decides which statement stops. The measurement itself decides whether the process is about to run out
//! of memory.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::limits::{Exceeded, Memory, Resources};

/// A quarter of the process's memory, up to this size, is reserved and unavailable to large statements.
const MAX_RESERVE_BYTES: u64 = 1 << 30;
/// A statement below this size may use the first half of the reserve.
const LARGE_STATEMENT_BYTES: u64 = 16 << 20;
/// A statement below this size may use most of the reserve. The size covers a page cache and a sort buffer.
const SMALL_STATEMENT_BYTES: u64 = 6 << 20;

/// The memory of one run of a statement.
#[derive(Default)]
pub(super) struct Meter(Option<Account>);

struct Account {
    resources: Arc<Resources>,
    last: Memory,
    /// The lowest resident and mapped sizes during the run. The statement cannot hold more than the process has grown since.
    lowest: (u64, u64),
    touched_bytes: Option<u64>,
    used_bytes: u64,
    /// What the statement was about to allocate at the last measurement.
    announced_bytes: u64,
    /// The statement's share of [`Resources::promised_bytes`].
    promised_bytes: u64,
}

impl Meter {
    /// Measures, and checks that the statement may allocate `bytes` more.
    pub(super) fn reserve(
        &mut self,
        resources: &Arc<Resources>,
        limit_bytes: u64,
        bytes: u64,
    ) -> Result<(), Exceeded> {
        let Some(now) = resources.host.memory() else {
            return if bytes > limit_bytes {
                Err(Exceeded::Memory { limit_bytes })
            } else {
                Ok(())
            };
        };
        let account = self.0.get_or_insert_with(|| Account::new(resources, now));
        account.charge(now);
        let needed_bytes = account.used_bytes.saturating_add(bytes);
        if needed_bytes > limit_bytes {
            return Err(Exceeded::Memory { limit_bytes });
        }
        let promised_bytes = account.promise(bytes.min(now.total_bytes));
        let left_bytes = now.available_bytes.saturating_sub(promised_bytes);
        let reserve_bytes = (now.total_bytes / 4).min(MAX_RESERVE_BYTES);
        let kept_bytes = match needed_bytes {
            ..SMALL_STATEMENT_BYTES => 0,
            SMALL_STATEMENT_BYTES..LARGE_STATEMENT_BYTES => reserve_bytes / 2,
            _ => reserve_bytes,
        };
        // A large statement that reuses freed memory looks small, so the last quarter of the reserve is kept from all growth.
        let takes_the_rest = account.used_bytes > 0 && now.available_bytes < reserve_bytes / 4;
        if left_bytes < kept_bytes || takes_the_rest {
            self.0 = None;
            return Err(Exceeded::NodeMemory {
                total_bytes: now.total_bytes,
            });
        }
        Ok(())
    }
}

impl Account {
    fn new(resources: &Arc<Resources>, now: Memory) -> Self {
        Self {
            touched_bytes: resources.host.thread_touched_bytes(),
            resources: Arc::clone(resources),
            last: now,
            lowest: (now.resident_bytes, now.mapped_bytes),
            used_bytes: 0,
            announced_bytes: 0,
            promised_bytes: 0,
        }
    }

    fn charge(&mut self, now: Memory) {
        let growth_since = |(resident, mapped): (u64, u64)| {
            let resident = now.resident_bytes.saturating_sub(resident);
            resident.max(now.mapped_bytes.saturating_sub(mapped))
        };
        let grown_bytes = growth_since((self.last.resident_bytes, self.last.mapped_bytes));
        if grown_bytes > 0 {
            let touched = self.resources.host.thread_touched_bytes();
            let own_bytes = match (touched, self.touched_bytes) {
                (Some(now), Some(before)) => now.saturating_sub(before) + self.announced_bytes,
                _ => grown_bytes,
            };
            self.touched_bytes = touched;
            self.used_bytes += grown_bytes.min(own_bytes);
        }
        self.used_bytes = self.used_bytes.min(growth_since(self.lowest));
        self.lowest.0 = self.lowest.0.min(now.resident_bytes);
        self.lowest.1 = self.lowest.1.min(now.mapped_bytes);
        self.last = now;
    }

    /// Replaces the statement's promise, and returns the sum for all statements.
    fn promise(&mut self, bytes: u64) -> u64 {
        self.announced_bytes = bytes;
        // One instruction can double what a statement holds: it copies all values into a record, or grows a buffer.
        let before = std::mem::replace(&mut self.promised_bytes, bytes.max(self.used_bytes));
        let change = self.promised_bytes.wrapping_sub(before);
        let all = &self.resources.promised_bytes;
        all.fetch_add(change, Ordering::Relaxed)
            .wrapping_add(change)
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        let all = &self.resources.promised_bytes;
        all.fetch_sub(self.promised_bytes, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use parking_lot::Mutex;

    use super::*;
    use crate::budget::Host;

    const MIB: u64 = 1 << 20;

    /// A process of at most 1,024 MiB: its size, and what the measuring thread has touched.
    #[derive(Debug, Clone, Default)]
    struct Process(Arc<Mutex<(u64, u64)>>);

    impl Process {
        fn grow(&self, mib: u64, by_this_thread: bool) {
            let mut state = self.0.lock();
            state.0 += mib * MIB;
            state.1 += u64::from(by_this_thread) * mib * MIB;
        }
    }

    impl Host for Process {
        fn memory(&self) -> Option<Memory> {
            let bytes = self.0.lock().0;
            Some(Memory {
                resident_bytes: bytes,
                mapped_bytes: bytes,
                available_bytes: 1024 * MIB - bytes,
                total_bytes: 1024 * MIB,
            })
        }

        fn thread_touched_bytes(&self) -> Option<u64> {
            Some(self.0.lock().1)
        }

        fn temporary_free_bytes(&self) -> Option<u64> {
            None
        }
    }

    #[test]
    fn a_statement_is_charged_for_its_own_growth_only() {
        let process = Process::default();
        let (resources, mut meter) = (Resources::new(process.clone()), Meter::default());
        let mut measure = || meter.reserve(&resources, 100 * MIB, 0);
        assert_eq!(measure(), Ok(()));
        process.grow(500, false);
        assert_eq!(measure(), Ok(()));
        process.grow(100, true);
        assert_eq!(measure(), Ok(()));
        process.grow(1, true);
        let limit_bytes = 100 * MIB;
        assert_eq!(measure(), Err(Exceeded::Memory { limit_bytes }));
    }

    #[test]
    fn no_statement_may_grow_a_process_that_is_almost_full() {
        let process = Process::default();
        let (resources, mut meter) = (Resources::new(process.clone()), Meter::default());
        let mut measure = || meter.reserve(&resources, 100 * MIB, 0);
        process.grow(970, false);
        assert_eq!([measure(), measure()], [Ok(()), Ok(())]);
        process.grow(1, true);
        let total_bytes = 1024 * MIB;
        assert_eq!(measure(), Err(Exceeded::NodeMemory { total_bytes }));
    }

    #[test]
    fn freed_memory_is_not_charged() {
        let process = Process::default();
        let (resources, mut meter) = (Resources::new(process.clone()), Meter::default());
        for _ in 0..100 {
            assert_eq!(meter.reserve(&resources, 100 * MIB, 60 * MIB), Ok(()));
            process.grow(60, true);
            assert_eq!(meter.reserve(&resources, 100 * MIB, 0), Ok(()));
            process.0.lock().0 = 0;
        }
    }

    #[test]
    fn concurrent_statements_cannot_promise_the_same_memory() {
        let resources = Resources::new(Process::default());
        let mut meters: [Meter; 4] = Default::default();
        let mut admitted = meters
            .iter_mut()
            .map(|meter| meter.reserve(&resources, u64::MAX, 250 * MIB).is_ok());
        assert_eq!(
            [(); 4].map(|()| admitted.next()),
            [true, true, true, false].map(Some)
        );
        // A small statement is not affected, and the promises end with their statements.
        assert_eq!(Meter::default().reserve(&resources, u64::MAX, MIB), Ok(()));
        drop(meters);
        assert_eq!(resources.promised_bytes.load(Ordering::Relaxed), 0);
    }
}
