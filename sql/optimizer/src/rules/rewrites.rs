//! The rules on ASTs, for each [round](ferrolite_sql_syntax::stage::rewrite::Round). They follow that round's corrections.

use ferrolite_sql_functions::Case;
use ferrolite_sql_runtime::context::settings;
use ferrolite_sql_runtime::rule::Rule;
use ferrolite_sql_runtime::rule::RuleKind::{Compatibility, Optimization};
use ferrolite_sql_syntax::ast::patterns;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Mode, Result};
use ferrolite_sql_syntax::stage::rewrite::Owner;
use turso_parser::ast::Select;

use super::Rewrite;
use crate::conditions::{
    keyset_bound, long_in_list, normalize_conditions, or_to_in, partial_index_condition,
    pattern_range, row_in_subquery, row_value_conditions,
};
use crate::index_order::{
    group_by_index, group_by_rowid, redundant_sort_keys, scalar_subquery_limit,
};
use crate::join_order::{correlated_joins, update_from};
use crate::search_queries::{self, match_spellings};
use crate::subqueries::{
    keep_correlated_exists, keep_correlated_subquery, min_max_seek, subqueries_of_changes,
};
use crate::{access_paths, interrupt_points, subquery_per_group};

/// Returns whether the statement's queries on virtual tables can be planned now.
fn can_plan_searches(it: &Rewrite<'_>) -> bool {
    !it.outlives_schema() && (!it.is_definition() || it.features.has_query())
}

/// Runs a rule for each query, after its subqueries.
fn each_query(it: &mut Rewrite<'_>, rule: fn(&mut Select, &Scope<'_>) -> Result) -> Result {
    visit::selects_done(it.stmt, it.scope, Mode::NAMES, rule)
}

pub(super) const NAMES: &[Rule<Rewrite<'static>>] = &[
    // Before the rules that reason about equalities.
    Rule {
        name: "match_spellings",
        kind: Compatibility,
        applies: |it| it.own.search,
        apply: |it| match can_plan_searches(it) {
            true => it.visit(match_spellings::MatchSpellings),
            false => Ok(()),
        },
    },
];

pub(super) const MEANING: &[Rule<Rewrite<'static>>] = &[
    // Before `min_max_bare_columns`, which turns bare columns into further aggregates, and before the optimizer.
    Rule {
        name: "min_max_seek",
        kind: Optimization,
        applies: |it| it.features.min_max && it.optimizes(),
        apply: |it| {
            if min_max_seek::rewrite(it.stmt, it.scope)? {
                it.refresh()?;
            }
            Ok(())
        },
    },
];

