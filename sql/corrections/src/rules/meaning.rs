//! Checks, and corrections that must see the statement before it is optimized.

use ferrolite_sql_runtime::context::settings;
use ferrolite_sql_runtime::rule::Rule;
use ferrolite_sql_runtime::rule::RuleKind::{Check, Compatibility, ForeignKeys, Workaround};
use ferrolite_sql_schema::without_rowid;
use ferrolite_sql_syntax::ast::patterns;
use ferrolite_sql_syntax::expansion;
use ferrolite_sql_syntax::stage::rewrite::Owner;
use turso_parser::ast::Stmt;

use super::Rewrite;
use crate::checks::{aggregate_misuse, row_value_misuse, upsert_target_names, window_misuse};
use crate::compat::aggregates::{aggregate_in_update, outer_aggregates};
use crate::compat::queries::{json_subtypes, recursive_subquery_types};
use crate::compat::{
    dates_in_definitions, on_forward_reference, result_alias_in_subquery, row_values,
    short_circuit, upsert_subquery,
};
use crate::workarounds::conflicts::upsert_resolution::{self, Allowed};
use crate::workarounds::conflicts::{inserted_rowid, replaced_parent, upsert_target};
use crate::workarounds::queries::{exists_missing_function, rowid_scope};
use crate::workarounds::{
    case_affinity, changed_table, partial_index_rowid, replace_index_entry, rowid_auto_index,
    triggers, upsert_replace_constraint,
};

pub(super) const EXPRESSIONS: &[Rule<Rewrite<'static>>] = &[
    // A table whose CHECK misuses a row must still load.
    Rule {
        name: "row_value_misuse",
        kind: Check,
        applies: |it| it.features.row_values,
        apply: |it| match it.is_definition() {
            true => Ok(()),
            false => row_value_misuse::check(it.stmt, it.scope),
        },
    },
    // Before the rules for subqueries, which must see those that it builds. No index may be created that needs it,
    // because the VACUUM of an earlier release creates indexes again without the rules.
    Rule {
        name: "row_values",
        kind: Compatibility,
        applies: |it| it.features.row_values,
        apply: |it| {
            if matches!(it.stmt, Stmt::CreateIndex { .. }) && !matches!(it.owner, Owner::Schema) {
                return Ok(());
            }
            row_values::rewrite(it.stmt, it.scope, it.measured.terms)?;
            it.refresh()
        },
    },
    // After `expand_views`: a view may use these names too.
    Rule {
        name: "trigger_table_names",
        kind: Workaround,
        applies: |it| !matches!(it.owner, Owner::Session { .. }) && !it.is_definition(),
        apply: |it| match !matches!(it.owner, Owner::Session { .. }) && !it.is_definition() {
            true => triggers::table_names::rewrite(it.stmt, it.scope),
            false => Ok(()),
        },
    },
    // After `double_quoted_strings`, which reveals the `"now"` in a call.
    Rule {
        name: "dates_in_definitions",
        kind: Compatibility,
        applies: |it| it.is_definition(),
        apply: |it| match it.is_definition() {
            true => dates_in_definitions::mark(it.stmt),
            false => Ok(()),
        },
    },
    Rule {
        name: "row_affinity",
        kind: Workaround,
        applies: |it| !it.scope.sources.is_empty() || upsert_subquery::may_apply(it.stmt),
        apply: |it| triggers::row_affinity::rewrite(it.stmt, it.scope),
    },
    Rule {
        name: "case_affinity",
        kind: Workaround,
        applies: |it| it.own.case_affinity,
        apply: |it| case_affinity::rewrite(it.stmt, it.scope),
    },
    // Before `on_forward_reference`, which must see the tables behind an alias in ON, and before
    // `min_max_bare_columns`, which changes the aliased expression.
    Rule {
        name: "result_alias_in_subquery",
        kind: Compatibility,
        applies: |it| {
            it.own.alias_in_on
                || it.own.has_aliases && (it.features.has_queries || it.features.min_max)
        },
        apply: |it| it.visit(result_alias_in_subquery::ResultAliasInSubquery),
    },
    Rule {
        name: "on_forward_reference",
        kind: Compatibility,
        applies: |it| it.own.forward_reference,
        apply: |it| on_forward_reference::rewrite(it.stmt, it.scope),
    },
    Rule {
        name: "short_circuit",
        kind: Compatibility,
        applies: |it| it.own.fallible_call || it.features.has_queries,
        apply: |it| short_circuit::rewrite(it.stmt, it.scope),
    },
    Rule {
        name: "upsert_target_names",
        kind: Check,
        applies: |it| upsert_subquery::may_apply(it.stmt),
        apply: |it| upsert_target_names::check(it.stmt, it.scope),
    },
    Rule {
        name: "without_rowid_assignment",
        kind: Check,
        applies: |it| it.schema_has.without_rowid,
        apply: |it| without_rowid::check_target(it.stmt, it.target),
    },
    // Before `rowid_auto_index`: it qualifies a rowid that would otherwise be ambiguous.
    Rule {
        name: "without_rowid_reference",
        kind: Check,
        applies: |it| it.own.rowid,
        apply: |it| it.visit(without_rowid::NoRowid),
    },
    Rule {
        name: "rowid_scope",
        kind: Workaround,
        applies: |it| it.own.rowid && (it.features.has_queries || it.features.subqueries),
        apply: |it| rowid_scope::rewrite(it.stmt, it.scope),
    },
    // Before `upsert_subquery`, which hides the subqueries.
    Rule {
        name: "changed_table_upserts",
        kind: Workaround,
        applies: |it| it.features.has_queries && upsert_subquery::may_apply(it.stmt),
        apply: |it| changed_table::upserts::rewrite(it.stmt, it.scope),
    },
    // Turns subqueries into string literals, which pass through the later rules when they run. After
    // `without_rowid_reference`: it passes the rowid of any table.
    Rule {
        name: "upsert_subquery",
        kind: Compatibility,
        applies: |it| upsert_subquery::may_apply(it.stmt),
        apply: |it| {
            let main_only = matches!(it.owner, Owner::Schema);
            let repeats_returning = changed_table::returning::are_all_simple(it.stmt, it.scope)?;
            upsert_subquery::rewrite(it.stmt, it.scope, main_only, repeats_returning)
        },
    },
];

