//! Reserves rowids, so that concurrent transactions do not all choose the same one.
//!
//! Ordinary inserts know nothing of reservations, and take the *natural* rowid: the successor of the largest. After one has taken a
//! reserved rowid, reservations in that table leave room below them.
//!
//! A replay that uses a rowid above the natural one leaves a *gap*, which an earlier transaction may fill. No other rowid below the
//! natural one is used, so AUTOINCREMENT reuses none. A row in a gap precedes rows that were committed before it, and no transaction may
//! notice that:
//!
//! - The *carriers* of a transaction are the tables that may hold its new rowids. If it may [depend](TableUse) on the order in one of them,
//!   it gets natural rowids.
//! - It may not fill a gap if a writer has read a carrier in the order of its rowids since the gap was left.

use std::collections::{BTreeMap, VecDeque};
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

pub use ferrolite_sql_bytecode::rowid_order::{TableKey, TableUse, Tables};
use parking_lot::Mutex;

/// The most rowids that a reservation leaves for ordinary inserts.
const MAX_ROOM: i64 = 1024;
/// The room is halved after this many reservations.
const ROOM_HALF_LIFE: u32 = 256;
const MAX_GAPS: usize = 4096;
/// Larger rowids are not reserved. Near the maximum, the engine chooses them at random.
const MAX_RESERVED: i64 = i64::MAX - (1 << 32);

/// The reservations of a database.
#[derive(Debug, Default)]
pub struct Reservations {
    /// Changes only while `state` is locked.
    holders: AtomicUsize,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    last_holder: u64,
    /// Counts the commits while there are holders.
    commits: u64,
    tables: BTreeMap<TableKey, Table>,
}

#[derive(Debug, Default)]
struct Table {
    /// The latest reservations, which are the largest.
    top: Option<Run>,
    /// Each with the commit that has left it.
    gaps: VecDeque<(Range<i64>, u64)>,
    /// The last commit that has read the order of the rowids.
    order_read: u64,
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
    /// The number of commits when it began.
    began: u64,
    /// Locked before the state of `all`.
    own: Mutex<Own>,
}

#[derive(Debug, Default)]
struct Own {
    /// Covers its new rowids in each table.
    reserved: BTreeMap<TableKey, RangeInclusive<i64>>,
    carriers: Tables,
    /// The tables that the current statement writes.
    written: Tables,
    /// The tables in which its statements may depend on the order of any values.
    ordered: Tables,
    /// The tables that they update with values of other tables, which transactions with larger rowids may have written.
    derived: Tables,
    replay: Replay,
}

/// What the current replay has done, and not committed yet.
#[derive(Debug, Default)]
struct Replay {
    /// Statements follow it, of which nothing is known.
    is_early: bool,
    skipped: Vec<(TableKey, Range<i64>)>,
    filled: Vec<(TableKey, i64)>,
    /// The tables in which it has given a row the natural rowid. Its later rows there must follow that one.
    appended: Tables,
}

impl Reservations {
    pub fn holder(self: &Arc<Self>) -> Arc<Holder> {
        let mut state = self.state.lock();
        self.holders.fetch_add(1, Ordering::SeqCst);
        state.last_holder += 1;
        Arc::new(Holder {
            id: state.last_holder,
            all: Arc::clone(self),
            began: state.commits,
            own: Mutex::default(),
        })
    }

    /// Returns whether a concurrent transaction is open.
    #[inline]
    pub fn is_active(&self) -> bool {
        self.holders.load(Ordering::SeqCst) > 0
    }

    /// Records the commit of a transaction that still holds the write lock. It has read the order of the tables `by_rowid`.
    pub fn commit(&self, replayed: Option<&Holder>, by_rowid: &Tables) {
        if !self.is_active() {
            return;
        }
        let replay = replayed.map(|it| std::mem::take(&mut it.own.lock().replay));
        let (replay, mut state) = (replay.unwrap_or_default(), self.state.lock());
        state.commits += 1;
        let commit = state.commits;
        for table in by_rowid {
            state.tables.entry(*table).or_default().order_read = commit;
        }
        for (table, rowid) in replay.filled {
            state.tables.entry(table).or_default().fill(rowid);
        }
        for (table, gap) in replay.skipped {
            let gaps = &mut state.tables.entry(table).or_default().gaps;
            gaps.drain(..gaps.len().saturating_sub(MAX_GAPS));
            gaps.push_back((gap, commit));
        }
    }
}

impl Table {
    /// Returns the least rowid of the next statement of `holder`.
    fn begin_run(&mut self, holder: u64, natural: i64) -> i64 {
        if let Some(run) = self.top.as_ref().filter(|it| it.holder == holder) {
            return run.least;
        }
        self.runs += 1;
        if self.runs == ROOM_HALF_LIFE {
            (self.room, self.runs) = (self.room / 2, 0);
        }
        let least = match &self.top {
            None if self.room == 0 => i64::MIN,
            None => natural + self.room,
            Some(run) => natural.max(run.largest + 1) + self.room,
        };
        let largest = least;
        self.top = Some(Run {
            holder,
            least,
            largest,
        });
        least
    }

