//! Rules on a statement as it was written.

use std::sync::Arc;

use ferrolite_sql_corrections::checks::statements;
use ferrolite_sql_corrections::compat::instead_of_ddl;
use ferrolite_sql_corrections::workarounds::{strict_check_types, triggers};
use ferrolite_sql_runtime::context::temporary;
use ferrolite_sql_runtime::rule::Rule;
use ferrolite_sql_runtime::rule::RuleKind::{
    Check, Compatibility, ForeignKeys, Optimization, Workaround,
};
use ferrolite_sql_schema::foreign_keys::replace_reinsert;
use ferrolite_sql_schema::foreign_keys::self_referencing::Tree;
use ferrolite_sql_schema::{autoincrement, definitions};
use ferrolite_sql_syntax::ast::patterns;
use ferrolite_sql_syntax::stage::rewrite::Validity;
use turso_parser::ast::{ResolveType, Stmt};

use crate::ddl::{Definition, alter_table, virtual_tables};
use crate::stages::{self, Analysis};
use crate::{changed_objects, temporary_schema, temporary_views};

/// Stage 5: rules that need a client's statement as it was written, before views and subqueries are rewritten.
pub(crate) const ANALYSIS: &[Rule<Analysis<'static>>] = &[
    Rule {
        name: "temp_schema_qualifier",
        kind: Check,
        applies: |it| statements::may_name_temporary_schema(it.sent),
        apply: |it| statements::check_temporary_schema(it.stmt),
    },
    Rule {
        name: "replace_reinsert",
        kind: Workaround,
        applies: |it| it.schema_has.triggers,
        apply: |it| {
            it.info.corrections.edits.written_back =
                replace_reinsert::endangered(it.target, it.stmt);
            Ok(())
        },
    },
    Rule {
        name: "trigger_new_row",
        kind: Workaround,
        applies: |it| it.schema_has.triggers,
        apply: |it| {
            it.info.corrections.edits.converts_new_row |= triggers::may_fire(it.stmt, it.schemas);
            Ok(())
        },
    },
    Rule {
        name: "triggers_in_actions",
        kind: ForeignKeys,
        applies: |it| it.schema_has.triggers && it.schema_has.actions,
        apply: |it| {
            it.info.corrections.edits.aborts_in_actions = triggers::may_fire(it.stmt, it.schemas);
            Ok(())
        },
    },
    Rule {
        name: "returning_before_triggers",
        kind: Workaround,
        applies: |it| it.schema_has.triggers,
        apply: |it| {
            if triggers::may_fire(it.stmt, it.schemas) {
                let is_observable = triggers::returning_order::is_observable(it.stmt)?;
                it.info.corrections.edits.returns_before_triggers = is_observable;
            }
            Ok(())
        },
    },
    Rule {
        name: "temporary_corrections",
        kind: ForeignKeys,
        applies: |it| it.schemas.temporary().is_some(),
        apply: |it| temporary_schema::prepare(it.session, it.stmt, it.schemas),
    },
    // After `temporary_corrections`, which records the schema as loaded.
    Rule {
        name: "hidden_table_triggers",
        kind: Workaround,
        applies: |it| matches!(it.stmt, Stmt::DropTable { .. }),
        apply: |it| {
            if !it.on_temporary {
                return Ok(());
            }

            let kept = triggers::hidden_table_triggers::find(it.stmt, &it.session.temporary);
            if !kept.is_empty() {
                temporary_schema::invalidate_triggers(it.session)?;
            }
            it.info.corrections.kept_triggers = kept;
            Ok(())
        },
    },
    Rule {
        name: "deferred_actions",
        kind: ForeignKeys,
        applies: |it| {
            it.schema_has.deferred_actions
                || patterns::or_conflict(it.stmt) == Some(ResolveType::Replace)
        },
        apply: |it| {
            it.info.has_deferred_actions = replace_reinsert::acts_on_deferred(it.target, it.stmt);
            Ok(())
        },
    },
    Rule {
        name: "self_referencing",
        kind: Optimization,
        applies: |it| it.schema_has.self_references,
        apply: |it| {
            if !it.on_temporary {
                it.info.tree = Tree::of(it.stmt, it.target).map(Arc::new);
            }
            Ok(())
        },
    },
    // Replaces the statement with a placeholder. Before `schema_text`, which must not also treat it as a schema
    // change; `definitions` recognizes the placeholder and checks the text instead.
    Rule {
        name: "instead_of_ddl",
        kind: Compatibility,
        applies: |it| !patterns::is_dml(it.stmt),
        apply: |it| {
            it.info.triggers = instead_of_ddl::take(it.stmt, it.sent, it.schemas, it.on_temporary)?;
            Ok(())
        },
    },
    Rule {
        name: "definitions",
        kind: Check,
        applies: |it| !patterns::is_dml(it.stmt),
        apply: |it| definitions::check(it.stmt, it.sent),
    },
    Rule {
        name: "schema_text",
        kind: Compatibility,
        applies: |it| !patterns::is_dml(it.stmt),
        apply: |it| {
            if it.is_run {
                it.info.definition = Definition::of(it.stmt, it.parsed, it.target).map(Arc::new);
            }
            Ok(())
        },
    },
    // Replaces the statement with a placeholder. After `schema_text`, which would reset the definition, and before
    // `changed_objects`, because the whole schema is reloaded.
    Rule {
        name: "virtual_table_ddl",
        kind: Compatibility,
        applies: |it| !patterns::is_dml(it.stmt),
        apply: |it| {
            let change = virtual_tables::Change::take(it.stmt, it.sent, it.schemas.visible())?;
            if let Some(change) = change.filter(|_| it.is_run) {
                it.info.definition = Some(Arc::new(Definition::VirtualTable(change)));
            }
            Ok(())
        },
    },
    Rule {
        name: "changed_objects",
        kind: Optimization,
        applies: |it| !patterns::is_dml(it.stmt),
        apply: |it| {
            it.info.changed = changed_objects::of(it.stmt, it.target);
            Ok(())
        },
    },
    // Replaces the statement with a placeholder. After `schema_text`, which would reset the definition.
    Rule {
        name: "alter_table",
        kind: Compatibility,
        applies: |it| matches!(it.stmt, Stmt::AlterTable(_)),
        apply: |it| {
            if !matches!(it.stmt, Stmt::AlterTable(_)) {
                return Ok(());
            }

            let visible = it.schemas.visible();
            let alteration = alter_table::Alteration::of(it.stmt, it.sent, visible)?;
            let definition = alteration.filter(|_| it.is_run).map(Definition::Alter);
            it.info.definition = definition.map(Arc::new);
            *it.stmt = instead_of_ddl::nothing();
            Ok(())
        },
    },
    // After `definitions` and `schema_text`, which must see the keyword that this removes.
    Rule {
        name: "autoincrement",
        kind: Workaround,
        applies: |it| matches!(it.stmt, Stmt::CreateTable { .. }),
        apply: |it| autoincrement::take(it.stmt).map(drop),
    },
    Rule {
        name: "strict_check_types",
        kind: Workaround,
        applies: |it| matches!(it.stmt, Stmt::CreateTable { .. }),
        apply: |it| {
            strict_check_types::rewrite(it.stmt);
            Ok(())
        },
    },
    // After `definitions` and `schema_text`, which must see the query that this replaces.
    Rule {
        name: "temporary_view_using",
        kind: Workaround,
        applies: |it| matches!(it.stmt, Stmt::CreateView { .. }),
        apply: |it| match temporary::creates(it.stmt) {
            true => temporary_views::rewrite(it.stmt, it.schemas.temporary()),
            false => Ok(()),
        },
    },
    // After `definitions`, which checks the body as it was written.
    Rule {
        name: "temporary_trigger_body",
        kind: Compatibility,
        applies: |it| temporary::creates_trigger(it.stmt, it.on_temporary),
        apply: |it| {
            if !temporary::creates_trigger(it.stmt, it.on_temporary) {
                return Ok(());
            }

            let trace = it.session.trace.get();
            stages::for_temporary_trigger(it.stmt, it.schemas, Validity::AnySchema, trace).map(drop)
        },
    },
];