pub(super) const STRUCTURE: &[Rule<Rewrite<'static>>] = &[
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
        applies: |it| it.own.conditions.spelling && it.optimizes(),
        apply: |it| normalize_conditions::rewrite(it.stmt, it.scope),
    },
    // Before the rules for queries with LIMIT.
    Rule {
        name: "scalar_subquery_limit",
        kind: Optimization,
        applies: |it| it.own.implied_limit && it.optimizes(),
        apply: |it| {
            it.own.limited = true;
            scalar_subquery_limit::rewrite(it.stmt, it.scope)
        },
    },
    // This rule and the next two precede the optimizer, which orders joins by the terms of ORDER BY and GROUP BY.
    Rule {
        name: "redundant_sort_keys",
        kind: Optimization,
        applies: |it| it.own.limited && it.optimizes(),
        apply: |it| it.visit(redundant_sort_keys::RedundantSortKeys::default()),
    },
    Rule {
        name: "group_by_index",
        kind: Optimization,
        applies: |it| it.own.limited && it.features.aggregates.group_by && it.optimizes(),
        apply: |it| each_query(it, group_by_index::rewrite),
    },
    Rule {
        name: "group_by_rowid",
        kind: Optimization,
        applies: |it| it.features.aggregates.group_by && it.optimizes(),
        apply: |it| each_query(it, group_by_rowid::rewrite),
    },
    // After the rules that settle what names and expressions mean, because it moves them between queries.
    Rule {
        name: "optimizer",
        kind: Optimization,
        applies: |it| {
            (it.features.subqueries || it.own.complex_join || it.features.right_join)
                && it.optimizes()
        },
        apply: |it| crate::rewrite(it.stmt, it.scope, it.measured, it.trace),
    },
    Rule {
        name: "correlated_joins",
        kind: Optimization,
        applies: |it| {
            (it.features.subqueries || it.own.complex_join)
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
        applies: |it| it.own.search,
        apply: |it| {
            if !can_plan_searches(it) {
                return Ok(());
            }

            if it.features.subqueries && !it.optimizes() {
                search_queries::flatten(it.stmt, it.scope, it.measured)?;
            }
            search_queries::rewrite(it.stmt, it.scope)?;
            it.extend()
        },
    },
    // This rule and the next two follow the optimizer, which replaces views with their tables.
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
        applies: |it| it.features.has_queries && it.own.conditions.range && it.optimizes(),
        apply: |it| it.visit(keep_correlated_exists::KeepCorrelatedExists),
    },
    Rule {
        name: "keep_correlated_subquery",
        kind: Optimization,
        applies: |it| it.features.has_queries && it.features.aggregates.aggregate && it.optimizes(),
        apply: |it| it.visit(keep_correlated_subquery::KeepCorrelated),
    },
    // This rule and the next two follow the optimizer, which brings conditions to the tables whose indexes they need.
    Rule {
        name: "keyset_bound",
        kind: Optimization,
        applies: |it| it.own.conditions.or && it.optimizes(),
        apply: |it| keyset_bound::rewrite(it.stmt, it.scope),
    },
    Rule {
        name: "pattern_range",
        kind: Optimization,
        applies: |it| it.own.conditions.pattern && it.optimizes(),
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
            it.schema_has.partial_indexes
                && it.optimizes()
                && it.own.conditions.searches(it.stmt, it.scope.schema)
        },
        apply: |it| partial_index_condition::rewrite(it.stmt, it.scope),
    },
    Rule {
        name: "update_from_conditions",
        kind: Optimization,
        applies: |it| it.features.has_query() && update_from::may_apply(it.stmt) && it.optimizes(),
        apply: |it| update_from::rewrite(it.stmt, it.scope),
    },
];

pub(super) const INDEXES: &[Rule<Rewrite<'static>>] = &[
    Rule {
        name: "or_to_in",
        kind: Optimization,
        applies: |it| it.own.conditions.or && it.optimizes(),
        apply: |it| or_to_in::rewrite(it.stmt, it.scope),
    },
    // After the rules that add conditions or change sort keys.
    Rule {
        name: "access_paths",
        kind: Optimization,
        applies: |it| {
            let may_be_limited = it.own.limited || it.features.subqueries || it.features.compound;
            it.optimizes()
                && (it.own.join
                    || may_be_limited
                    || it.own.conditions.searches(it.stmt, it.scope.schema))
        },
        apply: access_paths::rewrite,
    },
    // The subqueries that it adds refer to no table, so the rules for subqueries need not see them.
    Rule {
        name: "long_in_list",
        kind: Optimization,
        applies: |it| it.own.conditions.long_list && it.optimizes(),
        apply: |it| match it.features.right_join {
            true => Ok(()),
            false => long_in_list::rewrite(it.stmt, it.scope),
        },
    },
];

pub(super) const GROUPS: &[Rule<Rewrite<'static>>] = &[Rule {
    name: "subquery_per_group",
    kind: Optimization,
    applies: |it| {
        it.features.aggregates.group_by && it.features.aggregates.subquery && it.optimizes()
    },
    apply: |it| it.visit(subquery_per_group::SubqueryPerGroup::new()),
}];

/// It also runs with the optimizer off.
pub(super) const FINAL: &[Rule<Rewrite<'static>>] = &[Rule {
    name: "interrupt_points",
    kind: Optimization,
    applies: |it| {
        let min_terms = match it.owner {
            Owner::Session { .. } => interrupt_points::MIN_TERMS,
            Owner::Schema | Owner::TemporaryTrigger(..) => interrupt_points::MIN_TRIGGER_TERMS,
        };
        it.measured.terms >= min_terms && patterns::is_dml(it.stmt)
    },
    apply: |it| interrupt_points::rewrite(it.stmt, it.scope),
}];
