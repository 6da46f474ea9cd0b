//! A row cannot be the child of the key that it gives up.
//!
//! ```sql
//! CREATE TABLE tree(id INTEGER PRIMARY KEY, up REFERENCES tree(id));
//! UPDATE tree SET id = 2, up = 1 WHERE id = 1;        -- FOREIGN KEY constraint failed
//! ```
//!
//! The engine looks for the new parent before it rewrites the row, and finds the row itself. An internal trigger
//! therefore assigns the child key to itself in this case, so that the engine looks again.

use ferrolite_sql_functions::foreign_keys::ENFORCED;
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_text::literal;
use limbo_core::schema::{ResolvedFkRef, Schema, Trigger};
use turso_parser::ast::RefAct;

use super::parent_affinity::{self, PREFIX};

/// The triggers that the schema needs. An update action changes the row, so its key needs none.
pub(super) fn triggers(schema: &Schema) -> Result<Vec<Trigger>> {
    let mut triggers = Vec::new();
    for table in schema.tables(MAIN).filter_map(|table| table.btree()) {
        let is_own = |parent: &str| parent.eq_ignore_ascii_case(&table.name);
        if !table.foreign_keys.iter().any(|it| is_own(&it.parent_table)) {
            continue;
        }
        let is_generated = |nth: &usize| {
            table
                .columns()
                .get(*nth)
                .is_some_and(|it| it.is_generated())
        };
        let keys = schema.resolved_fks_for_child(MAIN, &table.name, None);
        for key in keys.iter().flatten() {
            if is_own(&key.fk.parent_table)
                && matches!(
                    super::parent_keys::declared_actions(&key.fk).1,
                    RefAct::NoAction | RefAct::Restrict
                )
                && !key.child_pos.iter().any(is_generated)
            {
                triggers.push(trigger(key)?);
            }
        }
    }
    Ok(triggers)
}

fn trigger(key: &ResolvedFkRef) -> Result<Trigger> {
    let list = |write: fn(&str, &str) -> String, between| {
        let pairs = key.fk.child_columns.iter().zip(key.parent_cols.iter());
        let parts = pairs.map(|(child, parent)| {
            write(&literal::identifier(child), &literal::identifier(parent))
        });
        parts.collect::<Vec<_>>().join(between)
    };
    let parents = list(|_, parent| parent.to_owned(), ", ");
    let changed = list(
        |_, parent| format!("OLD.{parent} IS NOT NEW.{parent}"),
        " OR ",
    );
    let refers = list(
        |child, parent| format!("OLD.{parent} = NEW.{child}"),
        " AND ",
    );
    let sets = list(|child, _| format!("{child} = {child}"), ", ");
    let table = &key.child_table.name;
    let name = format!("{PREFIX}{table}_{}_own", key.fk.decl_order);
    let table = literal::identifier(table);
    let sql = format!(
        "CREATE TRIGGER {} AFTER UPDATE OF {parents}, rowid ON {table} WHEN ({changed}) AND {refers} AND {ENFORCED}() \
         BEGIN UPDATE {table} SET {sets} WHERE rowid = NEW.rowid; END",
        literal::identifier(&name)
    );
    parent_affinity::parsed(&name, sql)
}
