//! `fts5vocab`: the terms of an FTS5 index, counted by table or by column, or listed with each occurrence.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::Arc;

use super::config::Config;
use super::index::{Detail, Position, Terms};
use super::query::{column_of, offset_of};
use super::{Fts5, truncate_token};
use crate::definition::unquote;
use crate::listing::{Source, listing};
use crate::{
    Cursor, Definition, Error, Operator, Query, Result, Store, Table, Value, ValueRef, metering,
};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Row,
    Column,
    Instance,
}

#[derive(Debug)]
pub(crate) struct Vocab {
    /// The database of the FTS5 table.
    schema: String,
    /// The name of the FTS5 table, which need not exist until a query runs.
    table: String,
    kind: Kind,
}

impl Vocab {
    pub fn connect(definition: &Definition) -> Result<Arc<dyn Table>> {
        let is_temporary = definition.schema.eq_ignore_ascii_case("temp");
        let (schema, table, kind) = match definition.arguments.as_slice() {
            [table, kind] => (definition.schema.clone(), table, unquote(kind)),
            [schema, table, kind] if is_temporary => (unquote(schema), table, unquote(kind)),
            _ => return Err(Error::invalid("wrong number of vtable arguments")),
        };
        let (kind, names): (_, &[&str]) = match kind.to_ascii_lowercase().as_str() {
            "row" => (Kind::Row, &["term", "doc", "cnt"]),
            "col" => (Kind::Column, &["term", "col", "doc", "cnt"]),
            "instance" => (Kind::Instance, &["term", "doc", "col", "offset"]),
            _ => {
                return Err(Error::invalid(format!(
                    "fts5vocab: unknown table type: '{kind}'"
                )));
            }
        };
        let table = unquote(table);
        let source = Self {
            schema,
            table,
            kind,
        };
        Ok(listing(source, names, &[]))
    }

    fn source(&self, store: &dyn Store) -> Result<Arc<Fts5>> {
        let Self { schema, table, .. } = self;
        let found = store.table(schema, table)?;
        let found = found.and_then(|it| (it as Arc<dyn Any + Send + Sync>).downcast().ok());
        found.ok_or_else(|| Error::invalid(format!("no such fts5 table: {schema}.{table}")))
    }
}

impl Source for Vocab {
    fn search(&self, store: &dyn Store, query: &Query<'_>) -> Result<Box<dyn Cursor>> {
        let (mut first, mut last) = ("", None);
        for constraint in query.constraints {
            let bound = match constraint.value {
                ValueRef::Text(text) => text,
                ValueRef::Null => "",
                _ => continue,
            };
            if !matches!(constraint.operator, Operator::Less | Operator::LessOrEqual) {
                first = first.max(bound);
            }
            if !matches!(
                constraint.operator,
                Operator::Greater | Operator::GreaterOrEqual
            ) {
                last = Some(bound.min(last.unwrap_or(bound)));
            }
        }
        let table = self.source(store)?;
        Config::load(store, &table.config)?;
        Ok(Box::new(VocabCursor {
            terms: table
                .index
                .reader(store)?
                .terms(store, truncate_token(first.as_bytes()))?,
            table,
            kind: self.kind,
            last: last
                .map(|it| metering::copy(store, it.as_bytes()))
                .transpose()?,
            term: Vec::new(),
            records: Vec::new(),
            rowid: 0,
        }))
    }
}

/// A result row without its term.
#[derive(Clone, Copy, Default)]
struct Record {
    column: usize,
    /// The number of rows, or the rowid of an instance.
    doc: i64,
    /// The number of instances, or the offset of one.
    tokens: i64,
}

struct VocabCursor {
    table: Arc<Fts5>,
    kind: Kind,
    terms: Terms,
    last: Option<Vec<u8>>,
    term: Vec<u8>,
    /// A stack of results for `term`, with the current row on top.
    records: Vec<Record>,
    rowid: i64,
}

impl VocabCursor {
    /// Returns the positions of the current entry. Without any detail, an entry counts as one instance.
    fn positions(&mut self, store: &dyn Store) -> Result<&[Position]> {
        match self.table.options.detail {
            Detail::None => Ok(&[0]),
            _ => self.terms.positions(store),
        }
    }

    fn list_instances(&mut self, store: &dyn Store, doc: i64) -> Result {
        let record = |&position| Record {
            column: column_of(position),
            doc,
            tokens: offset_of(position),
        };
        let positions = self.positions(store)?;
        store.reserve(positions.len() * size_of::<Record>())?;
        self.records = positions.iter().rev().map(record).collect();
        self.terms.next(store)
    }

    fn count_instances(&mut self, store: &dyn Store) -> Result {
        let by_column = self.kind == Kind::Column;
        let group = |&position: &Position| if by_column { column_of(position) } else { 0 };
        let mut records = BTreeMap::<usize, Record>::new();
        while self
            .terms
            .entry()
            .is_some_and(|(term, _)| term == self.term)
        {
            for positions in self.positions(store)?.chunk_by(|a, b| group(a) == group(b)) {
                let column = positions.first().map_or(0, group);
                let record = records.entry(column).or_default();
                record.column = column;
                record.doc += 1;
                record.tokens += positions.len() as i64;
            }
            self.terms.next(store)?;
        }
        self.records.extend(records.into_values().rev());
        Ok(())
    }
}

impl Cursor for VocabCursor {
    fn next(&mut self, store: &dyn Store) -> Result<Option<i64>> {
        self.records.pop();
        while self.records.is_empty() {
            let is_wanted = |term| self.last.as_deref().is_none_or(|last| term <= last);
            let Some((term, rowid)) = self.terms.entry().filter(|it| is_wanted(it.0)) else {
                return Ok(None);
            };
            term.clone_into(&mut self.term);
            match self.kind {
                Kind::Instance => self.list_instances(store, rowid)?,
                Kind::Row | Kind::Column => self.count_instances(store)?,
            }
        }
        self.rowid += 1;
        Ok(Some(self.rowid))
    }

    fn column(&mut self, store: &dyn Store, column: usize) -> Result<Value> {
        let options = &self.table.options;
        let record = self.records.last().copied().unwrap_or_default();
        Ok(match (self.kind, column) {
            (_, 0) => metering::term(store, &self.term)?,
            (Kind::Row | Kind::Instance, 1) | (Kind::Column, 2) => Value::Integer(record.doc),
            (Kind::Column, 1) | (Kind::Instance, 2) => match options.fields.get(record.column) {
                Some(field) if options.detail != Detail::None => Value::Text(field.name.clone()),
                _ => Value::Null,
            },
            _ if options.detail == Detail::Full => Value::Integer(record.tokens),
            _ => Value::Null,
        })
    }
}
