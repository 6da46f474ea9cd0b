//! Writes a segment from sorted terms and entries, one leaf at a time.

use std::ops::Bound;

use super::Settings;
use super::doclist_index::{self, Child};
use super::leaf::{Flags, Leaf, LeafBuilder, common_prefix};
use super::storage::{MAX_PAGE, Separator, Storage, leaf_id};
use super::structure::Segment;
use crate::{Direction, Result, ensure, metering, required};

/// The usual room for the numbers of a term or an entry. A leaf may exceed the page size slightly.
const OVERHEAD: usize = 6;

impl Settings {
    /// The page size, with a margin to the limit of 16-bit offsets.
    pub(super) fn leaf_size(&self) -> usize {
        self.page_size.clamp(32, 65_000)
    }
}

pub(super) struct Builder<'a> {
    storage: &'a Storage<'a>,
    page_size: usize,
    /// The leaves that have been written.
    pub(super) segment: Segment,
    leaf: LeafBuilder,
    /// Whether the last term has no entry yet.
    at_term: bool,
    /// The separator of the last leaf with a term. It is written once that term's doclist has ended.
    separator: Option<Separator>,
    /// The later leaves of that doclist.
    children: Vec<Child>,
}

impl<'a> Builder<'a> {
    /// Starts to write after the last leaf of a segment.
    pub(super) fn new(storage: &'a Storage<'a>, settings: &Settings, segment: Segment) -> Self {
        let page_size = settings.leaf_size();
        Self {
            storage,
            page_size,
            segment,
            leaf: LeafBuilder::new(),
            at_term: false,
            separator: None,
            children: Vec::new(),
        }
    }

    /// Reads the state that is needed to continue with `term`, which may be the last term of the segment.
    pub(super) fn resume(&mut self, term: &[u8]) -> Result {
        let Segment {
            id,
            first_page,
            last_page,
            ..
        } = self.segment;
        ensure(first_page > 0)?;
        let Some(separator) =
            self.storage
                .separator(id, Bound::Unbounded, Direction::Descending)?
        else {
            return Ok(());
        };
        self.leaf.term = Leaf::read(self.storage, id, separator.page)?.last_term()?;
        if self.term() != term {
            return ensure(self.term() < term);
        }
        if separator.indexed {
            self.children = doclist_index::take(self.storage, id, separator.page)?;
        } else {
            for page in separator.page + 1..=last_page {
                let rowid = Leaf::read(self.storage, id, page)?.first_rowid()?;
                self.children
                    .extend(rowid.map(|rowid| Child { page, rowid }));
            }
        }
        self.separator = Some(separator);
        Ok(())
    }

    /// Returns the last term, which is empty at first.
    pub(super) fn term(&self) -> &[u8] {
        &self.leaf.term
    }

    fn page(&self) -> u32 {
        self.segment.last_page + 1
    }

    fn room(&self) -> usize {
        self.page_size.saturating_sub(self.leaf.size())
    }

    /// Starts the doclist of a term, unless that is the last term. An entry must follow.
    pub(super) fn begin_term(&mut self, term: &[u8]) -> Result {
        let shared = common_prefix(self.term(), term);
        if shared == term.len() {
            return Ok(());
        }
        if self.room() < term.len() - shared + 2 * OVERHEAD {
            self.write_leaf()?;
        }
        if !self.leaf.has_term() {
            self.write_separator()?;
            let page = self.page();
            let (key, _) = term.split_at(if page == 1 { 0 } else { shared + 1 });
            self.separator = Some(Separator {
                key: key.to_vec(),
                page,
                indexed: false,
            });
        }
        self.leaf.push_term(term);
        self.at_term = true;
        Ok(())
    }

    #[inline]
    pub(super) fn add(&mut self, rowid: i64, flags: Flags, mut positions: &[u8]) -> Result {
        // A short position list moves to the next leaf as a whole, so that readers need not join it.
        if !std::mem::take(&mut self.at_term)
            && self.room() < OVERHEAD + positions.len().min(self.page_size / 32)
        {
            self.write_leaf()?;
        }
        if self.leaf.has_only_overflow() {
            let child = Child {
                page: self.page(),
                rowid,
            };
            metering::push(self.storage.store, &mut self.children, child)?;
        }
        self.leaf
            .push_entry(rowid, flags, positions.len(), self.storage.layout().detail);
        while positions.len() > self.room() {
            // SQLite requires that a varint, which has at most five bytes here, stays on one leaf.
            let start = self.room().saturating_sub(1);
            let length = positions
                .iter()
                .skip(start)
                .take(5)
                .position(|&byte| byte < 0x80);
            let (part, rest) = positions.split_at(start + required(length)? + 1);
            self.leaf.push_positions(part);
            self.write_leaf()?;
            positions = rest;
        }
        self.leaf.push_positions(positions);
        Ok(())
    }

    fn write_leaf(&mut self) -> Result {
        if self.leaf.is_empty() {
            return Ok(());
        }
        ensure(self.page() < MAX_PAGE)?;
        self.segment.last_page += 1;
        let id = leaf_id(self.segment.id, self.segment.last_page);
        self.leaf.finish(|block| self.storage.write(id, block))
    }

    fn write_separator(&mut self) -> Result {
        let Some(mut separator) = self.separator.take() else {
            return Ok(());
        };
        let (id, children) = (self.segment.id, std::mem::take(&mut self.children));
        separator.indexed =
            doclist_index::write(self.storage, id, separator.page, children, self.page_size)?;
        self.storage.write_separator(id, &separator)
    }

    /// Returns the segment, unless it is empty.
    pub(super) fn finish(mut self) -> Result<Option<Segment>> {
        self.write_leaf()?;
        self.write_separator()?;
        Ok(Some(self.segment).filter(|it| it.pages() > 0))
    }
}
