//! Rules on the engine's in-memory descriptions of tables.

use ferrolite_sql_runtime::rule::Rule;
use ferrolite_sql_runtime::rule::RuleKind::{ForeignKeys, Workaround};
use ferrolite_sql_schema::foreign_keys::{parent_keys, quoted_names};

use crate::rules::table_stage;
use crate::workarounds::generated_columns::not_null;

/// Corrections to the engine's [description of a table](crate::rules::table_stage). They run after a schema change.
pub const TABLES: &[Rule<table_stage::Described<'static>>] = &[
    Rule {
        name: "parent_key_order",
        kind: ForeignKeys,
        applies: |it| !it.table.foreign_keys.is_empty(),
        apply: |it| {
            parent_keys::reorder(&mut it.table, it.schema);
            Ok(())
        },
    },
    Rule {
        name: "unresolved_parent_key",
        kind: ForeignKeys,
        applies: |it| !it.table.foreign_keys.is_empty(),
        apply: |it| {
            parent_keys::make_resolvable(&mut it.table, it.schema);
            Ok(())
        },
    },
    Rule {
        name: "quoted_key_names",
        kind: ForeignKeys,
        applies: |it| !it.table.foreign_keys.is_empty(),
        apply: |it| {
            quoted_names::remove_actions(&mut it.table, it.schema);
            Ok(())
        },
    },
    Rule {
        name: "generated_not_null",
        kind: Workaround,
        applies: |it| it.table.has_virtual_columns,
        apply: |it| {
            not_null::add_checks(&mut it.table);
            Ok(())
        },
    },
];
