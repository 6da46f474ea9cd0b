//! Lost index entry when both the rowid and a UNIQUE constraint have ON CONFLICT REPLACE.
//!
//! ```sql
//! CREATE TABLE t(id INTEGER PRIMARY KEY ON CONFLICT REPLACE, a UNIQUE ON CONFLICT REPLACE)
//! INSERT INTO t VALUES (1, NULL)                  -- a second time
//! INSERT OR REPLACE INTO t VALUES (1, NULL)
//! ```
//!
//! The engine writes the entry of the UNIQUE index first, and then deletes the old row with that rowid. If both rows
//! have the same entry, which is possible if it contains NULL, the new row is left without one, and the index does not
//! find it. With OR REPLACE the old row is deleted first. That is equivalent for such a table, unless it has NOT NULL
//! columns with defaults, or triggers that write. Those cases need
//! [`upsert_resolution`](super::conflicts::upsert_resolution), and are rejected where it does not apply.

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_schema::foreign_keys::parent_affinity;
use ferrolite_sql_syntax::ast::visit::{Result, refuse};
use limbo_core::schema::{BTreeTable, Index, Schema, Trigger};
use turso_parser::ast::{InsertBody, ResolveType, Stmt, TriggerCmd, TriggerEvent};

const REPLACE: Option<ResolveType> = Some(ResolveType::Replace);

pub(crate) fn rewrite(stmt: &mut Stmt, schema: &Schema) -> Result {
    let Stmt::Insert {
        or_conflict: or_conflict @ None,
        tbl_name,
        body: InsertBody::DefaultValues | InsertBody::Select(_, None),
        ..
    } = stmt
    else {
        return Ok(());
    };
    let table = tbl_name.name.as_str();
    let Some(known) = schema.get_btree_table(MAIN, table) else {
        return Ok(());
    };
    if is_rejected(&known, schema) {
        return refuse(format!(
            "INSERT without OR is not possible for {table}, where the PRIMARY KEY and a UNIQUE constraint both specify \
             ON CONFLICT REPLACE: the SQL engine might lose an index entry; use INSERT OR REPLACE"
        ));
    }
    if may_lose_entry(&known, schema) {
        *or_conflict = REPLACE;
    }
    Ok(())
}

fn may_lose_entry(known: &BTreeTable, schema: &Schema) -> bool {
    let may_have_null = |index: &Index| {
        let mut columns = index.columns.iter();
        index.where_clause.is_some()
            || columns.any(|column| {
                let own = known.get_column(&column.name);
                column.expr.is_some() || own.is_none_or(|(_, own)| !own.notnull())
            })
    };
    known.rowid_alias_conflict_clause == REPLACE
        && schema
            .get_indices(MAIN, &known.name)
            .any(|index| index.on_conflict == REPLACE && may_have_null(index))
}

/// Whether a plain INSERT may lose an index entry, and OR REPLACE is not equivalent to it.
pub(crate) fn is_rejected(known: &BTreeTable, schema: &Schema) -> bool {
    if !may_lose_entry(known, schema) {
        return false;
    }
    let writes = |trigger: &Trigger| {
        let mut commands = trigger.commands.iter();
        trigger.event == TriggerEvent::Insert
            && !parent_affinity::is_internal(trigger)
            && commands
                .any(|it| matches!(it, TriggerCmd::Insert { .. } | TriggerCmd::Update { .. }))
    };
    let mut columns = known.columns().iter();
    let mut indexes = schema.get_indices(MAIN, &known.name);
    indexes.any(|index| index.unique && index.on_conflict != REPLACE)
        || columns.any(|it| it.notnull() && !it.is_rowid_alias() && it.default.is_some())
        || schema
            .get_triggers_for_table(MAIN, &known.name)
            .any(|trigger| writes(trigger))
}
