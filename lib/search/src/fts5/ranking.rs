//! Returns the matches of a query in rank order.
//!
//! A first pass over the matches keeps the best ones in a heap, so a query with a LIMIT needs neither a full sort nor
//! memory for all of them. If the query reads on, a second pass collects the others, at 16 bytes each.
//!
//! Positions are not kept. If an auxiliary function needs them, they are collected for a batch of upcoming rows.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};

use super::index::{Position, Reader};
use super::query::{Expression, Matcher, PhraseVisitor};
use crate::content::RowidRange;
use crate::{Direction, Result, Store, Value, metering};

const FIRST_BATCH: usize = 16;
const LARGEST_BATCH: usize = 16_384;
/// The most memory for the positions of a batch of several rows. Unit tests use small limits.
const BATCH_BYTES: usize = if cfg!(test) { 512 } else { 8 << 20 };
/// The first pass keeps at least this many matches, and fewer than twice as many.
const FIRST_PASS_ROWS: usize = if cfg!(test) { 20 } else { 1 << 19 };

/// The numbers and positions of the phrases that a row matches.
type Phrases = Vec<(usize, Vec<Position>)>;

/// A sort key and a rowid.
type Place = (i64, i64);

/// The ranks that a pass has found, before they are ordered.
#[derive(Default)]
pub(super) struct Ranks {
    /// The factor that makes the sort keys ascend.
    sign: i64,
    /// The rows whose rank is a real or NULL.
    keys: Vec<Place>,
    /// The rows that are ranked by `highlight` or `snippet`.
    texts: Vec<(String, i64)>,
    /// Whether the pass may leave matches to the next one.
    is_partial: bool,
    /// The last place of the previous pass, and of this one.
    after: Option<Place>,
    last: Option<Place>,
    /// The number of matches after `last`.
    omitted: usize,
}

impl Ranks {
    pub fn push(&mut self, store: &dyn Store, rank: Value, rowid: i64) -> Result {
        let key = match rank {
            Value::Real(real) => {
                let magnitude = real.abs().to_bits().cast_signed();
                if real < 0.0 { -magnitude } else { magnitude }
            }
            Value::Text(text) => return metering::push(store, &mut self.texts, (text, rowid)),
            _ => -i64::MAX,
        };
        let place = (key * self.sign, rowid);
        if self.last.is_some_and(|last| place > last) {
            self.omitted += 1;
        } else if Some(place) > self.after {
            metering::push(store, &mut self.keys, place)?;
        }
        if self.is_partial && self.keys.len() == 2 * FIRST_PASS_ROWS {
            self.last = Some(*self.keys.select_nth_unstable(FIRST_PASS_ROWS - 1).1);
            self.keys.truncate(FIRST_PASS_ROWS);
            self.omitted += FIRST_PASS_ROWS;
        }
        Ok(())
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
    range: RowidRange,
    /// The factor that makes the sort keys ascend.
    sign: i64,
    is_numeric: bool,
    /// The start of the next pass, and the number of its rows if that is known.
    next_pass: Option<(Ranks, usize)>,
    heap: BinaryHeap<Reverse<Place>>,
    /// The current row, followed by the other rows that have left the heap.
    batch: VecDeque<Entry>,
    batch_rows: usize,
}

impl Ranking {
    /// Creates a ranking that has no rows before its first pass. `is_numeric` is false if ranks may be texts.
    pub fn new(
        reader: Reader,
        expression: Expression,
        range: RowidRange,
        direction: Direction,
        is_numeric: bool,
    ) -> Self {
        let sign = if direction == Direction::Ascending {
            1
        } else {
            -1
        };
        let ranks = Ranks {
            sign,
            is_partial: is_numeric,
            ..Ranks::default()
        };
        Self {
            reader,
            expression,
            range,
            sign,
            is_numeric,
            next_pass: Some((ranks, 0)),
            heap: BinaryHeap::new(),
            batch: VecDeque::new(),
            batch_rows: FIRST_BATCH,
        }
    }

    fn matcher(&self, store: &dyn Store, range: RowidRange) -> Result<Matcher> {
        let reader = self.reader.clone();
        Matcher::new(store, reader, &self.expression, range, Direction::Ascending)
    }

    /// Returns the matches to rank and the receiver of their ranks, unless all passes are done.
    pub fn begin_pass(&mut self, store: &dyn Store) -> Result<Option<(Matcher, Ranks)>> {
        let Some((mut ranks, rows)) = self.next_pass.take() else {
            return Ok(None);
        };
        self.heap = BinaryHeap::new();
        ranks.keys = metering::vector(store, rows)?;
        Ok(Some((self.matcher(store, self.range)?, ranks)))
    }