/// The subqueries of an upsert begin here when they run.
pub(super) const MEANING: &[Rule<Rewrite<'static>>] = &[
    // After `without_rowid_reference`, which would reject the rowid that this adds.
    Rule {
        name: "aggregate_in_update",
        kind: Compatibility,
        applies: |it| it.features.aggregates.has_call() && aggregate_in_update::may_apply(it.stmt),
        apply: |it| {
            aggregate_in_update::rewrite(it.stmt, it.scope)?;
            it.refresh()
        },
    },
    Rule {
        name: "partial_index_rowid",
        kind: Workaround,
        applies: |it| it.own.rowid && partial_index_rowid::may_apply(it.stmt),
        apply: |it| match it.owner {
            _ if !partial_index_rowid::may_apply(it.stmt) => Ok(()),
            Owner::Session { session, .. } => {
                let main = session.connection.current_schema();
                let is_in_main = std::ptr::eq(it.target, &*main);
                partial_index_rowid::check(it.stmt, it.scope, is_in_main)
            }
            Owner::Schema | Owner::TemporaryTrigger(..) => {
                rowid_auto_index::rewrite(it.stmt, it.scope)
            }
        },
    },
    Rule {
        name: "rowid_auto_index",
        kind: Workaround,
        applies: |it| it.own.rowid,
        apply: |it| match it.is_definition() {
            true => Ok(()),
            false => rowid_auto_index::rewrite(it.stmt, it.scope),
        },
    },
    // After `upsert_subquery`, which moves `excluded` out of subqueries, and `rowid_auto_index`, which does the opposite.
    Rule {
        name: "inserted_rowid",
        kind: Workaround,
        applies: |it| inserted_rowid::may_apply(it.stmt),
        apply: |it| inserted_rowid::rewrite(it.stmt, it.target),
    },
    // After `rowid_auto_index`, which changes the conflict target too.
    Rule {
        name: "upsert_target",
        kind: Workaround,
        applies: |it| upsert_subquery::may_apply(it.stmt),
        apply: |it| {
            let is_command = !matches!(it.owner, Owner::Session { .. });
            upsert_target::rewrite(it.stmt, it.target, is_command)
        },
    },
    // Before the next two rules, which change the OR clause and reject what this one leaves unresolved.
    Rule {
        name: "upsert_resolution",
        kind: Workaround,
        applies: |it| {
            upsert_resolution::may_apply(it.stmt)
                && (it.schema_has.replace_constraints
                    || patterns::or_conflict(it.stmt).is_some()
                    || upsert_subquery::may_apply(it.stmt))
        },
        apply: |it| {
            if !upsert_resolution::may_apply(it.stmt) {
                return Ok(());
            }
            let Owner::Session {
                session, schemas, ..
            } = it.owner
            else {
                return upsert_resolution::rewrite(
                    it.stmt,
                    it.target,
                    &[it.target],
                    Allowed::Nothing,
                )
                .map(drop);
            };
            let allowed = match session.is_on(settings::RECURSIVE_TRIGGERS) {
                true => Allowed::PlanWithoutReplace,
                false => Allowed::Plan,
            };
            let reachable: Vec<_> = [schemas.main()]
                .into_iter()
                .chain(schemas.temporary())
                .collect();
            it.info.conflicts =
                upsert_resolution::rewrite(it.stmt, it.target, &reachable, allowed)?;
            if it.info.conflicts.is_some() {
                // The engine compiles the UPDATE triggers for an added clause.
                let foreign_keys = session.connection.foreign_keys_enabled();
                expansion::check_actions(it.stmt, schemas, foreign_keys)?;
            }
            Ok(())
        },
    },
    Rule {
        name: "upsert_replace_constraint",
        kind: Workaround,
        applies: |it| upsert_subquery::may_apply(it.stmt),
        apply: |it| {
            let is_command = !matches!(it.owner, Owner::Session { .. });
            upsert_replace_constraint::rewrite(it.stmt, it.target, is_command)
        },
    },
    Rule {
        name: "replace_index_entry",
        kind: Workaround,
        applies: |it| it.schema_has.replace_constraints && matches!(it.stmt, Stmt::Insert { .. }),
        apply: |it| replace_index_entry::rewrite(it.stmt, it.target),
    },
    Rule {
        name: "replaced_parent",
        kind: ForeignKeys,
        applies: |it| {
            let is_command = !matches!(it.owner, Owner::Session { .. });
            it.schema_has.actions && replaced_parent::may_apply(it.stmt, it.target, is_command)
        },
        apply: |it| match it.enforces_keys() {
            true => replaced_parent::rewrite(it.stmt, it.target),
            false => Ok(()),
        },
    },
    // Before the optimizations, which change the order of conditions.
    Rule {
        name: "changed_table_nested_conditions",
        kind: Workaround,
        applies: |it| it.features.has_queries && changed_table::joins::may_apply(it.stmt),
        apply: |it| changed_table::nested_conditions::rewrite(it.stmt, it.scope),
    },
    // Before the optimizations, which change the order of joins.
    Rule {
        name: "changed_table_joins",
        kind: Workaround,
        applies: |it| it.features.has_queries && changed_table::joins::may_apply(it.stmt),
        apply: |it| changed_table::joins::rewrite(it.stmt, it.scope, it.enforces_keys()),
    },
    // Before the rules that add or move aggregates.
    Rule {
        name: "aggregate_misuse",
        kind: Check,
        applies: |it| it.features.aggregates.may_be_misplaced(),
        apply: |it| aggregate_misuse::check(it.stmt, it.scope),
    },
    Rule {
        name: "window_misuse",
        kind: Check,
        applies: |it| it.features.aggregates.window || it.features.aggregates.window_clause,
        apply: |it| {
            let has_subqueries = it.features.aggregates.subquery;
            it.visit(window_misuse::WindowMisuse { has_subqueries })
        },
    },
    // Before the optimizer, which may omit the result of such a subquery.
    Rule {
        name: "exists_missing_function",
        kind: Workaround,
        applies: |it| it.own.exists,
        apply: |it| exists_missing_function::rewrite(it.stmt, it.scope),
    },
    // Before the rules that replace columns with their expressions, or add subqueries.
    Rule {
        name: "json_subtypes",
        kind: Compatibility,
        applies: |it| it.own.json_subtype,
        apply: |it| {
            if (!it.is_definition() || it.features.has_query())
                && json_subtypes::rewrite(it.stmt, it.scope)?
            {
                it.extend()?;
            }
            Ok(())
        },
    },
    // Before the optimizer, which may flatten other subqueries than SQLite does.
    Rule {
        name: "recursive_subquery_types",
        kind: Compatibility,
        applies: |it| it.features.has_cte_and_subquery() && it.features.compound,
        apply: |it| recursive_subquery_types::rewrite(it.stmt, it.scope),
    },
    // Before the remaining rules, which assume that an aggregate belongs to the query that contains it.
    Rule {
        name: "outer_aggregates",
        kind: Compatibility,
        applies: |it| it.features.aggregates.has_groups() && it.features.aggregates.subquery,
        apply: |it| it.visit(outer_aggregates::visitor()),
    },
];
