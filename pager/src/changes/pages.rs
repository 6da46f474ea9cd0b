//! Page ownership: maps the pages of a transaction to their tables, before and after the transaction.

use std::collections::BTreeMap;

use super::version::Version;
use super::{Transaction, overflow_updates};
use crate::error::Error;
use crate::format::table_page::{PageKind, TablePage};

/// Number of slots in the [`OwnerCache`].
const OWNER_CACHE_SLOTS: usize = 1 << 14;
/// A transaction that writes more pages than this, and more than half of the database, counts as a full rewrite. Each
/// table is then read from its root, instead of finding the owner of each leaf.
const MANY_PAGES: usize = 1024;

/// A direct-mapped cache of the table that owned a page when it was last written. Colliding pages share a slot.
#[derive(Debug, Default)]
pub(super) struct OwnerCache {
    roots: Vec<u32>,
    last: u32,
}

impl OwnerCache {
    fn of(&self, page: u32) -> u32 {
        let known = self.roots.get(page as usize % OWNER_CACHE_SLOTS).copied();
        known.filter(|root| *root != 0).unwrap_or(self.last)
    }

    fn note(&mut self, page: u32, root: u32) {
        if self.roots.is_empty() {
            self.roots.resize(OWNER_CACHE_SLOTS, 0);
        }
        if let Some(guess) = self.roots.get_mut(page as usize % OWNER_CACHE_SLOTS) {
            *guess = root;
        }
        self.last = root;
    }
}

/// The pages of one b-tree that a transaction wrote.
#[derive(Debug, Default)]
struct Written {
    leaves: Vec<u32>,
    interior: Vec<u32>,
}

#[derive(Debug, Default)]
pub(super) struct Touched {
    is_everything: bool,
    /// The written pages of each tree before and after the transaction, by root page.
    trees: BTreeMap<u32, [Written; 2]>,
    has_overflow_updates: bool,
}

impl Touched {
    pub(super) fn find(
        transaction: &Transaction<'_>,
        before: &Version<'_>,
        after: &Version<'_>,
        owners: &mut OwnerCache,
    ) -> Result<Self, Error> {
        let mut touched = Self::default();
        let pages = before.pages().max(after.pages()) as usize;
        let written = transaction.changed.len();
        if written > MANY_PAGES && written > pages / 2 || before.pages() == 0 {
            touched.is_everything = true;
            touched.has_overflow_updates = true;
            return Ok(touched);
        }
        let mut searches = [before, after].map(|version| Search {
            version,
            free: None,
        });
        let mut overflow_candidates = Vec::new();
        for page in transaction.changed {
            let mut others = 0;
            for (which, search) in searches.iter_mut().enumerate() {
                if !search.version.has(*page) {
                    continue;
                }
                let node = search.version.node(*page)?;
                let kind = node.kind();
                others += usize::from(kind == PageKind::Other);
                if !matches!(kind, PageKind::Leaf | PageKind::Interior) {
                    continue;
                }
                let Some(root) = search.owner(transaction, *page, &node, owners)? else {
                    continue;
                };
                let written = touched.trees.entry(root).or_default().get_mut(which);
                if let Some(written) = written {
                    match kind {
                        PageKind::Leaf => written.leaves.push(*page),
                        _ => written.interior.push(*page),
                    }
                }
            }
            if others == 2 {
                overflow_candidates.push(*page);
            }
        }
        for search in &mut searches {
            if !overflow_candidates.is_empty() {
                let free = search.free(transaction)?;
                overflow_candidates.retain(|page| free.binary_search(page).is_err());
            }
        }
        if overflow_candidates.is_empty() {
            return Ok(touched);
        }
        // Few transactions reach this point, so reading the whole freelist is acceptable.
        let free = [before.free(|_| true)?, after.free(|_| true)?];
        overflow_candidates
            .retain(|page| free.iter().all(|free| free.binary_search(page).is_err()));
        touched.has_overflow_updates = !overflow_candidates.is_empty();
        for (root, leaf) in
            overflow_updates::leaves(transaction, before, after, overflow_candidates, &free[1])?
        {
            let [was, is] = touched.trees.entry(root).or_default();
            was.leaves.push(leaf);
            let key = before.node(leaf)?.first_key().unwrap_or_default();
            let has_root = after.schema().roots().binary_search(&root).is_ok();
            if has_root && after.has(leaf) && after.path_contains(root, key, leaf)? {
                is.leaves.push(leaf);
            }
        }
        Ok(touched)
    }

