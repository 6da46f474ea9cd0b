//! `bm25(table, weight, …)`: the negated Okapi BM25 score.
//!
//! The order of the floating-point operations matters: it makes the scores equal to SQLite's in every bit.

use crate::fts5::query::{Matcher, column_of};
use crate::fts5::row::Row;
use crate::{Result, Store, Value, ValueRef, ensure, metering};

const K1: f64 = 1.2;
const B: f64 = 0.75;
/// The inverse document frequency of a phrase that at least half of the rows contain.
const COMMON_IDF: f64 = 1e-6;

pub(super) struct Statistics {
    average_length: f64,
    /// The inverse document frequency of each phrase.
    idf: Vec<f64>,
}

impl Statistics {
    pub fn read(store: &dyn Store, row: &Row) -> Result<Self> {
        let totals = row.table.index.totals(store)?;
        ensure(totals.rows > 0)?;
        let rows = totals.rows as f64;
        let reader = row.table.index.reader(store)?;
        let idf = row.phrases.iter().map(|phrase| {
            let hits = Matcher::count(store, &reader, phrase)? as f64;
            let idf = ((rows - hits + 0.5) / (hits + 0.5)).ln();
            Ok(if idf <= 0.0 { COMMON_IDF } else { idf })
        });
        Ok(Self {
            average_length: totals.tokens.iter().map(|&it| it as f64).sum::<f64>() / rows,
            idf: idf.collect::<Result<_>>()?,
        })
    }

    pub fn score(
        &self,
        store: &dyn Store,
        row: &mut Row,
        weights: &[ValueRef<'_>],
    ) -> Result<Value> {
        let saturation = K1 * (1.0 - B + B * row.length(store)? as f64 / self.average_length);
        // A weight is read for each hit, so text is converted first.
        let text_bytes = weights.iter().map(|it| it.payload()).sum();
        metering::charge_bulk(store, text_bytes)?;
        let numbers = (text_bytes > 0)
            .then(|| Vec::from_iter(weights.iter().map(|it| ValueRef::Real(it.to_real()))));
        let weights = numbers.as_deref().unwrap_or(weights);
        let weight = |start| weights.get(column_of(start)).map_or(1.0, |it| it.to_real());
        let mut score = 0.0;
        row.visit_phrases(store, &mut |phrase, starts| {
            let frequency = match weights {
                [] => starts.len() as f64,
                _ => starts.iter().copied().map(weight).sum(),
            };
            let idf = self.idf.get(phrase).unwrap_or(&0.0);
            score += idf * (frequency * (K1 + 1.0) / (frequency + saturation));
            metering::charge_bulk(store, starts.len())
        })?;
        Ok(if score.is_nan() {
            Value::Null
        } else {
            Value::Real(-score)
        })
    }
}