    fn fill(&mut self, rowid: i64) {
        if let Some(nth) = self.gaps.iter().rposition(|it| it.0.contains(&rowid))
            && let Some((gap, commit)) = self.gaps.remove(nth)
        {
            let rests = [rowid + 1..gap.end, gap.start..rowid].into_iter();
            (rests.filter(|it| !it.is_empty())).for_each(|it| self.gaps.insert(nth, (it, commit)));
        }
    }
}

impl Own {
    fn has_carrier(&self, tables: &Tables) -> bool {
        !self.carriers.is_disjoint(tables)
    }

    fn depends_on_order(&self) -> bool {
        self.has_carrier(&self.ordered) || self.reserved.keys().any(|it| self.derived.contains(it))
    }
}

impl Holder {
    /// Notes a statement that is about to be recorded. `parameters` has those of its parameters that could be rowids.
    pub fn note(&self, statement: &TableUse, parameters: &[i64]) {
        let own = &mut *self.own.lock();
        own.ordered
            .extend(statement.scanned.union(&statement.compared));
        own.derived.extend(&statement.derived);
        own.written.clone_from(&statement.written);
        // The client may pass on a rowid that it has seen.
        let is_given = own.reserved.values().any(|rowids| {
            statement.constants.range(rowids.clone()).next().is_some()
                || parameters.iter().any(|it| rowids.contains(it))
        });
        if is_given {
            own.carriers
                .extend(statement.scanned.intersection(&statement.compared));
        }
        if is_given || own.has_carrier(&statement.opened) {
            own.carriers.extend(&statement.written);
        }
    }

    /// Reserves a rowid for a row that would get `natural` in the transaction's snapshot. `first` is the rowid of the statement's first
    /// row in the table. Further rows follow that one, even if another transaction has reserved their rowids meanwhile.
    pub(super) fn reserve(&self, key: TableKey, natural: i64, first: Option<i64>) -> i64 {
        if natural.max(first.unwrap_or(0)) > MAX_RESERVED {
            return natural;
        }
        let own = &mut *self.own.lock();
        if first.is_none() {
            own.carriers
                .extend(own.written.iter().chain([&key, &TableKey::ANY]));
        }
        let mut state = self.all.state.lock();
        let table = state.tables.entry(key).or_default();
        let rowid = natural.max(match first {
            Some(first) => first,
            None if own.depends_on_order() => natural,
            None => table.begin_run(self.id, natural),
        });
        let (holder, least, largest) = (self.id, i64::MIN, rowid);
        let top = table.top.get_or_insert(Run {
            holder,
            least,
            largest,
        });
        top.largest = top.largest.max(rowid);
        let reserved = own.reserved.entry(key).or_insert(rowid..=rowid);
        *reserved = rowid.min(*reserved.start())..=rowid.max(*reserved.end());
        rowid
    }

    /// Returns whether no transaction has committed since this one began, and no other concurrent one is open.
    pub fn is_alone(&self) -> bool {
        self.all.holders.load(Ordering::SeqCst) == 1 && self.all.state.lock().commits == self.began
    }

    /// Begins a replay. After an early one, the transaction continues with the write lock.
    pub fn begin_replay(&self, is_early: bool) {
        self.own.lock().replay = Replay {
            is_early,
            ..Replay::default()
        };
    }

    /// Returns whether a replay may use the `reserved` rowid for a row that would get `natural`.
    pub(super) fn claim(&self, key: TableKey, natural: i64, reserved: i64) -> bool {
        let own = self.own.lock();
        let depends_on_order = own.depends_on_order();
        if reserved >= natural {
            // A transaction that had the database to itself may have left room, before it turned out to depend on the order.
            return !depends_on_order || self.is_alone();
        }
        if depends_on_order || own.replay.is_early || own.replay.appended.contains(&key) {
            return false;
        }
        let mut state = self.all.state.lock();
        let carriers = own.carriers.iter().filter_map(|it| state.tables.get(it));
        let order_read = carriers.map(|it| it.order_read).max().unwrap_or(0);
        let table = state.tables.entry(key).or_default();
        if let Some((_, commit)) = table.gaps.iter().rfind(|it| it.0.contains(&reserved)) {
            return order_read < *commit;
        }
        let room = natural.saturating_sub(reserved).saturating_mul(4);
        (table.room, table.runs) = (room.clamp(table.room, MAX_ROOM), 0);
        false
    }

    /// Records that a replay has given `rowid` to a row that would get `natural`.
    pub(super) fn place(&self, key: TableKey, natural: i64, rowid: i64) {
        let replay = &mut self.own.lock().replay;
        if rowid < natural {
            return replay.filled.push((key, rowid));
        }
        replay.appended.insert(key);
        replay
            .skipped
            .extend((rowid > natural).then_some((key, natural..rowid)));
    }

    /// Returns whether the replay has put a row into a gap.
    pub fn has_filled_gap(&self) -> bool {
        !self.own.lock().replay.filled.is_empty()
    }

    /// Forgets the skipped ranges, because the rows above them may have been rolled back.
    pub fn forget_gaps(&self) {
        self.own.lock().replay.skipped.clear();
    }
}

impl Drop for Holder {
    fn drop(&mut self) {
        let mut state = self.all.state.lock();
        if self.all.holders.fetch_sub(1, Ordering::SeqCst) == 1 {
            state.tables.retain(|_, table| {
                (table.top, table.gaps) = (None, VecDeque::new());
                table.room > 0
            });
        }
    }
}
