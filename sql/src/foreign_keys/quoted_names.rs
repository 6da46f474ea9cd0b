//! Foreign key actions on a table or column whose name begins with a quote character are refused.
//!
//! ```sql
//! CREATE TABLE child("""ref" REFERENCES parent ON DELETE CASCADE);
//! DELETE FROM parent;
//! ```
//!
//! The engine builds the statement of an action from names that it unquotes a second time. It would panic, or change another table.

use limbo_core::schema::{BTreeTable, ForeignKey, Schema};
use limbo_core::{LimboError, NamespaceId};
use turso_parser::ast::RefAct;

use super::hazards::Parent;
use crate::ast::scope;
use crate::ast::visit::Result;
use crate::parser::schema_text;

/// A foreign key whose action the engine cannot compile.
pub(super) struct Unusable {
    pub(super) parent: Parent,
    name: String,
}

/// All such keys of a schema.
pub(super) fn find(schema: &Schema) -> Vec<Unusable> {
    let tables = schema.tables(NamespaceId::ROOT).filter_map(|it| it.btree());
    let found = tables.flat_map(|table| of_table(&table, schema).collect::<Vec<_>>());
    found.collect()
}

fn of_table(table: &BTreeTable, schema: &Schema) -> impl Iterator<Item = Unusable> {
    let acts = |key: &ForeignKey| {
        let is_plain = |action| matches!(action, RefAct::NoAction | RefAct::Restrict);
        !is_plain(key.on_delete) || !is_plain(key.on_update)
    };
    let keys = table.foreign_keys.iter().filter(move |key| acts(key));
    keys.filter_map(|key| {
        let mut names = key.child_columns.iter().chain([&table.name]);
        Some(Unusable {
            name: names
                .find(|name| schema_text::begins_with_quote(name))?
                .clone(),
            parent: Parent::of(key, schema),
        })
    })
}

impl Unusable {
    pub(super) fn refuse(&self) -> Result {
        Err(LimboError::ParseError(format!(
            "foreign key actions are not supported on {}, because its name begins with a quote character; rename it",
            self.name
        )))
    }
}

/// Refuses a temporary table with such a key at once, because later statements cannot see its keys.
pub(crate) fn check_temporary(table: &BTreeTable) -> Result {
    of_table(table, &scope::EMPTY_SCHEMA).try_for_each(|key| key.refuse())
}
