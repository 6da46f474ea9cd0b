//! Rows whose values were overwritten behind their leaf, which was not written itself.

use super::Transaction;
use super::rows::Chain;
use super::version::Version;
use crate::error::Error;
use crate::format::TreePage;
use crate::format::table_page::PageKind;

/// The leaves of such rows, with the roots of their tables. `overflow_candidates` are the pages that may hold such values: written, in use before and
/// after, and no pages of a tree. What is `free` after the transaction says nothing.
pub(super) fn leaves(
    transaction: &Transaction<'_>,
    before: &Version<'_>,
    after: &Version<'_>,
    mut overflow_candidates: Vec<u32>,
    free: &[u32],
) -> Result<Vec<(u32, u32)>, Error> {
    let mut found = Vec::new();
    // All belong to rows and records of indexes that were written, too, if each value gets pages of its own. Without this look, a
    // transaction that puts large values where others were would cost as much as the database is large.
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

/// Takes those pages out of `overflow_candidates` that hold what did not fit into a page. Whether there were any.
fn take(
    version: &Version<'_>,
    page: u32,
    overflow_candidates: &mut Vec<u32>,
) -> Result<bool, Error> {
    let node = version.node(page)?;
    if node.kind() == PageKind::Other {
        return Ok(false);
    }
    // One that cannot be read is not in use.
    let Ok(parsed) = TreePage::parse(node.usable(), page) else {
        return Ok(false);
    };
    let count = overflow_candidates.len();
    for payload in parsed.cells.iter().filter_map(|it| it.payload.as_ref()) {
        let mut chain = Chain::from_parts(
            version,
            payload.overflow,
            payload.total,
            payload.local.len(),
        );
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
