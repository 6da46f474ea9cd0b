//! One version of a database, before or after a transaction: its pages, b-trees and schema.

use std::sync::Arc;

use super::State;
use super::schema::Schema;
use crate::error::Error;
use crate::format::table_page::{PageKind, TablePage};
use crate::format::{MAX_DEPTH, RawHeader, u32_at};

pub(super) struct Version<'t> {
    state: &'t dyn State,
    pages: u32,
    reserved: usize,
    schema: Arc<Schema>,
}

impl std::fmt::Debug for Version<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Version")
            .field("pages", &self.pages)
            .finish_non_exhaustive()
    }
}

/// Creates the error for a corrupt page.
pub(super) fn unsound(page: u32, description: impl Into<String>) -> Error {
    Error::unsound("the database of a transaction".as_ref(), page, description)
}

impl<'t> Version<'t> {
    /// Reads the schema unless `schema` provides it.
    pub(super) fn new(state: &'t dyn State, schema: Option<Arc<Schema>>) -> Result<Self, Error> {
        let mut version = Self {
            state,
            pages: state.pages(),
            reserved: 0,
            schema: Arc::default(),
        };
        if version.pages == 0 {
            return Ok(version);
        }
        let first = version.bytes(1)?;
        let header = RawHeader::new(&first);
        if !header.has_magic() {
            return Err(unsound(1, "it has no SQLite header"));
        }
        version.reserved = header.reserved_bytes().into();
        version.schema = match schema {
            Some(schema) => schema,
            None => Arc::new(Schema::read(&version)?),
        };
        Ok(version)
    }

    pub(super) fn schema(&self) -> &Arc<Schema> {
        &self.schema
    }

    pub(super) fn pages(&self) -> u32 {
        self.pages
    }

    /// Returns whether `page` is a valid page number.
    pub(super) fn has(&self, page: u32) -> bool {
        (1..=self.pages).contains(&page)
    }

    fn bytes(&self, page: u32) -> Result<Arc<[u8]>, Error> {
        if !self.has(page) {
            return Err(unsound(
                page,
                "it is referenced but lies outside the database",
            ));
        }
        let read = self.state.page(page);
        read.map_err(|error| Error::io("read", "a page of a transaction".as_ref(), error))
    }

    pub(super) fn node(&self, page: u32) -> Result<TablePage, Error> {
        Ok(TablePage::new(page, self.bytes(page)?, self.reserved))
    }

    /// Returns whether the search path from `root` to `row_id` includes `page`.
    pub(super) fn path_contains(&self, root: u32, row_id: i64, page: u32) -> Result<bool, Error> {
        let mut at = root;
        for _ in 0..MAX_DEPTH {
            if at == page {
                return Ok(true);
            }
            let node = self.node(at)?;
            if node.kind() != PageKind::Interior {
                return Ok(false);
            }
            let next = node.child_for(row_id);
            at = next.ok_or_else(|| unsound(at, "a child lies outside of the page"))?;
        }
        Err(unsound(root, "the b-tree is too deep"))
    }

    pub(super) fn has_row_ids(&self, root: u32) -> Result<bool, Error> {
        Ok(matches!(
            self.node(root)?.kind(),
            PageKind::Leaf | PageKind::Interior
        ))
    }

    /// Returns the leaves under `root` in row id order, skipping the subtrees of pages that are not `wanted`. Returns
    /// no leaves for an index b-tree.
    pub(super) fn leaves(
        &self,
        root: u32,
        mut wanted: impl FnMut(u32) -> bool,
    ) -> Result<Vec<u32>, Error> {
        let mut leaves = Vec::new();
        let mut pending = vec![(root, 1)];
        // A valid tree contains each page at most once.
        let mut left = self.pages;
        while let Some((page, depth)) = pending.pop() {
            if !wanted(page) {
                continue;
            }
            if left == 0 || depth > MAX_DEPTH {
                return Err(unsound(page, "it is used twice"));
            }
            left -= 1;
            let node = self.node(page)?;
            match node.kind() {
                PageKind::Leaf => leaves.push(page),
                PageKind::Interior => {
                    for child in node.children().rev() {
                        let child =
                            child.ok_or_else(|| unsound(page, "a child lies outside of it"))?;
                        pending.push((child, depth + 1));
                    }
                }
                PageKind::Index | PageKind::Other if page == root => {}
                PageKind::Index | PageKind::Other => {
                    return Err(unsound(
                        page,
                        "it is referenced as a table page but is not one",
                    ));
                }
            }
        }
        Ok(leaves)
    }

    /// Follows the freelist's trunk pages while they are `wanted`. Returns these trunks and the leaves that they list,
    /// sorted.
    pub(super) fn free(&self, wanted: impl Fn(u32) -> bool) -> Result<Vec<u32>, Error> {
        let mut free = Vec::new();
        if self.pages == 0 {
            return Ok(free);
        }
        let mut trunk = RawHeader::new(&self.bytes(1)?).first_freelist_trunk();
        while self.has(trunk) && wanted(trunk) && free.len() < self.pages as usize {
            let bytes = self.bytes(trunk)?;
            free.push(trunk);
            let count = u32_at(&bytes, 4).unwrap_or_default() as usize;
            let listed = bytes.get(8..).unwrap_or_default().chunks_exact(4);
            free.extend(listed.take(count).filter_map(|page| u32_at(page, 0)));
            trunk = u32_at(&bytes, 0).unwrap_or_default();
        }
        free.sort_unstable();
        Ok(free)
    }
}
