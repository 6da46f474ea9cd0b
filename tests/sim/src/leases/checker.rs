//! The safety properties of leases.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;

use ferrolite_workloads::{Connection, Value};

use super::LeaseVariant;
use super::process::Acquisition;
use crate::checks;
use crate::world::World;

pub(super) const CREATE_WRITES: &str =
    "CREATE TABLE IF NOT EXISTS writes(id INTEGER PRIMARY KEY, token, current_token)";
/// Records a holder's token next to the one that the lease has at that moment.
pub(super) const WRITE: &str = "INSERT INTO writes SELECT ?, ?, token FROM ferrolite_leases";

/// What happened in a simulation. A test uses it to verify that the dangerous situations occurred.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LeaseCounts {
    /// Leases that were granted.
    pub grants: u64,
    /// Grants whose predecessor had not released the lease.
    pub takeovers: u64,
    /// Grants while another process considered itself the holder.
    pub overlaps: u64,
    /// Fenced writes that were committed.
    pub writes: u64,
    /// Writes that a holder began before a pause, and that the fence rejected after it.
    pub rejected_after_pause: u64,
    /// Leader elections.
    pub elections: u64,
}

pub(super) struct Checker {
    world: Rc<World>,
    has_reliable_clocks: bool,
    pub(super) counts: RefCell<LeaseCounts>,
    /// Every acquisition that was granted. A crashed one remains, because it could just as well be paused.
    granted: RefCell<Vec<Rc<Acquisition>>>,
    last_id: Cell<i64>,
    acknowledged: RefCell<BTreeSet<i64>>,
}

impl Checker {
    pub(super) fn new(world: &Rc<World>, variant: LeaseVariant) -> Self {
        Self {
            world: Rc::clone(world),
            has_reliable_clocks: variant != LeaseVariant::StoppedClocks,
            counts: RefCell::default(),
            granted: RefCell::default(),
            last_id: Cell::new(0),
            acknowledged: RefCell::default(),
        }
    }

    pub(super) fn next_id(&self) -> i64 {
        self.last_id.set(self.last_id.get() + 1);
        self.last_id.get()
    }

    /// Checks a machine that has just received a result. No other event can begin or extend a lease.
    pub(super) fn observe(&self, own: &Rc<Acquisition>) {
        let Some(token) = own.token().filter(|_| own.is_held()) else {
            return;
        };
        let (mut granted, mut counts) = (self.granted.borrow_mut(), self.counts.borrow_mut());
        let is_new = !granted.iter().any(|other| Rc::ptr_eq(other, own));
        for other in granted.iter().filter(|other| !Rc::ptr_eq(other, own)) {
            let earlier = other.token().unwrap_or_default();
            // With a stopped clock, a process can learn of its grant after a later one.
            if is_new && (token == earlier || (token < earlier && self.has_reliable_clocks)) {
                let violation = format!("tokens do not grow: {token} follows {earlier}");
                self.world.fail(violation);
            }
            if other.is_held() && self.has_reliable_clocks {
                let violation = format!("holders overlap: tokens {earlier} and {token}");
                self.world.fail(violation);
            }
            counts.overlaps += u64::from(is_new && other.is_held());
        }
        if is_new {
            let previous = granted.last();
            counts.takeovers += u64::from(previous.is_some_and(|it| !it.is_released.get()));
            counts.grants += 1;
            granted.push(Rc::clone(own));
        }
    }

    /// Returns the counts, and drops the acquisitions, whose processes refer to this checker.
    pub(super) fn finish(&self) -> LeaseCounts {
        self.granted.take();
        self.counts.take()
    }

    pub(super) fn acknowledge(&self, write: i64) {
        self.acknowledged.borrow_mut().insert(write);
    }

    /// Checks that every acknowledged write is in the database, and that none there is from a former holder.
    pub(super) async fn check_writes(&self) {
        let rows = checks::retry(&self.world, "reading the writes", async |_, connection| {
            connection.query("SELECT * FROM writes", &[]).await
        });
        let rows = rows.await.unwrap_or_default();
        let mut missing = self.acknowledged.take();
        for row in &rows {
            match row.as_slice() {
                [Value::Integer(id), token, current] if token == current => {
                    missing.remove(id);
                }
                _ => self.world.fail(format!("a former holder wrote {row:?}")),
            }
        }
        if !missing.is_empty() {
            let violation = format!("acknowledged writes are missing: {missing:?}");
            self.world.fail(violation);
        }
        let mut counts = self.counts.borrow_mut();
        counts.writes = rows.len() as u64;
        counts.elections = self.world.counts.borrow().elections;
    }
}
