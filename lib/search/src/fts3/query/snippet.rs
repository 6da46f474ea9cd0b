//! `snippet()`: up to four fragments of a row, with the matches marked.
//!
//! It uses the fewest fragments that show every phrase in the row. Each is the first window with the best score among
//! those that start a column or end with a match, and is then moved to center its matches.

use std::borrow::Cow;
use std::ops::Range;

use super::{Hits, token_ranges};
use crate::fts3::index::doclist::Position;
use crate::fts3::{Fts3, text_value, until_nul};
use crate::limits::check_result_size;
use crate::{Error, Result, Store, Value, ValueRef, metering};

const MAX_FRAGMENTS: u32 = 4;
const MAX_TOKENS: u32 = 64;
/// The score of the first match of a phrase that no earlier fragment shows. Any other match scores 1.
const NEW_PHRASE_SCORE: usize = 1000;

/// Returns the phrases with their bits in a set. As in SQLite, phrases after the 64th share bits with earlier ones.
fn with_bits<'a, 'b>(hits: &'a [Hits<'b>]) -> impl Iterator<Item = (u64, &'a Hits<'b>)> {
    (0..64).cycle().map(|bit| 1 << bit).zip(hits)
}

/// A window of tokens.
#[derive(Clone, Copy)]
struct Fragment {
    column: usize,
    start: u32,
    length: u32,
}

impl Fragment {
    /// Returns the matches of a phrase that end in the fragment.
    fn matches<'a>(self, phrase: &'a Hits<'_>) -> &'a [Position] {
        let before = |offset| {
            phrase
                .positions
                .partition_point(|it| (it.column as usize, it.offset) < (self.column, offset))
        };
        phrase
            .positions
            .get(before(self.start)..before(self.start + self.length))
            .unwrap_or_default()
    }

