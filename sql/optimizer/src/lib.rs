//! Query optimizer: rewrites that make a statement faster without changing its result.
//!
//! The engine materializes a subquery in full before it considers what the outer query needs. SQLite does so only where
//! it must. The optimizer first [qualifies all names](qualify_names). It then [flattens](flatten_subqueries)
//! subqueries, [pushes conditions](push_down_predicates) into those that remain, and lets
//! [`IN (SELECT …)`](in_to_exists) use an index. Finally it
//! [orders joins](join_order) and [materializes](materialize_subqueries) the remaining subqueries once. [`RULES`] lists
//! these steps.
//!
//! [`prefer_filter_index`], those for [`index_order`], [`subquery_per_group`], [`top_n_sort`] and [`interrupt_points`] need no qualified names,
//! and are separate [`rules`]. Each rule has a golden script in `tests/rules`.
#![allow(
    missing_docs,
    rustdoc::private_intra_doc_links,
    reason = "only the crates in `sql/` use this interface"
)]

pub mod access_paths;
pub(crate) mod affinity;
pub(crate) mod compounds;
pub(crate) mod conditions;
pub(crate) mod eliminate_left_join;
pub(crate) mod flatten_subqueries;
pub(crate) mod index_order;
pub(crate) mod interrupt_points;
pub(crate) mod join_order;
pub(crate) mod many_rows;
pub(crate) mod materialize_subqueries;
pub(crate) mod prefer_filter_index;
pub(crate) mod push_down_predicates;
pub(crate) mod push_join_into_union;
pub(crate) mod qualify_names;
pub mod rules;
pub(crate) mod search_queries;
pub(crate) mod subqueries;
pub(crate) mod subquery_per_group;
pub(crate) mod subquery_to_lateral;
pub(crate) mod top_n_sort;
pub(crate) mod value_ranges;

use std::collections::HashSet;

use ferrolite_sql_runtime::rule::RuleKind::Optimization;
use ferrolite_sql_runtime::rule::{self, Rule, RuleInfo, Snapshot, Stage, Trace};
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Result};
use ferrolite_sql_syntax::ast::work_limit;
use ferrolite_sql_syntax::expansion::Measured;
use limbo_core::LimboError;
use turso_parser::ast::Stmt;

use affinity::Tables;
use compounds::push_down_limit;
use compounds::sort_compound_arms::SortCompoundArms;
use flatten_subqueries::Flatten;
use index_order::join_order_for_limit::JoinOrderForLimit;
use index_order::redundant_sort_keys::RedundantSortKeys;
use join_order::{factor_disjunctions, nested_joins, right_join_to_left};
use push_down_predicates::PushDown;
use subqueries::in_to_exists;

/// The [steps](work_limit) that the optimizer may take: a fixed number, plus a number per term of the statement.
const STEPS: u64 = 2_000_000;
const STEPS_PER_TERM: u64 = 20;

