//! Rows whose values were overwritten behind their leaf, which was not written itself.

use super::Transaction;
use super::rows::Chain;
use super::side::Side;
use crate::error::Error;
use crate::format::TreePage;
use crate::format::table_page::Form;

/// The leaves of such rows, with the roots of their tables. `loose` are the pages that may hold such values: written, in use before and
/// after, and no pages of a tree. What is `free` after the transaction says nothing.
pub(super) fn leaves(
    transaction: &Transaction<'_>,
    before: &Side<'_>,
    after: &Side<'_>,
    mut loose: Vec<u32>,
    free: &[u32],
) -> Result<Vec<(u32, u32)>, Error> {
    let mut found = Vec::new();
    // All belong to rows and records of indexes that were written, too, if each value gets pages of its own. Without this look, a
    // transaction that puts large values where others were would cost as much as the database is large.
    for page in transaction.changed {
        if loose.is_empty() {
            return Ok(found);
        }
        if after.has(*page) && free.binary_search(page).is_err() {
            take(after, *page, &mut loose)?;
        }
    }
    for root in before.schema().roots() {
        if loose.is_empty() {
            break;
        }
        for leaf in before.leaves(*root, |_| true)? {
            if !transaction.has_changed(leaf) && take(before, leaf, &mut loose)? {
                found.push((*root, leaf));
            }
        }
    }
    Ok(found)
}

/// Takes those pages out of `loose` that hold what did not fit into a page. Whether there were any.
fn take(side: &Side<'_>, page: u32, loose: &mut Vec<u32>) -> Result<bool, Error> {
    let node = side.node(page)?;
    if node.form() == Form::Other {
        return Ok(false);
    }
    // One that cannot be read is not in use.
    let Ok(parsed) = TreePage::parse(node.usable(), page) else {
        return Ok(false);
    };
    let count = loose.len();
    for payload in parsed.cells.iter().filter_map(|it| it.payload.as_ref()) {
        let mut chain = Chain::behind(side, payload.overflow, payload.total, payload.local.len());
        while !loose.is_empty() && payload.overflow.is_some() {
            if let Ok(at) = loose.binary_search(&chain.next) {
                loose.remove(at);
            }
            match chain.part() {
                Ok(Some(_)) => {}
                Err(error) if error.is_io() => return Err(error),
                // The page is not in use.
                _ => break,
            }
        }
    }
    Ok(loose.len() < count)
}
