//! Reserves rowids, so that concurrent transactions do not all choose the same one.
//!
//! Ordinary inserts know nothing of reservations, and take the successor of the largest rowid. After one has taken a reserved rowid,
//! reservations in that table leave room below them. A transaction that has the database to itself gets SQLite's rowids.
//!
//! AUTOINCREMENT never reuses a rowid, so it is not enough that no row has it. A replay uses one below the table's next only if it
//! lies in a *gap*: a range that a committed replay has skipped.

use std::collections::{BTreeMap, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::Range;
use std::sync::Arc;

use parking_lot::Mutex;

/// The most rowids that a reservation leaves for ordinary inserts.
const MAX_ROOM: i64 = 1024;
/// The room is halved after this many reservations.
const ROOM_HALF_LIFE: u32 = 256;
const MAX_GAPS: usize = 4096;
/// Larger rowids are not reserved. Near the maximum, the engine chooses them at random.
const MAX_RESERVED: i64 = i64::MAX - (1 << 32);

/// The hash of a table's name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct TableKey(u64);

impl TableKey {
    pub fn of(name: &str) -> Self {
        let mut hasher = DefaultHasher::new();
        name.hash(&mut hasher);
        Self(hasher.finish())
    }
}

/// The reservations of a database.
#[derive(Debug, Default)]
pub struct Reservations(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    holders: usize,
    last_holder: u64,
    tables: BTreeMap<TableKey, Table>,
}

#[derive(Debug, Default)]
struct Table {
    /// The latest reservations, which are the largest.
    top: Option<Run>,
    gaps: VecDeque<Range<i64>>,
    room: i64,
    /// The reservations since the room has last changed.
    runs: u32,
}

/// Successive reservations of one holder.
#[derive(Debug)]
struct Run {
    holder: u64,
    least: i64,
    largest: i64,
}

/// The reservations of a transaction.
#[derive(Debug)]
pub struct Holder {
    id: u64,
    all: Arc<Reservations>,
    /// The ranges that the replay has skipped, and not committed yet.
    skipped: Mutex<Vec<(TableKey, Range<i64>)>>,
}

impl Reservations {
    pub fn holder(self: &Arc<Self>) -> Arc<Holder> {
        let mut state = self.0.lock();
        state.holders += 1;
        state.last_holder += 1;
        Arc::new(Holder {
            id: state.last_holder,
            all: Arc::clone(self),
            skipped: Mutex::default(),
        })
    }
}

impl Holder {
    /// Reserves a rowid for a row that would get `natural` in the transaction's snapshot.
    pub(super) fn reserve(&self, table: TableKey, natural: i64) -> i64 {
        if natural > MAX_RESERVED {
            return natural;
        }
        let mut state = self.all.0.lock();
        let table = state.tables.entry(table).or_default();
        let run = match table.top.take() {
            Some(run) if run.holder == self.id => run,
            earlier => {
                table.runs += 1;
                if table.runs == ROOM_HALF_LIFE {
                    (table.room, table.runs) = (table.room / 2, 0);
                }
                let least = match earlier {
                    None if table.room == 0 => i64::MIN,
                    None => natural + table.room,
                    Some(run) => natural.max(run.largest + 1) + table.room,
                };
                Run {
                    holder: self.id,
                    least,
                    largest: least,
                }
            }
        };
        let rowid = natural.max(run.least);
        table.top = Some(Run {
            largest: run.largest.max(rowid),
            ..run
        });
        rowid
    }

    /// Returns whether a replay may use the `reserved` rowid for a row that would get `natural`.
    pub(super) fn claim(&self, key: TableKey, natural: i64, reserved: i64) -> bool {
        if reserved > natural {
            self.skipped.lock().push((key, natural..reserved));
        }
        if reserved >= natural {
            return true;
        }
        let mut state = self.all.0.lock();
        let table = state.tables.entry(key).or_default();
        let is_unused = table.gaps.iter().rev().any(|it| it.contains(&reserved));
        if !is_unused {
            let room = natural.saturating_sub(reserved).saturating_mul(4);
            (table.room, table.runs) = (room.clamp(table.room, MAX_ROOM), 0);
        }
        is_unused
    }

    /// Forgets the skipped ranges, because the rows above them may have been rolled back.
    pub fn forget_gaps(&self) {
        self.skipped.lock().clear();
    }

    /// Records that the transaction has committed. It still holds the write lock.
    pub fn commit(&self) {
        let skipped = std::mem::take(&mut *self.skipped.lock());
        let mut state = self.all.0.lock();
        for (table, gap) in skipped {
            let gaps = &mut state.tables.entry(table).or_default().gaps;
            gaps.drain(..gaps.len().saturating_sub(MAX_GAPS));
            gaps.push_back(gap);
        }
    }
}

impl Drop for Holder {
    fn drop(&mut self) {
        let mut state = self.all.0.lock();
        state.holders -= 1;
        if state.holders == 0 {
            state.tables.retain(|_, table| {
                (table.top, table.gaps) = (None, VecDeque::new());
                table.room > 0
            });
        }
    }
}
