//! The current row of a cursor, as columns and auxiliary functions see it. Everything but the rowid is read on demand.

use std::borrow::Cow;
use std::sync::Arc;

use super::index::{Detail, Position};
use super::query::{Instance, Matcher, Phrase, PhraseVisitor};
use super::ranking::Ranking;
use super::sizes::{self, Lengths};
use super::{Fts5, truncate_token};
use crate::content::{Scan, exists};
use crate::{Error, Result, Store, Value, metering};

/// The origin of a cursor's rows.
pub(super) enum Plan {
    Scan(Scan),
    Match(Matcher),
    Ranked(Ranking),
}

pub(super) struct Row {
    pub table: Arc<Fts5>,
    pub plan: Plan,
    /// The phrases of the query, by number.
    pub phrases: Vec<Arc<Phrase>>,
    rowid: i64,
    values: Option<Vec<Value>>,
    lengths: Lengths,
    /// The store's generation at the start of the query.
    generation: u64,
}

impl Row {
    pub fn new(store: &dyn Store, table: Arc<Fts5>, plan: Plan, phrases: Vec<Arc<Phrase>>) -> Self {
        Self {
            table,
            plan,
            phrases,
            rowid: 0,
            values: None,
            lengths: Lengths::default(),
            generation: store.generation(),
        }
    }

    /// Moves to the next row.
    pub fn advance(&mut self, store: &dyn Store) -> Result<Option<i64>> {
        self.values = None;
        loop {
            let rowid = match &mut self.plan {
                Plan::Match(matcher) => matcher.next(store)?,
                Plan::Ranked(ranking) => ranking.next(),
                Plan::Scan(scan) => scan.next(store)?.map(|(rowid, stored)| {
                    self.values = Some(self.table.expand_row(stored));
                    rowid
                }),
            };
            let Some(rowid) = rowid else { return Ok(None) };
            self.rowid = rowid;
            let is_valid = store.generation() == self.generation
                || match &mut self.plan {
                    Plan::Match(matcher) => matcher.recheck(store, rowid)?,
                    Plan::Ranked(_) => !self.was_deleted(store)?,
                    Plan::Scan(_) => true,
                };
            if is_valid {
                return Ok(Some(rowid));
            }
        }
    }

    /// Returns whether the session has deleted the row since the query found it.
    pub fn was_deleted(&self, store: &dyn Store) -> Result<bool> {
        if store.generation() == self.generation {
            return Ok(false);
        }
        match self.table.rowids.as_ref().or(self.table.content.as_ref()) {
            Some(relation) => Ok(!exists(store, relation, self.rowid)?),
            None => Ok(false),
        }
    }

    /// Returns the values of the declared columns.
    pub fn values(&mut self, store: &dyn Store) -> Result<&[Value]> {
        if self.values.is_none() {
            self.values = self.table.read_row(store, self.rowid)?;
        }
        self.values.as_deref().ok_or(Error::Corrupt)
    }

    /// Returns the text of a column, unless the value is NULL or not stored.
    pub fn text(&mut self, store: &dyn Store, column: usize) -> Result<Option<Cow<'_, [u8]>>> {
        let value = self.values(store)?.get(column);
        Ok(value.and_then(|it| it.as_ref().to_bytes()))
    }

    /// Returns the token count of each column. Like SQLite, it reports -1 if neither counts nor text are stored.
    pub fn sizes(&mut self, store: &dyn Store) -> Result<Vec<i64>> {
        let table = Arc::clone(&self.table);
        let fields = &table.options.fields;
        match &table.docsize {
            Some(docsize) => sizes::read(store, docsize, self.rowid, fields.len()),
            None if table.options.is_contentless() => {
                Ok(fields.iter().map(|it| -i64::from(it.is_indexed)).collect())
            }
            None => table.tokenize_row(
                store,
                self.values(store)?.iter().map(Value::as_ref),
                |_, _, _| Ok(()),
            ),
        }
    }

    /// Returns the sum of [`Self::sizes`].
    pub fn length(&mut self, store: &dyn Store) -> Result<i64> {
        let columns = self.table.options.fields.len();
        match &self.table.docsize {
            Some(docsize) => self.lengths.get(store, docsize, self.rowid, columns),
            None => Ok(self.sizes(store)?.iter().sum()),
        }
    }

    /// Returns the occurrences of the query's phrases, in the order of the text.
    pub fn instances(&mut self, store: &dyn Store) -> Result<Vec<Instance>> {
        let mut instances = Vec::new();
        self.visit_phrases(store, &mut |phrase, starts| {
            metering::grow(store, &mut instances, starts.len())?;
            instances.extend(starts.iter().map(|&position| Instance { position, phrase }));
            Ok(())
        })?;
        store.charge(instances.len())?;
        metering::sort(store, &mut instances)?;
        Ok(instances)
    }

    /// Visits the number and the positions of each phrase that contributes to the match.
    pub fn visit_phrases(&mut self, store: &dyn Store, visit: PhraseVisitor<'_>) -> Result {
        if self.table.options.detail == Detail::Full {
            return self.visit_indexed_phrases(store, visit);
        }
        // The index has no offsets, so they come from the text. Each phrase is a single term.
        let mut numbers = Vec::new();
        self.visit_indexed_phrases(store, &mut |number, _| {
            metering::push(store, &mut numbers, number)
        })?;
        store.reserve(2 * numbers.len() * size_of::<(usize, Arc<Phrase>, Vec<Position>)>())?;
        let mut found: Vec<_> = (numbers.into_iter())
            .filter_map(|number| Some((number, Arc::clone(self.phrases.get(number)?), Vec::new())))
            .collect();
        let table = Arc::clone(&self.table);
        let fields = table.options.fields.iter().enumerate();
        for (column, _) in fields.filter(|it| it.1.is_indexed) {
            let text = self.text(store, column)?.unwrap_or_default();
            let mut position = (column as Position) << 32;
            table
                .options
                .tokenizer
                .tokenize_within(store, &text, &mut |token, _| {
                    let token = truncate_token(token);
                    for (_, phrase, starts) in &mut found {
                        if phrase.terms.iter().any(|it| it.matches(token)) && phrase.allows(column)
                        {
                            metering::push(store, starts, position)?;
                        }
                    }
                    position += 1;
                    store.charge(1 + found.len() / 4)
                })?;
        }
        for (number, _, starts) in found {
            visit(number, &starts)?;
        }
        Ok(())
    }

    fn visit_indexed_phrases(&mut self, store: &dyn Store, visit: PhraseVisitor<'_>) -> Result {
        match &mut self.plan {
            Plan::Scan(_) => Ok(()),
            Plan::Match(matcher) => matcher.visit_phrases(store, visit),
            Plan::Ranked(ranking) => ranking.visit_phrases(store, visit),
        }
    }
}