/// The optimizer's rules, in the order in which they run.
const RULES: &[Rule<Optimizer<'static>>] = &[
    // First: the other rules move expressions between queries, so every name must be unambiguous.
    Rule {
        name: "qualify_names",
        kind: Optimization,
        applies: |_| true,
        apply: |it| {
            qualify_names::name(it.stmt, it.scope)?;
            it.is_qualified = true;
            Ok(())
        },
    },
    // This rule and the next precede flattening, which leaves nested and RIGHT joins alone.
    Rule {
        name: "nested_joins",
        kind: Optimization,
        applies: |it| it.is_qualified,
        apply: |it| {
            it.changes += nested_joins::rewrite(it.stmt, it.scope)?;
            Ok(())
        },
    },
    Rule {
        name: "right_join_to_left",
        kind: Optimization,
        applies: |it| it.is_qualified,
        apply: |it| {
            it.changes += right_join_to_left::rewrite(it.stmt, it.scope)?;
            Ok(())
        },
    },
    // Before the remaining rules, which then see the tables of a subquery as part of the join.
    Rule {
        name: "flatten_subqueries",
        kind: Optimization,
        applies: |it| it.is_qualified,
        apply: |it| visit::statement(it.stmt, it.scope, &mut it.flatten),
    },
    // Each distributed join has new subqueries to flatten.
    Rule {
        name: "push_join_into_union",
        kind: Optimization,
        applies: |it| it.is_qualified,
        apply: |it| {
            let schema = it.scope.schema;
            let mut tables = Tables::of(it.stmt, schema)?;
            let mut named = 0;
            while push_join_into_union::rewrite(it.stmt, &tables, schema, &mut named)? {
                visit::statement(it.stmt, it.scope, &mut it.flatten)?;
                tables = Tables::of(it.stmt, schema)?;
            }
            it.tables = Some(tables);
            it.changes += named;
            Ok(())
        },
    },
    Rule {
        name: "eliminate_left_join",
        kind: Optimization,
        applies: |it| it.is_qualified,
        apply: |it| {
            let tables = tables(&mut it.tables, it.stmt, it.scope)?;
            let mut rule = eliminate_left_join::EliminateLeftJoin::new(tables, it.scope.schema);
            visit::statement(it.stmt, it.scope, &mut rule)?;
            it.changes += rule.done;
            Ok(())
        },
    },
    // After flattening, which turns the columns of one subquery into those of several tables.
    Rule {
        name: "factor_disjunctions",
        kind: Optimization,
        applies: |it| it.is_qualified,
        apply: |it| {
            it.changes += factor_disjunctions::rewrite(it.stmt, it.scope)?;
            Ok(())
        },
    },
    // After flattening, for the subqueries that remain. Its traversal also runs `push_down_limit` and
    // `subquery_to_lateral`, which depend on the conditions that have just moved.
    Rule {
        name: "push_down_predicates",
        kind: Optimization,
        applies: |it| it.is_qualified,
        apply: |it| {
            let tables = tables(&mut it.tables, it.stmt, it.scope)?;
            let mut rule = PushDown::new(tables, it.scope.schema, it.trace);
            visit::statement(it.stmt, it.scope, &mut rule)?;
            it.changes += rule.done;
            Ok(())
        },
    },
    // After predicate pushdown, because the conditions of a query determine whether it pays off.
    Rule {
        name: "in_to_exists",
        kind: Optimization,
        applies: |it| it.is_qualified,
        apply: |it| {
            let tables = tables(&mut it.tables, it.stmt, it.scope)?;
            let mut rule = in_to_exists::InToExists::new(tables, it.scope.schema);
            visit::statement(it.stmt, it.scope, &mut rule)?;
            it.changes += rule.done;
            Ok(())
        },
    },
    // After the rules that bring conditions to their tables, and before those that order joins.
    Rule {
        name: "ranges_for_join_order",
        kind: Optimization,
        applies: |it| it.is_qualified,
        apply: |it| conditions::add_ranges(it.stmt, it.scope),
    },
    // After the rules that bring conditions and sort keys into one query.
    Rule {
        name: "flattened_redundant_sort_keys",
        kind: Optimization,
        applies: |it| it.is_qualified,
        apply: |it| {
            let mut rule = RedundantSortKeys::default();
            visit::statement(it.stmt, it.scope, &mut rule)?;
            it.changes += rule.done;
            Ok(())
        },
    },
    // Before `join_order`, which optimizes the cost of all rows and respects the order that this rule has fixed.
    Rule {
        name: "flattened_join_order_for_limit",
        kind: Optimization,
        applies: |it| it.is_qualified,
        apply: |it| {
            let mut rule = JoinOrderForLimit {
                precedes_join_order: true,
                done: 0,
            };
            visit::statement(it.stmt, it.scope, &mut rule)?;
            it.changes += rule.done;
            Ok(())
        },
    },
    // After the rules that change the tables and conditions of a join. It runs `subquery_to_lateral` too.
    Rule {
        name: "join_order",
        kind: Optimization,
        applies: |it| it.is_qualified,
        apply: |it| {
            let tables = tables(&mut it.tables, it.stmt, it.scope)?;
            let mut rule =
                join_order::JoinOrder::new(PushDown::new(tables, it.scope.schema, it.trace));
            visit::statement(it.stmt, it.scope, &mut rule)?;
            it.changes += rule.done;
            it.reached_once = rule.reached_once;
            Ok(())
        },
    },
    // After the rules that push conditions into the arms, because the subqueries that it adds accept none.
    Rule {
        name: "sort_compound_arms",
        kind: Optimization,
        applies: |it| it.is_qualified,
        apply: |it| {
            let mut rule = SortCompoundArms::new(tables(&mut it.tables, it.stmt, it.scope)?);
            visit::statement(it.stmt, it.scope, &mut rule)?;
            it.changes += rule.done;
            Ok(())
        },
    },
    // After `join_order`, which finds the subqueries that run at most once anyway.
    Rule {
        name: "materialize_subqueries",
        kind: Optimization,
        applies: |it| it.is_qualified,
        apply: |it| {
            let in_with = matches!(it.stmt, Stmt::Insert { with: Some(_), .. });
            let reached_once = std::mem::take(&mut it.reached_once);
            let mut rule =
                materialize_subqueries::Materialize::new(it.scope.schema, reached_once, in_with);
            visit::statement(it.stmt, it.scope, &mut rule)?;
            it.changes += rule.done;
            Ok(())
        },
    },
];

