//! A [`Store`] in memory, for tests and fuzzing.

use std::cell::{Cell, RefCell};
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use ferrolite_sql_text::lexer::Scanner;

use crate::{
    Definition, Direction, Error, KeyRange, Relation, Result, Store, Table, Value, ValueRef,
    Visitor,
};

/// Ordinary and virtual tables in a single schema. A clone is an independent snapshot.
///
/// The key of a table is its first column, or its first two if it has a `PRIMARY KEY(a, b)` clause. `rowid` names the
/// first column. Values are stored without affinity.
#[derive(Debug, Clone, Default)]
pub struct MemoryStore {
    tables: RefCell<BTreeMap<String, Rows>>,
    virtual_tables: BTreeMap<String, Arc<dyn Table>>,
    generation: Cell<u64>,
    /// The work that has been charged, including one unit for each visited row.
    pub work: Cell<usize>,
    /// The work at which [`Store::charge`] starts to fail.
    pub work_limit: Cell<Option<usize>>,
}

#[derive(Debug, Clone)]
struct Rows {
    columns: Vec<String>,
    key_length: usize,
    rows: BTreeMap<Key, Vec<Value>>,
}

/// Values, and the position relative to the keys that begin with them: `Equal` for a stored key, otherwise a bound.
#[derive(Debug, Clone)]
struct Key(Vec<Value>, Ordering);

impl Ord for Key {
    fn cmp(&self, other: &Self) -> Ordering {
        let mut orders = (self.0.iter().zip(&other.0)).map(|(a, b)| a.as_ref().compare(b.as_ref()));
        let tie = match self.0.len().cmp(&other.0.len()) {
            Ordering::Less => self.1,
            Ordering::Equal => self.1.cmp(&other.1),
            Ordering::Greater => other.1.reverse(),
        };
        orders.find(|order| order.is_ne()).unwrap_or(tie)
    }
}

impl PartialOrd for Key {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Key {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Key {}

fn bounds(range: KeyRange<'_>) -> std::ops::Range<Key> {
    let key = |bound: Bound<ValueRef<'_>>, outward: Ordering| {
        let (last, side) = match bound {
            Bound::Unbounded => (None, outward),
            Bound::Included(value) => (Some(value.into()), outward),
            Bound::Excluded(value) => (Some(value.into()), outward.reverse()),
        };
        Key(
            range
                .prefix
                .iter()
                .map(|&it| it.into())
                .chain(last)
                .collect(),
            side,
        )
    };
    let lower = key(range.lower, Ordering::Less);
    let upper = key(range.upper, Ordering::Greater).max(lower.clone());
    lower..upper
}

impl Rows {
    /// Creates an empty table from a CREATE TABLE statement whose only table constraint, if any, is its key.
    fn parse(sql: &str) -> Self {
        let tokens: Vec<_> = Scanner::new(sql)
            .skip_while(|it| !it.is("("))
            .skip(1)
            .collect();
        let firsts = tokens.split(|it| it.is(",")).filter_map(<[_]>::first);
        let columns = firsts.clone().take_while(|it| !it.is("PRIMARY"));
        let columns: Vec<_> = columns.map(|it| it.value().into_owned()).collect();
        Self {
            key_length: (firsts.count() - columns.len()).max(1),
            columns,
            rows: BTreeMap::new(),
        }
    }

    fn positions(&self, relation: &Relation) -> Result<Vec<usize>> {
        let position = |name: &String| {
            let found = self
                .columns
                .iter()
                .position(|it| it.eq_ignore_ascii_case(name));
            let found = found.or(name.eq_ignore_ascii_case("rowid").then_some(0));
            found.ok_or_else(|| Error::invalid(format!("no such column: {name}")))
        };
        relation
            .key
            .iter()
            .chain(&relation.columns)
            .map(position)
            .collect()
    }

