//! Virtual tables in the change feed: their definitions are reported, their shadow tables and rows are not.

use std::collections::HashSet;

use ferrolite_pager::validate::SchemaEntry;
use ferrolite_search::Definition;
use ferrolite_sql_text::virtual_table::VirtualTable;

use crate::import_check::virtual_tables::is_virtual;

fn outline(entry: &SchemaEntry) -> Option<VirtualTable> {
    VirtualTable::parse(entry.sql.as_deref().filter(|_| entry.root == 0)?)
}

/// Returns the entries that are neither shadow tables nor their indexes and triggers.
pub(super) fn without_shadows(entries: &[SchemaEntry]) -> impl Iterator<Item = &SchemaEntry> {
    let mut shadows = HashSet::new();
    for table in entries.iter().filter_map(outline) {
        shadows.extend(table.shadow_tables().map(|name| name.to_ascii_lowercase()));
    }
    let entries = entries.iter();
    entries.filter(move |entry| {
        shadows.is_empty() || !shadows.contains(&entry.table.to_ascii_lowercase())
    })
}

/// The differences between the virtual tables of two schemas.
#[derive(Default)]
pub(super) struct Differences<'c> {
    pub(super) dropped: Vec<&'c SchemaEntry>,
    /// Each table before and after.
    pub(super) renamed: Vec<(&'c SchemaEntry, &'c SchemaEntry)>,
    pub(super) created: Vec<&'c SchemaEntry>,
}

impl<'c> Differences<'c> {
    /// A table counts as renamed if a table with the same module and arguments appears under an unused name.
    pub(super) fn between(old: &'c [SchemaEntry], new: &'c [SchemaEntry]) -> Self {
        let mut differences = Self {
            created: only_in(new, old),
            ..Self::default()
        };
        let shape = |entry: &SchemaEntry| {
            let definition = Definition::parse("main", entry.sql.as_deref()?)?;
            Some((definition.module, definition.arguments))
        };
        for gone in only_in(old, new) {
            let wanted = shape(gone);
            let successor = differences.created.iter().position(|entry| {
                shape(entry) == wanted
                    && !old
                        .iter()
                        .any(|it| it.name.eq_ignore_ascii_case(&entry.name))
            });
            match successor {
                Some(nth) => differences
                    .renamed
                    .push((gone, differences.created.remove(nth))),
                None => differences.dropped.push(gone),
            }
        }
        differences
    }
}

/// Returns the virtual tables of `entries` whose definition is not in `others`.
fn only_in<'c>(entries: &'c [SchemaEntry], others: &[SchemaEntry]) -> Vec<&'c SchemaEntry> {
    let is_virtual = |entry: &&SchemaEntry| is_virtual(entry);
    let known: HashSet<_> = others.iter().filter(is_virtual).map(|it| &it.sql).collect();
    let tables = entries.iter().filter(is_virtual);
    tables.filter(|entry| !known.contains(&entry.sql)).collect()
}
