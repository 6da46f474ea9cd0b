//! Stand-in tables, for which the engine compiles the writes to virtual tables.
//!
//! A stand-in exists only in the schema in memory. Its reserved name keeps ANALYZE and DDL away from it, and its
//! negative root page `integrity_check`. A row describes one change, and has the virtual table's columns followed by:
//!
//! | Column | INSERT | UPDATE | DELETE |
//! |---|---|---|---|
//! | [`ROWID`] | the given rowid | the assigned rowid | |
//! | [`OLD_ROWID`] | | the row | the row |
//! | [`ASSIGNED`] | | `1` or `0` for each column and the rowid | |
//!
//! A last column is NOT NULL. Its check reveals the conflict clause, which a trigger may have inherited.

use std::sync::Arc;

use ferrolite_sql_bytecode::{CursorType, Insn, PreparedProgram, RegisterOrLiteral, programs};
use ferrolite_sql_text::literal;
use limbo_core::schema::{BTreeTable, Schema, Table};
use limbo_core::{Connection, LimboError};

use super::Hosted;
use crate::MAIN;
use crate::context::Result;

pub const PREFIX: &str = "sqlite_stand_in_";
pub(crate) const ROOT_PAGE: i64 = -1;
pub const ROWID: &str = "ferrolite_new_rowid";
pub const OLD_ROWID: &str = "ferrolite_old_rowid";
pub const ASSIGNED: &str = "ferrolite_assigned";

/// Returns the name of a virtual table's stand-in.
pub fn name(table: &str) -> String {
    format!("{PREFIX}{}", table.to_ascii_lowercase())
}

pub fn is_stand_in(table: &BTreeTable) -> bool {
    table.root_page == ROOT_PAGE
}

/// Returns whether a program, or one that it calls, was compiled for a stand-in.
pub fn is_used(program: &PreparedProgram) -> bool {
    programs::any(program, &|program| {
        programs::cursors(program)
            .any(|it| matches!(it, CursorType::BTreeTable(table) if is_stand_in(table)))
    })
}

pub fn table(hosted: &Hosted) -> Result<Arc<BTreeTable>> {
    let columns = hosted.table.columns().iter();
    let columns =
        columns.map(|it| format!("{} {}", literal::identifier(&it.name), it.declared_type));
    let sql = format!(
        "CREATE TABLE {}({}, {ROWID} INT, {OLD_ROWID}, {ASSIGNED}, ferrolite_conflict NOT NULL DEFAULT 0)",
        literal::identifier(&name(&hosted.definition.name)),
        columns.collect::<Vec<_>>().join(", ")
    );
    BTreeTable::from_sql(&sql, ROOT_PAGE).map(Arc::new)
}

pub(super) fn add(schema: &mut Schema, hosted: &Hosted) -> Result {
    let table = Arc::new(Table::BTree(table(hosted)?));
    schema.insert_table(MAIN, name(&hosted.definition.name), table);
    Ok(())
}

/// Adds the stand-ins to a main schema that the engine has loaded.
pub fn install(connection: &Connection) -> Result {
    let schema = connection.current_schema();
    let is_missing = |it: &Arc<Hosted>| !schema.has_table(MAIN, &name(&it.definition.name));
    let missing: Vec<_> = super::all(&schema).filter(is_missing).collect();
    // With a second reference, the change would copy the schema.
    drop(schema);
    let mut missing = missing.iter();
    missing.try_for_each(|hosted| connection.with_schema_mut(|schema| add(schema, hosted))?)
}

/// Returns the error for a statement that names a stand-in.
pub fn misuse() -> LimboError {
    LimboError::ParseError(format!("object name reserved for internal use: {PREFIX}*"))
}

/// Returns whether an instruction accesses the B-tree of a stand-in, which does not exist.
#[inline]
pub fn opens_stand_in(instruction: &Insn) -> bool {
    matches!(
        instruction,
        Insn::OpenWrite {
            root_page: RegisterOrLiteral::Literal(ROOT_PAGE),
            ..
        } | Insn::OpenRead {
            root_page: ROOT_PAGE,
            ..
        } | Insn::ClearBtree {
            root: ROOT_PAGE,
            ..
        }
    )
}
