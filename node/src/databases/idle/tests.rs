//! Tests of closing idle databases.
#![allow(clippy::unwrap_used)]
use std::cell::Cell;

use super::*;
use crate::databases::live::Admission;
use crate::options::Options;
use crate::storage::open::open_for_test;

const LIMIT: usize = 8;

/// A leader whose eviction passes run synchronously on the requesting thread.
struct Leader {
    store: Store,
    idle: Idle,
    passes: Cell<usize>,
    _directory: tempfile::TempDir,
}

impl Leader {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let options = Options {
            max_open_databases: Some(LIMIT),
            ..Options::default()
        };
        let registry = Arc::<Registry>::default();
        registry.serve();
        Self {
            store: open_for_test(directory.path(), &options),
            idle: Idle::new(registry, Duration::MAX),
            passes: Cell::new(0),
            _directory: directory,
        }
    }

    fn open(&self, number: usize) -> Arc<LiveDatabase> {
        let admission = Admission {
            limit: LIMIT,
            may_wait: true,
            is_exhausted: &|| false,
            request_pass: &|| {
                self.passes.set(self.passes.get() + 1);
                self.idle.evict(&self.store);
            },
        };
        let name = number.to_string();
        let open = || self.store.open_engine(&name);
        let opened = self.idle.registry.get_or_open(&name, &admission, open);
        opened.unwrap()
    }
}

/// A database that is used all the time stays open while many others come and go, also with a checkpoint in the queue.
#[test]
fn the_least_recently_used_are_closed() {
    let leader = Leader::new();
    let busy = Arc::downgrade(&leader.open(0));
    let mut queued = Vec::new();
    for number in 1..5 * LIMIT {
        leader.open(number);
        leader.open(0);
        queued.push(leader.idle.registry.for_checkpoint());
        assert!(leader.idle.registry.count() <= LIMIT + 1);
    }
    assert!(!busy.upgrade().unwrap().sql.is_closed());
}

#[test]
fn a_working_set_within_the_bound_stays_open() {
    let leader = Leader::new();
    for number in 0..5 * LIMIT {
        leader.open(number % LIMIT);
    }
    leader.idle.evict(&leader.store);
    assert_eq!(leader.idle.registry.count(), LIMIT);
    assert_eq!(leader.passes.get(), 0);
}

/// Databases in use are not closed and do not block others. Their release is requested, and they are closed after it.
#[test]
fn databases_in_use_exceed_the_bound() {
    let leader = Leader::new();
    let held: Vec<_> = (0..2 * LIMIT).map(|number| leader.open(number)).collect();
    assert!(held.iter().all(|database| !database.sql.is_closed()));
    assert!(held.first().unwrap().usage.is_release_requested());
    assert!(!held.last().unwrap().usage.is_release_requested());
    drop(held);
    leader.idle.evict(&leader.store);
    assert_eq!(leader.idle.registry.count(), LIMIT);
}
