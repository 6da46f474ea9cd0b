//! Model: the durable position covers only synced data, and never decreases.
//!
//! Two threads may sync the log concurrently without a lock, and publish their positions in any order. A thread that
//! sees a position treats everything before it as durable.

use std::sync::Arc;

use loom::sync::atomic::{AtomicU64, Ordering};
use loom::thread;

struct Log {
    /// The position up to which the operating system has synced the file.
    synced: AtomicU64,
    durable: AtomicU64,
}

fn model(say: fn(&AtomicU64, u64)) {
    loom::model(move || {
        let log = Arc::new(Log {
            synced: AtomicU64::new(0),
            durable: AtomicU64::new(0),
        });
        let syncs = [1, 2].map(|end| {
            let log = Arc::clone(&log);
            thread::spawn(move || {
                log.synced.fetch_max(end, Ordering::Relaxed);
                say(&log.durable, end);
            })
        });
        let first = log.durable.load(Ordering::Acquire);
        assert!(log.synced.load(Ordering::Relaxed) >= first, "not synced");
        let second = log.durable.load(Ordering::Acquire);
        assert!(second >= first, "taken back");
        for sync in syncs {
            sync.join().unwrap();
        }
        assert_eq!(log.durable.load(Ordering::Acquire), 2, "taken back");
    });
}

#[test]
fn what_is_durable_was_synced() {
    model(|durable, end| {
        durable.fetch_max(end, Ordering::AcqRel);
    });
}

/// Bug: the position is stored unconditionally.
#[test]
#[should_panic(expected = "taken back")]
fn a_store_is_found() {
    model(|durable, end| durable.store(end, Ordering::Release));
}

/// Bug: the position becomes visible before the sync that it reports.
#[test]
#[should_panic(expected = "not synced")]
fn a_weaker_ordering_is_found() {
    model(|durable, end| {
        durable.fetch_max(end, Ordering::Relaxed);
    });
}
