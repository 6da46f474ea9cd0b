//! Query optimizer: rewrites that make a statement faster without changing its result.
//!
//! The engine plans and runs every statement. The [`rules`] here change its AST before that, and its program afterwards.
//! Take the latest loans of one reader:
//!
//! ```sql
//! CREATE VIEW lent AS SELECT reader, day, title FROM book JOIN loan ON loan.book = book.id;
//! SELECT title FROM lent WHERE reader = ?1 OR reader = ?2 ORDER BY day DESC LIMIT 5
//! ```
//!
//! 1. **Structure.** The engine materializes a subquery in full. So the optimizer [qualifies all names](qualify_names),
//!    [flattens](flatten_subqueries) the view into the query, and [pushes conditions](push_down_predicates) into the
//!    subqueries that must remain. [`RULES`] lists these steps. A statement without subqueries usually skips them.
//! 2. **[Conditions](conditions)** get the spelling that an index can serve: `loan.reader IN (?1, ?2)`.
//! 3. **[Access paths](access_paths).** One cost model orders the tables and chooses an index for each. The choice is written
//!    into the query: `FROM loan CROSS JOIN book`, with the list as the only condition that can search `loan`.
//! 4. The engine compiles the query. It can now only search an index on `(reader, day)` for each reader, and sort the rows.
//! 5. **Edits of the program** add what the engine lacks: the sort [keeps only the first rows](top_n_sort), and each search
//!    [ends](index_order::partial_sort) at its first loan that is too old to be among them.
//!
//! Each rule has a golden script in `tests/rules`, which shows its rewrites and its measured gain.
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
use ferrolite_sql_syntax::ast::visit::{self, Mode, Result};
use ferrolite_sql_syntax::ast::{from_clause, properties, work_limit};
use ferrolite_sql_syntax::expansion::Measured;
use limbo_core::LimboError;
use limbo_core::schema::Schema;
use turso_parser::ast::{Expr, FromClause, SelectTable, Stmt};

use affinity::Tables;
use compounds::{push_down_limit, sort_compound_arms};
use flatten_subqueries::Flatten;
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
            // It removes USING, NATURAL and leading parentheses, which no later rule analyses.
            it.changes += it.count_joins(|from| {
                properties::all_parts(from, None).is_none()
                    || matches!(*from.select, SelectTable::Sub(_, None))
            })?;
            qualify_names::name(it.stmt, it.scope)?;
            it.is_qualified = true;
            Ok(())
        },
    },
    // This rule and the next precede flattening, which leaves nested and RIGHT joins alone.
    step("nested_joins", |it| it.each_join(nested_joins::rewrite)),
    step("right_join_to_left", |it| {
        it.each_join(right_join_to_left::rewrite)
    }),
    // Before the remaining rules, which then see the tables of a subquery as part of the join.
    step("flatten_subqueries", |it| {
        visit::statement(it.stmt, it.scope, &mut it.flatten)
    }),
    // Each distributed join has new subqueries to flatten.
    step("push_join_into_union", |it| {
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
    }),
    step("eliminate_left_join", |it| {
        it.with_tables(eliminate_left_join::rewrite)
    }),
    // After flattening, which turns the columns of one subquery into those of several tables.
    step("factor_disjunctions", |it| {
        it.each_join(factor_disjunctions::rewrite)
    }),
    // After flattening, for the subqueries that remain. Its traversal also runs `push_down_limit` and
    // `subquery_to_lateral`, which depend on the conditions that have just moved.
    step("push_down_predicates", |it| {
        let tables = tables(&mut it.tables, it.stmt, it.scope)?;
        let mut rule = PushDown::new(tables, it.scope.schema, it.trace);
        visit::statement(it.stmt, it.scope, &mut rule)?;
        it.changes += rule.done;
        Ok(())
    }),
    // After predicate pushdown, because the conditions of a query determine whether it pays off.
    step("in_to_exists", |it| it.with_tables(in_to_exists::rewrite)),
    // After the rules that bring conditions to their tables, and before those that order joins.
    step("ranges_for_join_order", |it| {
        conditions::add_ranges(it.stmt, it.scope)
    }),
    // After the rules that bring conditions and sort keys into one query.
    step("flattened_redundant_sort_keys", |it| {
        let mut rule = RedundantSortKeys::default();
        visit::statement(it.stmt, it.scope, &mut rule)?;
        it.changes += rule.done;
        Ok(())
    }),
    // After the rules that change the tables and conditions of a join. It runs `subquery_to_lateral` too.
    step("join_order", |it| {
        let tables = tables(&mut it.tables, it.stmt, it.scope)?;
        let push = PushDown::new(tables, it.scope.schema, it.trace);
        let rule = join_order::JoinOrder::run(push, it.stmt, it.scope)?;
        it.changes += rule.done;
        it.reached_once = rule.reached_once;
        Ok(())
    }),
    // After the rules that push conditions into the arms, because the subqueries that it adds accept none.
    step("sort_compound_arms", |it| {
        it.with_tables(sort_compound_arms::rewrite)
    }),
    // After `join_order`, which finds the subqueries that run at most once anyway.
    step("materialize_subqueries", |it| {
        let in_with = matches!(it.stmt, Stmt::Insert { with: Some(_), .. });
        let reached_once = std::mem::take(&mut it.reached_once);
        let mut rule =
            materialize_subqueries::Materialize::new(it.scope.schema, reached_once, in_with);
        visit::statement(it.stmt, it.scope, &mut rule)?;
        it.changes += rule.done;
        Ok(())
    }),
];

/// Returns a rule that needs qualified names.
const fn step(
    name: &'static str,
    apply: fn(&mut Optimizer<'_>) -> Result,
) -> Rule<Optimizer<'static>> {
    Rule {
        name,
        kind: Optimization,
        applies: |it| it.is_qualified,
        apply,
    }
}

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

impl Optimizer<'_> {
    /// Runs a rule that needs the statement's tables, and counts its changes.
    fn with_tables(&mut self, rule: fn(&mut Stmt, &Scope<'_>, &Tables) -> Result<usize>) -> Result {
        let tables = tables(&mut self.tables, self.stmt, self.scope)?;
        self.changes += rule(self.stmt, self.scope, tables)?;
        Ok(())
    }

    fn count_joins(&mut self, test: fn(&FromClause) -> bool) -> Result<usize> {
        let mut count = 0;
        visit::selects(self.stmt, self.scope, Mode::SYNTAX, |select, _| {
            count += from_clause::froms(select).filter(|it| test(it)).count();
            Ok(())
        })?;
        Ok(count)
    }

    /// Runs a rule for each FROM clause, before those of its subqueries.
    fn each_join(&mut self, rule: JoinRule) -> Result {
        visit::selects(self.stmt, self.scope, Mode::SYNTAX, |select, outer| {
            for (_, from, condition) in from_clause::arms(select) {
                self.changes += rule(from, condition, outer.schema)?;
            }
            Ok(())
        })
    }
}

/// A rule that rewrites a FROM clause and its WHERE, and returns the number of its changes.
type JoinRule = fn(&mut FromClause, &mut Option<Box<Expr>>, &Schema) -> Result<usize>;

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
