//! LATERAL joins: a subquery on the right side of a LEFT JOIN computes only the rows that match the row on the left.
//!
//! ```sql
//! SELECT a.id, v.w FROM a LEFT JOIN (SELECT t.id AS id, u.w AS w FROM t JOIN u ON u.t_id = t.id) AS v ON v.id = a.up
//! SELECT a.id, v.w FROM a LEFT JOIN LATERAL
//!     (SELECT t.id AS id, u.w AS w FROM t JOIN u ON u.t_id = t.id WHERE t.id = a.up) AS v ON v.id = a.up
//! ```
//!
//! The engine joins one table at a time, so a subquery with several tables, or with columns that are expressions,
//! cannot be [flattened](super::flatten_subqueries). It would be materialized in full, as in SQLite. LATERAL runs it
//! for each row on the left, and an index finds the matching rows.
//!
//! The rule applies if ON equates a column further left with a subquery column that is an indexed table column, and
//! both have the same affinity and BINARY collation. The column on the left may also be computed, like `max(id)`. ON is
//! unchanged: the copied condition only removes rows that ON would remove.
//!
//! Each row costs one run of the subquery. A subquery with grouping, window functions or a compound operator is
//! therefore correlated only if a condition leaves few rows on the left;
//! [predicate pushdown](super::push_down_predicates) then determines what may be copied. A subquery with a volatile
//! function such as `random()` is left unchanged. For an inner join, [join ordering](super::join_order) decides.
//!
//! Names must be [qualified](super::qualify_names).

use ferrolite_sql_runtime::rule::{self, Rule, RuleKind, Snapshot, Stage};
use ferrolite_sql_syntax::ast::properties::{self, ExprProperties};
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_syntax::ast::{clauses, from_clause};
use limbo_core::schema::Schema;
use turso_parser::ast::{
    CompoundOperator, Expr, FromClause, JoinConstraint, Operator, Select, SelectTable,
};

use super::push_down_predicates::PushDown;
use crate::conditions::{conjuncts, own_side};

/// Runs within predicate pushdown and join ordering, for each subquery and condition that they select.
pub(crate) const RULE: Rule<Subquery<'static>> = Rule {
    name: "subquery_to_lateral",
    kind: RuleKind::Optimization,
    applies: |_| true,
    apply: |it| {
        it.is_correlated = push_through(&mut it.push, it.query, it.called, it.condition)?;
        Ok(())
    },
};

/// A subquery in FROM, and a condition by which it [may be correlated](may_correlate).
pub(crate) struct Subquery<'a> {
    query: &'a mut Select,
    called: &'a str,
    condition: &'a Expr,
    push: PushDown<'a>,
    is_correlated: bool,
}

impl Stage for Subquery<'static> {
    type Input<'a> = Subquery<'a>;

    fn snapshot(input: &Subquery<'_>) -> Snapshot {
        Snapshot::of(input.is_correlated)
    }
}

/// Correlates the right sides of a query's LEFT JOINs. `known` holds for all rows of the query; if it leaves few rows,
/// expensive subqueries are correlated too. Otherwise only plain joins of tables are.
pub(crate) fn correlate(
    push: &mut PushDown<'_>,
    from: &mut FromClause,
    known: Option<&[Expr]>,
) -> Result {
    if properties::has_right(from) {
        return Ok(());
    }
    let name = |table: &SelectTable| properties::called(table).map(|name| name.as_str().to_owned());
    let mut left: Vec<String> = name(&from.select).into_iter().collect();
    let tables = clauses::tables(from);
    let selective: Vec<String> = tables
        .filter_map(|(table, _)| name(table).filter(|_| !has_composite_groups(table)))
        .collect();
    for join in &mut from.joins {
        let called = name(&join.table);
        if let (
            SelectTable::Select {
                select,
                lateral: lateral @ false,
                ..
            },
            Some(JoinConstraint::On(on)),
            Some(called),
        ) = (&mut *join.table, &join.constraint, &called)
            && properties::is_left(join.operator)
            && match known {
                Some(known) => {
                    let mut tables = left.clone();
                    tables.retain(|it| selective.contains(it));
                    leaves_few(known, &tables, push.schema)?
                }
                None => is_of_tables(select, push.schema)?,
            }
        {
            for condition in conjuncts(on) {
                if is_about_left(condition, &left)
                    && may_correlate(push, select, called, condition)?
                {
                    *lateral |= correlate_by(push, select, called, condition)?;
                }
            }
        }
        left.extend(called);
    }
    Ok(())
}

/// Whether a subquery can be correlated by a condition: it equates a column of the subquery with one of another table,
/// both compare in the same way, and indexes find the rows.
pub(crate) fn may_correlate(
    push: &PushDown<'_>,
    query: &mut Select,
    called: &str,
    condition: &Expr,
) -> Result<bool> {
    let Some((own, given)) = own_side(condition, called) else {
        return Ok(false);
    };
    let tables = push.tables;
    let is_alike = tables.compare_equally(own, given)
        || tables.is_binary(own) && tables.is_like_parameter(given);
    Ok(is_alike
        && !ExprProperties::inside(query, push.schema)?.volatile
        && finds(push, query, called, condition)?)
}