    pub fn end_pass(&mut self, store: &dyn Store, ranks: Ranks) -> Result {
        let Ranks {
            sign,
            mut keys,
            mut texts,
            last,
            omitted,
            ..
        } = ranks;
        metering::sort(store, &mut texts)?;
        metering::grow(store, &mut keys, texts.len())?;
        for (key, equal) in (0..).zip(texts.chunk_by(|a, b| a.0 == b.0)) {
            keys.extend(equal.iter().map(|&(_, rowid)| (key * sign, rowid)));
        }
        metering::charge_bulk(store, keys.len())?;
        self.heap = Vec::from_iter(keys.into_iter().map(Reverse)).into();
        let rest = Ranks {
            sign,
            after: last,
            ..Ranks::default()
        };
        self.next_pass = last.map(|_| (rest, omitted));
        Ok(())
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
    pub fn visit_phrases(&mut self, store: &dyn Store, visit: PhraseVisitor<'_>) -> Result {
        while self.batch.front().is_some_and(|it| it.phrases.is_none()) {
            self.collect_phrases(store)?;
        }
        let phrases = self.batch.front().and_then(|it| it.phrases.as_deref());
        for (number, positions) in phrases.unwrap_or_default() {
            visit(*number, positions)?;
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

    /// Collects the positions of the upcoming rows. If they are too many, it makes the batch smaller instead.
    fn collect_phrases(&mut self, store: &dyn Store) -> Result {
        let rows = self.batch_rows;
        store.reserve(rows * size_of::<Entry>())?;
        self.extend_batch(rows);
        let mut matcher = self.matcher(store, RowidRange::ALL)?;
        let mut entries: Vec<_> = self.batch.iter_mut().take(rows).collect();
        entries.sort_unstable_by_key(|entry| entry.rowid);
        let mut bytes = 0;
        let is_excessive = |bytes: usize| rows > 1 && bytes > BATCH_BYTES;
        for entry in &mut entries {
            store.charge(1)?;
            let mut phrases = Phrases::new();
            if matcher.move_to(store, entry.rowid)? {
                matcher.visit_phrases(store, &mut |number, starts| {
                    bytes += size_of::<(usize, Vec<Position>)>() + size_of_val(starts);
                    metering::push(
                        store,
                        &mut phrases,
                        (number, metering::copy(store, starts)?),
                    )
                })?;
            }
            entry.phrases = Some(phrases);
            if is_excessive(bytes) {
                break;
            }
        }
        if is_excessive(bytes) {
            entries.into_iter().for_each(|entry| entry.phrases = None);
            self.batch_rows = rows.div_ceil(8);
        } else if bytes <= BATCH_BYTES / 8 {
            self.batch_rows = (rows * 8).min(LARGEST_BATCH);
        }
        Ok(())
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::sync::Arc;

    use crate::ValueRef::{Integer, Null, Text};
    use crate::memory::MemoryStore;
    use crate::{
        Change, Constraint, Direction, OnConflict, Operator, Order, Query, Slicing, Target,
    };

    #[test]
    fn two_passes_and_small_batches_return_every_row_in_order() {
        let mut store = MemoryStore::default();
        let table = store
            .create_virtual_table("CREATE VIRTUAL TABLE t USING fts5(a)")
            .unwrap();
        let mut writer = Arc::clone(&table).writer().unwrap();
        for row in 0..300 {
            let text = "x ".repeat(1 + row * 7 % 90) + &"y ".repeat(row % 3);
            let change = Change::Insert {
                rowid: Null,
                values: &[Text(&text), Null, Null],
                on_conflict: OnConflict::Fail,
                slicing: Slicing::Whole,
            };
            writer.apply(&store, &change).unwrap();
        }
        writer.flush(&store).unwrap();
        let constraints = &[Constraint {
            target: Target::Column(1),
            operator: Operator::Match,
            value: Text("x"),
        }];
        let select = |order| {
            let query = Query { constraints, order };
            let mut cursor = Arc::clone(&table).search(&store, &query).unwrap();
            let mut rows = Vec::new();
            while let Some(rowid) = cursor.next(&store).unwrap() {
                let rank = cursor.column(&store, 2).unwrap().as_ref().to_real();
                let marked = cursor.call(&store, "highlight", &[Integer(0), Text("["), Text("]")]);
                rows.push((rank, rowid, marked.unwrap()));
            }
            rows
        };
        let mut expected = select(None);
        assert_eq!(expected.len(), 300);
        expected.sort_by(|a, b| a.0.total_cmp(&b.0));
        assert_eq!(select(Some(Order::Rank(Direction::Ascending))), expected);
        expected.sort_by(|a, b| b.0.total_cmp(&a.0));
        assert_eq!(select(Some(Order::Rank(Direction::Descending))), expected);
    }
}
