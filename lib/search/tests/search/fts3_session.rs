//! Drives an FTS3 or FTS4 table named `t` as a host does. The interop tests share this file.

use std::sync::Arc;

use fastrand::Rng;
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
    /// Creates the table, and an `fts4aux` table named `terms`.
    pub fn create(module: &str) -> Result<Self> {
        let mut store = MemoryStore::default();
        let table =
            store.create_virtual_table(&format!("CREATE VIRTUAL TABLE t USING {module}"))?;
        store.create_virtual_table("CREATE VIRTUAL TABLE terms USING fts4aux(t)")?;
        let writer = Arc::clone(&table).writer().unwrap();
        Ok(Self {
            store,
            table,
            writer,
        })
    }

    fn handle(&self) -> usize {
        self.table.columns().len() - 3
    }

    fn insert(
        &mut self,
        rowid: ValueRef<'_>,
        mut values: Vec<ValueRef<'_>>,
        slicing: Slicing,
    ) -> Result<Written> {
        values.resize(self.table.columns().len(), ValueRef::Null);
        let change = Change::Insert {
            rowid,
            values: &values,
            on_conflict: OnConflict::Replace,
            slicing,
        };
        self.writer.apply(&self.store, &change)
    }

    pub fn replace(&mut self, docid: i64, texts: &[&str]) -> Result<Written> {
        self.insert(
            ValueRef::Integer(docid),
            texts.iter().map(|it| ValueRef::Text(it)).collect(),
            Slicing::Whole,
        )
    }

    pub fn delete(&mut self, rowid: i64) -> Result<Written> {
        self.writer.apply(&self.store, &Change::Delete { rowid })
    }

    pub fn slice(&mut self, command: &str, slicing: Slicing) -> Result<Written> {
        let mut values = vec![ValueRef::Null; self.handle()];
        values.push(ValueRef::Text(command));
        self.insert(ValueRef::Null, values, slicing)
    }

    pub fn command(&mut self, command: &str) -> Result {
        self.slice(command, Slicing::Whole)?;
        self.flush()
    }

    pub fn flush(&mut self) -> Result {
        self.writer.flush(&self.store)
    }

    pub fn search(&self, query: &str, order: Option<Order>) -> Result<Box<dyn Cursor>> {
        let constraints = &[Constraint {
            target: Target::Column(self.handle()),
            operator: Operator::Match,
            value: ValueRef::Text(query),
        }];
        Arc::clone(&self.table).search(&self.store, &Query { constraints, order })
    }

    /// Returns the docid and the results of some functions for each match.
    pub fn select(
        &self,
        query: &str,
        order: Option<Order>,
        calls: &[(&str, &[ValueRef<'_>])],
    ) -> Result<Vec<Vec<Value>>> {
        let mut cursor = self.search(query, order)?;
        let mut rows = Vec::new();
        while let Some(docid) = cursor.next(&self.store)? {
            let results = calls
                .iter()
                .map(|(name, arguments)| cursor.call(&self.store, name, arguments));
            rows.push(
                [Ok(Value::Integer(docid))]
                    .into_iter()
                    .chain(results)
                    .collect::<Result<_>>()?,
            );
        }
        Ok(rows)
    }

    /// Returns the rows of `terms`.
    pub fn terms(&self) -> Result<Vec<Vec<Value>>> {
        let table = ferrolite_search::Store::table(&self.store, "main", "terms")?.unwrap();
        let mut cursor = table.search(&self.store, &Query::default())?;
        let mut rows = Vec::new();
        while cursor.next(&self.store)?.is_some() {
            rows.push(
                (0..4)
                    .map(|it| cursor.column(&self.store, it))
                    .collect::<Result<_>>()?,
            );
        }
        Ok(rows)
    }

    /// Returns whether a merge is unfinished.
    pub fn is_merging(&self) -> bool {
        self.store
            .rows("t_segdir")
            .unwrap()
            .iter()
            .any(|row| row[4].as_ref().to_text().unwrap().contains('-'))
    }
}

/// Returns one of a few words that share prefixes.
pub fn word(rng: &mut Rng) -> String {
    (0..rng.usize(1..=3))
        .map(|_| rng.choice(['a', 'b', 'c', 'é']).unwrap())
        .collect()
}

/// Returns words with a long common prefix, so that few of them fill a deep tree.
pub fn long_words(rng: &mut Rng, count: usize) -> String {
    (0..count)
        .map(|_| format!("{}{}{} ", rng.u8(..40), "x".repeat(700), rng.u8(..20)))
        .collect()
}

pub fn text(rng: &mut Rng) -> String {
    (0..rng.usize(..30))
        .map(|_| word(rng) + rng.choice([" ", " ", ", ", "-"]).unwrap())
        .collect()
}
