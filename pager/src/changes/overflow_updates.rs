//! Detection of rows whose overflow pages were overwritten while their leaf was not written.

use super::Transaction;
use super::rows::Chain;
use super::version::Version;
use crate::error::Error;
use crate::format::TreePage;
use crate::format::table_page::PageKind;

/// Returns the leaves of such rows as (table root, leaf) pairs.
///
/// `overflow_candidates` are the pages that were written, are in use before and after the transaction, and are not
/// b-tree pages. Pages in `free` are free after the transaction, and their content is ignored.
pub(super) fn leaves(
    transaction: &Transaction<'_>,
    before: &Version<'_>,
    after: &Version<'_>,
    mut overflow_candidates: Vec<u32>,
    free: &[u32],
) -> Result<Vec<(u32, u32)>, Error> {
    let mut found = Vec::new();
    // If every value gets new overflow pages, all candidates belong to written rows or index records. Without this
    // pass, a transaction that reuses overflow pages would cost time proportional to the database size.
    for page in transaction.changed {
        if overflow_candidates.is_empty() {
            return Ok(found);
        }
        if after.has(*page) && free.binary_search(page).is_err() {
            take(after, *page, &mut overflow_candidates)?;
        }
    }
    for root in before.schema().roots() {
        if overflow_candidates.is_empty() {
            break;
        }
        for leaf in before.leaves(*root, |_| true)? {
            if !transaction.has_changed(leaf) && take(before, leaf, &mut overflow_candidates)? {
                found.push((*root, leaf));
            }
        }
    }
    Ok(found)
}

/// Removes the overflow pages of the cells in `page` from `overflow_candidates`. Returns whether any were removed.
fn take(
    version: &Version<'_>,
    page: u32,
    overflow_candidates: &mut Vec<u32>,
) -> Result<bool, Error> {
    let node = version.node(page)?;
    if node.kind() == PageKind::Other {
        return Ok(false);
    }
    // A page that does not parse is not in use.
    let Ok(parsed) = TreePage::parse(node.usable(), page) else {
        return Ok(false);
    };
    let count = overflow_candidates.len();
    for payload in parsed.cells.iter().filter_map(|it| it.payload.as_ref()) {
        let mut chain = Chain::new(version, payload);
        while !overflow_candidates.is_empty() && payload.overflow.is_some() {
            if let Ok(at) = overflow_candidates.binary_search(&chain.next) {
                overflow_candidates.remove(at);
            }
            match chain.part() {
                Ok(Some(_)) => {}
                Err(error) if error.is_io() => return Err(error),
                // The page is not in use.
                _ => break,
            }
        }
    }
    Ok(overflow_candidates.len() < count)
}
