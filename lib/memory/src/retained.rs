//! Finds memory that the allocator retains.
//!
//! Such memory counts as used in a measurement of the process, and allocators have no common interface that reports it.
//! It is therefore allocated: what can be had without growing the process was retained.

use std::cell::Cell;
use std::hint::black_box;
use std::sync::atomic::Ordering::Relaxed;

use crate::{Account, Exhausted};

const BLOCK_BYTES: usize = 4 << 10;
/// The process is measured after each step of this size. The search ends once the process has grown by as much.
const STEP_BYTES: u64 = 256 << 10;

thread_local! {
    /// The smallest size for which this thread has searched in vain. Each such search grows the process by a step, so a
    /// client that keeps retrying must not cause more.
    static MISSED_BYTES: Cell<u64> = const { Cell::new(u64::MAX) };
}

/// The exclusive right to count on the retained memory of a process.
#[derive(Debug)]
pub(crate) struct Claim(Account);

impl Claim {
    /// Returns `None` while the process has another claim.
    pub(crate) fn take(account: &Account) -> Option<Self> {
        let was_claimed = account.is_retained_claimed().swap(true, Relaxed);
        (!was_claimed).then(|| Self(account.clone()))
    }

    /// Calls `admit` with the size of the retained memory, up to `max_bytes`. That memory is allocated during the call, so
    /// a measurement includes it even if another thread has disturbed the search.
    pub(crate) fn with_retained(
        &self,
        max_bytes: u64,
        admit: impl FnOnce(u64) -> Result<(), Exhausted>,
    ) -> Result<(), Exhausted> {
        if max_bytes >= MISSED_BYTES.get() {
            return admit(0);
        }
        let (_blocks, found_bytes) = self.allocate(max_bytes);
        let admitted = admit(found_bytes.min(max_bytes));
        if admitted.is_err() && found_bytes < max_bytes {
            MISSED_BYTES.set(max_bytes);
        }
        admitted
    }

    /// Whether the allocator retains `bytes`.
    pub(crate) fn finds(&self, bytes: u64) -> bool {
        // The last step may be the one that has grown the process.
        let wanted_bytes = bytes + STEP_BYTES;
        self.allocate(wanted_bytes).1 >= wanted_bytes
    }

    /// Allocates `max_bytes`, or less if the process grows. Returns the blocks and their size.
    fn allocate(&self, max_bytes: u64) -> (impl Sized, u64) {
        let available = || self.0.headroom().map_or(0, |now| now.available_bytes);
        let floor_bytes = available().saturating_sub(STEP_BYTES);
        let (mut steps, mut found_bytes) = (Vec::new(), 0);
        while found_bytes < max_bytes && available() > floor_bytes {
            // Not zeroed, because untouched pages are not resident.
            let blocks = (0..STEP_BYTES).step_by(BLOCK_BYTES);
            steps.push(Vec::from_iter(
                blocks.map(|_| black_box(vec![1_u8; BLOCK_BYTES])),
            ));
            found_bytes += STEP_BYTES;
        }
        (steps, found_bytes)
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        self.0.is_retained_claimed().store(false, Relaxed);
    }
}
