//! Compares the indexes with the content, by an order-independent checksum of all postings.

use std::hash::{DefaultHasher, Hash, Hasher};

use super::Fts3;
use super::index::doclist::{Position, decode_positions};
use super::options::Content;
use crate::content::{for_each_row, orient};
use crate::{Result, Store, Value, ensure};

#[derive(Default, PartialEq)]
struct Checksum(u64);

impl Checksum {
    fn add(&mut self, index: u8, term: &[u8], docid: i64, position: Position) {
        let mut hasher = DefaultHasher::new();
        (index, term, docid, position).hash(&mut hasher);
        self.0 = self.0.wrapping_add(hasher.finish());
    }
}

/// Fails with [`Error::Corrupt`](crate::Error::Corrupt) unless the indexes can be read and agree with the content, if there is any.
pub fn check(table: &Fts3, store: &dyn Store) -> Result {
    let storage = &table.storage(store);
    let mut indexed = Checksum::default();
    let mut positions = Vec::new();
    for index in table.options.indexes() {
        let mut terms = storage.terms(index, &[])?;
        while terms.advance(storage)? {
            let mut entries = terms.entries(storage.direction)?;
            while let Some((key, encoded)) = entries.entry() {
                decode_positions(store, encoded, &mut positions)?;
                for &position in &positions {
                    store.charge(1 + terms.term().len() / 32)?;
                    indexed.add(
                        index,
                        terms.term(),
                        orient(key, storage.direction),
                        position,
                    );
                }
                entries.advance(store)?;
            }
        }
    }
    if table.options.content == Content::None {
        return Ok(());
    }
    let mut expected = Checksum::default();
    for_each_row(store, table.readable_content()?, &mut |docid, row| {
        let add = |index, term: &[u8], position| {
            expected.add(index, term, docid, position);
            Ok(())
        };
        table
            .tokenize_row(store, row.iter().map(Value::as_ref), add)
            .map(drop)
    })?;
    ensure(indexed == expected)
}
