//! The rounds that correct queries between the passes of the optimizer.

use ferrolite_sql_runtime::rule::Rule;
use ferrolite_sql_runtime::rule::RuleKind::{Check, Compatibility, Workaround};
use ferrolite_sql_schema::without_rowid;
use ferrolite_sql_syntax::stage::rewrite::Owner;
use turso_parser::ast::Stmt;

use super::Rewrite;
use crate::compat::aggregates::outer_group_terms;
use crate::compat::queries::{compound_limit, compound_subquery};
use crate::compat::{min_max_bare_columns, order_by_names};
use crate::workarounds::aggregates::{
    grouped_subquery, inner_aggregates, repeated_group_term, ungrouped_bare_columns,
    window_collation, window_subquery,
};
use crate::workarounds::evaluation::{grouped_branches, guard_terms, safe_plan};
use crate::workarounds::expression_indexes::{aggregate, json, seek};
use crate::workarounds::queries::{
    compound_in, compound_real_column, deferred_exists, outer_join_partial_index,
    recursive_cte_types, reused_cte, right_join_subquery, rowid_scope, shadowing_cte,
    subquery_affinity, union_all_limit, update_derived_table,
};
use crate::workarounds::{changed_table, cte_scope, nested_outer_rowid, triggers};

/// Before the optimizer moves expressions between queries.
pub(super) const STRUCTURE: &[Rule<Rewrite<'static>>] = &[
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
        applies: |it| it.own.order_by_names || it.features.min_max,
        apply: |it| it.visit(order_by_names::OrderByNames::default()),
    },
];

/// Before it chooses indexes.
pub(super) const INDEXES: &[Rule<Rewrite<'static>>] = &[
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
];

/// After it has chosen them.
pub(super) const GROUPS: &[Rule<Rewrite<'static>>] = &[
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
        apply: |it| changed_table::returning::rewrite(it.stmt, it.scope, it.enforces_keys()),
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
        applies: |it| it.own.compound_limit,
        apply: |it| compound_limit::rewrite(it.stmt, it.scope),
    },
    Rule {
        name: "compound_subquery",
        kind: Compatibility,
        applies: |it| it.features.compound && it.features.has_queries,
        apply: |it| compound_subquery::rewrite(it.stmt, it.scope),
    },
    Rule {
        name: "compound_in",
        kind: Workaround,
        applies: |it| it.own.compound_in,
        apply: |it| compound_in::rewrite(it.stmt, it.scope),
    },
    // After the optimizer, which may push a LIMIT into a subquery.
    Rule {
        name: "union_all_limit",
        kind: Workaround,
        applies: |it| it.own.union_all_limit || it.features.compound && it.features.subqueries,
        apply: |it| union_all_limit::rewrite(it.stmt, it.scope),
    },
    // After the optimizer, which moves scalar subqueries from results into comparisons.
    Rule {
        name: "subquery_affinity",
        kind: Workaround,
        applies: |it| {
            it.own.subquery_affinity
                || it.features.row_values && it.features.has_queries
                || it.features.has_cte_and_subquery() && it.features.compound
        },
        apply: |it| subquery_affinity::rewrite(it.stmt, it.scope),
    },
    // This rule and the next five follow the optimizer, which can move subqueries and outer columns into aggregates,
    // windows, HAVING and ORDER BY.
    Rule {
        name: "window_collation",
        kind: Workaround,
        applies: |it| it.features.aggregates.window && it.features.aggregates.collate,
        apply: |it| window_collation::rewrite(it.stmt, it.scope),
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
        apply: |it| repeated_group_term::rewrite(it.stmt, it.scope),
    },
    Rule {
        name: "grouped_subquery",
        kind: Workaround,
        applies: |it| {
            let found = &it.features.aggregates;
            found.has_groups() && (found.subquery || found.window)
        },
        apply: |it| it.visit(grouped_subquery::visitor()),
    },
];

/// After it has added its last subqueries.
pub(super) const ORDER: &[Rule<Rewrite<'static>>] = &[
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
    Rule {
        name: "grouped_branches",
        kind: Workaround,
        applies: |it| it.features.aggregates.group_by && it.features.aggregates.subquery,
        apply: |it| grouped_branches::rewrite(it.stmt, it.scope),
    },
    // After the optimizer, which brings the conditions of views into joins.
    Rule {
        name: "guard_terms",
        kind: Workaround,
        applies: |it| it.own.fallible_call,
        apply: |it| guard_terms::rewrite(it.stmt, it.scope),
    },
    // After the rules that separate groups from their subqueries.
    Rule {
        name: "right_join_subquery",
        kind: Workaround,
        applies: |it| it.features.right_join && it.features.has_queries,
        apply: |it| right_join_subquery::rewrite(it.stmt, it.scope),
    },
    Rule {
        name: "safe_plan",
        kind: Workaround,
        applies: |it| {
            let is_shared = !matches!(it.owner, Owner::Session { .. });
            it.features.has_queries
                || it.features.right_join
                || is_shared && it.features.expression_index
                || safe_plan::is_required()
        },
        apply: |it| {
            let is_shared = !matches!(it.owner, Owner::Session { .. });
            safe_plan::rewrite(it.stmt, it.scope, is_shared)
        },
    },
    // After the optimizer, which moves conditions into joins and adds EXISTS, and after `guard_terms`, which copies them into keys.
    Rule {
        name: "deferred_exists",
        kind: Workaround,
        applies: |it| it.own.exists || it.features.subqueries,
        apply: |it| deferred_exists::rewrite(it.stmt, it.scope),
    },
    // After the optimizer, which brings the conditions of views and subqueries together.
    Rule {
        name: "mirrored_comparisons",
        kind: Workaround,
        applies: |it| it.own.collated_comparisons + usize::from(it.schema_has.partial_indexes) > 1,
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
    // Again after the rules that hide a term from the planner with a unary plus, which makes the engine evaluate all of it.
    Rule {
        name: "short_circuit",
        kind: Compatibility,
        applies: |it| it.own.fallible_call || it.features.has_queries,
        apply: |it| crate::compat::short_circuit::rewrite(it.stmt, it.scope),
    },
    // Again after the rules that move an expression into a subquery.
    Rule {
        name: "rowid_scope",
        kind: Workaround,
        applies: |it| it.own.rowid && it.features.has_queries,
        apply: |it| rowid_scope::rewrite(it.stmt, it.scope),
    },
    // After the rules that nest queries.
    Rule {
        name: "nested_outer_rowid",
        kind: Workaround,
        applies: |it| it.own.rowid,
        apply: |it| match it.is_definition() {
            true => Ok(()),
            false => nested_outer_rowid::rewrite(it.stmt, it.scope),
        },
    },
    // After the optimizer, which inlines most common table expressions.
    Rule {
        name: "cte_scope",
        kind: Workaround,
        applies: |it| it.features.has_cte_and_subquery(),
        apply: |it| cte_scope::rewrite(it.stmt, it.scope),
    },
    // After `cte_scope`, whose copies may have the names of outer tables.
    Rule {
        name: "shadowing_cte",
        kind: Workaround,
        applies: |it| it.features.has_cte_and_subquery(),
        apply: |it| shadowing_cte::rewrite(it.stmt, it.scope),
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
];
