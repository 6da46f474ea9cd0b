//! Properties of tables that several rules need.

use limbo_core::NamespaceId;
use limbo_core::schema::{BTreeTable, Schema};
use turso_parser::ast::ResolveType;

/// The suffix of the primary key's constraint name that marks an emulated WITHOUT ROWID table.
pub(crate) const MARK: &str = "without rowid";

/// Whether the table has a rowid from the client's point of view.
pub(crate) fn has_rowid(table: &BTreeTable) -> bool {
    let name = table.primary_key_constraint_name.as_deref();
    table.has_rowid && !name.is_some_and(|name| name.ends_with(MARK))
}

const MAIN: NamespaceId = NamespaceId::ROOT;

/// Whether a constraint of the table has `ON CONFLICT REPLACE`.
pub(crate) fn replaces_always(schema: &Schema, table: &str) -> bool {
    let replace = Some(ResolveType::Replace);
    let key = schema.get_btree_table(MAIN, table);
    key.is_some_and(|key| key.rowid_alias_conflict_clause == replace)
        || schema
            .get_indices(MAIN, table)
            .any(|index| index.on_conflict == replace)
}
