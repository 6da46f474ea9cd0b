//! Checks the foreign keys of small tables on their pages, which is much quicker than compiling a query for each key.
//!
//! This can only show that there are no orphans. Anything else, including anything unusual, is left to the query.

use limbo_core::schema::{BTreeTable, ForeignKey, Schema};
use limbo_core::storage::sqlite3_ondisk::{BTreeCell, PageContent};
use limbo_core::types::ValueIterator;
use limbo_core::{Connection, IOExt, Numeric, Pager, ValueRef};

/// With more pages, the query takes longer to run than to compile.
const MAX_PAGES: usize = 32;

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
        let mut values = integers(&pager, child, column_for_rowid(child, key, &parent)?)?;
        values.sort_unstable();
        values.dedup();
        let is_present = |&rowid: &i64| contains(&pager, &parent, rowid) == Some(true);
        Some(values.iter().all(is_present))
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

/// The values of a column other than NULL, if the table is small and all of them are integers.
fn integers(pager: &Pager, table: &BTreeTable, column: usize) -> Option<Vec<i64>> {
    let usable_bytes = pager.usable_space();
    let (mut pages, mut values) = (vec![table.root_page], Vec::new());
    let mut next = 0;
    while let Some(&number) = pages.get(next) {
        read(pager, number, |page| {
            for cell in 0..page.cell_count() {
                match page.cell_get(cell, usable_bytes).ok()? {
                    BTreeCell::TableInteriorCell(cell) => pages.push(cell.left_child_page.into()),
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
            pages.extend(page.rightmost_pointer().ok()?.map(i64::from));
            (pages.len() <= MAX_PAGES).then_some(())
        })?;
        next += 1;
    }
    Some(values)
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
