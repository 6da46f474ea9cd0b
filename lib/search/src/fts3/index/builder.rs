//! Writes a segment from left to right, with one node of each height in memory.
//!
//! Siblings need consecutive block IDs, so each height has its own range of [`STRIDE`] IDs. A *suspended* segment is a
//! valid segment that keeps these ranges reserved with an empty block at their end, so that a later transaction can
//! append to it. SQLite marks its own unfinished segments with NULL instead; each side resumes only its own.

use super::Storage;
use super::directory::Segment;
use super::node::{Node, common_prefix};
use crate::{Error, Result, ensure, metering};

/// The size of a node that fits into a page of 4 KiB. A leaf with a single term can be larger.
const NODE_SIZE: usize = 4061;
/// The most bytes that the lengths of a term take in such a node.
const TERM_OVERHEAD: usize = 6;
/// The least number of terms in a full interior node. It bounds the height if terms are long.
const MIN_SEPARATORS: u32 = 7;
const STRIDE: i64 = 1 << 24;
const RESERVED_BLOCKS: i64 = 12 * STRIDE + 1;

impl Segment {
    /// Returns whether [`SegmentBuilder::resume`] accepts the segment.
    pub fn is_suspended(&self) -> bool {
        self.size < 0
            && self.first_leaf > 0
            && self.last_block - self.first_leaf == RESERVED_BLOCKS - 1
    }
}

pub struct SegmentBuilder<'a> {
    storage: &'a Storage<'a>,
    first_leaf: i64,
    leaf: Node,
    leaf_block: i64,
    is_leaf_stored: bool,
    /// The rightmost interior nodes and their block IDs, from height 1 to the root.
    edge: Vec<(Node, i64)>,
    /// The bytes in the preceding leaves.
    size: i64,
    is_resumed: bool,
}

impl<'a> SegmentBuilder<'a> {
    pub fn new(storage: &'a Storage<'a>) -> Result<Self> {
        let last_used = storage.last_block()?;
        last_used.checked_add(RESERVED_BLOCKS).ok_or(Error::Full)?;
        Ok(Self {
            storage,
            first_leaf: last_used + 1,
            leaf: Node::new(0, 0),
            leaf_block: last_used + 1,
            is_leaf_stored: false,
            edge: Vec::new(),
            size: 0,
            is_resumed: false,
        })
    }

    pub fn resume(storage: &'a Storage<'a>, segment: &Segment) -> Result<Self> {
        let range_start = |height: u8| {
            segment
                .first_leaf
                .saturating_add(i64::from(height) * STRIDE)
        };
        let mut node = Node::parse(metering::copy(storage.store, &segment.root)?)?;
        let mut block = range_start(node.height);
        let mut edge = Vec::new();
        loop {
            let range = range_start(node.height)..range_start(node.height + 1);
            ensure(range.contains(&block) && range.end < segment.last_block)?;
            while node.advance()? {}
            if node.height == 0 {
                break;
            }
            let (child, height) = (node.child(), node.height - 1);
            edge.insert(0, (node, block));
            (node, block) = (storage.read_node(child, height)?, child);
        }
        ensure(block == segment.last_leaf && node.count > 0)?;
        Ok(Self {
            storage,
            first_leaf: segment.first_leaf,
            size: (segment.size.saturating_neg() - node.bytes.len() as i64).max(0),
            leaf: node,
            leaf_block: block,
            is_leaf_stored: true,
            edge,
            is_resumed: true,
        })
    }

    /// Returns the last term, which is empty if there is none.
    pub fn last_term(&self) -> &[u8] {
        &self.leaf.term
    }

    /// Appends a term that is greater than the last one.
    pub fn push(&mut self, term: &[u8], doclist: &[u8]) -> Result {
        let size = self.leaf.bytes.len() + TERM_OVERHEAD + term.len() + doclist.len();
        if size > NODE_SIZE && self.leaf.count > 0 {
            if self.leaf_block - self.first_leaf == STRIDE - 1 {
                return Err(Error::Full);
            }
            self.write_leaf()?;
            let separator = term.get(..=common_prefix(&self.leaf.term, term));
            self.push_separator(separator.ok_or(Error::Corrupt)?)?;
            self.leaf = Node::new(0, 0);
            self.leaf.bytes.reserve(NODE_SIZE);
            self.leaf_block += 1;
        }
        // The lengths are longer if the leaf is.
        let added = 2 * TERM_OVERHEAD + term.len() + doclist.len();
        metering::grow(self.storage.store, &mut self.leaf.bytes, added)?;
        self.storage.store.reserve(term.len())?;
        self.leaf.push(term, doclist);
        self.is_leaf_stored = false;
        Ok(())
    }

    fn write_leaf(&mut self) -> Result {
        self.size = self.size.saturating_add(self.leaf.bytes.len() as i64);
        if self.is_leaf_stored {
            return Ok(());
        }
        self.storage.write_block(self.leaf_block, &self.leaf.bytes)
    }

    /// Links the leaf after the current one into the tree.
    fn push_separator(&mut self, term: &[u8]) -> Result {
        let (mut full_block, mut height) = (self.leaf_block, 1);
        for (node, block) in &mut self.edge {
            if node.count < MIN_SEPARATORS
                || node.bytes.len() + TERM_OVERHEAD + term.len() <= NODE_SIZE
            {
                node.push(term, &[]);
                return Ok(());
            }
            self.storage.write_block(*block, &node.bytes)?;
            *node = Node::new(height, full_block + 1);
            full_block = *block;
            *block += 1;
            height += 1;
        }
        let mut root = Node::new(height, full_block);
        root.push(term, &[]);
        self.edge
            .push((root, self.first_leaf + i64::from(height) * STRIDE));
        Ok(())
    }

    /// Writes the remaining nodes, and returns the segment unless it is empty.
    pub fn finish(mut self, level: i64, suspend: bool) -> Result<Option<Segment>> {
        if self.leaf.count == 0 {
            return Ok(None);
        }
        if self.edge.is_empty() && !suspend && self.leaf.bytes.len() <= NODE_SIZE {
            let root = self.leaf.bytes;
            return Ok(Some(Segment {
                level,
                size: root.len() as i64,
                root,
                ..Segment::default()
            }));
        }
        self.write_leaf()?;
        let root = self
            .edge
            .pop()
            .map_or_else(|| Node::new(1, self.first_leaf), |(root, _)| root);
        let mut last_block = self.leaf_block;
        for (node, block) in &self.edge {
            self.storage.write_block(*block, &node.bytes)?;
            last_block = *block;
        }
        let marker = self.first_leaf + (RESERVED_BLOCKS - 1);
        match (self.is_resumed, suspend) {
            (false, true) => self.storage.write_block(marker, &[])?,
            (true, false) => self.storage.delete_blocks(marker, marker)?,
            _ => {}
        }
        Ok(Some(Segment {
            level,
            first_leaf: self.first_leaf,
            last_leaf: self.leaf_block,
            last_block: if suspend { marker } else { last_block },
            size: if suspend { -self.size } else { self.size },
            root: root.bytes,
            stored_as: None,
        }))
    }
}
