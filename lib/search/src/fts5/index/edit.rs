//! Changes segments in place: trims what a merge has consumed, and removes entries for `secure-delete`.

use std::collections::BTreeMap;

use super::Settings;
use super::cursor::{Cursor, Source};
use super::doclist_index::{self, Child};
use super::leaf::{Leaf, LeafBuilder, OVERFLOW};
use super::storage::{Separator, Storage, leaf_id};
use super::structure::Segment;
use crate::{Result, required};

/// Keeps only the items of a leaf whose offsets are accepted, and returns the new leaf.
fn rewrite(
    storage: &Storage<'_>,
    segment: u16,
    page: u32,
    keep: impl Fn(usize) -> bool,
) -> Result<Leaf> {
    let block = Leaf::read(storage, segment, page)?.retain(storage.layout().detail, keep)?;
    storage.write(leaf_id(segment, page), &block)?;
    Leaf::new(block)
}

/// Returns the separator of the leaf with the cursor's term.
fn separator_of(storage: &Storage<'_>, cursor: &Cursor) -> Result<Separator> {
    let separator = storage.separator_of(cursor.source.segment.id, &cursor.term)?;
    required(separator.filter(|it| it.page == cursor.term_page))
}

/// Removes everything before the cursor's position from its segment, and returns the new first page.
pub(super) fn trim(storage: &Storage<'_>, settings: &Settings, cursor: &Cursor) -> Result<u32> {
    let Segment { id, first_page, .. } = cursor.source.segment;
    let start = if cursor.started {
        cursor.entry.start
    } else {
        cursor.term_offset
    };
    let has_term = cursor.page == cursor.term_page;
    rewrite(storage, id, cursor.page, |offset| {
        offset >= start || has_term && offset == cursor.term_offset
    })?;
    if cursor.page == first_page {
        return Ok(first_page);
    }
    let mut separator = separator_of(storage, cursor)?;
    if !has_term {
        // The term gets the preceding leaf to itself, because the current one may have no room for it.
        separator.page = cursor.page - 1;
        let mut leaf = LeafBuilder::new();
        leaf.push_term(&cursor.term);
        leaf.finish(|block| storage.write(leaf_id(id, separator.page), block))?;
        if separator.indexed {
            let mut children = doclist_index::take(storage, id, cursor.term_page)?;
            children.retain(|child| child.page > cursor.page);
            children.insert(
                0,
                Child {
                    page: cursor.page,
                    rowid: cursor.entry.rowid,
                },
            );
            separator.indexed =
                doclist_index::write(storage, id, separator.page, children, settings.leaf_size())?;
        }
        storage.write_separator(id, &separator)?;
    }
    storage.delete(leaf_id(id, 0)..=leaf_id(id, separator.page - 1))?;
    storage.delete_separators_before(id, &separator.key)?;
    Ok(separator.page)
}

/// Removes the entries of a term with these ascending rowids, and the term too if no other entry is left. Returns whether
/// the segment has changed. Leaves can become empty.
pub(super) fn remove(
    storage: &Storage<'_>,
    settings: &Settings,
    segment: &Segment,
    term: &[u8],
    rowids: &[i64],
) -> Result<bool> {
    let source = Source::new(segment);
    let Some(mut cursor) = Cursor::at(storage, &source, term)? else {
        return Ok(false);
    };
    let mut found = cursor.forward(storage, i64::MIN)?;
    let keeps_first = found && rowids.binary_search(&cursor.entry.rowid).is_err();
    let mut removed = BTreeMap::<u32, Vec<usize>>::new();
    for &rowid in rowids {
        if found && cursor.entry.rowid < rowid {
            found = cursor.forward(storage, rowid)?;
        }
        if found && cursor.entry.rowid == rowid {
            removed
                .entry(cursor.page)
                .or_default()
                .push(cursor.entry.start);
            for distance in 1..=cursor.join_positions(storage)? {
                removed.insert(cursor.page + distance, vec![OVERFLOW]);
            }
        }
    }
    let mut first_rowids = BTreeMap::new();
    for (&page, offsets) in &removed {
        let leaf = rewrite(storage, segment.id, page, |offset| {
            offsets.binary_search(&offset).is_err()
        })?;
        // Only the removal of an item at or before the new first entry can have changed the first rowid.
        if page > cursor.term_page
            && leaf
                .first_entry
                .is_none_or(|first| offsets.first() <= Some(&first))
        {
            first_rowids.insert(page, leaf.first_rowid()?);
        }
    }
    if !first_rowids.is_empty() {
        update_doclist_index(storage, settings, &cursor, &first_rowids)?;
    }
    if !keeps_first {
        remove_term_if_empty(storage, required(Cursor::at(storage, &source, term)?)?)?;
    }
    Ok(!keeps_first || !removed.is_empty())
}

fn update_doclist_index(
    storage: &Storage<'_>,
    settings: &Settings,
    cursor: &Cursor,
    first_rowids: &BTreeMap<u32, Option<i64>>,
) -> Result {
    let id = cursor.source.segment.id;
    let mut separator = separator_of(storage, cursor)?;
    if !separator.indexed {
        return Ok(());
    }
    let update = |child: Child| match first_rowids.get(&child.page) {
        Some(rowid) => rowid.map(|rowid| Child { rowid, ..child }),
        None => Some(child),
    };
    let children = doclist_index::take(storage, id, separator.page)?
        .into_iter()
        .filter_map(update)
        .collect();
    separator.indexed =
        doclist_index::write(storage, id, separator.page, children, settings.leaf_size())?;
    storage.write_separator(id, &separator)
}

fn remove_term_if_empty(storage: &Storage<'_>, mut cursor: Cursor) -> Result {
    let (id, page) = (cursor.source.segment.id, cursor.term_page);
    let is_last = cursor.is_last_term_of_leaf();
    if cursor.forward(storage, i64::MIN)? {
        return Ok(());
    }
    let leaf = rewrite(storage, id, page, |offset| offset != cursor.term_offset)?;
    let is_first = cursor.term_offset <= leaf.first_term.offset;
    if !is_first && !is_last {
        return Ok(());
    }
    let mut separator = separator_of(storage, &cursor)?;
    if is_last && std::mem::take(&mut separator.indexed) {
        doclist_index::take(storage, id, page)?;
    }
    if is_first && page > 1 {
        // The key reveals a part of the term.
        storage.delete_separator(id, &separator.key)?;
        if !leaf.has_term() {
            return Ok(());
        }
        separator.key = leaf.term(leaf.first_term)?.suffix.to_vec();
    }
    storage.write_separator(id, &separator)
}
