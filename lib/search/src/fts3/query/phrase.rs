//! Finds the rows and positions of a phrase, and applies NEAR to adjacent phrases.

use std::collections::btree_map::{BTreeMap, Entry};
use std::sync::Arc;

use super::lexer::{Phrase, Term};
use crate::fts3::Fts3;
use crate::fts3::index::Directory;
use crate::fts3::index::doclist::{Position, Reader, decode_positions, reverse, shared};
use crate::{Direction, Result, Store, metering};

type Doclist = Arc<[u8]>;

/// Reads the doclists of a query. Repeated terms share their memory.
pub struct Loader<'a> {
    table: &'a Fts3,
    store: &'a dyn Store,
    direction: Direction,
    directories: BTreeMap<u8, Directory>,
    loaded: BTreeMap<(&'a [u8], bool), Vec<Doclist>>,
}

impl<'a> Loader<'a> {
    pub fn new(table: &'a Fts3, store: &'a dyn Store, direction: Direction) -> Self {
        Self {
            table,
            store,
            direction,
            directories: BTreeMap::new(),
            loaded: BTreeMap::new(),
        }
    }

    pub fn open(&mut self, phrase: &'a Phrase) -> Result<PhraseCursor> {
        let mut terms = metering::vector(self.store, phrase.terms.len())?;
        for term in &phrase.terms {
            let key = (term.text.as_slice(), term.is_prefix);
            let doclists = self
                .loaded
                .remove(&key)
                .map_or_else(|| self.read(term), Ok)?;
            self.store
                .charge(doclists.iter().map(|it| 4 + it.len() / 16).sum())?;
            let reader = Reader::new(doclists.iter().cloned(), self.direction)?;
            self.store.reserve(2 * reader.size())?;
            terms.push((reader, term.is_first));
            self.loaded.insert(key, doclists);
        }
        let is_plain = matches!((terms.as_slice(), phrase.column), ([(_, false)], None));
        Ok(PhraseCursor {
            terms,
            column: phrase.column,
            is_plain,
            ..PhraseCursor::default()
        })
    }

    fn read(&mut self, term: &Term) -> Result<Vec<Doclist>> {
        let (storage, store) = (&self.table.storage(self.store), self.store);
        let mut prefixes = self.table.options.prefixes.iter();
        let index = prefixes
            .find(|it| term.is_prefix && it.1 == term.text.len())
            .map_or(0, |it| it.0);
        let directory = match self.directories.entry(index) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => entry.insert(Directory::load(storage, index)?),
        };
        let mut doclists = match term.is_prefix && index == 0 {
            true => vec![storage.look_up_prefix(directory, &term.text)?],
            false => storage.look_up(directory, &term.text)?,
        };
        if self.direction != storage.direction {
            for doclist in &mut doclists {
                let reversed = reverse(store, doclist, storage.direction, self.direction)?;
                *doclist = shared(store, &reversed)?;
            }
        }
        Ok(doclists)
    }
}

#[derive(Clone, Default)]
pub struct PhraseCursor {
    /// The entries of each term, and whether it must start its column.
    terms: Vec<(Reader<Doclist>, bool)>,
    column: Option<u32>,
    /// Whether every entry of the only term is a match, so that positions can be decoded on demand.
    is_plain: bool,
    /// The current row; `None` at the start and at the end.
    pub key: Option<i64>,
    /// The position of the last token of each match in the current row, after [`Self::decode`].
    pub positions: Vec<Position>,
    is_decoded: bool,
    scratch: Vec<Position>,
}

impl PhraseCursor {
    /// Returns the memory in bytes before the first row, without the doclists.
    pub fn size(&self) -> usize {
        size_of::<Self>() + self.terms.iter().map(|it| it.0.size()).sum::<usize>()
    }

    /// Returns the number of terms.
    pub fn length(&self) -> u32 {
        u32::try_from(self.terms.len()).unwrap_or(u32::MAX)
    }

    /// Advances to the first matching row whose key is at least `target`.
    #[inline]
    pub fn seek(&mut self, store: &dyn Store, target: i64) -> Result<Option<i64>> {
        if self.key < Some(target) {
            self.is_decoded = false;
            self.key = match self.terms.as_mut_slice() {
                [] => None,
                [(reader, _)] if self.is_plain => reader.seek(store, target)?,
                _ => self.find(store, target)?,
            };
        }
        Ok(self.key)
    }

    fn find(&mut self, store: &dyn Store, mut target: i64) -> Result<Option<i64>> {
        loop {
            store.charge(self.terms.len())?;
            let candidate = target;
            for (reader, _) in &mut self.terms {
                let Some(key) = reader.seek(store, target)? else {
                    return Ok(None);
                };
                target = key;
            }
            if target == candidate {
                self.is_decoded = false;
                self.decode(store)?;
                if !self.positions.is_empty() {
                    return Ok(Some(target));
                }
                let Some(next) = target.checked_add(1) else {
                    return Ok(None);
                };
                target = next;
            }
        }
    }

    /// Computes the positions in the current row, once.
    pub fn decode(&mut self, store: &dyn Store) -> Result {
        if std::mem::replace(&mut self.is_decoded, true) {
            return Ok(());
        }
        for (number, (reader, is_first)) in self.terms.iter().enumerate() {
            std::mem::swap(&mut self.positions, &mut self.scratch);
            decode_positions(
                store,
                reader.entry().unwrap_or_default().1,
                &mut self.positions,
            )?;
            if *is_first {
                self.positions.retain(|it| it.offset == 0);
            }
            if number > 0 {
                let mut expected = self.scratch.iter().map(|it| it.after(1)).peekable();
                self.positions.retain(|position| {
                    while expected.next_if(|it| it < position).is_some() {}
                    expected.peek() == Some(position)
                });
            } else if let Some(column) = self.column {
                self.positions.retain(|it| it.column == column);
            }
            if self.positions.is_empty() {
                break;
            }
        }
        Ok(())
    }

    /// Keeps the matches that are at most `distance` tokens from a match of `other` that ends elsewhere.
    fn keep_near(&mut self, other: &Self, distance: u32) {
        let behind = distance.saturating_add(self.length());
        let ahead = distance.saturating_add(other.length());
        let others = &other.positions;
        self.positions.retain(|&position| {
            let earlier = others.get(others.partition_point(|&it| it < position).wrapping_sub(1));
            let later = others.get(others.partition_point(|&it| it <= position));
            earlier.is_some_and(|it| it.after(behind) >= position)
                || later.is_some_and(|&it| it <= position.after(ahead))
        });
    }
}

/// Reduces phrases in the same row to the matches that are part of a whole chain, and returns whether there is one.
pub fn apply_near(
    store: &dyn Store,
    phrases: &mut [PhraseCursor],
    distances: &[u32],
) -> Result<bool> {
    phrases.iter_mut().try_for_each(|it| it.decode(store))?;
    for (at, &distance) in distances.iter().enumerate() {
        if let Some([left, right, ..]) = phrases.get_mut(at..) {
            metering::charge_bulk(store, right.positions.len())?;
            right.keep_near(left, distance);
        }
    }
    for (at, &distance) in distances.iter().enumerate().rev() {
        if let Some([left, right, ..]) = phrases.get_mut(at..) {
            metering::charge_bulk(store, left.positions.len())?;
            left.keep_near(right, distance);
        }
    }
    Ok(phrases.iter().all(|it| !it.positions.is_empty()))
}
