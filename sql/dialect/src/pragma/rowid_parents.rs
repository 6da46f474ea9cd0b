//! Checks foreign keys that refer to a rowid on the pages, which is much quicker than compiling and running a query for each key.
//!
//! This can only show that there are no orphans. Anything else, including anything unusual, is left to the query.

use ferrolite_sql_runtime::budget::check_interrupt;
use limbo_core::schema::{BTreeTable, ForeignKey, Schema};
use limbo_core::storage::sqlite3_ondisk::{BTreeCell, PageContent};
use limbo_core::types::ValueIterator;
use limbo_core::{Connection, IOExt, Numeric, Pager, ValueRef};

/// The values are sorted in batches of about this many, so that each parent is searched once for a batch.
const BATCH_VALUES: usize = 1 << 15;

/// The depth of a B-tree, unless it is corrupt.
const MAX_DEPTH: usize = 20;

/// Whether the child is empty, or its key refers to a rowid and each of its values is NULL or an existing one.
pub(super) fn lacks_orphans(
    connection: &Connection,
    schema: &Schema,
    child: &BTreeTable,
    key: &ForeignKey,
) -> bool {
    let pager = connection.get_pager();
    let is_empty = |root: &PageContent| Some(root.is_leaf() && root.cell_count() == 0);
    let has_all_parents = || {
        let parent = schema.get_btree_table(key.parent_namespace, &key.parent_table)?;
        let column = column_for_rowid(child, key, &parent)?;
        let (mut pages, mut values) = (vec![(child.root_page, 0)], Vec::new());
        while let Some((number, depth)) = pages.pop() {
            let children = integers(&pager, number, column, &mut values)?;
            (depth < MAX_DEPTH && check_interrupt().is_ok()).then_some(())?;
            pages.extend(children.into_iter().rev().map(|it| (it, depth + 1)));
            if values.len() >= BATCH_VALUES || pages.is_empty() {
                values.sort_unstable();
                values.dedup();
                for rowid in values.drain(..) {
                    (contains(&pager, &parent, rowid)? && check_interrupt().is_ok())
                        .then_some(())?;
                }
            }
        }
        Some(true)
    };
    pager.holds_read_lock()
        && (read(&pager, child.root_page, is_empty) == Some(true)
            || has_all_parents() == Some(true))
}

/// The position of the key in the child's records, if it refers to the parent's rowid.
fn column_for_rowid(child: &BTreeTable, key: &ForeignKey, parent: &BTreeTable) -> Option<usize> {
    let (_, alias) = parent.get_rowid_alias_column()?;
    let is_alias = match &*key.parent_columns {
        [] => true,
        [name] => alias.name.as_ref()?.eq_ignore_ascii_case(name),
        _ => false,
    };
    let [name] = &*key.child_columns else {
        return None;
    };
    let (position, column) = child.get_column(name)?;
    let is_in_record = !child.has_virtual_columns && !column.is_rowid_alias();
    (is_alias && is_in_record && child.has_rowid && parent.has_rowid).then_some(position)
}

/// Adds the values of a column in a page other than NULL, if all of them are integers. Returns the children of the page.
fn integers(pager: &Pager, number: i64, column: usize, values: &mut Vec<i64>) -> Option<Vec<i64>> {
    let (usable_bytes, mut children) = (pager.usable_space(), Vec::new());
    read(pager, number, |page| {
        for cell in 0..page.cell_count() {
            match page.cell_get(cell, usable_bytes).ok()? {
                BTreeCell::TableInteriorCell(cell) => children.push(cell.left_child_page.into()),
                BTreeCell::TableLeafCell(cell) if cell.first_overflow_page.is_none() => {
                    match ValueIterator::new(cell.payload).ok()?.nth(column)?.ok()? {
                        ValueRef::Null => {}
                        ValueRef::Numeric(Numeric::Integer(value)) => values.push(value),
                        _ => return None,
                    }
                }
                _ => return None,
            }
        }
        children.extend(page.rightmost_pointer().ok()?.map(i64::from));
        Some(children)
    })
}

/// Whether a table has the row.
fn contains(pager: &Pager, table: &BTreeTable, rowid: i64) -> Option<bool> {
    let mut number = table.root_page;
    for _ in 0..MAX_DEPTH {
        match read(pager, number, |page| search(page, rowid))? {
            Found::Row(is_present) => return Some(is_present),
            Found::Child(child) => number = child.into(),
        }
    }
    None
}

enum Found {
    Row(bool),
    Child(u32),
}

fn search(page: &PageContent, rowid: i64) -> Option<Found> {
    let key = |cell| match page.is_leaf() {
        true => page.cell_table_leaf_read_rowid(cell).ok(),
        false => page.cell_table_interior_read_rowid(cell).ok(),
    };
    let (mut low, mut high) = (0, page.cell_count());
    while low < high {
        let middle = low.midpoint(high);
        if key(middle)? < rowid {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    Some(match (page.is_leaf(), low < page.cell_count()) {
        (true, is_within) => Found::Row(is_within && key(low)? == rowid),
        (false, true) => Found::Child(page.cell_interior_read_left_child_page(low).ok()?),
        (false, false) => Found::Child(page.rightmost_pointer().ok()??),
    })
}

/// Examines a page. `examine` must not read another one, which could evict this one.
pub(super) fn read<T>(
    pager: &Pager,
    number: i64,
    examine: impl FnOnce(&PageContent) -> Option<T>,
) -> Option<T> {
    let (page, _) = pager.io.block(|| pager.read_page(number)).ok()?;
    page.is_loaded().then(|| examine(page.get_contents()))?
}
