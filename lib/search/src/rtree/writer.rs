//! INSERT, UPDATE and DELETE: conversions, constraints and the choice of rowids.
//!
//! The three shadow tables are always flushed together and between rows, so open cursors see a valid tree.

use std::sync::Arc;

use super::RTree;
use super::geometry::Bounds;
use super::tree::Tree;
use crate::content::to_rowid;
use crate::{Change, Error, OnConflict, Result, Store, Value, ValueRef, Writer, Written};

/// The cache sizes in bytes above which the writer flushes. They hold about 130,000 boxes and 57,000 rowids.
const NODE_CACHE_SIZE: usize = 8 << 20;
const ROW_CACHE_SIZE: usize = 2_750_000;
/// What a row adds to the caches, apart from its auxiliary values.
const ROW_BYTES: usize = 160;

pub(super) struct BoxWriter {
    table: Arc<RTree>,
    tree: Tree,
}

impl BoxWriter {
    pub fn new(table: Arc<RTree>) -> Self {
        Self {
            tree: Tree::new(&table),
            table,
        }
    }

    fn column_name(&self, index: usize) -> &str {
        self.table.columns.get(index).map_or("", |it| &it.name)
    }

    fn bounds(&self, values: &[ValueRef<'_>]) -> Result<Bounds> {
        let layout = self.table.layout;
        let value = |index| values.get(index).copied().unwrap_or(ValueRef::Null);
        let mut bounds = Bounds::empty(layout.dimensions);
        for (interval, column) in bounds.iter_mut().zip((1..).step_by(2)) {
            *interval = layout.kind.interval(value(column), value(column + 1));
            if interval[0] > interval[1] {
                return Err(Error::Constraint(format!(
                    "rtree constraint failed: {}.({}<={})",
                    self.table.name,
                    self.column_name(column),
                    self.column_name(column + 1)
                )));
            }
        }
        Ok(bounds)
    }

    /// Writes a row in place of the row `old`, and returns its rowid. The first of `values` is not used.
    fn write(
        &mut self,
        store: &dyn Store,
        old: Option<i64>,
        id: ValueRef<'_>,
        values: &[ValueRef<'_>],
        on_conflict: OnConflict,
    ) -> Result<i64> {
        let bounds = self.bounds(values)?;
        let id = (id != ValueRef::Null).then(|| id.to_integer());
        if let Some(id) = id.filter(|_| id != old)
            && id <= self.tree.rows.ceiling(store)?
            && self.tree.rows.get(store, id)?.is_some()
        {
            if on_conflict == OnConflict::Fail {
                let (table, column) = (&self.table.name, self.column_name(0));
                return Err(Error::Constraint(format!(
                    "UNIQUE constraint failed: {table}.{column}"
                )));
            }
            self.tree.delete(store, id)?;
        }
        if let Some(old) = old {
            self.tree.delete(store, old)?;
        }
        let id = id.map_or_else(|| self.next_rowid(store), Ok)?;
        let auxiliary = values.iter().skip(self.table.first_auxiliary());
        let payload: usize = auxiliary.clone().map(|it| it.payload()).sum();
        store.reserve(ROW_BYTES + payload)?;
        self.tree
            .insert(store, id, &bounds, auxiliary.map(|&it| it.into()).collect())?;
        Ok(id)
    }

    fn next_rowid(&mut self, store: &dyn Store) -> Result<i64> {
        let ceiling = self.tree.rows.ceiling(store)?;
        if self.tree.rows.get(store, ceiling)?.is_none() {
            self.flush(store)?;
        }
        let natural = self.tree.rows.unused_key(store)?;
        match store.other_rowid(&self.tree.rows.relation, natural) {
            Some(other) if self.tree.rows.get(store, other)?.is_none() => Ok(other),
            _ => Ok(natural),
        }
    }

    /// Returns all columns of a row.
    fn read(&mut self, store: &dyn Store, rowid: i64) -> Result<Option<Vec<Value>>> {
        let Some(mapping) = self.tree.rows.get(store, rowid)? else {
            return Ok(None);
        };
        let bounds = self.tree.nodes.require(store, mapping.node)?.find(rowid)?;
        let kind = self.table.layout.kind;
        let mut row = vec![Value::Integer(rowid)];
        row.extend(
            bounds
                .as_flattened()
                .iter()
                .map(|&it| Value::from(kind.value(it))),
        );
        store.reserve(
            mapping
                .auxiliary
                .iter()
                .map(|it| it.as_ref().payload())
                .sum(),
        )?;
        row.extend_from_slice(&mapping.auxiliary);
        Ok(Some(row))
    }

    fn limit_memory(&mut self, store: &dyn Store) -> Result {
        if self.tree.nodes.size() + self.tree.parents.size() > NODE_CACHE_SIZE {
            self.flush(store)?;
            self.tree.nodes.evict();
            self.tree.parents.evict();
            self.tree.rows.evict();
        } else if self.tree.rows.size() > ROW_CACHE_SIZE {
            self.flush(store)?;
            self.tree.rows.evict();
        }
        Ok(())
    }
}

impl Writer for BoxWriter {
    fn apply(&mut self, store: &dyn Store, change: &Change<'_>) -> Result<Written> {
        self.limit_memory(store)?;
        let rowid = match *change {
            Change::Insert {
                rowid,
                values,
                on_conflict,
                ..
            } => {
                let id = values.first().copied().filter(|it| *it != ValueRef::Null);
                let rowid = to_rowid(rowid)?.map_or(ValueRef::Null, ValueRef::Integer);
                self.write(store, None, id.unwrap_or(rowid), values, on_conflict)?
            }
            Change::Update {
                old_rowid,
                rowid,
                values,
                on_conflict,
            } => {
                // An earlier row of the statement may have replaced this one.
                let Some(old) = self.read(store, old_rowid)? else {
                    return Ok(Written::Done(old_rowid));
                };
                let id = values.first().copied().flatten().or(rowid);
                let id = id.unwrap_or(ValueRef::Integer(old_rowid));
                let values = values.iter().zip(&old);
                let values: Vec<_> = values
                    .map(|(new, old)| new.unwrap_or(old.as_ref()))
                    .collect();
                self.write(store, Some(old_rowid), id, &values, on_conflict)?
            }
            Change::Delete { rowid } => self.tree.delete(store, rowid).map(|()| rowid)?,
        };
        Ok(Written::Done(rowid))
    }

    fn is_dirty(&self) -> bool {
        self.tree.nodes.is_dirty() || self.tree.parents.is_dirty() || self.tree.rows.is_dirty()
    }

    fn buffered_bytes(&self) -> usize {
        self.tree.nodes.size() + self.tree.parents.size() + self.tree.rows.size()
    }

    fn flush(&mut self, store: &dyn Store) -> Result {
        self.tree.nodes.flush(store)?;
        self.tree.parents.flush(store)?;
        self.tree.rows.flush(store)
    }

    fn begin_statement(&mut self) {
        self.tree.nodes.begin_statement();
        self.tree.parents.begin_statement();
        self.tree.rows.begin_statement();
    }

    fn rollback_statement(&mut self) {
        self.tree.nodes.rollback_statement();
        self.tree.parents.rollback_statement();
        self.tree.rows.rollback_statement();
    }
}
