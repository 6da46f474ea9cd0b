//! A write-back cache of one shadow table, which can undo the current statement.
//!
//! When a statement fails, the store returns to its state at the statement's start. The cache then needs exactly the
//! rows that were dirty at that time, so it saves such a row before the statement overwrites or flushes it.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;

use super::node::{Layout, Node};
use crate::{Direction, Error, Relation, Result, Store, Value, ValueRef};

/// The columns of a shadow row after its key.
pub(super) trait Record: Clone {
    fn read(layout: Layout, first: ValueRef<'_>, rest: &[ValueRef<'_>]) -> Result<Self>;
    fn write(&self, store: &dyn Store, relation: &Arc<Relation>, key: i64) -> Result;
    fn heap_size(&self) -> usize;
}

impl Record for Node {
    fn read(layout: Layout, data: ValueRef<'_>, _: &[ValueRef<'_>]) -> Result<Self> {
        Self::decode(layout, data)
    }

    fn write(&self, store: &dyn Store, relation: &Arc<Relation>, key: i64) -> Result {
        store.reserve(self.size)?;
        store.put_blob(relation, key, &self.encode()?)
    }

    fn heap_size(&self) -> usize {
        self.heap_size()
    }
}

/// A row of `%_rowid` or `%_parent`.
#[derive(Debug, Clone)]
pub(super) struct Mapping {
    /// The node that has a cell for the key.
    pub node: i64,
    pub auxiliary: Box<[Value]>,
}

impl Record for Mapping {
    fn read(_: Layout, node: ValueRef<'_>, rest: &[ValueRef<'_>]) -> Result<Self> {
        Ok(Self {
            node: node.to_integer(),
            auxiliary: rest.iter().map(|&it| it.into()).collect(),
        })
    }

    fn write(&self, store: &dyn Store, relation: &Arc<Relation>, key: i64) -> Result {
        let numbers = [key, self.node].map(ValueRef::Integer).into_iter();
        let row: Vec<_> = numbers
            .chain(self.auxiliary.iter().map(Value::as_ref))
            .collect();
        store.put(relation, &row)
    }

    fn heap_size(&self) -> usize {
        let payloads = self.auxiliary.iter().map(|value| value.as_ref().payload());
        size_of_val(&*self.auxiliary) + payloads.sum::<usize>()
    }
}

struct Slot<R> {
    /// `None` if the row does not exist.
    record: Option<R>,
    /// The last statement that changed the row; `None` if the store is up to date.
    changed_by: Option<u64>,
}

impl<R: Record> Slot<R> {
    fn size(&self) -> usize {
        size_of::<(i64, Self)>() + self.record.as_ref().map_or(0, R::heap_size)
    }
}

pub(super) struct Cache<R> {
    pub relation: Arc<Relation>,
    layout: Layout,
    slots: HashMap<i64, Slot<R>>,
    dirty: Vec<i64>,
    undo: Vec<(i64, Option<R>)>,
    statement: u64,
    /// An upper bound of all keys, if known.
    ceiling: Option<i64>,
    size: usize,
}

impl<R: Record> Cache<R> {
    pub fn new(relation: &Arc<Relation>, layout: Layout) -> Self {
        Self {
            relation: Arc::clone(relation),
            layout,
            slots: HashMap::new(),
            dirty: Vec::new(),
            undo: Vec::new(),
            statement: 0,
            ceiling: None,
            size: 0,
        }
    }

