//! The rule pipeline: every check and rewrite, in the order in which they run.
//!
//! Each rule receives the statement as the earlier rules have left it. Where the order matters, a comment gives the
//! reason. The table is divided into [stages](super::stages), which differ in what their rules can see.
//!
//! Each rule has a golden script of the same name in `sql/tests/rules`. Unless the rule is an optimization, the script
//! contains a canary: a case that the engine gets wrong when the rule is switched off.

use std::sync::Arc;

use turso_parser::ast::Stmt;

use super::features::Features;
use super::stages::{
    self, Analysis, Compiled, Input, Owner, Parse, Preparation, Rewrite, Text, Validity,
};
use super::{stored_ast, temporary_schema};
use crate::budget::compilation;
use crate::checks::{definitions, expansion, statements};
use crate::compat::{
    case_sensitive_like, declared_types, double_quoted_strings, expand_in_table, expand_views,
    instead_of_ddl, instead_of_triggers, min_max_bare_columns, on_forward_reference,
    order_by_names, result_alias_in_subquery, short_circuit, subquery_column_names,
    upsert_subquery, view_dml,
};
use crate::context::{settings, temporary};
use crate::ddl::Definition;
use crate::engine::programs;
use crate::foreign_keys::{
    defer_pragma, hazards, mismatch, parent_affinity, partial_indexes, replace_reinsert,
    self_referencing,
};
use crate::optimizer::{
    self, interrupt_points, join_order_for_limit, prefer_filter_index, top_n_sort,
};
use crate::parser::{balance_and_or, bracket_identifiers, references_not_null};
use crate::rule::RuleKind::{Check, Compatibility, ForeignKeys, Optimization, Workaround};
use crate::rule::{Rule, RuleInfo};
use crate::schema::{autoincrement, create_table_text, without_rowid};
use crate::workarounds::conflicts::upsert_resolution::{self, Allowed};
use crate::workarounds::conflicts::{do_update_aborts, resolution_program, upsert_target};
use crate::workarounds::triggers;
use crate::workarounds::{
    blob_concat, case_affinity, cte_scope, expression_column_names, replace_index_entry,
    rowid_auto_index, upsert_replace_constraint,
};

/// Stage 1: edits that the session makes before it calls the engine. The later stages, and the text that the engine
/// stores, treat the result as what the client sent.
pub(super) const INPUT: &[Rule<Input<'static>>] = &[Rule {
    name: "bracket_identifiers",
    kind: Workaround,
    applies: |_| true,
    apply: |it| {
        it.edited = bracket_identifiers::with_quotes(it.sql)?;
        Ok(())
    },
}];

/// Stage 2: edits to the text of a client's statement, where the engine could not parse it or would store it wrongly.
pub(super) const TEXT: &[Rule<Text<'static>>] = &[
    Rule {
        name: "create_table_text",
        kind: Compatibility,
        applies: |_| true,
        apply: |it| {
            it.table = create_table_text::kept(it.sql)?;
            Ok(())
        },
    },
    // For CREATE TABLE, `create_table_text` has made the same edit.
    Rule {
        name: "references_not_null",
        kind: Workaround,
        applies: |_| true,
        apply: |it| {
            it.alter = references_not_null::in_alter(it.sql);
            Ok(())
        },
    },
    // After `references_not_null`, whose edit it includes. For CREATE TABLE, `create_table_text` has made the same edits.
    Rule {
        name: "constraint_syntax",
        kind: Compatibility,
        applies: |_| true,
        apply: |it| {
            let edited = create_table_text::constraint_syntax::in_added_column(it.sql);
            it.alter = edited.or(it.alter.take());
            Ok(())
        },
    },
    Rule {
        name: "digit_separators",
        kind: Check,
        applies: |it| crate::parser::numeric_literals::may_apply(it.sql),
        apply: |it| crate::parser::numeric_literals::check(it.sql),
    },
    // After `references_not_null`, whose edit it replaces.
    Rule {
        name: "alter_table_syntax",
        kind: Compatibility,
        applies: |_| true,
        apply: |it| {
            it.alter = crate::ddl::alter_table::syntax::stand_in(it.sql).or(it.alter.take());
            Ok(())
        },
    },
];

/// Stage 3: recovery from errors of the engine's parser. It also runs for the engine's own statements.
pub(super) const PARSE: &[Rule<Parse<'static>>] = &[
    Rule {
        name: "expression_depth",
        kind: Compatibility,
        applies: |it| it.result.as_ref().is_err_and(balance_and_or::is_too_deep),
        apply: |it| {
            if let Some(parsed) = balance_and_or::parse_too_deep(it.sql) {
                it.result = Ok(parsed);
            }
            Ok(())
        },
    },
    Rule {
        name: "empty_in_sort_term",
        kind: Workaround,
        applies: |it| matches!(&it.result, Ok((_, end)) if it.sql.get(..*end).is_some_and(crate::parser::empty_in_sort_term::may_apply)),
        apply: |it| {
            if let Ok((Some(cmd), end)) = &mut it.result
                && let Some(parsed) = it
                    .sql
                    .get(..*end)
                    .and_then(crate::parser::empty_in_sort_term::parse)
            {
                *cmd = parsed;
            }
            Ok(())
        },
    },
];

