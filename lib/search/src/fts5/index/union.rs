//! Combines the cursors of several segments: [`Union`] by rowid within one term, and [`Scan`] by term.
//!
//! The queues are sorted vectors. Segments are few and mostly cover separate ranges of rowids, so the cursor in front
//! usually stays there at the cost of one comparison.

use super::cursor::{Cursor, Source};
use super::storage::Storage;
use crate::content::orient;
use crate::{Direction, Result, metering, required};

/// The newest entry of a term for each rowid, including delete markers. Keys are rowids after [`orient`].
#[derive(Debug)]
pub(super) struct Union {
    /// The newest segment first.
    cursors: Vec<Cursor>,
    /// The key and number of each cursor that is at an entry, in descending order.
    queue: Vec<(i64, usize)>,
    direction: Direction,
    /// The bytes of the entries that have been passed.
    pub(super) consumed: u64,
}

impl Union {
    fn new(cursors: Vec<Cursor>, direction: Direction) -> Self {
        Self {
            queue: Vec::with_capacity(cursors.len()),
            cursors,
            direction,
            consumed: 0,
        }
    }

    /// Opens the doclist of a term at the first live entry from the key `start`.
    pub(super) fn open(
        storage: &Storage<'_>,
        sources: &[Source],
        term: &[u8],
        direction: Direction,
        start: i64,
    ) -> Result<Self> {
        let mut cursors = metering::vector(storage.store, sources.len())?;
        for source in sources {
            cursors.extend(Cursor::at(storage, source, term)?);
        }
        let mut union = Self::new(cursors, direction);
        for number in 0..union.cursors.len() {
            union.enqueue(storage, number, start)?;
        }
        union.skip_deleted(storage)?;
        Ok(union)
    }

    /// Advances a cursor that is not in the queue, at least to `target`, and adds it unless its doclist ends.
    #[inline(always)]
    fn enqueue(&mut self, storage: &Storage<'_>, number: usize, target: i64) -> Result {
        let cursor = required(self.cursors.get_mut(number))?;
        let found = match self.direction {
            Direction::Ascending => cursor.forward(storage, target)?,
            Direction::Descending => cursor.backward(storage, !target)?,
        };
        if found {
            self.consumed += (cursor.entry.end - cursor.entry.start) as u64;
            let item = (orient(cursor.entry.rowid, self.direction), number);
            if self.queue.last().is_none_or(|front| item < *front) {
                self.queue.push(item);
            } else {
                self.queue
                    .insert(self.queue.partition_point(|other| item < *other), item);
            }
        }
        Ok(())
    }

    /// Returns the key of the current entry, or `None` at the end of the doclist.
    #[inline]
    pub(super) fn key(&self) -> Option<i64> {
        self.queue.last().map(|&(key, _)| key)
    }

    /// Returns the cursor that is at the current entry.
    #[inline]
    pub(super) fn current(&mut self) -> Option<&mut Cursor> {
        self.cursors.get_mut(self.queue.last()?.1)
    }

    /// Returns whether an older segment has an entry for the current rowid, too.
    #[inline]
    pub(super) fn is_shadowing(&self) -> bool {
        matches!(*self.queue, [.., older, current] if older.0 == current.0)
    }

    /// The fast path of a move to a later live entry from `target`, within one leaf and ahead of all other segments.
    /// Returns its key. After `None`, the caller has to complete the move.
    #[inline(always)]
    pub(super) fn advance_near(&mut self, target: i64) -> Option<i64> {
        let ((key, number), others) = self.queue.split_last_mut()?;
        let cursor = self.cursors.get_mut(*number)?;
        let applies =
            self.direction == Direction::Ascending && cursor.source.segment.tombstone_pages == 0;
        let bound = others.last().map_or(i64::MAX, |other| other.0);
        (applies && cursor.forward_near(target, bound)).then(|| {
            self.consumed += (cursor.entry.end - cursor.entry.start) as u64;
            *key = cursor.entry.rowid;
            *key
        })
    }

    /// Moves to the next rowid, whose entry may be deleted.
    #[inline(always)]
    pub(super) fn step(&mut self, storage: &Storage<'_>) -> Result {
        match self.advance_near(i64::MIN) {
            Some(_) => Ok(()),
            None => self.step_far(storage),
        }
    }

    fn step_far(&mut self, storage: &Storage<'_>) -> Result {
        let key = self.key();
        while let Some((_, number)) = self.queue.pop_if(|front| Some(front.0) == key) {
            self.enqueue(storage, number, i64::MIN)?;
        }
        Ok(())
    }

