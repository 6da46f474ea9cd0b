//! Rules that measure and rewrite the AST.

use turso_parser::ast::Stmt;

use crate::ast::patterns;
use crate::budget::compilation;
use crate::checks::{
    aggregate_misuse, boolean_columns, expansion, row_value_misuse, upsert_target_names,
    window_misuse,
};
use crate::compat::aggregates::{
    aggregate_in_update, outer_aggregates, outer_group_terms, unused_windows,
};
use crate::compat::queries::{
    aggregate_values, boolean_names, compound_limit, compound_subquery, nested_join_columns,
    sort_terms,
};
use crate::compat::queries::{json_subtypes, recursive_subquery_types};
use crate::compat::{
    case_sensitive_like, constant_index_keys, dates_in_definitions, double_quoted_strings,
    expand_in_table, expand_views, insert_transfer, min_max_bare_columns, on_forward_reference,
    order_by_names, result_alias_in_subquery, row_values, short_circuit, subquery_column_names,
    upsert_subquery, view_dml,
};
use crate::context::settings;
use crate::dialect::features::Features;
use crate::dialect::stages::{Owner, Rewrite};
use crate::functions::Case;
use crate::optimizer;
use crate::optimizer::access_paths::{in_search, narrow_index};
use crate::optimizer::compounds::union_in_exists;
use crate::optimizer::conditions::{
    expression_in_subquery, keyset_bound, long_in_list, normalize_conditions, not_null_range,
    or_to_in, partial_index_condition, pattern_range, prefer_range_index, row_in_subquery,
    row_value_conditions, skip_scan,
};
use crate::optimizer::index_order::{
    group_by_index, group_by_rowid, join_order_for_limit, mark_sort_keys, redundant_sort_keys,
    scalar_subquery_limit,
};
use crate::optimizer::join_order::correlated_joins;
use crate::optimizer::search_queries::{self, match_spellings};
use crate::optimizer::subqueries::{
    keep_correlated_exists, keep_correlated_subquery, min_max_seek, prefer_in_subquery,
    subqueries_of_changes,
};
use crate::optimizer::{interrupt_points, prefer_filter_index, subquery_per_group};
use crate::rule::Rule;
use crate::rule::RuleKind::{Check, Compatibility, ForeignKeys, Optimization, Workaround};
use crate::schema::{autoincrement, without_rowid};
use crate::virtual_tables::dml;
use crate::workarounds::aggregates::{
    aggregate_arguments, grouped_subquery, inner_aggregates, repeated_group_term,
    ungrouped_bare_columns, window_collation, window_subquery,
};
use crate::workarounds::changed_table;
use crate::workarounds::conflicts::upsert_resolution::Allowed;
use crate::workarounds::conflicts::{
    replaced_parent, update_order, upsert_resolution, upsert_target,
};
use crate::workarounds::expression_indexes::{aggregate, json, seek};
use crate::workarounds::queries::{
    compound_in, compound_real_column, correlated_cte, deferred_exists, exists_missing_function,
    in_rows, outer_join_partial_index, right_join_hash_input, right_join_subquery, rowid_scope,
    shadowing_cte, subquery_affinity, union_all_limit, update_derived_table,
};
use crate::workarounds::queries::{number_literals, recursive_cte_types, reused_cte};
use crate::workarounds::{
    case_affinity, cte_scope, expression_column_names, nested_outer_rowid, partial_index_rowid,
    replace_index_entry, rowid_auto_index, triggers, upsert_replace_constraint,
};

