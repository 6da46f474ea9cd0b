//! Composite primary keys: only the whole key is unique.
//!
//! ```sql
//! CREATE TABLE t(tenant, id, made, PRIMARY KEY(tenant, id));
//! CREATE INDEX by_made ON t(tenant, made);
//! SELECT * FROM t WHERE tenant = ? AND id = ?
//! ```
//!
//! The engine marks each column of a primary key, and expects an equality on a marked column to find one row. Any index
//! that begins with `tenant` then seems as good as the key. The marks of a composite key are therefore removed from the
//! engine's description of the table. Its list of the key's columns and the key's index remain, and enforce the key.
//!
//! This also reaches the statements that the engine generates, such as the actions of foreign keys.
//!
//! A key of one column loses its mark too, unless it is the rowid. In `UPDATE t SET rowid = 7, k = 9`, the engine would
//! take the value of a marked `k` for the rowid, and store NULL in `k`.

use limbo_core::schema::{BTreeTable, ColDef, ColDefFlags, Column};

/// Removes the marks from all columns but the alias of the rowid.
pub fn unmark_columns(table: &mut BTreeTable) {
    if table.primary_key_columns.is_empty() || !table.has_rowid {
        return;
    }
    for column in table.columns_mut().iter_mut() {
        if column.primary_key() && !column.is_rowid_alias() {
            *column = unmarked(column);
        }
    }
}

/// Whether the column with this name is a part of the table's primary key.
pub fn contains(table: &BTreeTable, column: &str) -> bool {
    let mut key = table.primary_key_columns.iter();
    key.any(|(name, _)| name.eq_ignore_ascii_case(column))
}

/// Copies a column of a primary key, which is neither generated nor the rowid.
fn unmarked(column: &Column) -> Column {
    let mut flags = ColDefFlags::empty();
    flags.set(ColDefFlags::NotNull, column.notnull());
    flags.set(ColDefFlags::ExplicitNotNull, column.explicit_notnull());
    flags.set(ColDefFlags::Unique, column.unique());
    flags.set(ColDefFlags::Hidden, column.hidden());
    let mut copy = Column::new(
        column.name.clone(),
        column.ty_str.clone(),
        column.default.clone(),
        None,
        column.ty(),
        column.collation_opt(),
        ColDef {
            notnull_conflict_clause: column.notnull_conflict_clause,
            flags,
        },
    );
    copy.written_ty_str.clone_from(&column.written_ty_str);
    copy.ty_params.clone_from(&column.ty_params);
    copy.override_affinity(column.affinity());
    copy.set_array_dimensions(column.array_dimensions());
    copy
}
