//! Upserts whose conflict target has ON CONFLICT REPLACE: the DO clause overrides the constraint's own clause.
//!
//! ```sql
//! CREATE TABLE t(id INTEGER PRIMARY KEY, up UNIQUE ON CONFLICT REPLACE)
//! INSERT INTO t VALUES (?, ?) ON CONFLICT(up) DO NOTHING
//! INSERT OR ABORT INTO t VALUES (?, ?) ON CONFLICT(up) DO NOTHING
//! ```
//!
//! The engine checks the constraints that DO targets first, and panics if one with REPLACE precedes one without. With
//! OR ABORT it ignores the clauses of all constraints. [`upsert_resolution`](super::conflicts::upsert_resolution) restores
//! those of the other keys in a client's statement. If any other clause would be lost, the statement is rejected.
//!
//! The engine also checks a rowid with REPLACE last, so a DO UPDATE without a target would update the row of another key.
//! A client's statement gets a plan for that. In a trigger, OR ABORT restores the order.

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_schema::foreign_keys::parent_affinity;
use ferrolite_sql_syntax::ast::scope::is_rowid;
use ferrolite_sql_syntax::ast::visit::{Result, refuse};
use ferrolite_sql_syntax::ast::{properties, upserts};
use limbo_core::schema::{Index, Schema, Trigger};
use turso_parser::ast::{
    Expr, InsertBody, Name, ResolveType, SortedColumn, Stmt, TriggerCmd, TriggerEvent, Upsert,
    UpsertDo,
};

/// With `is_command`, the statement belongs to a trigger.
pub(crate) fn rewrite(stmt: &mut Stmt, schema: &Schema, is_command: bool) -> Result {
    let Stmt::Insert {
        or_conflict: or_conflict @ None,
        tbl_name,
        columns,
        body: InsertBody::Select(_, Some(upsert)),
        ..
    } = stmt
    else {
        return Ok(());
    };
    let table = tbl_name.name.as_str();
    if !targets_replace_constraint(upsert, schema, table) {
        if !is_command
            || !postpones_rowid(Some(upsert), schema, table)
            || !gives_rowid(columns, schema, table)
        {
            return Ok(());
        }
        let mut triggers = schema.get_triggers_for_table(MAIN, table);
        if has_other_conflict_clauses(schema, table, true)
            || triggers
                .any(|it| it.event == TriggerEvent::Insert && !parent_affinity::is_internal(it))
        {
            return refuse(format!(
                "DO UPDATE without a target is not supported in a trigger, because the INTEGER PRIMARY KEY of {table} \
                 specifies ON CONFLICT REPLACE; remove that clause from the table, or write INSERT OR ABORT"
            ));
        }
        *or_conflict = Some(ResolveType::Abort);
        return Ok(());
    }
    let has_catch_all = upserts::clauses(Some(upsert)).any(|clause| clause.index.is_none());
    if has_other_conflict_clauses(schema, table, has_catch_all) {
        return refuse(format!(
            "ON CONFLICT … DO is not possible for a constraint of {table} that specifies ON CONFLICT REPLACE, when \
             other constraints or triggers have their own conflict resolution"
        ));
    }
    *or_conflict = Some(ResolveType::Abort);
    Ok(())
}

/// Whether the rowid is checked too late for a DO UPDATE without a target, unless the statement has an OR clause.
pub(super) fn postpones_rowid(upsert: Option<&Upsert>, schema: &Schema, table: &str) -> bool {
    let known = schema.get_btree_table(MAIN, table);
    let mut clauses = upserts::clauses(upsert);
    known.is_some_and(|it| it.rowid_alias_conflict_clause == Some(ResolveType::Replace))
        && clauses.any(|it| it.index.is_none() && it.do_clause != UpsertDo::Nothing)
        && schema.get_indices(MAIN, table).any(|it| it.unique)
}

/// Whether an INSERT with this column list supplies the rowid.
fn gives_rowid(columns: &[Name], schema: &Schema, table: &str) -> bool {
    let known = schema.get_btree_table(MAIN, table);
    let is_key = |name: &Name| {
        let column = known.as_ref().and_then(|it| it.get_column(name.as_str()));
        column.is_none_or(|(_, it)| it.is_rowid_alias())
    };
    columns.is_empty() || columns.iter().any(is_key)
}

fn targets_replace_constraint(upsert: &Upsert, schema: &Schema, table: &str) -> bool {
    let replace = Some(ResolveType::Replace);
    upserts::clauses(Some(upsert)).any(|upsert| {
        let Some(named) = &upsert.index else {
            return false;
        };
        let is_of = |index: &Index| {
            let mut own = index.columns.iter();
            index.columns.len() == named.targets.len()
                && own.all(|own| {
                    let mut named = named.targets.iter().filter_map(column);
                    named.any(|named| named.eq_ignore_ascii_case(&own.name))
                })
        };
        let mut indexes = schema.get_indices(MAIN, table);
        let known = schema.get_btree_table(MAIN, table);
        let key = known.filter(|known| known.rowid_alias_conflict_clause == replace);
        let key = key.and_then(|known| known.get_rowid_alias_column()?.1.name.clone());
        let is_key = || match (key.as_deref(), named.targets.as_slice()) {
            (Some(key), [only]) => {
                column(only).is_some_and(|name| name.eq_ignore_ascii_case(key) || is_rowid(name))
            }
            _ => false,
        };
        indexes.any(|index| index.on_conflict == replace && is_of(index)) || is_key()
    })
}

fn column(named: &SortedColumn) -> Option<&str> {
    match properties::without_collation(&named.expr) {
        Expr::Id(name) | Expr::Name(name) => Some(name.as_str()),
        _ => None,
    }
}

/// Whether OR ABORT would override the conflict clause of another constraint or of a trigger. An ON CONFLICT without a
/// target overrides those of all keys anyway.
fn has_other_conflict_clauses(schema: &Schema, table: &str, has_catch_all: bool) -> bool {
    let is_other = |own: Option<ResolveType>| {
        !has_catch_all
            && own.is_some_and(|own| !matches!(own, ResolveType::Abort | ResolveType::Replace))
    };
    let known = schema.get_btree_table(MAIN, table);
    let mut indexes = schema.get_indices(MAIN, table);
    let mut triggers = schema.get_triggers_for_table(MAIN, table);
    let says = |trigger: &Trigger| {
        let mut commands = trigger.commands.iter();
        trigger.event == TriggerEvent::Insert
            && !parent_affinity::is_internal(trigger)
            && commands.any(|command| match command {
                TriggerCmd::Insert { or_conflict, .. } | TriggerCmd::Update { or_conflict, .. } => {
                    or_conflict.is_some_and(|says| says != ResolveType::Abort)
                }
                TriggerCmd::Delete { .. } | TriggerCmd::Select(_) => false,
            })
    };
    indexes.any(|index| is_other(index.on_conflict))
        || triggers.any(|trigger| says(trigger))
        || known.is_some_and(|known| {
            let mut columns = known.columns().iter();
            is_other(known.rowid_alias_conflict_clause)
                || columns.any(|column| {
                    column
                        .notnull_conflict_clause
                        .is_some_and(|own| own != ResolveType::Abort)
                })
        })
}