    /// Returns whether tables must be compared in full instead of page by page.
    pub(super) fn is_everything(&self) -> bool {
        self.is_everything
    }

    /// Returns the roots of the tables that may have changed. After a full rewrite, these are all of `roots`.
    pub(super) fn among<'r>(
        &'r self,
        roots: impl Iterator<Item = u32> + 'r,
    ) -> impl Iterator<Item = u32> + 'r {
        let known = self.trees.keys().copied();
        let all = self.is_everything.then_some(roots).into_iter().flatten();
        all.chain(known)
    }

    /// Returns whether a row may have changed although its local payload did not.
    pub(super) fn has_overflow_updates(&self) -> bool {
        self.has_overflow_updates
    }

    /// Returns the old and new leaves of a table that together contain all of its changed rows.
    pub(super) fn leaves(
        &self,
        transaction: &Transaction<'_>,
        before: &Version<'_>,
        after: &Version<'_>,
        root: u32,
    ) -> Result<(Vec<u32>, Vec<u32>), Error> {
        let Some([was, is]) = self.trees.get(&root) else {
            return Ok(Default::default());
        };
        let children = (children(before, was)?, children(after, is)?);
        let lost = |version: &Version<'_>, written: &Written, own: &[u32], others: &[u32]| {
            let mut leaves = written.leaves.clone();
            let is_unwritten = |page: u32| !transaction.has_changed(page);
            for child in own {
                if others.binary_search(child).is_err() && is_unwritten(*child) {
                    leaves.extend(version.leaves(*child, is_unwritten)?);
                }
            }
            in_order(version, leaves)
        };
        Ok((
            lost(before, was, &children.0, &children.1)?,
            lost(after, is, &children.1, &children.0)?,
        ))
    }
}

fn children(version: &Version<'_>, written: &Written) -> Result<Vec<u32>, Error> {
    let mut all = Vec::new();
    for page in &written.interior {
        all.extend(version.node(*page)?.children().flatten());
    }
    all.sort_unstable();
    all.dedup();
    Ok(all)
}

/// Sorts leaves by row id and removes duplicates.
fn in_order(version: &Version<'_>, leaves: Vec<u32>) -> Result<Vec<u32>, Error> {
    let mut keyed = Vec::with_capacity(leaves.len());
    for leaf in leaves {
        // Empty leaves are dropped.
        if let Some(key) = version.node(leaf)?.first_key() {
            keyed.push((key, leaf));
        }
    }
    keyed.sort_unstable();
    keyed.dedup();
    Ok(keyed.into_iter().map(|(_, leaf)| leaf).collect())
}

struct Search<'f, 's> {
    version: &'f Version<'s>,
    /// The pages known to be free. Loaded on first use.
    free: Option<Vec<u32>>,
}

impl Search<'_, '_> {
    /// Returns the pages that the transaction took from or added to the freelist.
    fn free(&mut self, transaction: &Transaction<'_>) -> Result<&[u32], Error> {
        if self.free.is_none() {
            self.free = Some(self.version.free(|page| transaction.has_changed(page))?);
        }
        Ok(self.free.as_deref().unwrap_or_default())
    }

    /// Returns the root of the table that owns `page`, which looks like a table b-tree page.
    fn owner(
        &mut self,
        transaction: &Transaction<'_>,
        page: u32,
        node: &TablePage,
        owners: &mut OwnerCache,
    ) -> Result<Option<u32>, Error> {
        let version = self.version;
        let roots = version.schema().roots();
        let is_root = |page: u32| roots.binary_search(&page).is_ok();
        if is_root(page) {
            return Ok(Some(page));
        }
        // Only a root may be empty.
        let Some(key) = node.first_key() else {
            return Ok(None);
        };
        let guess = owners.of(page);
        if is_root(guess) && version.path_contains(guess, key, page)? {
            owners.note(page, guess);
            return Ok(Some(guess));
        }
        if self.free(transaction)?.binary_search(&page).is_ok() {
            return Ok(None);
        }
        for root in roots.iter().filter(|root| **root != guess) {
            if version.path_contains(*root, key, page)? {
                owners.note(page, *root);
                return Ok(Some(*root));
            }
        }
        Ok(None)
    }
}
