//! Rules that prepare the in-memory schema for a statement.

use ferrolite_sql_corrections::checks::{statements, trigger_definition};
use ferrolite_sql_corrections::compat::{drop_if_exists, instead_of_triggers, vacuum_schema};
use ferrolite_sql_corrections::workarounds::generated_columns::reindex;
use ferrolite_sql_corrections::workarounds::triggers;
use ferrolite_sql_runtime::context::settings;
use ferrolite_sql_runtime::rule::Rule;
use ferrolite_sql_runtime::rule::RuleKind::{Check, Compatibility, ForeignKeys, Workaround};
use ferrolite_sql_schema::foreign_keys::{
    defer_pragma, hazards, mismatch, parent_affinity, partial_indexes,
};
use ferrolite_sql_syntax::ast::patterns;
use ferrolite_sql_syntax::stage::schema_features::SchemaFeatures;
use turso_parser::ast::Stmt;

use crate::stages::Preparation;
use crate::stored_ast;
use crate::temporary_schema::refresh_copy;

/// Stage 4: adjustments to the engine's in-memory schema for a client's statement, and the checks that query the
/// database. No reference to the schema is held during this stage, because each change would then copy it.
pub(crate) const PREPARATION: &[Rule<Preparation<'static>>] = &[
    Rule {
        name: "temp_schema_write",
        kind: Check,
        applies: |_| true,
        apply: |it| statements::check_schema_table(it.stmt),
    },
    // Before `temporary_objects`, which would look for the trigger's table in the schema that qualifies its name.
    Rule {
        name: "temporary_trigger_name",
        kind: Compatibility,
        applies: |it| matches!(it.stmt, Stmt::CreateTrigger { .. }),
        apply: |it| trigger_definition::unqualify(it.stmt),
    },
    Rule {
        name: "vacuum_schema",
        kind: Compatibility,
        applies: |it| matches!(it.stmt, Stmt::Vacuum { name: Some(_), .. }),
        apply: |it| vacuum_schema::rewrite(it.stmt),
    },
    Rule {
        name: "drop_if_exists",
        kind: Compatibility,
        applies: |it| !patterns::is_dml(it.stmt),
        apply: |it| {
            drop_if_exists::rewrite(it.stmt);
            Ok(())
        },
    },
    // Before every rule that resolves a name: a temporary object hides a permanent one.
    Rule {
        name: "temporary_objects",
        kind: Compatibility,
        applies: |_| true,
        apply: |it| {
            refresh_copy(it.session, it.stmt)?;
            it.on_temporary = it.session.temporary.is_target(it.stmt);
            Ok(())
        },
    },
    Rule {
        name: "virtual_table_target",
        kind: Check,
        applies: |it| !patterns::is_dml(it.stmt),
        apply: |it| crate::ddl::virtual_tables::check_target(it.session, it.stmt),
    },
    // A first time before `stored_asts`, which adds internal triggers for the keys that the client has deferred.
    Rule {
        name: "defer_foreign_keys",
        kind: ForeignKeys,
        applies: |it| {
            defer_pragma::lifts_restrict(it.session)
                || !it.session.defers_keys()
                    && (patterns::target(it.stmt).is_some()
                        || matches!(it.stmt, Stmt::DropTable { .. }))
        },
        apply: |it| match it.session.defers_keys() {
            true => defer_pragma::install(it.session),
            false => defer_pragma::uninstall(it.session),
        },
    },
    // Before the rules that change the schema for this statement: it removes internal triggers that it does not
    // expect, and they mark their result as already rewritten.
    Rule {
        name: "stored_asts",
        kind: Compatibility,
        applies: |_| true,
        apply: |it| stored_ast::before(it.session, it.stmt),
    },
    Rule {
        name: "reindex_generated_column",
        kind: Workaround,
        applies: |it| matches!(it.stmt, Stmt::Reindex { .. }),
        apply: |it| reindex::prepare(it.session, it.stmt),
    },
    Rule {
        name: "temporary_partial_index",
        kind: ForeignKeys,
        applies: |it| matches!(it.stmt, Stmt::CreateIndex { .. }),
        apply: |it| partial_indexes::on_temporary_table(&it.session.connection, it.stmt),
    },
    Rule {
        name: "parent_key_hazards",
        kind: ForeignKeys,
        applies: |_| true,
        apply: |it| hazards::prepare(it.session, it.stmt),
    },
    // Adds the stand-in tables that `view_dml` inserts into.
    Rule {
        name: "instead_of_triggers",
        kind: Compatibility,
        applies: |_| true,
        apply: |it| instead_of_triggers::prepare(it.session, it.stmt),
    },
    Rule {
        name: "temporary_trigger_table",
        kind: Check,
        applies: |it| matches!(it.stmt, Stmt::CreateTrigger { .. }),
        apply: |it| trigger_definition::check_table(it.stmt, it.session),
    },
    Rule {
        name: "missing_table",
        kind: Check,
        applies: |it| !patterns::is_dml(it.stmt),
        apply: |it| statements::table(it.stmt, &it.session.connection),
    },
    // For temporary tables, `temporary_corrections` adds the same triggers.
    Rule {
        name: "replace_triggers",
        kind: ForeignKeys,
        applies: |it| SchemaFeatures::may_replace(it.session, it.stmt),
        apply: |it| match it.on_temporary {
            true => Ok(()),
            false => parent_affinity::before_replace(it.session, it.stmt),
        },
    },
    // After `stored_asts` and `replace_triggers`, which remove the internal triggers that they do not expect.
    Rule {
        name: "trigger_carriers",
        kind: Compatibility,
        applies: |it| it.session.is_on(settings::RECURSIVE_TRIGGERS),
        apply: |it| match it.session.is_on(settings::RECURSIVE_TRIGGERS) {
            true => triggers::carriers::install(it.session, it.stmt),
            false => Ok(()),
        },
    },
    // After the other changes of the schema: it remembers the address of the schema that it leaves.
    Rule {
        name: "defer_foreign_keys",
        kind: ForeignKeys,
        applies: |_| true,
        apply: |it| defer_pragma::install(it.session),
    },
    Rule {
        name: "foreign_key_mismatch",
        kind: ForeignKeys,
        applies: |_| true,
        apply: |it| mismatch::check(it.session, it.stmt),
    },
];
