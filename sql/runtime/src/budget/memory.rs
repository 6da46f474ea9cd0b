//! Memory accounting for a statement.
//!
//! The engine does not count its allocations, and a library cannot replace the global allocator of the program that
//! embeds it. The meter therefore measures the process. A statement is charged with the growth of the process between
//! two measurements, but with no more than its own thread has touched or announced in that time. Memory that the
//! allocator reuses is not charged.
//!
//! The estimate is charged to the node's [account](ferrolite_memory), and decides which statement stops. The account
//! also uses the measurement itself, to decide whether the process is about to run out of memory.

use std::sync::Arc;

use ferrolite_memory::{Charge, Purpose};

use super::limits::{Exceeded, Memory, Resources};

/// The memory of one run of a statement.
#[derive(Default)]
pub(super) struct Meter {
    estimate: Option<Estimate>,
    charge: Option<Charge>,
    /// What the run may allocate at any time without being measured.
    expected_bytes: u64,
    /// What a large page cache can add, which no instruction doubles.
    cache_bytes: u64,
}

/// What a statement has allocated, as far as measurements show.
struct Estimate {
    last: Memory,
    /// The lowest resident and mapped sizes during the run. The statement cannot hold more than the process has grown since.
    lowest: (u64, u64),
    touched_bytes: Option<u64>,
    used_bytes: u64,
    /// What the statement was about to allocate at the last measurement.
    announced_bytes: u64,
}

impl Meter {
    pub(super) fn with_cache(cache_bytes: u64) -> Self {
        Self {
            cache_bytes,
            ..Self::default()
        }
    }

    /// What the statement held at its last measurement.
    pub(super) fn held_bytes(&self) -> u64 {
        self.estimate.as_ref().map_or(0, |it| it.used_bytes)
    }

    /// Ends the run, and returns the charge for what it may hold. Its last instructions have not been measured.
    pub(super) fn finish(self) -> Option<Charge> {
        let announced_bytes = self.estimate.as_ref().map_or(0, |it| it.announced_bytes);
        let held_bytes = (self.held_bytes() + announced_bytes).max(self.expected_bytes);
        let held_bytes = usize::try_from(held_bytes).unwrap_or(usize::MAX);
        let mut charge = self.charge?;
        charge.settle(held_bytes);
        Some(charge)
    }

    /// Makes all further measurements reserve enough for the run to reach `bytes`.
    pub(super) fn expect(&mut self, bytes: u64) {
        self.expected_bytes = self.expected_bytes.max(bytes);
    }

    /// Measures, and checks that the statement may allocate `bytes` more.
    pub(super) fn reserve(
        &mut self,
        resources: &Arc<Resources>,
        limit_bytes: u64,
        bytes: u64,
    ) -> Result<(), Exceeded> {
        let now = resources.host.memory();
        let used_bytes = now.map_or(0, |now| {
            let estimate = (self.estimate).get_or_insert_with(|| Estimate::new(resources, now));
            estimate.update(resources, now, bytes)
        });
        let bytes = bytes.max(self.expected_bytes.saturating_sub(used_bytes));
        if used_bytes.saturating_add(bytes) > limit_bytes {
            return Err(Exceeded::Memory { limit_bytes });
        }
        let open = || resources.account.charge(Purpose::Statements);
        // One instruction can double what a statement holds: it copies all values into a record, or grows a buffer.
        // What was expected includes its copies already.
        let fixed_bytes = self.expected_bytes.saturating_add(self.cache_bytes);
        let promised_bytes = bytes.max(used_bytes.saturating_sub(fixed_bytes));
        let charge = self.charge.get_or_insert_with(open);
        let revised = charge.revise(used_bytes, promised_bytes, now.map(Memory::headroom));
        revised.map_err(|refusal| {
            *self = Self::default();
            refusal.into()
        })
    }
}

impl Estimate {
    fn new(resources: &Resources, now: Memory) -> Self {
        Self {
            touched_bytes: resources.host.thread_touched_bytes(),
            last: now,
            lowest: (now.resident_bytes, now.mapped_bytes),
            used_bytes: 0,
            announced_bytes: 0,
        }
    }

    /// Returns what the statement holds `now`, when it is about to allocate `announced_bytes`.
    fn update(&mut self, resources: &Resources, now: Memory, announced_bytes: u64) -> u64 {
        let growth_since = |(resident, mapped): (u64, u64)| {
            let resident = now.resident_bytes.saturating_sub(resident);
            resident.max(now.mapped_bytes.saturating_sub(mapped))
        };
        let grown_bytes = growth_since((self.last.resident_bytes, self.last.mapped_bytes));
        if grown_bytes > 0 {
            let touched = resources.host.thread_touched_bytes();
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
        self.announced_bytes = announced_bytes.min(now.total_bytes);
        self.used_bytes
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
        assert_eq!(resources.account.charged_bytes(), 0);
    }
}
