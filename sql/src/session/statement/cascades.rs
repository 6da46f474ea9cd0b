//! Cycle detection for foreign key actions.
//!
//! The engine runs each level of a cascade in a nested call, without a limit. Along a linked list of rows it would
//! overflow the stack, so the [budget](ferrolite_sql_runtime::budget) monitors the stack of statements that can recurse.

use std::collections::HashSet;

use ferrolite_sql_runtime::MAIN;
use limbo_core::schema::Schema;
use turso_parser::ast::RefAct;

/// Returns whether a foreign key action can trigger itself, directly or through other tables.
pub(super) fn has_cycle(schema: &Schema) -> bool {
    let acts = |action| {
        matches!(
            action,
            RefAct::Cascade | RefAct::SetNull | RefAct::SetDefault
        )
    };
    let mut edges = Vec::new();
    for table in schema.tables(MAIN).filter_map(|table| table.btree()) {
        let keys = table.foreign_keys.iter();
        let acting = keys.filter(|key| acts(key.on_delete) || acts(key.on_update));
        edges.extend(
            acting.map(|key| [&key.parent_table, &table.name].map(|it| it.to_ascii_lowercase())),
        );
    }
    // An edge whose parent is not also a child cannot be part of a cycle.
    loop {
        let children: HashSet<String> = edges.iter().map(|[_, child]| child.clone()).collect();
        let before = edges.len();
        edges.retain(|[parent, _]| children.contains(parent));
        if edges.len() == before {
            return before > 0;
        }
    }
}
