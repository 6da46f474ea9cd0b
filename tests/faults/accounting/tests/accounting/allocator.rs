//! An allocator that records how far the nodes' live memory exceeds their charges.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};

use ferrolite_node::memory::Account;
use ferrolite_sql::{Host, Memory};

/// The memory of the simulated machine. It is large, so that requests run instead of being refused.
const MACHINE_BYTES: u64 = 16 << 30;

static LIVE: AtomicI64 = AtomicI64::new(0);
static PEAK_LIVE: AtomicI64 = AtomicI64::new(0);
static PEAK_UNCHARGED: AtomicI64 = AtomicI64::new(0);
static ACCOUNTS: OnceLock<Vec<Account>> = OnceLock::new();

thread_local! {
    /// The thread is a client, which shares no memory with the nodes.
    static IS_CLIENT: Cell<bool> = const { Cell::new(false) };
    static ALLOCATED: Cell<u64> = const { Cell::new(0) };
}

#[global_allocator]
static ALLOCATOR: Counting = Counting;

struct Counting;

fn charged() -> i64 {
    let accounts = ACCOUNTS.get().into_iter().flatten();
    accounts.map(|it| it.charged_bytes() as i64).sum()
}

fn count(change: i64) {
    if IS_CLIENT.get() {
        return;
    }
    // Read on both sides, because another thread may free memory and return its charge in between.
    let before = charged();
    let live = LIVE.fetch_add(change, Relaxed) + change;
    if change > 0 {
        ALLOCATED.set(ALLOCATED.get() + change as u64);
        if live > PEAK_LIVE.load(Relaxed) {
            PEAK_LIVE.fetch_max(live, Relaxed);
        }
        if live - before > PEAK_UNCHARGED.load(Relaxed) {
            PEAK_UNCHARGED.fetch_max(live - before.max(charged()), Relaxed);
        }
    }
}

// SAFETY: Each method passes its arguments to the system's allocator, and counting allocates nothing.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(layout.size() as i64);
        // SAFETY: The caller's obligations are the same.
        unsafe { System.alloc(layout) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        count(layout.size() as i64);
        // SAFETY: The caller's obligations are the same.
        unsafe { System.alloc_zeroed(layout) }
    }

    unsafe fn realloc(&self, pointer: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        count(size as i64 - layout.size() as i64);
        // SAFETY: The caller's obligations are the same.
        unsafe { System.realloc(pointer, layout, size) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        count(-(layout.size() as i64));
        // SAFETY: The caller's obligations are the same.
        unsafe { System.dealloc(pointer, layout) }
    }
}

/// A machine whose process consists of the counted memory. Real measurements would depend on what the allocator retains.
#[derive(Debug)]
pub struct CountedMachine;

impl Host for CountedMachine {
    fn memory(&self) -> Option<Memory> {
        let live = LIVE.load(Relaxed).max(0) as u64;
        Some(Memory {
            resident_bytes: live,
            mapped_bytes: live,
            available_bytes: MACHINE_BYTES.saturating_sub(live),
            total_bytes: MACHINE_BYTES,
        })
    }

    fn thread_touched_bytes(&self) -> Option<u64> {
        Some(ALLOCATED.get())
    }

    fn temporary_free_bytes(&self) -> Option<u64> {
        None
    }
}

/// Compares with these accounts from now on.
pub fn watch(accounts: Vec<Account>) {
    ACCOUNTS.set(accounts).unwrap();
}

/// Stops counting the calling thread.
pub fn become_client() {
    IS_CLIENT.set(true);
}

/// The highest growth during a measurement, in bytes.
#[derive(Debug, Clone, Copy)]
pub struct Peaks {
    pub live: i64,
    pub uncharged: i64,
}

pub fn measure(work: impl FnOnce()) -> Peaks {
    let live = LIVE.load(Relaxed);
    let uncharged = live - charged();
    PEAK_LIVE.store(live, Relaxed);
    PEAK_UNCHARGED.store(uncharged, Relaxed);
    work();
    Peaks {
        live: PEAK_LIVE.load(Relaxed) - live,
        uncharged: PEAK_UNCHARGED.load(Relaxed) - uncharged,
    }
}
