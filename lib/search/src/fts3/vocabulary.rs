//! `fts4aux`: the terms of an FTS3 or FTS4 table, with a row for all columns (`*`) and for each column that has the term.

use std::any::Any;
use std::collections::VecDeque;
use std::sync::Arc;

use super::index::Terms;
use super::index::doclist::decode_positions;
use super::query::Frequency;
use super::{Fts3, logic_error};
use crate::definition::unquote;
use crate::listing::{Source, listing};
use crate::{
    Cursor, Definition, Error, Operator, Query, Result, Store, Table, Value, ValueRef, metering,
};

#[derive(Debug)]
pub(crate) struct Vocabulary {
    schema: String,
    table: String,
}

impl Vocabulary {
    pub fn connect(definition: &Definition) -> Result<Arc<dyn Table>> {
        let (schema, table) = match definition.arguments.as_slice() {
            [table] => (definition.schema.clone(), unquote(table)),
            [schema, table] if definition.schema.eq_ignore_ascii_case("temp") => {
                (unquote(schema), unquote(table))
            }
            _ => return Err(Error::invalid("invalid arguments to fts4aux constructor")),
        };
        let names = ["term", "col", "documents", "occurrences"];
        Ok(listing(Self { schema, table }, &names, &["languageid"]))
    }
}

impl Source for Vocabulary {
    fn search(&self, store: &dyn Store, query: &Query<'_>) -> Result<Box<dyn Cursor>> {
        let table: Arc<dyn Any + Send + Sync> = store
            .table(&self.schema, &self.table)?
            .ok_or_else(logic_error)?;
        let table: Arc<Fts3> = table.downcast().map_err(|_| logic_error())?;
        let bounds = |operators: [Operator; 3]| {
            query
                .constraints
                .iter()
                .filter_map(move |it| match it.value {
                    ValueRef::Text(text) if operators.contains(&it.operator) => {
                        Some(text.as_bytes())
                    }
                    _ => None,
                })
        };
        let first = bounds([Operator::Equal, Operator::Greater, Operator::GreaterOrEqual]).max();
        let last = bounds([Operator::Equal, Operator::Less, Operator::LessOrEqual]).min();
        Ok(Box::new(TermRows {
            table,
            terms: Terms::default(),
            generation: None,
            from: metering::copy(store, first.unwrap_or_default())?,
            last: last.map(|it| metering::copy(store, it)).transpose()?,
            rows: VecDeque::new(),
            rowid: 0,
        }))
    }
}

struct TermRows {
    table: Arc<Fts3>,
    terms: Terms,
    /// The store's generation when `terms` was opened.
    generation: Option<u64>,
    /// The inclusive bounds of the terms that have not been read.
    from: Vec<u8>,
    last: Option<Vec<u8>>,
    /// The current row and the later rows of the same term, each with its value of `col`.
    rows: VecDeque<(Value, Frequency)>,
    rowid: i64,
}

impl TermRows {
    /// Reads the rows of the next term, and returns whether there is such a term.
    fn read_term(&mut self, store: &dyn Store) -> Result<bool> {
        let storage = &self.table.storage(store);
        if self.generation != Some(store.generation()) {
            self.terms = storage.terms(0, &self.from)?;
            self.generation = Some(store.generation());
        }
        if !self.terms.advance(storage)?
            || self
                .last
                .as_deref()
                .is_some_and(|it| it < self.terms.term())
        {
            return Ok(false);
        }
        store.reserve(self.terms.term().len())?;
        self.from = [self.terms.term(), &[0]].concat();
        let mut all = Frequency::default();
        let mut columns = vec![all; self.table.width()];
        let mut entries = self.terms.entries(storage.direction)?;
        let mut positions = Vec::new();
        while let Some((_, encoded)) = entries.entry() {
            decode_positions(store, encoded, &mut positions)?;
            Frequency::count_row(&mut columns, &positions)?;
            all.hits += positions.len() as u64;
            all.rows += u64::from(!positions.is_empty());
            entries.advance(store)?;
        }
        let rows = [(Value::Text("*".into()), all)]
            .into_iter()
            .chain((0..).map(Value::Integer).zip(columns));
        self.rows.extend(rows.filter(|(_, it)| it.rows > 0));
        Ok(true)
    }
}

impl Cursor for TermRows {
    fn next(&mut self, store: &dyn Store) -> Result<Option<i64>> {
        self.rows.pop_front();
        while self.rows.is_empty() && self.read_term(store)? {}
        self.rowid += 1;
        Ok(self.rows.front().map(|_| self.rowid))
    }

    fn column(&mut self, store: &dyn Store, column: usize) -> Result<Value> {
        let Some((name, frequency)) = self.rows.front() else {
            return Ok(Value::Null);
        };
        Ok(match column {
            0 => metering::term(store, self.terms.term())?,
            1 => name.clone(),
            2 => Value::Integer(frequency.rows.cast_signed()),
            3 => Value::Integer(frequency.hits.cast_signed()),
            _ => Value::Integer(0),
        })
    }
}