    pub fn get(&mut self, store: &dyn Store, key: i64) -> Result<Option<&R>> {
        let slot = match self.slots.entry(key) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                let record = super::lookup(store, &self.relation, key, |first, rest| {
                    R::read(self.layout, first, rest)
                })?;
                let slot = entry.insert(Slot {
                    record,
                    changed_by: None,
                });
                self.size += slot.size();
                slot
            }
        };
        Ok(slot.record.as_ref())
    }

    /// Returns a row that must exist.
    pub fn require(&mut self, store: &dyn Store, key: i64) -> Result<&R> {
        self.get(store, key)?.ok_or(Error::Corrupt)
    }

    /// Returns a row that must exist, and marks it as changed.
    pub fn modify(&mut self, store: &dyn Store, key: i64) -> Result<&mut R> {
        self.require(store, key)?;
        self.touch(key).record.as_mut().ok_or(Error::Corrupt)
    }

    /// Replaces a row, or deletes it.
    pub fn set(&mut self, key: i64, record: Option<R>) {
        self.ceiling = self.ceiling.map(|it| it.max(key));
        self.size += record.as_ref().map_or(0, R::heap_size);
        let old = std::mem::replace(&mut self.touch(key).record, record);
        self.size = self
            .size
            .saturating_sub(old.as_ref().map_or(0, R::heap_size));
    }

    fn touch(&mut self, key: i64) -> &mut Slot<R> {
        let slot = self.slots.entry(key).or_insert_with(|| {
            self.size += size_of::<(i64, Slot<R>)>();
            Slot {
                record: None,
                changed_by: None,
            }
        });
        match slot.changed_by.replace(self.statement) {
            None => self.dirty.push(key),
            Some(statement) if statement == self.statement => {}
            Some(_) => self.undo.push((key, slot.record.clone())),
        }
        slot
    }

    /// Returns an upper bound of all keys. Directly after a flush, it is the largest key, or 0 without rows.
    pub fn ceiling(&mut self, store: &dyn Store) -> Result<i64> {
        if let Some(ceiling) = self.ceiling {
            return Ok(ceiling);
        }
        let stored = store.first_rowid(&self.relation, Direction::Descending)?;
        let largest = self.dirty.iter().copied().chain(stored).max();
        Ok(*self.ceiling.insert(largest.unwrap_or(0)))
    }

    /// Returns the key after the ceiling, or else an arbitrary unused key.
    pub fn unused_key(&mut self, store: &dyn Store) -> Result<i64> {
        if let Some(key) = self.ceiling(store)?.checked_add(1) {
            return Ok(key);
        }
        // Bisection between a used and an unused key finds the end of a run, which then grows by one.
        let (mut used, mut unused) = (0, i64::MAX - 1);
        while self.get(store, unused)?.is_some() {
            store.charge(50)?;
            unused -= 1;
        }
        while unused - used > 1 {
            let middle = i64::midpoint(used, unused);
            match self.get(store, middle)? {
                Some(_) => used = middle,
                None => unused = middle,
            }
        }
        Ok(unused)
    }

    /// The approximate memory use in bytes.
    pub fn size(&self) -> usize {
        self.size
    }

    pub fn is_dirty(&self) -> bool {
        !self.dirty.is_empty()
    }

    /// Writes the changed rows in key order.
    pub fn flush(&mut self, store: &dyn Store) -> Result {
        self.ceiling = None;
        self.dirty.sort_unstable_by(|a, b| b.cmp(a));
        while let Some(&key) = self.dirty.last() {
            store.charge(20)?;
            let slot = self.slots.get_mut(&key).ok_or(Error::Corrupt)?;
            match &slot.record {
                Some(record) => record.write(store, &self.relation, key)?,
                None => store.delete_row(&self.relation, key)?,
            }
            if slot.changed_by.take() != Some(self.statement) {
                self.undo.push((key, slot.record.clone()));
            }
            self.dirty.pop();
        }
        Ok(())
    }

    /// Drops the rows that have no unwritten changes.
    pub fn evict(&mut self) {
        self.slots.retain(|_, slot| slot.changed_by.is_some());
        self.size = self.slots.values().map(Slot::size).sum();
    }

    pub fn begin_statement(&mut self) {
        self.statement += 1;
        self.undo.clear();
    }

    pub fn rollback_statement(&mut self) {
        let changed_by = Some(self.statement);
        self.slots.retain(|_, slot| slot.changed_by != changed_by);
        let restored = self.undo.drain(..);
        self.slots
            .extend(restored.map(|(key, record)| (key, Slot { record, changed_by })));
        self.evict();
        self.dirty = self.slots.keys().copied().collect();
        self.ceiling = None;
        self.begin_statement();
    }
}
