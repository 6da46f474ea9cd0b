//! What a statement takes from outside the database: the time, random numbers and new rowids. They are recorded, so that the statement
//! can be replayed with the same result.

use std::cell::RefCell;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use limbo_core::WallClockInstant;

use super::rowids::{Holder, TableKey};

thread_local! {
    static CURRENT: RefCell<Option<Inputs>> = const { RefCell::new(None) };
}

/// The inputs of one run.
#[derive(Debug)]
pub struct Inputs {
    time: Option<WallClockInstant>,
    /// The secret from which all random numbers are derived.
    seed: Option<[i64; 2]>,
    draws: u64,
    tables: Vec<NewRows>,
    holder: Arc<Holder>,
    /// The client can see new rowids.
    reserves: bool,
    is_replay: bool,
}

/// The rows to which a run gives new rowids in one table.
#[derive(Debug)]
struct NewRows {
    table: TableKey,
    /// The rowid that the recording has reserved for the first.
    first: i64,
    /// The natural and the proposed rowid of the row that is about to be stored.
    proposal: Option<(i64, i64)>,
    last: Option<i64>,
    /// The sum of the hashes of their values.
    values: u64,
    is_in_gap: bool,
    is_scattered: bool,
}

impl NewRows {
    fn new(table: TableKey, first: i64) -> Self {
        Self {
            table,
            first,
            proposal: None,
            last: None,
            values: 0,
            is_in_gap: false,
            is_scattered: false,
        }
    }
}

/// Returns the inputs to their owner, also when the engine panics.
struct Restore<'a>(&'a mut Option<Inputs>);

impl Drop for Restore<'_> {
    fn drop(&mut self) {
        *self.0 = CURRENT.take();
    }
}

impl Inputs {
    pub fn recording(holder: Arc<Holder>, reserves: bool) -> Self {
        Self {
            time: None,
            seed: None,
            draws: 0,
            tables: Vec::new(),
            holder,
            reserves,
            is_replay: false,
        }
    }

    #[must_use]
    pub fn replaying(&self) -> Self {
        let tables = self
            .tables
            .iter()
            .map(|it| NewRows::new(it.table, it.first));
        Self {
            draws: 0,
            tables: tables.collect(),
            holder: Arc::clone(&self.holder),
            is_replay: true,
            ..*self
        }
    }

    pub fn holder(&self) -> &Arc<Holder> {
        &self.holder
    }

    pub fn is_replay(&self) -> bool {
        self.is_replay
    }

    pub fn bytes(&self) -> usize {
        size_of::<NewRows>() * self.tables.capacity()
    }

    /// Returns whether the rows that this replay has put into gaps have consecutive rowids, and the values of the `recorded` run. Other
    /// values could stem from the transactions whose rows they precede.
    pub fn fits_gaps(&self, recorded: &Self) -> bool {
        let mut tables = self.tables.iter().zip(&recorded.tables);
        tables
            .all(|(it, recorded)| !it.is_in_gap || !it.is_scattered && it.values == recorded.values)
    }

    /// Makes these the inputs of the engine during `run`.
    pub fn provide<T>(inputs: &mut Option<Self>, run: impl FnOnce() -> T) -> T {
        CURRENT.set(inputs.take());
        let _restore = Restore(inputs);
        run()
    }

    fn propose(&mut self, table: TableKey, natural: i64) -> Option<i64> {
        let known = self.tables.iter_mut().find(|it| it.table == table);
        let (rows, rowid) = match known {
            Some(rows) if self.is_replay => {
                let next = match rows.last {
                    None => rows.first,
                    Some(last) if rows.is_in_gap => last.saturating_add(1),
                    Some(_) => natural.max(rows.first),
                };
                let is_granted = next != natural && self.holder.claim(table, natural, next);
                (rows, if is_granted { next } else { natural })
            }
            None if self.is_replay => {
                self.holder.place(table, natural, natural);
                return None;
            }
            Some(rows) => {
                let rowid = self.holder.reserve(table, natural, Some(rows.first));
                (rows, rowid)
            }
            None => {
                let rowid = self.holder.reserve(table, natural, None);
                self.tables.push(NewRows::new(table, rowid));
                (self.tables.last_mut()?, rowid)
            }
        };
        rows.proposal = Some((natural, rowid));
        (rowid != natural).then_some(rowid)
    }

    fn store(&mut self, table: Option<TableKey>, rowid: i64, hash: impl FnOnce() -> u64) {
        let is_new = |it: &NewRows| it.proposal.is_some_and(|it| rowid == it.0 || rowid == it.1);
        let is_meant =
            |it: &&mut NewRows| table.map_or_else(|| is_new(it), |table| it.table == table);
        let Some(rows) = self.tables.iter_mut().rfind(is_meant) else {
            return;
        };
        let Some((natural, _)) = rows.proposal.filter(|_| is_new(rows)) else {
            // Rows that follow one with a given rowid are above it.
            rows.last = rows.last.map(|it| it.max(rowid));
            return;
        };
        rows.is_scattered |= rows.last.is_some_and(|it| it.checked_add(1) != Some(rowid));
        rows.is_in_gap |= rowid < natural;
        rows.values = rows.values.wrapping_add(hash());
        (rows.proposal, rows.last) = (None, Some(rowid));
        if self.is_replay {
            self.holder.place(rows.table, natural, rowid);
        }
    }
}

pub(super) fn time(now: impl Fn() -> WallClockInstant) -> WallClockInstant {
    CURRENT.with_borrow_mut(|inputs| match inputs {
        Some(inputs) => *inputs.time.get_or_insert_with(now),
        None => now(),
    })
}

pub(crate) fn is_active() -> bool {
    CURRENT.with_borrow(Option::is_some)
}

pub(super) fn random(draw: impl Fn() -> i64) -> i64 {
    CURRENT.with_borrow_mut(|inputs| {
        let Some(inputs) = inputs else {
            return draw();
        };
        inputs.draws += 1;
        let seed = *inputs.seed.get_or_insert_with(|| [draw(), draw()]);
        hash((seed, inputs.draws)).cast_signed()
    })
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// Returns the rowid that a new row of `table` should have instead of `natural`, if there is one. The caller must check that no row has
/// it, and report the row if it is [`stored`].
pub fn other_rowid(table: TableKey, natural: i64) -> Option<i64> {
    CURRENT.with_borrow_mut(|it| {
        it.as_mut()
            .filter(|it| it.reserves)?
            .propose(table, natural)
    })
}

/// Notes that a row of `table` gets its `natural` rowid without asking for another.
pub fn appended(table: TableKey, natural: i64) {
    CURRENT.with_borrow(|it| {
        it.iter()
            .for_each(|it| it.holder.place(table, natural, natural))
    });
}

/// Notes that a row is stored. `table` is `None` for a virtual table.
pub fn stored<H: Hash>(table: Option<TableKey>, rowid: i64, values: impl FnOnce() -> H) {
    CURRENT.with_borrow_mut(|inputs| {
        if let Some(inputs) = inputs {
            inputs.store(table, rowid, || hash(values()));
        }
    });
}