/// Stage 4: adjustments to the engine's in-memory schema for a client's statement, and the checks that query the
/// database. No reference to the schema is held during this stage, because each change would then copy it.
pub(super) const PREPARATION: &[Rule<Preparation<'static>>] = &[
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
        apply: |it| crate::checks::trigger_definition::unqualify(it.stmt),
    },
    // Before every rule that resolves a name: a temporary object hides a permanent one.
    Rule {
        name: "temporary_objects",
        kind: Compatibility,
        applies: |_| true,
        apply: |it| {
            it.session
                .temporary
                .refresh(&it.session.connection, it.stmt)?;
            it.on_temporary = it.session.temporary.is_target(it.stmt);
            Ok(())
        },
    },
    // A first time before `stored_asts`, which adds internal triggers for the keys that the client has deferred.
    Rule {
        name: "defer_foreign_keys",
        kind: ForeignKeys,
        applies: |it| defer_pragma::lifts_restrict(it.session),
        apply: |it| defer_pragma::install(it.session),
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
        apply: |it| crate::workarounds::generated_columns::reindex::prepare(it.session, it.stmt),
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
        apply: |it| crate::checks::trigger_definition::check_table(it.stmt, it.session),
    },
    Rule {
        name: "missing_table",
        kind: Check,
        applies: |_| true,
        apply: |it| statements::table(it.stmt, &it.session.connection),
    },
    // For temporary tables, `temporary_corrections` adds the same triggers.
    Rule {
        name: "replace_triggers",
        kind: ForeignKeys,
        applies: |it| !it.on_temporary,
        apply: |it| parent_affinity::before_replace(it.session, it.stmt),
    },
    // After `stored_asts` and `replace_triggers`, which remove the internal triggers that they do not expect.
    Rule {
        name: "trigger_carriers",
        kind: Compatibility,
        applies: |it| it.session.is_on(settings::RECURSIVE_TRIGGERS),
        apply: |it| triggers::carriers::install(it.session, it.stmt),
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

/// Stage 5: rules that need a client's statement as it was written, before views and subqueries are rewritten.
pub(super) const ANALYSIS: &[Rule<Analysis<'static>>] = &[
    Rule {
        name: "replace_reinsert",
        kind: Workaround,
        applies: |_| true,
        apply: |it| {
            it.info.edits.written_back = replace_reinsert::endangered(it.target, it.stmt);
            Ok(())
        },
    },
    Rule {
        name: "trigger_new_row",
        kind: Workaround,
        applies: |it| triggers::may_fire(it.stmt, it.schemas),
        apply: |it| {
            it.info.edits.converts_new_row = true;
            Ok(())
        },
    },
    Rule {
        name: "returning_before_triggers",
        kind: Workaround,
        applies: |it| triggers::may_fire(it.stmt, it.schemas),
        apply: |it| {
            let is_observable = triggers::returning_order::is_observable(it.stmt)?;
            it.info.edits.returns_before_triggers = is_observable;
            Ok(())
        },
    },
    Rule {
        name: "temporary_corrections",
        kind: ForeignKeys,
        applies: |_| true,
        apply: |it| temporary_schema::prepare(it.session, it.stmt, it.schemas),
    },
    Rule {
        name: "deferred_actions",
        kind: ForeignKeys,
        applies: |_| true,
        apply: |it| {
            it.info.has_deferred_actions = replace_reinsert::acts_on_deferred(it.target, it.stmt);
            Ok(())
        },
    },
    Rule {
        name: "self_referencing",
        kind: Optimization,
        applies: |it| !it.on_temporary,
        apply: |it| {
            it.info.tree = self_referencing::of(it.stmt, it.target);
            Ok(())
        },
    },
    // Replaces the statement with a placeholder. Before `schema_text`, which must not also treat it as a schema
    // change; `definitions` recognizes the placeholder and checks the text instead.
    Rule {
        name: "instead_of_ddl",
        kind: Compatibility,
        applies: |_| true,
        apply: |it| {
            it.info.triggers = instead_of_ddl::take(it.stmt, it.sent, it.schemas, it.on_temporary)?;
            Ok(())
        },
    },
    Rule {
        name: "definitions",
        kind: Check,
        applies: |_| true,
        apply: |it| definitions::check(it.stmt, it.sent),
    },
    Rule {
        name: "schema_text",
        kind: Compatibility,
        applies: |it| it.is_run,
        apply: |it| {
            let definition = Definition::of(it.stmt, it.parsed, it.target);
            it.info.definition = definition.map(Arc::new);
            Ok(())
        },
    },
    // Replaces the statement with a placeholder. After `schema_text`, which would reset the definition.
    Rule {
        name: "alter_table",
        kind: Compatibility,
        applies: |it| matches!(it.stmt, Stmt::AlterTable(_)),
        apply: |it| {
            let visible = it.schemas.visible();
            let alteration = crate::ddl::alter_table::Alteration::of(it.stmt, it.sent, visible)?;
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
            crate::workarounds::strict_check_types::rewrite(it.stmt);
            Ok(())
        },
    },
    // After `definitions`, which checks the body as it was written.
    Rule {
        name: "temporary_trigger_body",
        kind: Compatibility,
        applies: |it| temporary::creates_trigger(it.stmt, it.on_temporary),
        apply: |it| {
            let trace = it.session.trace.get();
            stages::for_temporary_trigger(it.stmt, it.schemas, Validity::AnySchema, trace)
        },
    },
];

/// Stage 6: size checks. They precede every rule that copies a part of the statement, and their result determines the
/// [work limit](crate::ast::work_limit) of the next stage.
pub(super) const EXPANSION: &[Rule<Rewrite<'static>>] = &[
    // First, so that the query which it builds on the view is measured and rewritten like any other.
    Rule {
        name: "view_dml",
        kind: Compatibility,
        applies: |_| true,
        apply: |it| {
            let temporary = match it.owner {
                Owner::Schema => None,
                Owner::TemporaryTrigger(schemas, ..) | Owner::Session { schemas, .. } => {
                    schemas.temporary()
                }
            };
            it.info.edits.returns_view_rows =
                view_dml::rewrite(it.stmt, it.target, temporary, it.scope)?;
            Ok(())
        },
    },
    Rule {
        name: "expansion_limit",
        kind: Check,
        applies: |_| true,
        apply: |it| {
            it.measured = expansion::check(it.stmt, it.scope.schema)?;
            Ok(())
        },
    },
    Rule {
        name: "trigger_expansion_limit",
        kind: Check,
        applies: |it| matches!(it.owner, Owner::Session { .. }),
        apply: |it| {
            let Owner::Session {
                session, schemas, ..
            } = it.owner
            else {
                return Ok(());
            };
            let foreign_keys = session.connection.foreign_keys_enabled();
            let terms = expansion::check_actions(it.stmt, schemas, foreign_keys)?;
            compilation::watch(&session.connection, terms)
        },
    },
];

/// Stage 7: rewrites of the AST. The statement's [`Features`] determine which of them apply.
pub(super) const REWRITE: &[Rule<Rewrite<'static>>] = &[
    // Before `expand_views`, and the rules that expand `*`.
    Rule {
        name: "insert_transfer",
        kind: Compatibility,
        applies: |it| it.features.star && matches!(it.stmt, Stmt::Insert { .. }),
        apply: |it| {
            crate::compat::insert_transfer::rewrite(it.stmt, it.scope.schema);
            Ok(())
        },
    },
    // Before `expand_views`: the columns of a view are named differently from those of a subquery.
    Rule {
        name: "subquery_column_names",
        kind: Compatibility,
        applies: |it| {
            let is_in_trigger = !matches!(it.owner, Owner::Session { .. });
            (it.features.star || it.features.double_quoted || is_in_trigger)
                && it.features.subqueries
        },
        apply: |it| it.visit(subquery_column_names::SubqueryColumnNames),
    },
    // Before the remaining rules, so that they reach the queries of views.
    Rule {
        name: "expand_views",
        kind: Compatibility,
        applies: |it| (it.features.views || it.features.in_table) && !it.outlives_schema(),
        apply: |it| {
            expand_views::rewrite(it.stmt, it.scope)?;
            it.features = Features::of(it.stmt, it.scope)?;
            Ok(())
        },
    },
    // Before the rules that resolve names, because it moves queries to where their names are in scope.
    Rule {
        name: "correlated_cte",
        kind: Workaround,
        applies: |it| it.features.cte_and_subquery,
        apply: |it| {
            crate::workarounds::queries::correlated_cte::rewrite(
                it.stmt,
                it.scope,
                it.features.double_quoted,
            )
        },
    },
    Rule {
        name: "boolean_columns",
        kind: Workaround,
        applies: |it| it.features.boolean,
        apply: |it| match (&it.stmt, it.owner) {
            (Stmt::CreateIndex { .. }, Owner::Session { .. }) => {
                crate::checks::boolean_columns::check_index(it.stmt, it.scope)
            }
            _ if it.is_definition() && !it.features.has_query() => Ok(()),
            _ => it.visit(crate::checks::boolean_columns::BooleanColumns),
        },
    },
    // After `boolean_columns`, which reveals the references to such columns of tables.
    Rule {
        name: "boolean_names",
        kind: Compatibility,
        applies: |it| it.features.boolean_names,
        apply: |it| {
            crate::compat::queries::boolean_names::rewrite(it.stmt, it.scope)?;
            it.features = Features::of(it.stmt, it.scope)?;
            Ok(())
        },
    },
    // Before the rules for VALUES and subqueries, which must see those that it builds.
    Rule {
        name: "in_rows",
        kind: Workaround,
        applies: |it| it.features.in_rows && !it.is_definition(),
        apply: |it| {
            it.visit(crate::workarounds::queries::in_rows::InRows)?;
            it.features = Features::of(it.stmt, it.scope)?;
            Ok(())
        },
    },
    // Before the rules that read ORDER BY and GROUP BY, which recognize only the usual spellings.
    Rule {
        name: "sort_terms",
        kind: Compatibility,
        applies: |it| it.features.sort_terms,
        apply: |it| it.visit(crate::compat::queries::sort_terms::SortTerms),
    },
    Rule {
        name: "aggregate_values",
        kind: Compatibility,
        applies: |it| it.features.aggregate_values,
        apply: |it| {
            crate::compat::queries::aggregate_values::rewrite(it.stmt, it.scope)?;
            it.features = Features::of(it.stmt, it.scope)?;
            Ok(())
        },
    },
    Rule {
        name: "unused_windows",
        kind: Compatibility,
        applies: |it| it.features.aggregates.window_clause,
        apply: |it| it.visit(crate::compat::aggregates::unused_windows::UnusedWindows),
    },
    // Before the rules that change expressions: a column may be named after the text of its expression.
    Rule {
        name: "expression_column_names",
        kind: Workaround,
        applies: |it| it.features.unnamed_column,
        apply: |it| it.visit(expression_column_names::ExpressionColumnNames::new(it.stmt)),
    },
    // `expand_views` has done this already, except in a temporary trigger.
    Rule {
        name: "expand_in_table",
        kind: Compatibility,
        applies: |it| it.features.in_table,
        apply: |it| it.visit(expand_in_table::ExpandInTable),
    },
    // Before `double_quoted_strings`, after which such a key looks like a column name in single quotes.
    Rule {
        name: "constant_index_keys",
        kind: Compatibility,
        applies: |it| it.features.double_quoted && it.is_definition(),
        apply: |it| {
            crate::compat::constant_index_keys::rewrite(it.stmt, it.scope);
            Ok(())
        },
    },
    // Before the rules that move expressions: whether a word is a name or a string depends on where it was written.
    Rule {
        name: "double_quoted_strings",
        kind: Compatibility,
        applies: |it| it.features.double_quoted,
        apply: |it| match it.outlives_schema() {
            true => it.visit(double_quoted_strings::WithoutTables),
            false => it.visit(double_quoted_strings::DoubleQuotedStrings),
        },
    },
    // A table whose CHECK misuses a row must still load.
    Rule {
        name: "row_value_misuse",
        kind: Check,
        applies: |it| it.features.row_values && !it.is_definition(),
        apply: |it| crate::checks::row_value_misuse::check(it.stmt, it.scope),
    },
    // Before the rules for subqueries, which must see those that it builds. No index may be created that needs it,
    // because VACUUM creates indexes again without the rules.
    Rule {
        name: "row_values",
        kind: Compatibility,
        applies: |it| {
            let is_index = matches!(it.stmt, Stmt::CreateIndex { .. });
            it.features.row_values && (!is_index || matches!(it.owner, Owner::Schema))
        },
        apply: |it| {
            crate::compat::row_values::rewrite(it.stmt, it.scope, it.measured.terms)?;
            it.features = Features::of(it.stmt, it.scope)?;
            Ok(())
        },
    },
    // After `expand_views`: a view may use these names too.
    Rule {
        name: "trigger_table_names",
        kind: Workaround,
        applies: |it| !matches!(it.owner, Owner::Session { .. }) && !it.is_definition(),
        apply: |it| triggers::table_names::rewrite(it.stmt, it.scope),
    },
    // After `double_quoted_strings`, which reveals the `"now"` in a call.
    Rule {
        name: "dates_in_definitions",
        kind: Compatibility,
        applies: |it| it.is_definition(),
        apply: |it| crate::compat::dates_in_definitions::mark(it.stmt),
    },
    Rule {
        name: "trigger_rowid_affinity",
        kind: Workaround,
        applies: |it| !it.scope.sources.is_empty(),
        apply: |it| it.visit(triggers::rowid_affinity::RowidAffinity),
    },
    Rule {
        name: "case_affinity",
        kind: Workaround,
        applies: |it| it.features.case_affinity,
        apply: |it| it.visit(case_affinity::CaseAffinity),
    },
    // Before `on_forward_reference`, which must see the tables behind an alias in ON, and before
    // `min_max_bare_columns`, which changes the aliased expression.
    Rule {
        name: "result_alias_in_subquery",
        kind: Compatibility,
        applies: |it| it.features.alias_reference,
        apply: |it| it.visit(result_alias_in_subquery::ResultAliasInSubquery),
    },
    Rule {
        name: "on_forward_reference",
        kind: Compatibility,
        applies: |it| it.features.forward_reference,
        apply: |it| on_forward_reference::rewrite(it.stmt, it.scope),
    },
    Rule {
        name: "short_circuit",
        kind: Compatibility,
        applies: |it| it.features.fallible_call,
        apply: |it| short_circuit::rewrite(it.stmt, it.scope),
    },
    Rule {
        name: "upsert_target_names",
        kind: Check,
        applies: |it| upsert_subquery::may_apply(it.stmt),
        apply: |it| crate::checks::upsert_target_names::check(it.stmt, it.scope),
    },
    Rule {
        name: "without_rowid_assignment",
        kind: Check,
        applies: |_| true,
        apply: |it| without_rowid::check_target(it.stmt, it.target),
    },
    // Before `rowid_auto_index`: it qualifies a rowid that would otherwise be ambiguous.
    Rule {
        name: "without_rowid_reference",
        kind: Check,
        applies: |it| it.features.rowid,
        apply: |it| it.visit(without_rowid::NoRowid),
    },
    Rule {
        name: "rowid_scope",
        kind: Workaround,
        applies: |it| it.features.rowid && (it.features.has_queries || it.features.subqueries),
        apply: |it| it.visit(crate::workarounds::queries::rowid_scope::RowidScope),
    },
    Rule {
        name: "upsert_aggregates",
        kind: Workaround,
        applies: |it| {
            let usage = it.features.aggregates;
            usage.subquery
                && (usage.has_call() || usage.group_by)
                && upsert_subquery::may_apply(it.stmt)
        },
        apply: |it| crate::workarounds::aggregates::upsert_aggregates::rewrite(it.stmt, it.scope),
    },
    // Turns subqueries into string literals, which later rules cannot look into. After `without_rowid_reference`: it
    // passes the rowid of any table.
    Rule {
        name: "upsert_subquery",
        kind: Compatibility,
        applies: |it| upsert_subquery::may_apply(it.stmt),
        apply: |it| upsert_subquery::rewrite(it.stmt, it.scope, matches!(it.owner, Owner::Schema)),
    },
    // Before `min_max_bare_columns` and the optimizer: the statement as written determines where a column comes from.
    Rule {
        name: "declared_types",
        kind: Compatibility,
        applies: |it| {
            it.features.indirect
                || it.features.min_max
                || it.features.aggregates.may_show_bare_column()
        },
        apply: |it| {
            it.info.declared = declared_types::types(it.stmt, it.scope);
            Ok(())
        },
    },
    // After `without_rowid_reference`, which would reject the rowid that this adds.
    Rule {
        name: "aggregate_in_update",
        kind: Compatibility,
        applies: |it| {
            it.features.aggregates.has_call()
                && crate::compat::aggregates::aggregate_in_update::may_apply(it.stmt)
        },
        apply: |it| {
            crate::compat::aggregates::aggregate_in_update::rewrite(it.stmt, it.scope)?;
            it.features = Features::of(it.stmt, it.scope)?;
            Ok(())
        },
    },
    Rule {
        name: "rowid_auto_index",
        kind: Workaround,
        applies: |it| it.features.rowid && !it.is_definition(),
        apply: |it| it.visit(rowid_auto_index::RowidAlias),
    },
    Rule {
        name: "blob_concat",
        kind: Workaround,
        applies: |it| it.features.blob_concat && !it.is_definition(),
        apply: |it| it.visit(blob_concat::BlobConcat),
    },
    // After `rowid_auto_index` and `blob_concat`, which change the conflict target too.
    Rule {
        name: "upsert_target",
        kind: Workaround,
        applies: |it| upsert_subquery::may_apply(it.stmt),
        apply: |it| upsert_target::rewrite(it.stmt, it.target),
    },
    // Before the next two rules, which change the OR clause and reject what this one leaves unresolved.
    Rule {
        name: "upsert_resolution",
        kind: Workaround,
        applies: |it| upsert_resolution::may_apply(it.stmt),
        apply: |it| {
            let Owner::Session {
                session, schemas, ..
            } = it.owner
            else {
                return upsert_resolution::rewrite(it.stmt, it.target, Allowed::Nothing).map(drop);
            };
            let allowed = match session.is_on(settings::RECURSIVE_TRIGGERS) {
                true => Allowed::PlanWithoutReplace,
                false => Allowed::Plan,
            };
            it.info.conflicts = upsert_resolution::rewrite(it.stmt, it.target, allowed)?;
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
        apply: |it| upsert_replace_constraint::rewrite(it.stmt, it.target),
    },
    Rule {
        name: "replace_index_entry",
        kind: Workaround,
        applies: |it| matches!(it.stmt, Stmt::Insert { .. }),
        apply: |it| replace_index_entry::rewrite(it.stmt, it.target),
    },
    // Before the rules that add or move aggregates.
    Rule {
        name: "aggregate_misuse",
        kind: Check,
        applies: |it| it.features.aggregates.may_be_misplaced(),
        apply: |it| crate::checks::aggregate_misuse::check(it.stmt, it.scope),
    },
    Rule {
        name: "window_misuse",
        kind: Check,
        applies: |it| it.features.aggregates.window || it.features.aggregates.window_clause,
        apply: |it| {
            let has_subqueries = it.features.aggregates.subquery;
            it.visit(crate::checks::window_misuse::WindowMisuse { has_subqueries })
        },
    },
    // Before the remaining rules, which assume that an aggregate belongs to the query that contains it.
    Rule {
        name: "outer_aggregates",
        kind: Compatibility,
        applies: |it| it.features.aggregates.has_groups() && it.features.aggregates.subquery,
        apply: |it| it.visit(crate::compat::aggregates::outer_aggregates::visitor()),
    },
    Rule {
        name: "min_max_bare_columns",
        kind: Compatibility,
        applies: |it| it.features.min_max,
        apply: |it| it.visit(min_max_bare_columns::MinMaxBareColumns),
    },
    Rule {
        name: "order_by_names",
        kind: Compatibility,
        applies: |it| it.features.order_by_names,
        apply: |it| it.visit(order_by_names::OrderByNames::default()),
    },
    // Before the optimizer, which pushes the new conditions down and orders joins by them.
    Rule {
        name: "row_value_conditions",
        kind: Optimization,
        applies: |it| it.features.row_values && it.optimizes(),
        apply: |it| optimizer::row_value_conditions::rewrite(it.stmt, it.scope),
    },
    // After the rules that settle what names and expressions mean, because it moves them between queries.
    Rule {
        name: "optimizer",
        kind: Optimization,
        applies: |it| it.features.subqueries && it.optimizes(),
        apply: |it| optimizer::rewrite(it.stmt, it.scope, it.measured, it.trace),
    },
    // After the optimizer, which would remove the subqueries that it adds.
    Rule {
        name: "trigger_when_names",
        kind: Workaround,
        applies: |it| !matches!(it.owner, Owner::Session { .. }),
        apply: |it| triggers::when_names::rewrite(it.stmt, it.scope),
    },
    // After the optimizer, which brings the expressions of views together with their uses.
    Rule {
        name: "expression_index_seek",
        kind: Workaround,
        applies: |it| it.features.expression_index,
        apply: |it| crate::workarounds::expression_indexes::seek::rewrite(it.stmt, it.scope),
    },
    Rule {
        name: "expression_index_json",
        kind: Workaround,
        applies: |it| it.features.expression_index,
        apply: |it| crate::workarounds::expression_indexes::json::rewrite(it.stmt, it.scope),
    },
    // After the optimizer: a flattened view may have brought the condition.
    Rule {
        name: "prefer_filter_index",
        kind: Optimization,
        applies: |it| it.optimizes() && (it.features.sorted || it.features.subqueries),
        apply: |it| it.visit(prefer_filter_index::PreferFilterIndex),
    },
    // After the optimizer, which pushes conditions on the unconverted column into the arms. Before the next three
    // rules: the queries that they move into FROM keep their values.
    Rule {
        name: "compound_real_column",
        kind: Workaround,
        applies: |it| it.features.compound && it.features.subqueries,
        apply: |it| crate::workarounds::queries::compound_real_column::rewrite(it.stmt, it.scope),
    },
    Rule {
        name: "compound_limit",
        kind: Compatibility,
        applies: |it| it.features.compound_limit,
        apply: |it| crate::compat::queries::compound_limit::rewrite(it.stmt, it.scope),
    },
    Rule {
        name: "compound_subquery",
        kind: Compatibility,
        applies: |it| it.features.compound && it.features.has_queries,
        apply: |it| it.visit(crate::compat::queries::compound_subquery::CompoundSubquery),
    },
    Rule {
        name: "compound_in",
        kind: Workaround,
        applies: |it| it.features.compound_in,
        apply: |it| it.visit(crate::workarounds::queries::compound_in::CompoundIn),
    },
    // After the optimizer, which may push a LIMIT into a subquery.
    Rule {
        name: "union_all_limit",
        kind: Workaround,
        applies: |it| it.features.union_all_limit || it.features.compound && it.features.subqueries,
        apply: |it| it.visit(crate::workarounds::queries::union_all_limit::UnionAllLimit),
    },
    // After the optimizer, which moves scalar subqueries from results into comparisons.
    Rule {
        name: "subquery_affinity",
        kind: Workaround,
        applies: |it| {
            it.features.subquery_affinity || it.features.row_values && it.features.has_queries
        },
        apply: |it| crate::workarounds::queries::subquery_affinity::rewrite(it.stmt, it.scope),
    },
    // This rule and the next five follow the optimizer, which can move subqueries and outer columns into aggregates,
    // windows, HAVING and ORDER BY.
    Rule {
        name: "window_collation",
        kind: Workaround,
        applies: |it| it.features.aggregates.window && it.features.aggregates.collate,
        apply: |it| it.visit(crate::workarounds::aggregates::window_collation::WindowCollation),
    },
    Rule {
        name: "outer_group_terms",
        kind: Compatibility,
        applies: |it| it.features.aggregates.group_by && it.features.aggregates.subquery,
        apply: |it| {
            it.visit(crate::compat::aggregates::outer_group_terms::OuterGroupTerms::default())
        },
    },
    Rule {
        name: "grouped_subquery",
        kind: Workaround,
        applies: |it| it.features.aggregates.has_groups() && it.features.aggregates.subquery,
        apply: |it| it.visit(crate::workarounds::aggregates::grouped_subquery::visitor()),
    },
    Rule {
        name: "ungrouped_bare_columns",
        kind: Workaround,
        applies: |it| it.features.aggregates.aggregate,
        apply: |it| it.visit(crate::workarounds::aggregates::ungrouped_bare_columns::visitor()),
    },
    // After `grouped_subquery`, which separates the aggregates from the windows.
    Rule {
        name: "window_subquery",
        kind: Workaround,
        applies: |it| it.features.aggregates.window && it.features.aggregates.subquery,
        apply: |it| it.visit(crate::workarounds::aggregates::window_subquery::visitor()),
    },
    Rule {
        name: "inner_aggregates",
        kind: Workaround,
        applies: |it| it.features.aggregates.aggregate && it.features.aggregates.subquery,
        apply: |it| {
            it.visit(crate::workarounds::aggregates::inner_aggregates::InnerAggregates::default())
        },
    },
    // After the rules that add aggregates.
    Rule {
        name: "expression_index_aggregate",
        kind: Workaround,
        applies: |it| it.features.expression_index,
        apply: |it| crate::workarounds::expression_indexes::aggregate::rewrite(it.stmt, it.scope),
    },
    // After the rules that nest queries.
    Rule {
        name: "nested_outer_rowid",
        kind: Workaround,
        applies: |it| it.features.rowid && !it.is_definition(),
        apply: |it| it.visit(crate::workarounds::nested_outer_rowid::NestedOuterRowid),
    },
    // After the optimizer, which inlines most common table expressions.
    Rule {
        name: "cte_scope",
        kind: Workaround,
        applies: |it| it.features.cte_and_subquery,
        apply: |it| cte_scope::rewrite(it.stmt, it.scope),
    },
    // After `cte_scope`, whose copies may have the names of outer tables.
    Rule {
        name: "shadowing_cte",
        kind: Workaround,
        applies: |it| it.features.cte_and_subquery,
        apply: |it| it.visit(crate::workarounds::queries::shadowing_cte::ShadowingCte::default()),
    },
    Rule {
        name: "cte_column_case",
        kind: Workaround,
        applies: |it| it.features.has_with,
        apply: |it| {
            subquery_column_names::keep_case(it.stmt, it.scope);
            Ok(())
        },
    },
    // After `cte_scope`, which copies common table expressions. The engine expands those that remain.
    Rule {
        name: "cte_expansion_limit",
        kind: Check,
        applies: |it| it.features.has_with,
        apply: |it| it.measured.check_rewritten(it.stmt, it.scope.schema),
    },
    // After the optimizer: flattening may have left a query of a single table.
    Rule {
        name: "without_rowid_order",
        kind: Compatibility,
        applies: |_| true,
        apply: |it| {
            without_rowid::order(it.stmt, it.scope.schema);
            Ok(())
        },
    },
    // A command of a trigger cannot have NOT INDEXED.
    Rule {
        name: "update_order",
        kind: Workaround,
        applies: |it| {
            matches!(
                (&it.stmt, it.owner),
                (Stmt::Update(_), Owner::Session { .. })
            )
        },
        apply: |it| crate::workarounds::conflicts::update_order::rewrite(it.stmt, it.target),
    },
    Rule {
        name: "without_rowid_update",
        kind: Compatibility,
        applies: |it| matches!(it.stmt, Stmt::Update(_)),
        apply: |it| {
            without_rowid::write_order::collect_rows(it.stmt, it.target);
            Ok(())
        },
    },
    Rule {
        name: "without_rowid_last_rowid",
        kind: Compatibility,
        applies: |it| matches!(it.stmt, Stmt::Insert { .. }),
        apply: |it| {
            it.info.keeps_rowid = without_rowid::is_target(it.stmt, it.target);
            Ok(())
        },
    },
    Rule {
        name: "sqlite_sequence_names",
        kind: Workaround,
        applies: |_| true,
        apply: |it| {
            it.info.counter = autoincrement::counter(it.stmt, it.target);
            it.info.changes_counters = autoincrement::changes_counters(it.stmt);
            Ok(())
        },
    },
];

/// Stage 8: rewrites for a client's own statement only. They depend on the session's settings, or on the statement
/// being the outermost query.
pub(super) const SESSION: &[Rule<Rewrite<'static>>] = &[
    Rule {
        name: "case_sensitive_like",
        kind: Compatibility,
        applies: |it| it.is_on(settings::CASE_SENSITIVE_LIKE),
        apply: |it| it.visit(case_sensitive_like::CaseSensitive),
    },
    // After the rules that change the statement's conflict clause.
    Rule {
        name: "recursive_triggers",
        kind: Compatibility,
        applies: |it| {
            it.is_on(settings::RECURSIVE_TRIGGERS)
                && matches!(it.owner, Owner::Session { schemas, .. } if triggers::may_fire(it.stmt, schemas))
        },
        apply: |it| {
            it.info.edits.recursion = Some(triggers::recursion::Recursion::of(it.stmt));
            Ok(())
        },
    },
    Rule {
        name: "partial_index_dates",
        kind: Workaround,
        applies: |it| matches!(it.stmt, Stmt::CreateIndex { .. }),
        apply: |it| crate::compat::dates_in_definitions::make_indirect(it.stmt),
    },
    Rule {
        name: "join_order_for_limit",
        kind: Optimization,
        applies: |it| it.optimizes(),
        apply: |it| join_order_for_limit::rewrite(it.stmt, it.scope.schema),
    },
    // After the rules that read ORDER BY: it adds a term to ORDER BY, and uses the `+` by which `prefer_filter_index` has ruled out an index.
    Rule {
        name: "top_n_sort",
        kind: Optimization,
        applies: |it| it.optimizes(),
        apply: |it| top_n_sort::rewrite(it.stmt, it.scope.schema),
    },
];

/// Stage 9: runs last, so that no other rule sees the conditions that it adds. It also runs with the optimizer off.
pub(super) const FINAL: &[Rule<Rewrite<'static>>] = &[Rule {
    name: "interrupt_points",
    kind: Optimization,
    applies: |it| {
        let min_terms = match it.owner {
            Owner::Session { .. } => interrupt_points::MIN_TERMS,
            Owner::Schema | Owner::TemporaryTrigger(..) => interrupt_points::MIN_TRIGGER_TERMS,
        };
        it.measured.terms >= min_terms
            && matches!(
                it.stmt,
                Stmt::Select(_) | Stmt::Insert { .. } | Stmt::Update(_) | Stmt::Delete { .. }
            )
    },
    apply: |it| it.visit(interrupt_points::InterruptPoints),
}];

/// Stage 10: edits of the compiled program, for faults of the engine's code generator that no AST avoids.
pub(super) const PROGRAM: &[Rule<Compiled<'static>>] = &[
    // These two come first: they recognize the parts of an INSERT by their addresses.
    Rule {
        name: "do_update_aborts",
        kind: Workaround,
        applies: |it| do_update_aborts::may_apply(&it.program),
        apply: |it| {
            programs::edit_all(&mut it.program, &mut |program| {
                do_update_aborts::edit(program);
                Ok(())
            })
        },
    },
    Rule {
        name: "resolution_program",
        kind: Workaround,
        applies: |it| it.info.conflicts.is_some(),
        apply: |it| match &it.info.conflicts {
            Some(plan) => resolution_program::edit(Arc::make_mut(&mut it.program), plan),
            None => Ok(()),
        },
    },
    // The rules up to `without_rowid_write_order` recognize sequences of instructions, which later edits may split.
    Rule {
        name: "returning_generated_column",
        kind: Workaround,
        applies: |it| it.writes(crate::workarounds::generated_columns::delete_returning::applies),
        apply: |it| it.edit(crate::workarounds::generated_columns::delete_returning::edit),
    },
    Rule {
        name: "generated_old_parent_key",
        kind: Workaround,
        applies: |it| it.writes(crate::workarounds::generated_columns::old_parent_key::applies),
        apply: |it| it.edit(crate::workarounds::generated_columns::old_parent_key::edit),
    },
    Rule {
        name: "generated_new_rowid",
        kind: Workaround,
        applies: |it| it.writes(crate::workarounds::generated_columns::new_rowid::applies),
        apply: |it| it.edit(crate::workarounds::generated_columns::new_rowid::edit),
    },
    Rule {
        name: "deleted_child",
        kind: ForeignKeys,
        applies: |it| it.writes(crate::foreign_keys::deleted_child::applies),
        apply: |it| it.edit(crate::foreign_keys::deleted_child::edit),
    },
    Rule {
        name: "action_order",
        kind: ForeignKeys,
        applies: |it| it.writes(crate::foreign_keys::action_order::applies),
        apply: |it| it.edit(crate::foreign_keys::action_order::edit),
    },
    Rule {
        name: "without_rowid_write_order",
        kind: Compatibility,
        applies: |it| it.writes(without_rowid::write_order::applies),
        apply: |it| it.edit(without_rowid::write_order::edit),
    },
    Rule {
        name: "generated_upsert_affinity",
        kind: Workaround,
        applies: |it| it.writes(crate::workarounds::generated_columns::upsert_affinity::applies),
        apply: |it| it.edit(crate::workarounds::generated_columns::upsert_affinity::edit),
    },
    Rule {
        name: "generated_unassigned_rowid",
        kind: Workaround,
        applies: |it| it.writes(crate::workarounds::generated_columns::unassigned_rowid::applies),
        apply: |it| it.edit(crate::workarounds::generated_columns::unassigned_rowid::edit),
    },
    Rule {
        name: "generated_not_null_error",
        kind: Workaround,
        applies: |it| it.writes(crate::workarounds::generated_columns::not_null::has_check_errors),
        apply: |it| it.edit(crate::workarounds::generated_columns::not_null::edit_errors),
    },
    Rule {
        name: "restrict_code",
        kind: ForeignKeys,
        applies: |it| it.writes(crate::foreign_keys::restrict_code::applies),
        apply: |it| it.edit(crate::foreign_keys::restrict_code::edit),
    },
    Rule {
        name: "returning_foreign_keys",
        kind: ForeignKeys,
        applies: |it| it.program.change_cnt_on && crate::foreign_keys::returning::applies(),
        apply: |it| it.edit(crate::foreign_keys::returning::edit),
    },
    Rule {
        name: "interrupted_actions",
        kind: ForeignKeys,
        applies: |it| triggers::interrupted_actions::may_apply(&it.program),
        apply: |it| programs::edit_all(&mut it.program, &mut triggers::interrupted_actions::edit),
    },
    // Before the next rule, which removes the mark of OR IGNORE.
    Rule {
        name: "ignored_upsert",
        kind: Workaround,
        applies: |it| triggers::conflict_clause::may_apply(&it.program),
        apply: |it| crate::workarounds::conflicts::ignored_upsert::check(&it.program),
    },
    Rule {
        name: "trigger_conflict_clause",
        kind: Workaround,
        applies: |it| triggers::conflict_clause::may_apply(&it.program),
        apply: |it| {
            programs::edit_all(&mut it.program, &mut |program| {
                triggers::conflict_clause::edit(program);
                Ok(())
            })
        },
    },
    Rule {
        name: "in_subquery_nulls",
        kind: Workaround,
        applies: |it| {
            programs::any(
                &it.program,
                &crate::workarounds::in_subquery_nulls::may_apply,
            )
        },
        apply: |it| {
            programs::edit_all(
                &mut it.program,
                &mut crate::workarounds::in_subquery_nulls::edit,
            )
        },
    },
    Rule {
        name: "ephemeral_counts",
        kind: Workaround,
        applies: |it| {
            programs::any(
                &it.program,
                &crate::workarounds::ephemeral_counts::may_apply,
            )
        },
        apply: |it| {
            programs::edit_all(&mut it.program, &mut |program| {
                crate::workarounds::ephemeral_counts::edit(program);
                Ok(())
            })
        },
    },
];

/// Corrections to the engine's [description of a table](super::table_stage). They run after a schema change.
pub(super) const TABLES: &[Rule<super::table_stage::Described<'static>>] = &[
    Rule {
        name: "parent_key_order",
        kind: ForeignKeys,
        applies: |it| !it.table.foreign_keys.is_empty(),
        apply: |it| {
            crate::foreign_keys::parent_keys::reorder(&mut it.table, it.schema);
            Ok(())
        },
    },
    Rule {
        name: "unresolved_parent_key",
        kind: ForeignKeys,
        applies: |it| !it.table.foreign_keys.is_empty(),
        apply: |it| {
            crate::foreign_keys::parent_keys::make_resolvable(&mut it.table, it.schema);
            Ok(())
        },
    },
    Rule {
        name: "quoted_key_names",
        kind: ForeignKeys,
        applies: |it| !it.table.foreign_keys.is_empty(),
        apply: |it| {
            crate::foreign_keys::quoted_names::remove_actions(&mut it.table, it.schema);
            Ok(())
        },
    },
    Rule {
        name: "generated_not_null",
        kind: Workaround,
        applies: |it| it.table.has_virtual_columns,
        apply: |it| {
            crate::workarounds::generated_columns::not_null::add_checks(&mut it.table);
            Ok(())
        },
    },
];

/// Returns all rules in the order in which they run, followed by those of the optimizer. Each is listed once.
pub(crate) fn rules() -> Vec<RuleInfo> {
    let listed = INPUT
        .iter()
        .map(Rule::info)
        .chain(TEXT.iter().map(Rule::info))
        .chain(PARSE.iter().map(Rule::info))
        .chain(PREPARATION.iter().map(Rule::info))
        .chain(ANALYSIS.iter().map(Rule::info))
        .chain(
            [EXPANSION, REWRITE, SESSION, FINAL]
                .into_iter()
                .flatten()
                .map(Rule::info),
        )
        .chain(PROGRAM.iter().map(Rule::info))
        .chain(TABLES.iter().map(Rule::info))
        .chain(optimizer::rules());
    let mut rules = Vec::new();
    for rule in listed {
        if !rules.contains(&rule) {
            rules.push(rule);
        }
    }
    rules
}
