//! Conversion of the indexes of a WITHOUT ROWID table, whose rows are assigned rowids.
//!
//! An index on such a table identifies rows by their primary key: the indexed columns are followed by the key columns
//! that are not among them. The new index identifies rows by rowid. The old index already has the indexed values
//! (columns, expressions or defaults) and the right set of rows. It is therefore read and joined with the table on the
//! key to find each rowid, and the result is sorted.

use std::cmp::Ordering;

use ferrolite_pager::content::{Column, Value, compare, encode, values};
use ferrolite_sql_text::literal;

use super::Stop;
use super::copy_btrees::{NewTree, TreeCopier};
use super::layout::Layout;
use super::plan::{Object, Order};
use crate::import_check::Unsupported;

/// The tag between a key and its payload. Table rows sort before index entries with the same key.
const ROW: Value<'static> = Value::Integer(0);
const ENTRY: Value<'static> = Value::Integer(1);

/// Returns the positions of the key columns in an entry of the old index. A key column that is indexed with a different
/// collation appears again after the indexed columns.
fn positions(layout: &Layout, index: &Order) -> Vec<usize> {
    let mut beyond = index.columns.len()..;
    let columns = layout.key.iter();
    columns
        .filter_map(|(column, collation)| {
            let mut indexed = index.positions.iter().zip(&index.columns);
            let is_it = |(position, indexed): (&Option<usize>, &Column)| {
                *position == Some(*column) && indexed.collation == *collation
            };
            indexed.position(is_it).or_else(|| beyond.next())
        })
        .collect()
}

impl TreeCopier<'_> {
    /// Writes an index from the entries of the old index with this root page.
    pub(super) fn join(
        &mut self,
        object: &Object,
        order: &Order,
        layout: &Layout,
        root: u32,
        to: &mut NewTree<'_>,
    ) -> Result<(), Stop> {
        let key = layout.key.len();
        let positions = positions(layout, order);
        let last = positions.iter().map(|position| position + 1).max();
        let len = last.unwrap_or(0).max(order.columns.len());
        let mut by_key = self.sorter(object, &Order::default(), &self.spill.1)?;
        let mut number = 0;
        self.for_each_record(object, layout.root, |texts, _, values| {
            number += 1;
            let mut row: Vec<Value<'_>> = values.iter().take(key).copied().collect();
            row.extend([ROW, Value::Integer(number)]);
            Ok(by_key.push(texts.encode(object, None, &row))?)
        })?;
        self.for_each_record(object, root, |texts, _, values| {
            if values.len() != len {
                return Err(inconsistent_index(object));
            }
            let named = positions
                .iter()
                .filter_map(|position| values.get(*position));
            let mut entry: Vec<Value<'_>> = named.copied().collect();
            entry.push(ENTRY);
            entry.extend(values.iter().take(order.columns.len()));
            Ok(by_key.push(texts.encode(object, None, &entry))?)
        })?;

        let mut sorter = self.sorter(object, order, &self.spill.0)?;
        let mut row: Option<(Vec<u8>, i64)> = None;
        let (mut new, mut strays) = (Vec::new(), false);
        by_key.finish(|record| {
            let values = values(record).unwrap_or_default();
            let (Some(named), Some(rest)) = (values.get(..key), values.get(key + 1..)) else {
                return Ok(());
            };
            new.clear();
            encode(named, &mut new);
            if values.get(key) == Some(&ROW) {
                if let Some(Value::Integer(number)) = rest.first() {
                    row = Some((new.clone(), *number));
                }
                return Ok(());
            }
            match &row {
                Some((key, number)) if compare(&[], key, &new) == Ordering::Equal => {
                    let entry: Vec<Value<'_>> = rest
                        .iter()
                        .copied()
                        .chain([Value::Integer(*number)])
                        .collect();
                    new.clear();
                    encode(&entry, &mut new);
                    sorter.push(&new)
                }
                _ => {
                    strays = true;
                    Ok(())
                }
            }
        })?;
        if strays {
            return Err(inconsistent_index(object));
        }
        self.write_sorted(object, order, sorter, to)
    }
}

fn inconsistent_index(index: &Object) -> Stop {
    Stop::Unsupported(Unsupported {
        object: format!("index {}", index.name),
        reason: format!("it refers to rows that table {} does not have", index.table),
        remedy: format!(
            "in a copy of the file, run: REINDEX {}",
            literal::identifier(&index.name)
        ),
    })
}
