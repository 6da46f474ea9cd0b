//! The B-tree that maps rowids to the leaves of a long doclist.
//!
//! ```text
//! node = has_parent:u8 first_child first_rowid (rowid_delta | 00)*
//! ```
//!
//! Children have consecutive page numbers, and 00 stands for a leaf without a rowid. The leaf with the term is not
//! listed, but the nodes of each height are numbered from its page number. After a secure delete by SQLite, a leaf's
//! first rowid may be larger than listed, or missing.

use super::read_u31;
use super::storage::{MAX_HEIGHT, MAX_PAGE, Storage, doclist_index_id};
use crate::{Error, Result, ensure, metering, required, varint};

/// The number of further leaves from which a doclist gets an index.
const MIN_LEAVES: u32 = 4;

/// A page and its first rowid.
#[derive(Debug, Clone, Copy)]
pub(super) struct Child {
    pub(super) page: u32,
    pub(super) rowid: i64,
}

#[derive(Debug)]
struct Node {
    page: u32,
    height: u8,
    has_parent: bool,
    children: Vec<Child>,
}

impl Node {
    fn read(storage: &Storage<'_>, segment: u16, height: u8, page: u32) -> Result<Self> {
        let block = storage.read(doclist_index_id(segment, height, page))?;
        let (flags, mut rest) = required(block.split_first())?;
        let mut child = Child {
            page: read_u31(&mut rest)?,
            rowid: varint::read(&mut rest)?.cast_signed(),
        };
        let mut children = vec![child];
        while !rest.is_empty() {
            ensure(child.page < MAX_PAGE)?;
            child.page += 1;
            if let delta @ 1.. = varint::read(&mut rest)? {
                child.rowid = required(child.rowid.checked_add_unsigned(delta))?;
                metering::push(storage.store, &mut children, child)?;
            }
        }
        Ok(Self {
            page,
            height,
            has_parent: flags & 1 == 1,
            children,
        })
    }
}

#[derive(Debug)]
pub(super) struct DoclistIndex {
    segment: u16,
    term_page: u32,
    /// The last node that was used at each height, the root last.
    path: Vec<Node>,
}

impl DoclistIndex {
    pub(super) fn open(storage: &Storage<'_>, segment: u16, term_page: u32) -> Result<Self> {
        let mut path = Vec::new();
        for height in 0..=MAX_HEIGHT {
            path.push(Node::read(storage, segment, height, term_page)?);
            if path.last().is_some_and(|node| !node.has_parent) {
                return Ok(Self {
                    segment,
                    term_page,
                    path,
                });
            }
        }
        Err(Error::Corrupt)
    }

    /// Returns the only leaf on which an entry with this rowid can start.
    pub(super) fn find(&mut self, storage: &Storage<'_>, rowid: i64) -> Result<u32> {
        let mut page = self.term_page;
        for node in self.path.iter_mut().rev() {
            if node.page != page {
                *node = Node::read(storage, self.segment, node.height, page)?;
            }
            let count = node.children.partition_point(|child| child.rowid <= rowid);
            match node.children.get(count.wrapping_sub(1)) {
                Some(child) => page = child.page,
                None => return Ok(self.term_page),
            }
        }
        ensure(page > self.term_page)?;
        Ok(page)
    }

    /// Validates the tree and returns the listed leaves. `visit` receives the ID of each node after it has been read.
    pub(super) fn leaves(
        &self,
        storage: &Storage<'_>,
        visit: impl Fn(i64) -> Result,
    ) -> Result<Vec<Child>> {
        let root = required(self.path.last())?;
        visit(doclist_index_id(self.segment, root.height, root.page))?;
        let mut children = metering::copy(storage.store, &root.children)?;
        for height in (0..root.height).rev() {
            for parent in std::mem::take(&mut children) {
                let node = Node::read(storage, self.segment, height, parent.page)?;
                let first = required(node.children.first())?;
                ensure(first.rowid == parent.rowid)?;
                ensure(
                    children
                        .last()
                        .is_none_or(|last| last.page < first.page && last.rowid < first.rowid),
                )?;
                visit(doclist_index_id(self.segment, height, parent.page))?;
                metering::extend(storage.store, &mut children, &node.children)?;
            }
        }
        Ok(children)
    }
}

/// Deletes an index and returns the leaves that it listed.
pub(super) fn take(storage: &Storage<'_>, segment: u16, term_page: u32) -> Result<Vec<Child>> {
    DoclistIndex::open(storage, segment, term_page)?.leaves(storage, |id| storage.delete(id..=id))
}

/// Writes an index if the doclist is long enough, and returns whether it did.
pub(super) fn write(
    storage: &Storage<'_>,
    segment: u16,
    term_page: u32,
    mut children: Vec<Child>,
    page_size: usize,
) -> Result<bool> {
    if children
        .last()
        .is_none_or(|last| last.page < term_page + MIN_LEAVES)
    {
        return Ok(false);
    }
    for height in 0..=MAX_HEIGHT {
        let mut rest = std::mem::take(&mut children).into_iter().peekable();
        let mut page = term_page;
        while let Some(mut last) = rest.next() {
            children.push(Child { page, ..last });
            let mut block = vec![0];
            varint::write(&mut block, last.page.into());
            varint::write(&mut block, last.rowid.cast_unsigned());
            while let Some(child) =
                rest.next_if(|it| block.len() + (it.page.abs_diff(last.page) as usize) < page_size)
            {
                ensure(last.page < child.page && last.rowid < child.rowid)?;
                block.extend((last.page + 1..child.page).map(|_| 0));
                varint::write(&mut block, child.rowid.abs_diff(last.rowid));
                last = child;
            }
            let is_root = page == term_page && rest.peek().is_none();
            *required(block.first_mut())? = u8::from(!is_root);
            storage.write(doclist_index_id(segment, height, page), &block)?;
            if is_root {
                return Ok(true);
            }
            page += 1;
        }
    }
    Err(Error::Corrupt)
}
