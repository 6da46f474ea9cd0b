//! The [`Writer`]s of a transaction, which buffer changes across its statements.
//!
//! A statement that fails undoes its writes to the shadow tables, including a flush of what earlier statements had
//! buffered. A writer of an earlier statement is therefore kept until the next statement begins, even if it is closed.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use ferrolite_memory::Charge;
use ferrolite_search::{Change, Error, Result, Store, Writer, Written};
use parking_lot::Mutex;

use super::Hosted;
use crate::budget;

/// The most memory that the writers of a session keep for later statements, if an eighth of the node's is not less.
const MAX_KEPT_BYTES: u64 = 32 << 20;
/// Less memory is not charged.
const SMALL_BYTES: usize = 64 << 10;

#[derive(Default)]
pub struct Writers {
    /// Whether `slots` may have an element. Other sessions check only this.
    is_used: AtomicBool,
    /// A flush has failed, and its writes are not undone.
    is_torn: AtomicBool,
    /// In the order of their first use. The lock is never held while a writer runs, because the writer may read
    /// another virtual table.
    slots: Mutex<Vec<Slot>>,
    /// The memory of the writers between statements.
    charge: Mutex<Option<Charge>>,
}

struct Slot {
    table: Arc<Hosted>,
    /// `None` while the writer runs.
    writer: Option<Box<dyn Writer>>,
    /// The current statement has created the writer.
    is_new: bool,
    is_closed: bool,
}

impl Writers {
    #[inline]
    pub fn is_used(&self) -> bool {
        self.is_used.load(Ordering::Relaxed)
    }

    /// Returns whether the transaction must be rolled back, because a flush has failed midway.
    pub fn is_torn(&self) -> bool {
        self.is_torn.load(Ordering::Relaxed)
    }

    /// Returns whether a commit would lose changes.
    pub fn is_dirty(&self) -> bool {
        let is_dirty = |slot: &Slot| slot.writer.as_ref().is_none_or(|it| it.is_dirty());
        self.is_used() && (self.is_torn() || self.slots.lock().iter().any(is_dirty))
    }

    /// Charges the writers' memory to the node, and returns whether they may keep it after the statement.
    pub fn may_stay_open(&self) -> bool {
        self.settle(&self.slots.lock())
    }

    fn settle(&self, slots: &[Slot]) -> bool {
        let writers = slots.iter().filter_map(|slot| slot.writer.as_ref());
        let bytes: usize = writers.map(|it| it.buffered_bytes()).sum();
        let mut charge = self.charge.lock();
        if bytes < SMALL_BYTES {
            *charge = None;
            return true;
        }
        *charge = charge.take().or_else(budget::open_charge);
        let share = charge.as_mut().map_or(u64::MAX, |charge| {
            charge.settle(bytes);
            charge.account().limit_bytes() / 8
        });
        bytes as u64 <= MAX_KEPT_BYTES.min(share)
    }

    /// Applies a change to a table.
    pub fn apply(
        &self,
        store: &dyn Store,
        table: &Arc<Hosted>,
        change: &Change<'_>,
    ) -> Result<Written> {
        let position = self.position(table).map_or_else(|| self.open(table), Ok)?;
        let applied = self.with(position, |writer| writer.apply(store, change));
        applied.unwrap_or_else(|| Err(Error::invalid("database table is locked")))
    }

    /// Flushes the writer of a table, unless that writer itself is the reader. A query has no statement journal, so
    /// the flush cannot be interrupted.
    pub(super) fn flush_table(&self, store: &dyn Store, table: &Hosted) -> Result {
        match self.is_used().then(|| self.position(table)).flatten() {
            Some(position) => budget::unstoppable(|| self.flush(store, position)),
            None => Ok(()),
        }
    }

    /// Flushes and closes all writers. Afterwards the shadow tables are complete, and nothing caches their rows.
    pub fn close(&self, store: &dyn Store) -> Result {
        let count = self.slots.lock().len();
        (0..count).try_for_each(|position| self.flush(store, position))?;
        self.retain(|slot| {
            slot.is_closed = true;
            !slot.is_new
        });
        Ok(())
    }

    /// Records the state to which [`rollback_statement`](Self::rollback_statement) returns.
    pub fn begin_statement(&self) {
        self.retain(|slot| {
            slot.is_new = false;
            slot.writer.iter_mut().for_each(|it| it.begin_statement());
            !slot.is_closed
        });
    }

    /// Follows a rollback of the shadow tables to the start of the statement, which may then run again.
    pub fn rollback_statement(&self) {
        self.is_torn.store(false, Ordering::Relaxed);
        self.retain(|slot| {
            slot.is_closed = false;
            if let Some(writer) = slot.writer.as_mut().filter(|_| !slot.is_new) {
                writer.rollback_statement();
                writer.begin_statement();
            }
            !slot.is_new
        });
    }

    /// Drops all writers at the end of a transaction.
    pub fn discard(&self) {
        self.is_torn.store(false, Ordering::Relaxed);
        self.retain(|_| false);
    }

    fn retain(&self, keep: impl FnMut(&mut Slot) -> bool) {
        if self.is_used() {
            let mut slots = self.slots.lock();
            slots.retain_mut(keep);
            self.settle(&slots);
            self.is_used.store(!slots.is_empty(), Ordering::Relaxed);
        }
    }

    /// Tables are compared by name, because each load of a schema connects them again.
    fn position(&self, table: &Hosted) -> Option<usize> {
        self.slots.lock().iter().position(|slot| {
            let (own, other) = (&slot.table.definition, &table.definition);
            !slot.is_closed && own.name == other.name && own.schema == other.schema
        })
    }

    fn open(&self, table: &Arc<Hosted>) -> Result<usize> {
        let writer = Arc::clone(&table.table).writer();
        let writer = writer.ok_or_else(|| Error::invalid(read_only_message(table)))?;
        let mut slots = self.slots.lock();
        slots.push(Slot {
            table: Arc::clone(table),
            writer: Some(writer),
            is_new: true,
            is_closed: false,
        });
        self.is_used.store(true, Ordering::Relaxed);
        Ok(slots.len() - 1)
    }

    fn flush(&self, store: &dyn Store, position: usize) -> Result {
        let flushed = self.with(position, |writer| match writer.is_dirty() {
            true => writer.flush(store),
            false => Ok(()),
        });
        let flushed = flushed.unwrap_or(Ok(()));
        flushed.inspect_err(|_| self.is_torn.store(true, Ordering::Relaxed))
    }

    /// Runs `act` on a writer, or returns `None` if the writer is running already.
    fn with<T>(&self, position: usize, act: impl FnOnce(&mut dyn Writer) -> T) -> Option<T> {
        let mut writer = self.slots.lock().get_mut(position)?.writer.take()?;
        let result = act(&mut *writer);
        self.slots.lock().get_mut(position)?.writer = Some(writer);
        Some(result)
    }
}

/// Returns the error message for a write to a table that has no writer.
pub fn read_only_message(table: &Hosted) -> String {
    match table.error() {
        Some(error) => error.to_owned(),
        None => format!("table {} may not be modified", table.definition.name),
    }
}