    /// Returns the score, and `shown` with the fragment's phrases added.
    fn score(self, hits: &[Hits<'_>], mut shown: u64) -> (usize, u64) {
        let mut score = 0;
        for (bit, phrase) in with_bits(hits) {
            if let [_, others @ ..] = self.matches(phrase) {
                score += others.len()
                    + if shown & bit == 0 {
                        NEW_PHRASE_SCORE
                    } else {
                        1
                    };
                shown |= bit;
            }
        }
        (score, shown)
    }

    /// Returns a bit for each token that is part of a match.
    fn marks(self, hits: &[Hits<'_>]) -> u64 {
        let mut marks = 0;
        for phrase in hits {
            for end in self.matches(phrase) {
                let tokens = (0..=end.offset - self.start)
                    .rev()
                    .take(phrase.length as usize);
                tokens.for_each(|token| marks |= 1 << token);
            }
        }
        marks
    }

    /// Returns the best fragment, and adds its phrases to `shown`.
    fn best(
        store: &dyn Store,
        hits: &[Hits<'_>],
        columns: Range<usize>,
        length: u32,
        shown: &mut u64,
    ) -> Result<Self> {
        let already_shown = *shown;
        let (mut best, mut best_score) = (
            Self {
                column: 0,
                start: 0,
                length,
            },
            None,
        );
        for column in columns {
            let ends = hits.iter().flat_map(|it| it.in_column(column));
            let count: usize = hits.iter().map(|it| it.in_column(column).len()).sum();
            let mut starts: Vec<u32> = metering::vector(store, count + 1)?;
            starts.extend(
                ends.map(|it| (it.offset + 1).saturating_sub(length))
                    .chain([0]),
            );
            metering::sort(store, &mut starts)?;
            starts.dedup();
            for start in starts {
                store.charge(hits.len())?;
                let fragment = Self {
                    column,
                    start,
                    length,
                };
                let (score, phrases) = fragment.score(hits, already_shown);
                if Some(score) > best_score {
                    (best, best_score, *shown) = (fragment, Some(score), phrases);
                }
            }
        }
        Ok(best)
    }
}

/// The arguments of the function.
pub struct Snippet<'a> {
    open: Cow<'a, [u8]>,
    close: Cow<'a, [u8]>,
    ellipsis: Cow<'a, [u8]>,
    column: Option<usize>,
    /// The number of tokens: in all fragments if positive, and in each if negative.
    tokens: i32,
}

impl<'a> Snippet<'a> {
    pub fn new(arguments: &[ValueRef<'a>]) -> Result<Self> {
        let text = |at: usize, default| {
            let value = arguments
                .get(at)
                .copied()
                .unwrap_or(ValueRef::Text(default));
            value
                .to_bytes()
                .ok_or_else(|| Error::invalid("the markers of snippet() must not be NULL"))
        };
        #[allow(
            clippy::cast_possible_truncation,
            reason = "SQLite uses the low 32 bits"
        )]
        let number = |at: usize, default| {
            arguments
                .get(at)
                .map_or(default, |it| it.to_integer() as i32)
        };
        Ok(Self {
            open: text(0, "<b>")?,
            close: text(1, "</b>")?,
            ellipsis: text(2, "<b>...</b>")?,
            column: usize::try_from(number(3, -1)).ok(),
            tokens: number(4, 15),
        })
    }

    fn choose(&self, store: &dyn Store, hits: &[Hits<'_>], width: usize) -> Result<Vec<Fragment>> {
        let columns = self.column.map_or(0..width, |it| it..it + 1);
        let is_present =
            |phrase: &Hits<'_>| columns.clone().any(|it| !phrase.in_column(it).is_empty());
        let present = with_bits(hits)
            .filter(|it| is_present(it.1))
            .fold(0, |set, it| set | it.0);
        let tokens = self.tokens.unsigned_abs().min(MAX_TOKENS);
        let mut fragments = Vec::new();
        for count in 1..=MAX_FRAGMENTS {
            let length = if self.tokens < 0 {
                tokens
            } else {
                tokens.div_ceil(count)
            };
            let mut shown = 0;
            let best = |_| Fragment::best(store, hits, columns.clone(), length, &mut shown);
            fragments = (0..count).map(best).collect::<Result<_>>()?;
            if shown == present {
                break;
            }
        }
        Ok(fragments)
    }

    pub fn compute(
        &self,
        table: &Fts3,
        store: &dyn Store,
        hits: &[Hits<'_>],
        row: &[Value],
    ) -> Result<Value> {
        if self.tokens == 0 || self.column >= Some(table.width()) {
            return Ok(Value::Text(String::new()));
        }
        let fragments = self.choose(store, hits, table.width())?;
        let mut result: Option<Vec<u8>> = None;
        for (number, fragment) in fragments.iter().enumerate() {
            let Some(text) = row
                .get(fragment.column)
                .and_then(|it| it.as_ref().to_bytes())
            else {
                continue;
            };
            let out = result.get_or_insert_default();
            let (start, length) = (fragment.start as usize, fragment.length as usize);
            let tokens = token_ranges(
                &table.options.tokenizer,
                store,
                &text,
                start..start + 2 * length,
            )?;
            let marks = fragment.marks(hits);
            let shift =
                centering_shift(marks, fragment.length).min(tokens.len().saturating_sub(length));

            let mut copied = 0;
            if let Some(first) = tokens
                .get(shift)
                .filter(|_| start + shift > 0 || number > 0)
            {
                metering::extend(store, out, until_nul(&self.ellipsis))?;
                copied = first.start;
            }
            let part = |range| text.get(range).unwrap_or_default();
            for (at, token) in tokens.iter().skip(shift).take(length).enumerate() {
                let marker = |marker| {
                    if marks >> shift >> at & 1 == 1 {
                        until_nul(marker)
                    } else {
                        &[]
                    }
                };
                for piece in [
                    part(copied..token.start),
                    marker(&self.open),
                    part(token.clone()),
                    marker(&self.close),
                ] {
                    check_result_size(out.len() + piece.len())?;
                    metering::charge_bulk(store, piece.len())?;
                    metering::extend(store, out, piece)?;
                }
                copied = token.end;
            }
            if tokens.len() <= shift + length {
                metering::extend(store, out, until_nul(part(copied..text.len())))?;
            } else if number + 1 == fragments.len() {
                metering::extend(store, out, &self.ellipsis)?;
            }
        }
        result.map_or(Ok(Value::Null), |it| text_value(store, until_nul(&it)))
    }
}

/// Returns how far a fragment must move right to have as many tokens after its marks as before them.
fn centering_shift(marks: u64, length: u32) -> usize {
    marks.checked_ilog2().map_or(0, |last| {
        marks.trailing_zeros().saturating_sub(length - 1 - last) as usize / 2
    })
}
