//! An UPDATE that may replace the parent of its own row assigns the row's child key too.
//!
//! ```sql
//! CREATE TABLE tree(id INTEGER PRIMARY KEY, name UNIQUE, up REFERENCES tree ON DELETE SET NULL);
//! UPDATE OR REPLACE tree SET name = 'the name of its parent' WHERE id = 2
//! UPDATE OR REPLACE tree SET name = 'the name of its parent', up = up WHERE id = 2
//! ```
//!
//! The deletion of the parent changes the key, and the UPDATE then writes back the value that it had read. The engine,
//! like SQLite, neither checks that value nor updates the indexes on it, unless it is assigned. With the assignment the
//! statement fails on the foreign key, or succeeds if the row has become its own parent.

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_schema::foreign_keys::parent_affinity::is_internal;
use ferrolite_sql_schema::foreign_keys::parent_keys::declared_actions;
use ferrolite_sql_schema::foreign_keys::replace_reinsert::assigns_key;
use ferrolite_sql_syntax::ast::tables::replaces_always;
use ferrolite_sql_syntax::ast::visit::{Result, refuse};
use limbo_core::schema::{BTreeTable, Schema};
use turso_parser::ast::{
    Expr, Name, RefAct, ResolveType, Set, Stmt, TriggerCmd, TriggerEvent, TriggerTime,
};

/// A command of a trigger may inherit REPLACE from the statement that fires it.
pub(crate) fn may_apply(stmt: &Stmt, schema: &Schema, may_inherit: bool) -> bool {
    let Stmt::Update(update) = stmt else {
        return false;
    };
    let name = update.tbl_name.name.as_str();
    (schema.get_btree_table(MAIN, name)).is_some_and(|it| keys_with_update(&it).next().is_some())
        && (may_inherit || replaces(stmt, schema))
}

fn replaces(stmt: &Stmt, schema: &Schema) -> bool {
    matches!(stmt, Stmt::Update(update) if match update.or_conflict {
        Some(clause) => clause == ResolveType::Replace,
        None => replaces_always(schema, update.tbl_name.name.as_str()),
    })
}

pub(crate) fn rewrite(stmt: &mut Stmt, schema: &Schema) -> Result {
    let is_replace = replaces(stmt, schema);
    let Stmt::Update(update) = stmt else {
        return Ok(());
    };
    let name = update.tbl_name.name.as_str();
    let table = schema.get_btree_table(MAIN, name);
    let Some(table) = table.filter(|_| assigns_key(schema, name, &update.sets)) else {
        return Ok(());
    };
    let deleted = cascades(schema, &table.name);
    let is_deleted = |parent: &str| deleted.iter().any(|it| it.eq_ignore_ascii_case(parent));
    let keys = keys_with_update(&table).filter(|(parent, _)| is_deleted(parent));
    for column in keys.flat_map(|(_, columns)| columns) {
        let is_it = |name: &Name| name.as_str().eq_ignore_ascii_case(column);
        let is_generated = (table.get_column(column)).is_none_or(|(_, it)| it.is_generated());
        if is_generated
            || update
                .sets
                .iter()
                .any(|set| set.col_names.iter().any(is_it))
        {
            continue;
        }
        let mut triggers = schema.get_triggers_for_table(MAIN, &table.name);
        // The assignment would fire such a trigger, or overwrite a change that is made after its value is read.
        let is_observable = update.from.is_some()
            || triggers.any(|it| {
                let writes = it
                    .commands
                    .iter()
                    .any(|it| !matches!(it, TriggerCmd::Select(_)));
                match &it.event {
                    TriggerEvent::Insert | TriggerEvent::Delete => false,
                    _ if is_internal(it) => false,
                    TriggerEvent::UpdateOf(of) if of.iter().any(is_it) => true,
                    _ => it.time == TriggerTime::Before && writes,
                }
            });
        if is_observable {
            if !is_replace {
                continue;
            }
            return refuse(format!(
                "this UPDATE may replace the parent of the row that it changes in {}, which would damage that row: \
                 assign {column} too, or DELETE the conflicting rows first",
                table.name
            ));
        }
        let column = Name::exact(column.clone());
        let own = Name::exact(update.tbl_name.identifier());
        update.sets.push(Set {
            col_names: vec![column.clone()],
            expr: Box::new(Expr::Qualified(own, column)),
        });
    }
    Ok(())
}

/// Returns the parent table and the columns of each key that the deletion of its parent changes.
fn keys_with_update(table: &BTreeTable) -> impl Iterator<Item = (&str, &[String])> {
    let keys = table.foreign_keys.iter();
    keys.filter(|key| {
        matches!(
            declared_actions(key).0,
            RefAct::SetNull | RefAct::SetDefault
        )
    })
    .map(|key| (key.parent_table.as_str(), &key.child_columns[..]))
}

/// Returns a table, and those to which the deletion of its rows cascades.
fn cascades(schema: &Schema, table: &str) -> Vec<String> {
    let (mut found, mut next) = (vec![table.to_owned()], 0);
    while let Some(parent) = found.get(next) {
        for key in ferrolite_sql_schema::foreign_keys::keys_to(schema, parent) {
            let child = &key.child_table.name;
            if declared_actions(&key.fk).0 == RefAct::Cascade && !found.contains(child) {
                found.push(child.clone());
            }
        }
        next += 1;
    }
    found
}