/// Runs [`RULE`] for a subquery and such a condition. Returns whether the subquery must become LATERAL.
pub(crate) fn correlate_by(
    push: &mut PushDown<'_>,
    query: &mut Select,
    called: &str,
    condition: &Expr,
) -> Result<bool> {
    let mut input = Subquery {
        query,
        called,
        condition,
        push: push.nested(),
        is_correlated: false,
    };
    rule::run(&[RULE], &mut input, push.trace)?;
    push.done += input.push.done;
    Ok(input.is_correlated)
}

/// Pushes the condition into a subquery, and through its nested subqueries down to the tables. Returns whether it did.
fn push_through(
    push: &mut PushDown<'_>,
    query: &mut Select,
    called: &str,
    condition: &Expr,
) -> Result<bool> {
    let Some(mut moved) = push.moved(query, called, condition, None)? else {
        return Ok(false);
    };
    for (from, condition) in from_clause::froms(query).zip(&mut moved) {
        let about = ExprProperties::at([&mut *condition], push.schema)?.tables;
        for (table, _) in properties::tables(from) {
            if let SelectTable::Select {
                select,
                alias: Some(alias),
                ..
            } = table
                && about.contains(alias.name().as_str())
            {
                push_through(push, select, alias.name().as_str(), condition)?;
            }
        }
    }
    push.put(query, moved);
    Ok(true)
}

/// Whether one side of a comparison is a column of a table on the left.
fn is_about_left(condition: &Expr, left: &[String]) -> bool {
    let is_it = |side: &Expr| matches!(side, Expr::Qualified(table, _) if left.iter().any(|left| left == table.as_str()));
    properties::sides(condition).is_some_and(|(one, other)| is_it(one) || is_it(other))
}

/// Whether a subquery groups by several columns. One value of one of them, such as a year, may leave many rows.
fn has_composite_groups(table: &SelectTable) -> bool {
    let SelectTable::Select { select, .. } = table else {
        return false;
    };
    let mut groups = clauses::arms(select).filter_map(clauses::group_by);
    groups.any(|it| it.exprs.len() > 1)
}

/// Whether a known condition leaves few rows of these tables, because it fixes the value of a column.
fn leaves_few(known: &[Expr], tables: &[String], schema: &Schema) -> Result<bool> {
    let is_one = |expr: &Expr| match expr {
        Expr::Qualified(table, _) => tables.iter().any(|one| one == table.as_str()),
        _ => false,
    };
    for condition in known {
        let given = match condition {
            Expr::InList {
                lhs, not: false, ..
            } if is_one(lhs) => return Ok(true),
            Expr::Binary(one, Operator::Equals, other) if is_one(one) => other,
            Expr::Binary(one, Operator::Equals, other) if is_one(other) => one,
            _ => continue,
        };
        if ExprProperties::at([&mut (**given).clone()], schema)?.is_constant() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Whether a query only filters, joins and projects tables, so that running it materializes nothing.
pub(crate) fn is_of_tables(query: &mut Select, schema: &Schema) -> Result<bool> {
    let mut operators = query.body.compounds.iter().map(|part| part.operator);
    let is_all = operators.all(|operator| operator == CompoundOperator::UnionAll);
    if !is_all || query.with.is_some() || query.limit.is_some() {
        return Ok(false);
    }
    for one in properties::members(query) {
        if !properties::is_plain_part(one, &mut [], schema)? {
            return Ok(false);
        }
    }
    for (table, _) in from_clause::froms(query).flat_map(properties::tables) {
        let is_so = match table {
            SelectTable::Table(..) | SelectTable::Select { lateral: true, .. } => true,
            SelectTable::Select { select, .. } => is_of_tables(select, schema)?,
            SelectTable::TableCall(..) | SelectTable::Sub(..) => false,
        };
        if !is_so {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Whether indexes find the rows of a subquery that meet a condition, without anything else in it being materialized on
/// each run.
fn finds(push: &PushDown<'_>, query: &mut Select, called: &str, condition: &Expr) -> Result<bool> {
    let Some(moved) = push.moved(query, called, condition, None)? else {
        return Ok(false);
    };
    for (part, condition) in properties::members(query).zip(&moved) {
        let Some((_, from, _)) = from_clause::of_arm(part) else {
            return Ok(false);
        };
        if properties::has_right(from) {
            return Ok(false);
        }
        let mut is_found = false;
        for (table, operator) in properties::tables(from) {
            let name = properties::called(table).map(|name| name.as_str().to_owned());
            let name = name.unwrap_or_default();
            let is_its =
                |expr: &&Expr| matches!(expr, Expr::Qualified(table, _) if table.as_str() == name);
            let sides = properties::sides(condition);
            let column = sides.and_then(|(one, other)| [one, other].into_iter().find(is_its));
            match (table, column) {
                (_, Some(_)) if properties::is_left(operator) => return Ok(false),
                (SelectTable::Table(..), Some(column)) => {
                    is_found = push.tables.is_indexed(column, push.schema);
                }
                (SelectTable::Select { select, .. }, Some(_)) => {
                    is_found = finds(push, select, &name, condition)?;
                }
                (SelectTable::Table(..) | SelectTable::Select { lateral: true, .. }, None) => {}
                _ => return Ok(false),
            }
        }
        if !is_found {
            return Ok(false);
        }
    }
    Ok(true)
}
