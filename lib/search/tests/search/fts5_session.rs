//! Drives an FTS5 table named `t` as a host does. The interop tests share this file.

use std::sync::Arc;

use ferrolite_search::memory::MemoryStore;
use ferrolite_search::{
    Change, Constraint, Cursor, OnConflict, Operator, Order, Query, Result, Slicing, Table, Target,
    Value, ValueRef, Writer, Written,
};

pub struct Session {
    pub store: MemoryStore,
    pub table: Arc<dyn Table>,
    pub writer: Box<dyn Writer>,
}

impl Session {
    pub fn create(arguments: &str) -> Result<Self> {
        let mut store = MemoryStore::default();
        let table = store
            .create_virtual_table(&format!("CREATE VIRTUAL TABLE t USING fts5({arguments})"))?;
        let writer = Arc::clone(&table).writer().unwrap();
        Ok(Self {
            store,
            table,
            writer,
        })
    }

    pub fn apply(&mut self, change: &Change<'_>) -> Result<Written> {
        self.writer.begin_statement();
        self.writer.apply(&self.store, change)
    }

    /// Inserts values for the first columns.
    pub fn insert(
        &mut self,
        rowid: ValueRef<'_>,
        values: &[ValueRef<'_>],
        on_conflict: OnConflict,
    ) -> Result<Written> {
        let mut values = values.to_vec();
        values.resize(self.table.columns().len(), ValueRef::Null);
        self.apply(&Change::Insert {
            rowid,
            values: &values,
            on_conflict,
            slicing: Slicing::Whole,
        })
    }

    pub fn command(&mut self, name: &str, argument: ValueRef<'_>) -> Result<Written> {
        let mut values = vec![ValueRef::Null; self.table.columns().len() - 2];
        values.extend([ValueRef::Text(name), argument]);
        self.insert(ValueRef::Null, &values, OnConflict::Fail)
    }

    pub fn commit(&mut self) {
        self.writer.flush(&self.store).unwrap();
        self.writer = Arc::clone(&self.table).writer().unwrap();
    }

    pub fn matching<'a>(&self, query: &'a str) -> Constraint<'a> {
        Constraint {
            target: Target::Column(self.table.columns().len() - 2),
            operator: Operator::Match,
            value: ValueRef::Text(query),
        }
    }

    pub fn open(
        &self,
        constraints: &[Constraint<'_>],
        order: Option<Order>,
    ) -> Result<Box<dyn Cursor>> {
        Arc::clone(&self.table).search(&self.store, &Query { constraints, order })
    }

    /// Returns the rowid, some columns and the results of some functions for the remaining rows of a cursor.
    pub fn fetch(
        &self,
        mut cursor: Box<dyn Cursor>,
        columns: &[usize],
        calls: &[(&str, &[ValueRef<'_>])],
    ) -> Result<Vec<Vec<Value>>> {
        let mut rows = Vec::new();
        while let Some(rowid) = cursor.next(&self.store)? {
            let mut row = vec![Value::Integer(rowid)];
            for &column in columns {
                row.push(cursor.column(&self.store, column)?);
            }
            for (name, arguments) in calls {
                row.push(cursor.call(&self.store, name, arguments)?);
            }
            rows.push(row);
        }
        Ok(rows)
    }
}