    /// Moves to the first live entry whose key is at least `target`.
    #[inline]
    pub(super) fn seek(&mut self, storage: &Storage<'_>, target: i64) -> Result {
        while let Some((_, number)) = self.queue.pop_if(|front| front.0 < target) {
            self.enqueue(storage, number, target)?;
        }
        self.skip_deleted(storage)
    }

    /// Moves to the next live entry.
    #[inline]
    pub(super) fn next(&mut self, storage: &Storage<'_>) -> Result {
        self.step(storage)?;
        self.skip_deleted(storage)
    }

    #[inline(always)]
    pub(super) fn skip_deleted(&mut self, storage: &Storage<'_>) -> Result {
        while let Some(Cursor { entry, source, .. }) = self.current()
            && (!entry.flags.live || source.has_tombstone(storage, entry.rowid)?)
        {
            self.step_far(storage)?;
        }
        Ok(())
    }

    /// Returns the encoded position list of the current entry.
    #[inline(always)]
    pub(super) fn positions(&mut self, storage: &Storage<'_>) -> Result<&[u8]> {
        required(self.current())?.positions(storage)
    }
}

/// The terms of several segments in ascending order.
#[derive(Debug)]
pub(super) struct Scan {
    /// The doclist of the current term.
    pub(super) entries: Union,
    /// The cursors at the current term.
    active: Vec<usize>,
    /// The cursors at later terms, in descending order.
    waiting: Vec<usize>,
}

impl Scan {
    /// Opens a scan at the first term that is at least `start`.
    pub(super) fn open(storage: &Storage<'_>, sources: &[Source], start: &[u8]) -> Result<Self> {
        let mut cursors = metering::vector(storage.store, sources.len())?;
        for source in sources {
            cursors.extend(Cursor::from(storage, source, start)?);
        }
        let mut scan = Self {
            entries: Union::new(cursors, Direction::Ascending),
            active: Vec::new(),
            waiting: Vec::new(),
        };
        (0..scan.entries.cursors.len()).for_each(|number| scan.wait(number));
        scan.next_term(storage)?;
        Ok(scan)
    }

    fn term_of(&self, number: usize) -> Option<&[u8]> {
        self.entries
            .cursors
            .get(number)
            .map(|cursor| cursor.term.as_slice())
    }

    fn wait(&mut self, number: usize) {
        let term = self.term_of(number);
        let place = self
            .waiting
            .partition_point(|&other| self.term_of(other) >= term);
        self.waiting.insert(place, number);
    }

    /// Returns the current term, or `None` at the end.
    pub(super) fn term(&self) -> Option<&[u8]> {
        self.term_of(*self.active.first()?)
    }

    /// Moves to the first entry of the next term, which may be deleted.
    pub(super) fn next_term(&mut self, storage: &Storage<'_>) -> Result {
        /// Comparing a term takes about as long as copying entries of this size.
        const TERM_BYTES: u64 = 16;
        self.entries.queue.clear();
        while let Some(number) = self.active.pop() {
            let cursor = required(self.entries.cursors.get_mut(number))?;
            self.entries.consumed += TERM_BYTES + cursor.term.len() as u64 / 4;
            if cursor.next_term(storage)? {
                self.wait(number);
            }
        }
        while let Some(&number) = self.waiting.last()
            && (self.active.is_empty() || self.term_of(number) == self.term())
        {
            self.active.extend(self.waiting.pop());
            self.entries.enqueue(storage, number, i64::MIN)?;
        }
        Ok(())
    }

    /// Stays at a live entry, or moves to the next one of any term.
    pub(super) fn skip_deleted(&mut self, storage: &Storage<'_>) -> Result {
        loop {
            self.entries.skip_deleted(storage)?;
            if self.entries.key().is_some() || self.active.is_empty() {
                return Ok(());
            }
            self.next_term(storage)?;
        }
    }

    /// Returns the cursors that have data left, each at the first term or entry that the scan has not passed.
    pub(super) fn into_remaining(self, storage: &Storage<'_>) -> Result<Vec<Cursor>> {
        let mut remaining = Vec::new();
        for (number, mut cursor) in self.entries.cursors.into_iter().enumerate() {
            if self.waiting.contains(&number)
                || self.entries.queue.iter().any(|item| item.1 == number)
                || self.active.contains(&number) && cursor.next_term(storage)?
            {
                remaining.push(cursor);
            }
        }
        Ok(remaining)
    }
}
