//! Returns the matches of a query in rank order.
//!
//! Each match takes 16 bytes in a heap, so a query with a LIMIT does not pay for a full sort. Positions are not kept. If
//! an auxiliary function needs them, another pass over the index collects them for a batch of upcoming rows.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};

use super::index::{Position, Reader};
use super::query::{Expression, Matcher};
use crate::content::RowidRange;
use crate::{Direction, Result, Store, Value};

const FIRST_BATCH: usize = 16;
const LARGEST_BATCH: usize = 16_384;

/// The numbers and positions of the phrases that a row matches.
type Phrases = Vec<(usize, Vec<Position>)>;

/// The ranks of the matches, before they are ordered.
#[derive(Default)]
pub(super) struct Ranks {
    /// The sort key and rowid of each row whose rank is a real or NULL.
    keys: Vec<(i64, i64)>,
    /// The rows that are ranked by `highlight` or `snippet`.
    texts: Vec<(String, i64)>,
}

impl Ranks {
    pub fn push(&mut self, rank: Value, rowid: i64) {
        match rank {
            Value::Real(real) => {
                let magnitude = real.abs().to_bits().cast_signed();
                self.keys
                    .push((if real < 0.0 { -magnitude } else { magnitude }, rowid));
            }
            Value::Text(text) => self.texts.push((text, rowid)),
            _ => self.keys.push((-i64::MAX, rowid)),
        }
    }
}

struct Entry {
    key: i64,
    rowid: i64,
    phrases: Option<Phrases>,
}

pub(super) struct Ranking {
    reader: Reader,
    expression: Expression,
    /// The factor that makes the sort keys ascend.
    sign: i64,
    is_numeric: bool,
    heap: BinaryHeap<Reverse<(i64, i64)>>,
    /// The current row, followed by the other rows that have left the heap.
    batch: VecDeque<Entry>,
    batch_rows: usize,
}

impl Ranking {
    pub fn new(reader: Reader, expression: Expression, ranks: Ranks, direction: Direction) -> Self {
        let Ranks {
            mut keys,
            mut texts,
        } = ranks;
        texts.sort_unstable();
        for (key, equal) in (0..).zip(texts.chunk_by(|a, b| a.0 == b.0)) {
            keys.extend(equal.iter().map(|&(_, rowid)| (key, rowid)));
        }
        let sign = if direction == Direction::Ascending {
            1
        } else {
            -1
        };
        Self {
            reader,
            expression,
            sign,
            is_numeric: texts.is_empty(),
            heap: keys
                .into_iter()
                .map(|(key, rowid)| Reverse((key * sign, rowid)))
                .collect(),
            batch: VecDeque::new(),
            batch_rows: FIRST_BATCH,
        }
    }

    pub fn next(&mut self) -> Option<i64> {
        self.batch.pop_front();
        self.extend_batch(1);
        self.batch.front().map(|entry| entry.rowid)
    }

    /// Returns the rank of the current row, if its sort key determines it.
    pub fn rank(&self) -> Option<f64> {
        let key = self.batch.front()?.key * self.sign;
        let rank = f64::from_bits(key.unsigned_abs()).copysign(key as f64);
        (self.is_numeric && rank.is_normal()).then_some(rank)
    }

    /// Visits, in order, the phrases that contribute to the match of the current row.
    pub fn visit_phrases(
        &mut self,
        store: &dyn Store,
        visit: &mut dyn FnMut(usize, &[Position]),
    ) -> Result {
        if self.batch.front().is_some_and(|it| it.phrases.is_none()) {
            self.collect_phrases(store)?;
        }
        let phrases = self.batch.front().and_then(|it| it.phrases.as_deref());
        for (number, positions) in phrases.unwrap_or_default() {
            visit(*number, positions);
        }
        Ok(())
    }

    fn extend_batch(&mut self, rows: usize) {
        while self.batch.len() < rows
            && let Some(Reverse((key, rowid))) = self.heap.pop()
        {
            self.batch.push_back(Entry {
                key,
                rowid,
                phrases: None,
            });
        }
    }

    fn collect_phrases(&mut self, store: &dyn Store) -> Result {
        self.extend_batch(self.batch_rows);
        self.batch_rows = (self.batch_rows * 8).min(LARGEST_BATCH);
        let mut entries: Vec<_> = self.batch.iter_mut().collect();
        entries.sort_unstable_by_key(|entry| entry.rowid);
        let reader = self.reader.clone();
        let mut matcher = Matcher::new(
            reader,
            &self.expression,
            RowidRange::ALL,
            Direction::Ascending,
        );
        for entry in entries {
            let mut phrases = Phrases::new();
            if matcher.move_to(store, entry.rowid)? {
                matcher.visit_phrases(store, &mut |number, starts| {
                    phrases.push((number, starts.to_vec()))
                })?;
            }
            entry.phrases = Some(phrases);
        }
        Ok(())
    }
}