/// A copy of a statement while it is optimized.
struct Optimizer<'a> {
    stmt: &'a mut Stmt,
    scope: &'a Scope<'a>,
    trace: Option<&'a Trace>,
    /// Whether `qualify_names` has run. All other rules require it.
    is_qualified: bool,
    /// Shared by two rules, so that they have one limit on the growth of the statement.
    flatten: Flatten<'a>,
    /// The tables that remain after flattening.
    tables: Option<Tables>,
    /// The tables and subqueries that a join reaches at most once.
    reached_once: HashSet<String>,
    /// The number of improvements, except those that `flatten` counts.
    changes: usize,
}

impl Stage for Optimizer<'static> {
    type Input<'a> = Optimizer<'a>;

    fn snapshot(input: &Optimizer<'_>) -> Snapshot {
        Snapshot::of(&input.stmt)
    }

    fn may_optimize(input: &Optimizer<'_>) -> bool {
        input.is_qualified
    }
}

/// Returns the statement's tables, and collects them first if no earlier rule has.
fn tables<'t>(
    known: &'t mut Option<Tables>,
    stmt: &mut Stmt,
    scope: &Scope<'_>,
) -> Result<&'t Tables> {
    Ok(match known {
        Some(tables) => tables,
        unknown => unknown.insert(Tables::of(stmt, scope.schema)?),
    })
}

/// Returns the optimizer's rules in order, followed by the two that run within others.
fn nested_rules() -> impl Iterator<Item = RuleInfo> {
    let nested = [
        push_down_limit::RULE.info(),
        subquery_to_lateral::RULE.info(),
    ];
    RULES.iter().map(Rule::info).chain(nested)
}

/// Optimizes a statement. It remains unchanged if no rule improves it, if a name is ambiguous, or if the result would
/// be too large.
pub(crate) fn rewrite(
    stmt: &mut Stmt,
    scope: &Scope<'_>,
    measured: Measured,
    trace: Option<&Trace>,
) -> Result {
    let mut changed = stmt.clone();
    let position = trace.map(Trace::position);
    let steps = STEPS + STEPS_PER_TERM * measured.terms;
    let gains = work_limit::limited(steps, || {
        let mut input = Optimizer {
            stmt: &mut changed,
            scope,
            trace,
            is_qualified: false,
            flatten: Flatten::new(scope.schema),
            tables: None,
            reached_once: HashSet::new(),
            changes: 0,
        };
        rule::run(RULES, &mut input, trace)?;
        let gains = input.changes + input.flatten.done > 0;
        if gains {
            measured.check_rewritten(&changed, scope.schema)?;
        }
        Ok(gains)
    });
    match gains {
        Ok(true) => *stmt = changed,
        Err(LimboError::Interrupt) => return Err(LimboError::Interrupt),
        Ok(false) | Err(_) => {
            if let Some((trace, position)) = trace.zip(position) {
                trace.rewind(position);
            }
        }
    }
    Ok(())
}