/// Stage 6: size checks. They precede every rule that copies a part of the statement, and their result determines the
/// [work limit](crate::ast::work_limit) of the next stage.
pub(in crate::dialect) const EXPANSION: &[Rule<Rewrite<'static>>] = &[
    // First, so that the query which it builds on the view is measured and rewritten like any other.
    Rule {
        name: "view_dml",
        kind: Compatibility,
        applies: |it| it.schema_has.views,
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
    // Likewise.
    Rule {
        name: "virtual_table_dml",
        kind: Compatibility,
        applies: |it| it.schema_has.virtual_tables,
        apply: |it| {
            if it.outlives_schema() {
                return Ok(());
            }

            it.info.table_write = dml::statements::rewrite(it.stmt, it.scope)?;
            Ok(())
        },
    },
    Rule {
        name: "expansion_limit",
        kind: Check,
        applies: |_| true,
        apply: |it| {
            it.measured = expansion::check(it.stmt, it.scope.schema)?;
            compilation::expect_memory(it.measured.memory_bytes(0))
        },
    },
    Rule {
        name: "trigger_expansion_limit",
        kind: Check,
        applies: |it| {
            matches!(it.owner, Owner::Session { .. })
                && (it.schema_has.triggers || it.schema_has.actions)
        },
        apply: |it| {
            let Owner::Session {
                session, schemas, ..
            } = it.owner
            else {
                return Ok(());
            };
            let foreign_keys = session.connection.foreign_keys_enabled();
            let terms = expansion::check_actions(it.stmt, schemas, foreign_keys)?;
            compilation::expect_memory(it.measured.memory_bytes(terms))?;
            compilation::watch(&session.connection, terms)
        },
    },
];

/// Stage 7: rewrites of the AST. The statement's [`Features`] determine which of them apply.
pub(in crate::dialect) const REWRITE: &[Rule<Rewrite<'static>>] = &[
    // Before `expand_views`, and the rules that expand `*`.
    Rule {
        name: "insert_transfer",
        kind: Compatibility,
        applies: |it| it.features.star && matches!(it.stmt, Stmt::Insert { .. }),
        apply: |it| {
            insert_transfer::rewrite(it.stmt, it.scope.schema);
            Ok(())
        },
    },
    // Before the rules that expand `*`. `expand_views` does the same for the queries of views.
    Rule {
        name: "nested_join_columns",
        kind: Compatibility,
        applies: |it| it.features.nested_join,
        apply: |it| it.visit(nested_join_columns::NestedJoinColumns::default()),
    },
    // Before `expand_views`: the columns of a view are named differently from those of a subquery.
    Rule {
        name: "subquery_column_names",
        kind: Compatibility,
        applies: |it| it.features.has_nested_query(),
        apply: |it| {
            let rewrite = match it.owner {
                // The engine loads it from the text of its AST.
                Owner::TemporaryTrigger(..) => subquery_column_names::prepare_for_printing,
                Owner::Schema | Owner::Session { .. } => subquery_column_names::rewrite,
            };
            if rewrite(it.stmt, it.scope)? {
                it.features = Features::of(it.stmt, it.scope)?;
            }
            Ok(())
        },
    },
    // Before the remaining rules, so that they reach the queries of views.
    Rule {
        name: "expand_views",
        kind: Compatibility,
        applies: |it| it.features.views || it.features.in_table,
        apply: |it| {
            if it.outlives_schema() {
                return Ok(());
            }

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
        apply: |it| correlated_cte::rewrite(it.stmt, it.scope, it.features.double_quoted),
    },
    Rule {
        name: "boolean_columns",
        kind: Workaround,
        applies: |it| it.features.boolean,
        apply: |it| match (&it.stmt, it.owner) {
            (Stmt::CreateIndex { .. }, Owner::Session { .. }) => {
                boolean_columns::check_index(it.stmt, it.scope)
            }
            _ if it.is_definition() && !it.features.has_query() => Ok(()),
            _ => it.visit(boolean_columns::BooleanColumns),
        },
    },
    // After `boolean_columns`, which reveals the references to such columns of tables.
    Rule {
        name: "boolean_names",
        kind: Compatibility,
        applies: |it| it.features.boolean_names,
        apply: |it| {
            boolean_names::rewrite(it.stmt, it.scope)?;
            it.features = Features::of(it.stmt, it.scope)?;
            Ok(())
        },
    },
    // Before the rules for VALUES and subqueries, which must see those that it builds.
    Rule {
        name: "in_rows",
        kind: Workaround,
        applies: |it| it.features.in_rows,
        apply: |it| {
            if it.is_definition() {
                return Ok(());
            }

            it.visit(in_rows::InRows)?;
            it.features = Features::of(it.stmt, it.scope)?;
            Ok(())
        },
    },
    // Before the rules that read ORDER BY and GROUP BY, which recognize only the usual spellings.
    Rule {
        name: "sort_terms",
        kind: Compatibility,
        applies: |it| it.features.sort_terms,
        apply: |it| it.visit(sort_terms::SortTerms),
    },
    Rule {
        name: "aggregate_values",
        kind: Compatibility,
        applies: |it| it.features.aggregate_values,
        apply: |it| {
            aggregate_values::rewrite(it.stmt, it.scope)?;
            it.features = Features::of(it.stmt, it.scope)?;
            Ok(())
        },
    },
    Rule {
        name: "unused_windows",
        kind: Compatibility,
        applies: |it| it.features.aggregates.window_clause,
        apply: |it| it.visit(unused_windows::UnusedWindows),
    },
    // Before the rules that change expressions: a column may be named after the text of its expression.
    Rule {
        name: "expression_column_names",
        kind: Workaround,
        applies: |it| it.features.unnamed_column,
        apply: |it| {
            if expression_column_names::rewrite(it.stmt, it.scope)? {
                it.features = Features::of(it.stmt, it.scope)?;
            }
            Ok(())
        },
    },
    // After the rules that name columns by their text, and before those that evaluate or compare literals.
    Rule {
        name: "number_literals",
        kind: Workaround,
        applies: |it| it.features.misread_number,
        apply: |it| number_literals::rewrite(it.stmt, it.scope, matches!(it.owner, Owner::Schema)),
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
        applies: |it| it.features.double_quoted,
        apply: |it| {
            if !it.is_definition() {
                return Ok(());
            }

            constant_index_keys::rewrite(it.stmt, it.scope);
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
    // Before the rules that reason about equalities.
    Rule {
        name: "match_spellings",
        kind: Compatibility,
        applies: |it| it.features.search,
        apply: |it| match it.can_plan_searches() {
            true => it.visit(match_spellings::MatchSpellings),
            false => Ok(()),
        },
    },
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
            it.features = Features::of(it.stmt, it.scope)?;
            Ok(())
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
        applies: |it| it.features.rowid,
        apply: |it| it.visit(without_rowid::NoRowid),
    },
    Rule {
        name: "rowid_scope",
        kind: Workaround,
        applies: |it| it.features.rowid && (it.features.has_queries || it.features.subqueries),
        apply: |it| it.visit(rowid_scope::RowidScope),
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
    // After `without_rowid_reference`, which would reject the rowid that this adds.
    Rule {
        name: "aggregate_in_update",
        kind: Compatibility,
        applies: |it| it.features.aggregates.has_call() && aggregate_in_update::may_apply(it.stmt),
        apply: |it| {
            aggregate_in_update::rewrite(it.stmt, it.scope)?;
            it.features = Features::of(it.stmt, it.scope)?;
            Ok(())
        },
    },
    Rule {
        name: "partial_index_rowid",
        kind: Workaround,
        applies: |it| it.features.rowid && partial_index_rowid::may_apply(it.stmt),
        apply: |it| match it.owner {
            _ if !partial_index_rowid::may_apply(it.stmt) => Ok(()),
            Owner::Session { session, .. } => {
                let main = session.connection.current_schema();
                let is_in_main = std::ptr::eq(it.target, &*main);
                it.visit(partial_index_rowid::Check { is_in_main })
            }
            Owner::Schema | Owner::TemporaryTrigger(..) => it.visit(rowid_auto_index::RowidAlias),
        },
    },
    Rule {
        name: "rowid_auto_index",
        kind: Workaround,
        applies: |it| it.features.rowid,
        apply: |it| match it.is_definition() {
            true => Ok(()),
            false => it.visit(rowid_auto_index::RowidAlias),
        },
    },
    // After `rowid_auto_index`, which changes the conflict target too.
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
    Rule {
        name: "changed_table_conditions",
        kind: Workaround,
        applies: |it| it.features.has_queries && changed_table::joins::may_apply(it.stmt),
        apply: |it| changed_table::conditions::rewrite(it.stmt, it.scope),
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
        applies: |it| it.features.exists,
        apply: |it| it.visit(exists_missing_function::ExistsMissingFunction),
    },
    // Before the rules that replace columns with their expressions, or add subqueries.
    Rule {
        name: "json_subtypes",
        kind: Compatibility,
        applies: |it| it.features.json_subtype,
        apply: |it| {
            if (!it.is_definition() || it.features.has_query())
                && json_subtypes::rewrite(it.stmt, it.scope)?
            {
                it.features = it.features.extended(it.stmt, it.scope)?;
            }
            Ok(())
        },
    },
    // Before the optimizer, which may flatten other subqueries than SQLite does.
    Rule {
        name: "recursive_subquery_types",
        kind: Compatibility,
        applies: |it| it.features.cte_and_subquery && it.features.compound,
        apply: |it| recursive_subquery_types::rewrite(it.stmt, it.scope),
    },
    // Before the remaining rules, which assume that an aggregate belongs to the query that contains it.
    Rule {
        name: "outer_aggregates",
        kind: Compatibility,
        applies: |it| it.features.aggregates.has_groups() && it.features.aggregates.subquery,
        apply: |it| it.visit(outer_aggregates::visitor()),
    },
    // Before `min_max_bare_columns`, which turns bare columns into further aggregates, and before the optimizer.
    Rule {
        name: "min_max_seek",
        kind: Optimization,
        applies: |it| it.features.min_max && it.optimizes(),
        apply: |it| {
            if min_max_seek::rewrite(it.stmt, it.scope)? {
                it.features = Features::of(it.stmt, it.scope)?;
            }
            Ok(())
        },
    },
    Rule {
        name: "min_max_bare_columns",
        kind: Compatibility,
        applies: |it| it.features.min_max,
        apply: |it| it.visit(min_max_bare_columns::MinMaxBareColumns),
    },
    // After `min_max_bare_columns`, which copies the argument of an aggregate into HAVING and ORDER BY.
    Rule {
        name: "order_by_names",
        kind: Compatibility,
        applies: |it| it.features.order_by_names || it.features.min_max,
        apply: |it| it.visit(order_by_names::OrderByNames::default()),
    },
    // Before the optimizer, which pushes the new conditions down and orders joins by them.
    Rule {
        name: "row_value_conditions",
        kind: Optimization,
        // It copies nothing from the schema, so it is safe in a temporary trigger.
        applies: |it| {
            it.features.row_values
                && (it.optimizes() || matches!(it.owner, Owner::TemporaryTrigger(..)))
        },
        apply: |it| row_value_conditions::rewrite(it.stmt, it.scope),
    },
    // Before the optimizer, which recognizes only the usual spellings.
    Rule {
        name: "normalize_conditions",
        kind: Optimization,
        applies: |it| it.features.conditions.spelling && it.optimizes(),
        apply: |it| normalize_conditions::rewrite(it.stmt, it.scope),
    },
    // Before the optimizer, which would sort the arms.
    Rule {
        name: "union_in_exists",
        kind: Optimization,
        applies: |it| it.features.compound && it.features.has_queries && it.optimizes(),
        apply: |it| {
            it.visit(union_in_exists::UnionInExists)?;
            it.features = Features::of(it.stmt, it.scope)?;
            Ok(())
        },
    },
    // Before the rules for queries with LIMIT.
    Rule {
        name: "scalar_subquery_limit",
        kind: Optimization,
        applies: |it| it.features.implied_limit && it.optimizes(),
        apply: |it| {
            it.features.limited = true;
            it.visit(scalar_subquery_limit::ScalarSubqueryLimit)
        },
    },
    // This rule and the next two precede the optimizer, which orders joins by the terms of ORDER BY and GROUP BY.
    Rule {
        name: "redundant_sort_keys",
        kind: Optimization,
        applies: |it| it.features.limited && it.optimizes(),
        apply: |it| it.visit(redundant_sort_keys::RedundantSortKeys::default()),
    },
    Rule {
        name: "group_by_index",
        kind: Optimization,
        applies: |it| it.features.limited && it.features.aggregates.group_by && it.optimizes(),
        apply: |it| it.visit(group_by_index::GroupByIndex),
    },
    Rule {
        name: "group_by_rowid",
        kind: Optimization,
        applies: |it| it.features.limited && it.features.aggregates.group_by && it.optimizes(),
        apply: |it| it.visit(group_by_rowid::GroupByRowid),
    },
    // After the rules that settle what names and expressions mean, because it moves them between queries.
    Rule {
        name: "optimizer",
        kind: Optimization,
        applies: |it| {
            (it.features.subqueries || it.features.join || it.features.right_join) && it.optimizes()
        },
        apply: |it| optimizer::rewrite(it.stmt, it.scope, it.measured, it.trace),
    },
    Rule {
        name: "correlated_joins",
        kind: Optimization,
        applies: |it| {
            (it.features.subqueries || it.features.join)
                && correlated_joins::may_apply(it.stmt)
                && it.optimizes()
        },
        apply: |it| correlated_joins::rewrite(it.stmt, it.scope, it.measured, it.trace),
    },
    Rule {
        name: "subqueries_of_changes",
        kind: Optimization,
        applies: |it| {
            it.features.subqueries && subqueries_of_changes::may_apply(it.stmt) && it.optimizes()
        },
        apply: |it| subqueries_of_changes::rewrite(it.stmt, it.scope, it.measured, it.trace),
    },
    // After the optimizer, which brings the conditions on a view to its tables. Before the rules for subqueries, which
    // must see those that it builds.
    Rule {
        name: "search_queries",
        kind: Compatibility,
        applies: |it| it.features.search,
        apply: |it| {
            if !it.can_plan_searches() {
                return Ok(());
            }

            if it.features.subqueries && !it.optimizes() {
                search_queries::flatten(it.stmt, it.scope, it.measured)?;
            }
            search_queries::rewrite(it.stmt, it.scope)?;
            it.features = it.features.extended(it.stmt, it.scope)?;
            Ok(())
        },
    },
    // This rule and the next three follow the optimizer, which replaces views with their tables.
    Rule {
        name: "row_in_subquery",
        kind: Optimization,
        applies: |it| it.features.row_values && it.optimizes(),
        apply: |it| match it.features.right_join {
            true => Ok(()),
            false => row_in_subquery::rewrite(it.stmt, it.scope),
        },
    },
    Rule {
        name: "keep_correlated_exists",
        kind: Optimization,
        applies: |it| it.features.has_queries && it.features.conditions.range && it.optimizes(),
        apply: |it| it.visit(keep_correlated_exists::KeepCorrelatedExists),
    },
    Rule {
        name: "keep_correlated_subquery",
        kind: Optimization,
        applies: |it| it.features.has_queries && it.features.aggregates.aggregate && it.optimizes(),
        apply: |it| it.visit(keep_correlated_subquery::KeepCorrelated),
    },
    Rule {
        name: "prefer_in_subquery",
        kind: Optimization,
        applies: |it| it.features.in_subquery && it.optimizes(),
        apply: |it| prefer_in_subquery::rewrite(it.stmt, it.scope),
    },
    // This rule and the next two follow the optimizer, which brings conditions to the tables whose indexes they need.
    Rule {
        name: "keyset_bound",
        kind: Optimization,
        applies: |it| it.features.conditions.or && it.optimizes(),
        apply: |it| keyset_bound::rewrite(it.stmt, it.scope),
    },
    Rule {
        name: "pattern_range",
        kind: Optimization,
        applies: |it| it.features.conditions.pattern && it.optimizes(),
        apply: |it| {
            let case = match it.is_on(settings::CASE_SENSITIVE_LIKE) {
                true => Case::Sensitive,
                false => Case::Ignored,
            };
            pattern_range::rewrite(it.stmt, it.scope, case)
        },
    },
    Rule {
        name: "partial_index_condition",
        kind: Optimization,
        applies: |it| {
            it.schema_has.not_null_indexes
                && it.optimizes()
                && it.features.conditions.searches(it.stmt, it.scope.schema)
        },
        apply: |it| partial_index_condition::rewrite(it.stmt, it.scope),
    },
    Rule {
        name: "not_null_range",
        kind: Optimization,
        applies: |it| it.features.conditions.not_null && it.optimizes(),
        apply: |it| not_null_range::rewrite(it.stmt, it.scope),
    },
    // After the rules that flatten the subqueries in FROM.
    Rule {
        name: "update_from_indexes",
        kind: Optimization,
        applies: |it| optimizer::join_order::update_from::may_apply(it.stmt) && it.optimizes(),
        apply: |it| optimizer::join_order::update_from::rewrite(it.stmt, it.scope),
    },
    // After the optimizer, which would remove the subqueries that it adds.
    Rule {
        name: "trigger_when_names",
        kind: Workaround,
        applies: |it| !matches!(it.owner, Owner::Session { .. }),
        apply: |it| match matches!(it.owner, Owner::Session { .. }) {
            true => Ok(()),
            false => triggers::when_names::rewrite(it.stmt, it.scope),
        },
    },
    // After the optimizer, which brings the expressions of views together with their uses.
    Rule {
        name: "expression_index_seek",
        kind: Workaround,
        applies: |it| it.features.expression_index,
        apply: |it| seek::rewrite(it.stmt, it.scope),
    },
    Rule {
        name: "expression_index_json",
        kind: Workaround,
        applies: |it| it.features.expression_index,
        apply: |it| json::rewrite(it.stmt, it.scope),
    },
    // After the rules that add conditions for indexes. Before `prefer_filter_index`, which respects its choice.
    Rule {
        name: "join_order_for_limit",
        kind: Optimization,
        applies: |it| it.may_stop_early(),
        apply: |it| it.visit(join_order_for_limit::JoinOrderForLimit::default()),
    },
    // After the optimizer: a flattened view may have brought the condition.
    Rule {
        name: "prefer_filter_index",
        kind: Optimization,
        applies: |it| it.optimizes() && (it.features.sorted || it.features.subqueries),
        apply: |it| it.visit(prefer_filter_index::PreferFilterIndex),
    },
    Rule {
        name: "narrow_index",
        kind: Optimization,
        applies: |it| it.features.rival_indexes && it.optimizes(),
        apply: |it| narrow_index::rewrite(it.stmt, it.scope),
    },
    // After `prefer_filter_index`, which would keep the new list from being searched.
    Rule {
        name: "or_to_in",
        kind: Optimization,
        applies: |it| it.features.conditions.or && it.optimizes(),
        apply: |it| or_to_in::rewrite(it.stmt, it.scope),
    },
    // After the rules that add ranges and lists. The next rules respect its choice.
    Rule {
        name: "composite_index",
        kind: Optimization,
        applies: |it| {
            it.schema_has.composite_indexes
                && it.optimizes()
                && it.features.conditions.searches(it.stmt, it.scope.schema)
        },
        apply: |it| {
            let is_command = !it.optimizes_client_statement();
            if optimizer::index_order::composite_index::rewrite(it.stmt, it.scope, is_command)? {
                it.features = it.features.extended(it.stmt, it.scope)?;
            }
            Ok(())
        },
    },
    // This rule and the next two follow those that add ranges. A command of a trigger cannot have INDEXED BY.
    Rule {
        name: "prefer_range_index",
        kind: Optimization,
        applies: |it| it.features.conditions.range || it.features.conditions.pattern,
        apply: |it| match it.optimizes_client_statement() {
            true => prefer_range_index::rewrite(it.stmt, it.scope),
            false => Ok(()),
        },
    },
    Rule {
        name: "skip_scan",
        kind: Optimization,
        applies: |it| {
            !it.scope.schema.analyze_stats.tables.is_empty()
                && it.features.conditions.searches(it.stmt, it.scope.schema)
        },
        apply: |it| match it.optimizes_client_statement() {
            true => skip_scan::rewrite(it.stmt, it.scope),
            false => Ok(()),
        },
    },
    Rule {
        name: "expression_in_subquery",
        kind: Optimization,
        applies: |it| it.features.expression_index && it.features.in_subquery,
        apply: |it| match it.optimizes_client_statement() {
            true => expression_in_subquery::rewrite(it.stmt, it.scope),
            false => Ok(()),
        },
    },
    // After the rules that choose an index by the conditions, to which it adds one.
    Rule {
        name: "in_search",
        kind: Optimization,
        applies: |it| {
            it.features.in_subquery
                && !it.scope.schema.analyze_stats.tables.is_empty()
                && it.optimizes()
        },
        apply: |it| in_search::rewrite(it.stmt, it.scope),
    },
    // The subqueries that it adds refer to no table, so the rules for subqueries need not see them.
    Rule {
        name: "long_in_list",
        kind: Optimization,
        applies: |it| it.features.conditions.long_list && it.optimizes(),
        apply: |it| match it.features.right_join {
            true => Ok(()),
            false => long_in_list::rewrite(it.stmt, it.scope),
        },
    },
    // After the optimizations, which would remove the table that it adds.
    Rule {
        name: "update_derived_table",
        kind: Workaround,
        applies: |it| it.features.has_queries && matches!(it.stmt, Stmt::Update(_)),
        apply: |it| update_derived_table::rewrite(it.stmt, it.scope, it.enforces_keys()),
    },
    // After the optimizations, which would remove the subqueries that it adds.
    Rule {
        name: "returning_changed_table",
        kind: Workaround,
        applies: |it| it.features.has_queries && changed_table::returning::may_apply(it.stmt),
        apply: |it| changed_table::returning::rewrite(it.stmt, it.scope),
    },
    // After the rules that materialize a subquery.
    Rule {
        name: "mark_materialized",
        kind: Workaround,
        applies: |it| it.features.has_queries && changed_table::joins::may_apply(it.stmt),
        apply: |it| changed_table::materialized_once::mark(it.stmt, it.scope),
    },
    // After the optimizations, which recognize only plain columns.
    Rule {
        name: "recursive_cte_types",
        kind: Workaround,
        applies: |it| it.features.has_with && it.features.compound,
        apply: |it| recursive_cte_types::rewrite(it.stmt, it.scope),
    },
    // After the optimizer, which pushes conditions on the unconverted column into the arms. Before the next three
    // rules: the queries that they move into FROM keep their values.
    Rule {
        name: "compound_real_column",
        kind: Workaround,
        applies: |it| it.features.compound && it.features.subqueries,
        apply: |it| compound_real_column::rewrite(it.stmt, it.scope),
    },
    Rule {
        name: "compound_limit",
        kind: Compatibility,
        applies: |it| it.features.compound_limit,
        apply: |it| compound_limit::rewrite(it.stmt, it.scope),
    },
    Rule {
        name: "compound_subquery",
        kind: Compatibility,
        applies: |it| it.features.compound && it.features.has_queries,
        apply: |it| it.visit(compound_subquery::CompoundSubquery),
    },
    Rule {
        name: "compound_in",
        kind: Workaround,
        applies: |it| it.features.compound_in,
        apply: |it| it.visit(compound_in::CompoundIn),
    },
    // After the optimizer, which may push a LIMIT into a subquery.
    Rule {
        name: "union_all_limit",
        kind: Workaround,
        applies: |it| it.features.union_all_limit || it.features.compound && it.features.subqueries,
        apply: |it| it.visit(union_all_limit::UnionAllLimit),
    },
    // After the optimizer, which moves scalar subqueries from results into comparisons.
    Rule {
        name: "subquery_affinity",
        kind: Workaround,
        applies: |it| {
            it.features.subquery_affinity
                || it.features.row_values && it.features.has_queries
                || it.features.cte_and_subquery && it.features.compound
        },
        apply: |it| subquery_affinity::rewrite(it.stmt, it.scope),
    },
    // This rule and the next five follow the optimizer, which can move subqueries and outer columns into aggregates,
    // windows, HAVING and ORDER BY.
    Rule {
        name: "window_collation",
        kind: Workaround,
        applies: |it| it.features.aggregates.window && it.features.aggregates.collate,
        apply: |it| it.visit(window_collation::WindowCollation),
    },
    Rule {
        name: "outer_group_terms",
        kind: Compatibility,
        applies: |it| it.features.aggregates.group_by && it.features.aggregates.subquery,
        apply: |it| it.visit(outer_group_terms::OuterGroupTerms::default()),
    },
    Rule {
        name: "repeated_group_term",
        kind: Workaround,
        applies: |it| it.features.aggregates.group_by,
        apply: |it| it.visit(repeated_group_term::RepeatedGroupTerm),
    },
    Rule {
        name: "grouped_subquery",
        kind: Workaround,
        applies: |it| it.features.aggregates.has_groups() && it.features.aggregates.subquery,
        apply: |it| it.visit(grouped_subquery::visitor()),
    },
    Rule {
        name: "subquery_per_group",
        kind: Optimization,
        applies: |it| {
            it.features.aggregates.group_by && it.features.aggregates.subquery && it.optimizes()
        },
        apply: |it| it.visit(subquery_per_group::SubqueryPerGroup::new()),
    },
    Rule {
        name: "ungrouped_bare_columns",
        kind: Workaround,
        applies: |it| it.features.aggregates.aggregate,
        apply: |it| it.visit(ungrouped_bare_columns::visitor()),
    },
    // After `grouped_subquery`, which separates the aggregates from the windows.
    Rule {
        name: "window_subquery",
        kind: Workaround,
        applies: |it| it.features.aggregates.window && it.features.aggregates.subquery,
        apply: |it| it.visit(window_subquery::visitor()),
    },
    Rule {
        name: "inner_aggregates",
        kind: Workaround,
        applies: |it| it.features.aggregates.aggregate && it.features.aggregates.subquery,
        apply: |it| it.visit(inner_aggregates::InnerAggregates::default()),
    },
    // After the rules that add aggregates.
    Rule {
        name: "expression_index_aggregate",
        kind: Workaround,
        applies: |it| it.features.expression_index,
        apply: |it| aggregate::rewrite(it.stmt, it.scope),
    },
    // After the rules that separate groups from their subqueries.
    Rule {
        name: "right_join_subquery",
        kind: Workaround,
        applies: |it| it.features.right_join && it.features.has_queries,
        apply: |it| right_join_subquery::rewrite(it.stmt, it.scope),
    },
    Rule {
        name: "right_join_hash_input",
        kind: Workaround,
        applies: |it| it.features.right_join,
        apply: |it| it.visit(right_join_hash_input::RightJoinHashInput),
    },
    // After the optimizer, which moves conditions into joins.
    Rule {
        name: "deferred_exists",
        kind: Workaround,
        applies: |it| it.features.exists,
        apply: |it| it.visit(deferred_exists::DeferredExists),
    },
    // After the optimizer, which brings the conditions of views and subqueries together.
    Rule {
        name: "mirrored_comparisons",
        kind: Workaround,
        applies: |it| {
            it.features.collated_comparisons + usize::from(it.schema_has.partial_indexes) > 1
        },
        apply: |it| match it.is_definition() && !it.features.has_query() {
            true => Ok(()),
            false => crate::workarounds::queries::mirrored_comparisons::rewrite(it.stmt, it.scope),
        },
    },
    // After the rules that add conditions to ON, or bring them into the spelling of an index.
    Rule {
        name: "outer_join_partial_index",
        kind: Workaround,
        applies: |it| it.features.outer_join && it.schema_has.partial_indexes,
        apply: |it| outer_join_partial_index::rewrite(it.stmt, it.scope),
    },
    // After the rules that nest queries.
    Rule {
        name: "nested_outer_rowid",
        kind: Workaround,
        applies: |it| it.features.rowid,
        apply: |it| match it.is_definition() {
            true => Ok(()),
            false => it.visit(nested_outer_rowid::NestedOuterRowid),
        },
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
        apply: |it| it.visit(shadowing_cte::ShadowingCte::default()),
    },
    // After the rules that add, copy or inline common table expressions.
    Rule {
        name: "reused_cte",
        kind: Workaround,
        applies: |it| it.features.has_with,
        apply: |it| reused_cte::rewrite(it.stmt, it.scope),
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
        applies: |it| it.schema_has.without_rowid,
        apply: |it| {
            without_rowid::order(it.stmt, it.scope.schema);
            Ok(())
        },
    },
    // After `without_rowid_order`, which adds an ORDER BY.
    Rule {
        name: "prefer_partial_index",
        kind: Optimization,
        applies: |it| {
            !it.scope.schema.analyze_stats.tables.is_empty()
                && it.optimizes()
                && it.features.conditions.searches(it.stmt, it.scope.schema)
        },
        apply: |it| it.visit(optimizer::index_order::prefer_partial_index::PreferPartialIndex),
    },
    // After the rules that move conditions or change sort keys.
    Rule {
        name: "mark_sort_keys",
        kind: Optimization,
        applies: |it| it.may_stop_early(),
        apply: |it| it.visit(mark_sort_keys::MarkSortKeys),
    },
    // After the rules that add or rename tables.
    Rule {
        name: "trigger_when_tables",
        kind: Workaround,
        applies: |it| it.features.has_queries,
        apply: |it| match it.outlives_schema() {
            true => Ok(()),
            false => match it.owner {
                Owner::Schema => triggers::when_tables::rewrite(it.stmt, it.scope, None),
                Owner::TemporaryTrigger(schemas, _) => {
                    triggers::when_tables::rewrite(it.stmt, it.scope, Some(schemas))
                }
                Owner::Session { .. } => Ok(()),
            },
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
        apply: |it| match matches!(it.owner, Owner::Session { .. }) {
            true => update_order::rewrite(it.stmt, it.target),
            false => Ok(()),
        },
    },
    Rule {
        name: "without_rowid_update",
        kind: Compatibility,
        applies: |it| it.schema_has.without_rowid && matches!(it.stmt, Stmt::Update(_)),
        apply: |it| {
            without_rowid::write_order::collect_rows(it.stmt, it.target);
            Ok(())
        },
    },
    Rule {
        name: "without_rowid_last_rowid",
        kind: Compatibility,
        applies: |it| it.schema_has.without_rowid && matches!(it.stmt, Stmt::Insert { .. }),
        apply: |it| {
            it.info.keeps_rowid = without_rowid::is_target(it.stmt, it.target);
            Ok(())
        },
    },
    Rule {
        name: "sqlite_sequence_names",
        kind: Workaround,
        applies: |it| it.schema_has.autoincrement || autoincrement::changes_counters(it.stmt),
        apply: |it| {
            it.info.counter = autoincrement::counter(it.stmt, it.target);
            it.info.changes_counters = autoincrement::changes_counters(it.stmt);
            Ok(())
        },
    },
];

/// Stage 8: rewrites for a client's own statement only. They depend on the session's settings, or on the statement
/// being the outermost query.
pub(in crate::dialect) const SESSION: &[Rule<Rewrite<'static>>] = &[
    Rule {
        name: "case_sensitive_like",
        kind: Compatibility,
        applies: |it| it.is_on(settings::CASE_SENSITIVE_LIKE),
        apply: |it| {
            if !it.is_on(settings::CASE_SENSITIVE_LIKE) {
                return Ok(());
            }

            it.info.is_like_case_sensitive = true;
            it.visit(case_sensitive_like::CaseSensitive)
        },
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
            if !it.is_on(settings::RECURSIVE_TRIGGERS) {
                return Ok(());
            }

            it.info.edits.recursion = Some(triggers::recursion::Recursion::of(it.stmt));
            Ok(())
        },
    },
    Rule {
        name: "partial_index_dates",
        kind: Workaround,
        applies: |it| matches!(it.stmt, Stmt::CreateIndex { .. }),
        apply: |it| dates_in_definitions::make_indirect(it.stmt),
    },
];

/// Stage 9: runs last, so that no other rule sees the calls that it adds. It also runs with the optimizer off.
pub(in crate::dialect) const FINAL: &[Rule<Rewrite<'static>>] = &[
    Rule {
        name: "aggregate_arguments",
        kind: Workaround,
        applies: |it| it.features.added_aggregate,
        apply: |it| match !it.is_definition() || it.features.has_query() {
            true => it.visit(aggregate_arguments::AggregateArguments),
            false => Ok(()),
        },
    },
    Rule {
        name: "interrupt_points",
        kind: Optimization,
        applies: |it| {
            let min_terms = match it.owner {
                Owner::Session { .. } => interrupt_points::MIN_TERMS,
                Owner::Schema | Owner::TemporaryTrigger(..) => interrupt_points::MIN_TRIGGER_TERMS,
            };
            it.measured.terms >= min_terms && patterns::is_dml(it.stmt)
        },
        apply: |it| it.visit(interrupt_points::InterruptPoints),
    },
];