    fn insert(&mut self, row: Vec<Value>) {
        let key = row.iter().take(self.key_length).cloned().collect();
        self.rows.insert(Key(key, Ordering::Equal), row);
    }
}

fn missing(table: &str) -> Error {
    Error::invalid(format!("no such table: {table}"))
}

impl MemoryStore {
    /// Runs a CREATE VIRTUAL TABLE statement.
    pub fn create_virtual_table(&mut self, sql: &str) -> Result<Arc<dyn Table>> {
        let definition = Definition::parse("main", sql).ok_or(Error::invalid("syntax error"))?;
        let catalog = |name: &str| Some(self.tables.borrow().get(name)?.columns.clone());
        let table = crate::connect(&definition, &catalog)?;
        for shadow in table.shadows() {
            self.create_table(
                &format!("{}_{}", definition.name, shadow.suffix),
                &shadow.sql,
            );
        }
        table.initialize(self, 4096)?;
        self.virtual_tables
            .insert(definition.name, Arc::clone(&table));
        Ok(table)
    }

    /// Creates an ordinary table with the columns of a CREATE TABLE statement.
    pub fn create_table(&self, name: &str, sql: &str) {
        self.tables
            .borrow_mut()
            .insert(name.to_owned(), Rows::parse(sql));
    }

    /// Returns the names of the ordinary tables, including shadow tables.
    pub fn table_names(&self) -> Vec<String> {
        self.tables.borrow().keys().cloned().collect()
    }

    /// Returns all rows of an ordinary table, in key order.
    pub fn rows(&self, table: &str) -> Result<Vec<Vec<Value>>> {
        let tables = self.tables.borrow();
        let table = tables.get(table).ok_or_else(|| missing(table))?;
        Ok(table.rows.values().cloned().collect())
    }

    /// Replaces all rows of an ordinary table.
    pub fn set_rows(&self, table: &str, rows: Vec<Vec<Value>>) -> Result {
        self.change(table, |table| {
            table.rows.clear();
            rows.into_iter().for_each(|row| table.insert(row));
            Ok(())
        })
    }

    /// Rolls the ordinary tables back to a snapshot.
    pub fn restore(&self, snapshot: &Self) {
        self.tables.replace(snapshot.tables.borrow().clone());
        self.generation.update(|it| it + 1);
    }

    fn change(&self, table: &str, change: impl FnOnce(&mut Rows) -> Result) -> Result {
        self.generation.update(|it| it + 1);
        change(
            self.tables
                .borrow_mut()
                .get_mut(table)
                .ok_or_else(|| missing(table))?,
        )
    }
}

impl Store for MemoryStore {
    fn scan(
        &self,
        relation: &Arc<Relation>,
        range: KeyRange<'_>,
        direction: Direction,
        visit: Visitor<'_>,
    ) -> Result {
        let tables = self.tables.borrow();
        let table = tables
            .get(&relation.table)
            .ok_or_else(|| missing(&relation.table))?;
        let positions = table.positions(relation)?;
        let mut rows = table.rows.range(bounds(range));
        let mut values = Vec::new();
        while let Some((_, row)) = match direction {
            Direction::Ascending => rows.next(),
            Direction::Descending => rows.next_back(),
        } {
            self.charge(1)?;
            values.clear();
            values.extend(
                positions
                    .iter()
                    .map(|&it| row.get(it).map_or(ValueRef::Null, Value::as_ref)),
            );
            if !visit(&values)? {
                break;
            }
        }
        Ok(())
    }

    fn put(&self, relation: &Arc<Relation>, row: &[ValueRef<'_>]) -> Result {
        self.change(&relation.table, |table| {
            let mut full = vec![Value::Null; table.columns.len()];
            for (position, &value) in table.positions(relation)?.into_iter().zip(row) {
                if let Some(slot) = full.get_mut(position) {
                    *slot = value.into();
                }
            }
            table.insert(full);
            Ok(())
        })
    }

    fn delete(&self, relation: &Arc<Relation>, range: KeyRange<'_>) -> Result {
        self.change(&relation.table, |table| {
            table
                .rows
                .extract_if(bounds(range), |_, _| true)
                .for_each(drop);
            Ok(())
        })
    }

    fn charge(&self, work: usize) -> Result {
        self.work.update(|it| it.saturating_add(work));
        match self.work_limit.get() {
            Some(limit) if self.work.get() >= limit => Err(Error::Store("interrupted".into())),
            _ => Ok(()),
        }
    }

    fn generation(&self) -> u64 {
        self.generation.get()
    }

    fn table(&self, _schema: &str, name: &str) -> Result<Option<Arc<dyn Table>>> {
        Ok(self.virtual_tables.get(name).cloned())
    }
}
