//! `offsets()`: the column, term number, byte offset and byte length of each matching token.

use std::fmt::Write;

use super::{Hits, visit_tokens};
use crate::fts3::Fts3;
use crate::limits::check_result_size;
use crate::{Result, Store, Value, ensure, metering};

/// The least bytes that a token takes in the result.
const ENTRY_BYTES: usize = "0 0 0 1 ".len();
/// The most.
const MAX_ENTRY_BYTES: usize = 48;

/// Computes the function. A hit beyond the end of its column is corruption if `is_strict`, and is omitted otherwise.
pub fn offsets(
    table: &Fts3,
    store: &dyn Store,
    hits: &[Hits<'_>],
    row: &[Value],
    is_strict: bool,
) -> Result<Value> {
    let counts = hits
        .iter()
        .map(|it| it.positions.len().saturating_mul(it.length as usize));
    let count = counts.fold(0, usize::saturating_add);
    check_result_size(count.saturating_mul(ENTRY_BYTES))?;
    store.charge(4 * count + hits.len() * row.len())?;
    let mut out = String::new();
    for (column, value) in row.iter().enumerate() {
        let Some(text) = value.as_ref().to_bytes() else {
            continue;
        };
        let terms = hits
            .iter()
            .flat_map(|phrase| (0..phrase.length).rev().map(move |to_end| (phrase, to_end)));
        let mut wanted: Vec<(u32, u32)> = Vec::new();
        for (term, (phrase, to_end)) in (0..u32::MAX).zip(terms) {
            let ends = phrase.in_column(column);
            store.charge(1 + ends.len() / 8)?;
            metering::grow(store, &mut wanted, ends.len())?;
            wanted.extend(
                ends.iter()
                    .map(|it| (it.offset.saturating_sub(to_end), term)),
            );
        }
        metering::sort(store, &mut wanted)?;
        let (mut wanted, mut offset) = (wanted.into_iter().peekable(), 0);
        visit_tokens(&table.options.tokenizer, store, &text, |_, range| {
            while let Some((_, term)) = wanted.next_if(|it| it.0 == offset) {
                store.charge(1)?;
                metering::grow(store, &mut out, MAX_ENTRY_BYTES)?;
                let _ = write!(out, "{column} {term} {} {} ", range.start, range.len());
            }
            offset += 1;
            Ok(wanted.peek().is_some())
        })?;
        ensure(!is_strict || wanted.peek().is_none())?;
    }
    Ok(out.pop().map_or(Value::Null, |_| Value::Text(out)))
}
