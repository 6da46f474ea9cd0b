//! Virtual tables and their shadow tables.
//!
//! A replica creates, renames and drops the shadow tables with their virtual table. Their rows then replace the initial
//! ones.

use std::collections::{HashMap, HashSet};

use ferrolite_pager::validate::SchemaEntry;
use ferrolite_search::Definition;
use ferrolite_sql_text::virtual_table::VirtualTable;

use super::plan::is_reported;
use crate::import_check::virtual_tables::is_virtual;

fn outline(entry: &SchemaEntry) -> Option<VirtualTable> {
    VirtualTable::parse(entry.sql.as_deref().filter(|_| entry.root == 0)?)
}

/// Returns the entries that are neither shadow tables nor their indexes and triggers.
pub(super) fn without_shadows(entries: &[SchemaEntry]) -> impl Iterator<Item = &SchemaEntry> {
    let shadows: HashSet<_> = entries.iter().flat_map(shadow_names).collect();
    let entries = entries.iter();
    entries.filter(move |entry| {
        shadows.is_empty() || !shadows.contains(&entry.table.to_ascii_lowercase())
    })
}

/// A shadow table of a virtual table that exists after the transaction.
pub(super) struct Shadow<'c> {
    pub(super) name: String,
    /// The name of the virtual table.
    pub(super) owner: &'c str,
    /// Whether a replica has the table once it has created or renamed the virtual table.
    pub(super) is_in_replica: bool,
    /// Whether the virtual table is new.
    pub(super) is_initial: bool,
    pub(super) old: Option<&'c SchemaEntry>,
    pub(super) new: Option<&'c SchemaEntry>,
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

    /// Returns the shadow tables that the new schema may have.
    pub(super) fn shadows(
        &self,
        old: &'c [SchemaEntry],
        new: &'c [SchemaEntry],
    ) -> Vec<Shadow<'c>> {
        let mut owners = new
            .iter()
            .filter_map(|it| Some((it, outline(it)?)))
            .peekable();
        if owners.peek().is_none() {
            return Vec::new();
        }
        let [old, new] = [old, new].map(|entries| {
            let tables = entries.iter().filter(|entry| is_reported(entry));
            HashMap::<_, _>::from_iter(tables.map(|it| (it.name.to_ascii_lowercase(), it)))
        });
        let mut shadows = Vec::new();
        for (owner, table) in owners {
            let is_initial = self.created.iter().any(|it| it.name == owner.name);
            let renamed = self.renamed.iter().find(|(_, new)| new.name == owner.name);
            let former = renamed.map_or(table.name(), |(old, _)| &old.name);
            for name in table.shadow_tables() {
                let suffix = name.get(table.name().len()..).unwrap_or_default();
                let old = old.get(&format!("{former}{suffix}").to_ascii_lowercase());
                let is_optional = table.module() == "fts3" && suffix == "_stat";
                shadows.push(Shadow {
                    is_in_replica: if is_initial {
                        !is_optional
                    } else {
                        old.is_some()
                    },
                    is_initial,
                    old: old.copied().filter(|_| !is_initial),
                    new: new.get(&name.to_ascii_lowercase()).copied(),
                    name,
                    owner: &owner.name,
                });
            }
        }
        shadows
    }
}

/// Returns the lower-case names of the shadow tables of a virtual table.
pub(super) fn shadow_names(entry: &SchemaEntry) -> Vec<String> {
    let table = outline(entry);
    let names = table.iter().flat_map(VirtualTable::shadow_tables);
    names.map(|name| name.to_ascii_lowercase()).collect()
}

/// Returns the virtual tables of `entries` whose definition is not in `others`.
fn only_in<'c>(entries: &'c [SchemaEntry], others: &[SchemaEntry]) -> Vec<&'c SchemaEntry> {
    let is_virtual = |entry: &&SchemaEntry| is_virtual(entry);
    let known: HashSet<_> = others.iter().filter(is_virtual).map(|it| &it.sql).collect();
    let tables = entries.iter().filter(is_virtual);
    tables.filter(|entry| !known.contains(&entry.sql)).collect()
}
