//! `highlight(table, column, open, close)`, and the markup that it shares with `snippet`.

use std::ops::Range;

use crate::fts5::query::{Instance, column_of, offset_of};
use crate::fts5::row::Row;
use crate::limits::{check_result_size, too_big};
use crate::{Result, Store, Value, ValueRef, metering};

pub(super) fn highlight(
    store: &dyn Store,
    row: &mut Row,
    arguments: [ValueRef<'_>; 3],
) -> Result<Value> {
    let [column, open, close] = arguments;
    let column = usize::try_from(column.to_integer()).ok();
    let Some(column) = column.filter(|&it| it < row.table.options.fields.len()) else {
        return Ok(Value::Text(String::new()));
    };
    let instances = row.instances(store)?;
    let Some(passage) = Passage::read(store, row, column, &instances)? else {
        return Ok(Value::Null);
    };
    let marks = passage.marks(store, 0..i64::MAX)?;
    let text = passage.render(store, 0..passage.text.len(), &marks, [open, close])?;
    Ok(Value::Text(text))
}

/// An occurrence of a phrase in a passage.
pub(super) struct Hit {
    pub phrase: usize,
    pub tokens: Range<i64>,
}

/// The text of one column, with its tokens and hits.
pub(super) struct Passage {
    pub text: Vec<u8>,
    /// The byte range of each token.
    tokens: Vec<Range<u32>>,
    /// The hits, ordered by their first token.
    pub hits: Vec<Hit>,
}

impl Passage {
    /// Returns `None` if the column has no text.
    pub fn read(
        store: &dyn Store,
        row: &mut Row,
        column: usize,
        instances: &[Instance],
    ) -> Result<Option<Self>> {
        let Some(text) = row.text(store, column)? else {
            return Ok(None);
        };
        let text = metering::copy(store, &text)?;
        store.charge(text.len() / 2)?;
        let mut tokens = Vec::new();
        row.table
            .options
            .tokenizer
            .tokenize_within(store, &text, &mut |_, bytes| {
                let narrow = |at: usize| u32::try_from(at).map_err(|_| too_big());
                metering::push(store, &mut tokens, narrow(bytes.start)?..narrow(bytes.end)?)
            })?;
        let instances = instances
            .iter()
            .filter(|it| column_of(it.position) == column);
        let mut hits = metering::vector(store, instances.clone().count())?;
        hits.extend(instances.filter_map(|&Instance { position, phrase }| {
            let start = offset_of(position);
            let tokens = start..start + row.phrases.get(phrase)?.terms.len() as i64;
            Some(Hit { phrase, tokens })
        }));
        Ok(Some(Self { text, tokens, hits }))
    }

    /// Returns the bytes of a token. It may be missing if external content has changed since it was indexed.
    pub fn token(&self, offset: i64) -> Option<Range<usize>> {
        let bytes = self.tokens.get(usize::try_from(offset).ok()?)?;
        Some(bytes.start as usize..bytes.end as usize)
    }

    /// Returns the byte ranges to mark in a window of tokens.
    ///
    /// Hits that share a token form one run. A run is marked if it starts in the window, and marks that touch are joined.
    pub fn marks(&self, store: &dyn Store, window: Range<i64>) -> Result<Vec<Range<usize>>> {
        metering::charge_bulk(store, self.hits.len())?;
        let mut runs: Vec<Range<i64>> = Vec::new();
        for Hit { tokens, .. } in &self.hits {
            match runs.last_mut() {
                Some(run) if tokens.start < run.end => run.end = run.end.max(tokens.end),
                _ => metering::push(store, &mut runs, tokens.clone())?,
            }
        }
        let mut marks: Vec<Range<usize>> = Vec::new();
        for run in runs.iter().filter(|run| window.contains(&run.start)) {
            let Some(first) = self.token(run.start) else {
                break;
            };
            let end = self
                .token(run.end.min(window.end) - 1)
                .map_or(first.start, |last| last.end);
            match marks.last_mut() {
                Some(mark) if first.start <= mark.end => mark.end = mark.end.max(end),
                _ => metering::push(store, &mut marks, first.start..end)?,
            }
        }
        Ok(marks)
    }

    /// Returns a part of the text, with tags around the marks.
    pub fn render(
        &self,
        store: &dyn Store,
        bytes: Range<usize>,
        marks: &[Range<usize>],
        tags: [ValueRef<'_>; 2],
    ) -> Result<String> {
        let [open, close] = tags.map(|tag| metering::text(store, tag));
        let (open, close) = (open?, close?);
        let length = marks
            .len()
            .saturating_mul(open.len() + close.len())
            .saturating_add(bytes.len());
        check_result_size(length)?;
        store.charge(length / 64)?;
        store.reserve(length)?;
        let mut output = String::with_capacity(length);
        let mut copied = bytes.start;
        let boundaries = marks
            .iter()
            .flat_map(|mark| [(mark.start, &*open), (mark.end, &*close)]);
        for (boundary, tag) in boundaries.chain([(bytes.end, "")]) {
            let piece = self.text.get(copied..boundary).unwrap_or_default();
            store.charge(1 + tag.len() / 64)?;
            metering::grow(store, &mut output, piece.len() + tag.len())?;
            output += metering::utf8(store, piece)?;
            output += tag;
            copied = boundary;
        }
        Ok(output)
    }
}
