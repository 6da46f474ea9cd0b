//! Reads terms in order, from one segment or from several.

use std::collections::VecDeque;

use super::directory::Segment;
use super::node::Node;
use super::{Storage, doclist};
use crate::{Direction, Result, ensure, metering};

/// A cursor on the leaves of a segment.
pub struct SegmentReader {
    pub leaf: Node,
    /// The block ID of `leaf`.
    pub block: i64,
    last_leaf: i64,
}

impl SegmentReader {
    /// Opens the leaf that covers `term`, before its first term.
    pub fn open(storage: &Storage<'_>, segment: &Segment, term: &[u8]) -> Result<Self> {
        let store = storage.store;
        store.charge(1 + segment.root.len() / 16)?;
        store.reserve(size_of::<Self>() + segment.root.len())?;
        let (mut node, mut block) = (Node::parse(segment.root.clone())?, 0);
        while node.height > 0 {
            block = node.find_child(term)?;
            node = storage.read_node(block, node.height - 1)?;
        }
        ensure((segment.first_leaf..=segment.last_leaf).contains(&block))?;
        Ok(Self {
            leaf: node,
            block,
            last_leaf: segment.last_leaf,
        })
    }

    /// Opens a segment at its first term that is at least `term`, if there is one.
    pub fn seek(storage: &Storage<'_>, segment: &Segment, term: &[u8]) -> Result<Option<Self>> {
        let mut reader = Self::open(storage, segment, term)?;
        while reader.advance(storage)? {
            if reader.leaf.term.as_slice() >= term {
                return Ok(Some(reader));
            }
        }
        Ok(None)
    }

    fn advance(&mut self, storage: &Storage<'_>) -> Result<bool> {
        metering::charge_bulk(storage.store, self.leaf.term.len())?;
        while !self.leaf.advance()? {
            if self.block == self.last_leaf {
                return Ok(false);
            }
            self.block += 1;
            self.leaf = storage.read_node(self.block, 0)?;
        }
        Ok(true)
    }
}

/// A reader, and the number of its segment from oldest to newest.
type Input = (Box<SegmentReader>, usize);

/// A cursor on the distinct terms of several segments. It holds one leaf of each.
#[derive(Default)]
pub struct Terms {
    /// The inputs that have terms left, ordered by term and number.
    queue: VecDeque<Input>,
    /// The number of inputs at the current term.
    current: usize,
    term: Vec<u8>,
}

impl Terms {
    /// Opens segments before their first term that is at least `from`.
    pub fn open(storage: &Storage<'_>, segments: &[Segment], from: &[u8]) -> Result<Self> {
        let mut terms = Self::default();
        for (number, segment) in segments.iter().enumerate() {
            if let Some(reader) = SegmentReader::seek(storage, segment, from)? {
                terms.add((Box::new(reader), number));
            }
        }
        Ok(terms)
    }

    /// Adds an input that is at a term which has not been returned.
    pub fn add(&mut self, input: Input) {
        let key = (&input.0.leaf.term, input.1);
        let place = self
            .queue
            .partition_point(|(reader, number)| (&reader.leaf.term, *number) < key);
        self.queue.insert(place, input);
    }

    /// Moves to the next term, and returns whether there is one.
    pub fn advance(&mut self, storage: &Storage<'_>) -> Result<bool> {
        let store = storage.store;
        store.charge(self.current * (2 + self.term.len() / 64))?;
        for _ in 0..std::mem::take(&mut self.current) {
            if let Some((mut reader, number)) = self.queue.pop_front()
                && reader.advance(storage)?
            {
                ensure(reader.leaf.term > self.term)?;
                self.add((reader, number));
            }
        }
        let Some((first, _)) = self.queue.front() else {
            return Ok(false);
        };
        self.term.clear();
        metering::extend(store, &mut self.term, &first.leaf.term)?;
        self.current = self
            .queue
            .iter()
            .take_while(|(it, _)| it.leaf.term == self.term)
            .count();
        Ok(true)
    }

    pub fn term(&self) -> &[u8] {
        &self.term
    }

    /// Returns the doclists of the current term, from oldest to newest.
    pub fn doclists(&self) -> impl Iterator<Item = &[u8]> {
        self.queue
            .iter()
            .take(self.current)
            .map(|(it, _)| it.leaf.doclist())
    }

    /// Returns the entries of the current term.
    pub fn entries(&self, direction: Direction) -> Result<doclist::Reader<&[u8]>> {
        doclist::Reader::new(self.doclists(), direction)
    }

    /// Returns the reader of a segment, unless all its terms precede the current one.
    pub fn unfinished(&self, number: usize) -> Option<&SegmentReader> {
        self.queue.iter().find(|it| it.1 == number).map(|it| &*it.0)
    }
}
