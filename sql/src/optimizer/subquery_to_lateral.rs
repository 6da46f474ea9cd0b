//! A subquery on the right side of a LEFT JOIN is asked for what belongs to the row on the left.
//!
//! ```sql
//! SELECT a.id, v.w FROM a LEFT JOIN (SELECT t.id AS id, u.w AS w FROM t JOIN u ON u.t_id = t.id) AS v ON v.id = a.up
//! SELECT a.id, v.w FROM a LEFT JOIN LATERAL
//!     (SELECT t.id AS id, u.w AS w FROM t JOIN u ON u.t_id = t.id WHERE t.id = a.up) AS v ON v.id = a.up
//! ```
//!
//! The engine joins tables one by one, so that a subquery with several tables, or with columns that are expressions, [stays](super::flatten_subqueries).
//! It would be built whole, as by SQLite. LATERAL has it run for each row on the left, and an index finds what it is asked for.
//!
//! This is where ON compares a column further left with one of the subquery that is an indexed column of a table, and both compare alike,
//! by their bytes; the one on the left may also be worked out, as `max(id)` is. ON stays as it is: what moves only leaves out rows that it would leave out. Each row costs a run of the subquery. So one that
//! groups, numbers or unites rows is asked only where a condition leaves few on the left; [`push_down`](super::push_down_predicates) then says what may
//! move. One with `random()` and its like stays as it is. In an inner join it is for the [order of the tables](super::join_order) to say.
//!
//! Names have to be [certain](super::qualify_names).

use limbo_core::schema::Schema;
use turso_parser::ast::{
    CompoundOperator, Expr, FromClause, JoinConstraint, OneSelect, Operator, Select, SelectTable,
};

use super::push_down_predicates::PushDown;
use crate::ast::from_clause;
use crate::ast::properties::{self, ExprProperties};
use crate::ast::visit::Result;

/// Asks the right sides of a query's LEFT JOINs for what belongs to a row. `known` is what holds for all rows of the query, and if it says that there
/// are few, they may be costly. Otherwise only those are asked that are joins of tables.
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
                Some(known) => leaves_few(known, &left, push.schema)?,
                None => is_of_tables(select, push.schema)?,
            }
        {
            let mut parts = Vec::new();
            properties::parts(on, &mut parts);
            for condition in parts {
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

/// Whether a subquery may be asked by a condition: it says that a column of it is one of another table, both compare alike, and indexes find the rows.
pub(crate) fn may_correlate(
    push: &PushDown<'_>,
    query: &mut Select,
    called: &str,
    condition: &Expr,
) -> Result<bool> {
    let Some((one @ Expr::Qualified(left, _), other @ Expr::Qualified(right, _))) =
        properties::sides(condition)
    else {
        return Ok(false);
    };
    let (own, given) = match (left.as_str() == called, right.as_str() == called) {
        (true, false) => (one, other),
        (false, true) => (other, one),
        _ => return Ok(false),
    };
    let tables = push.tables;
    let is_alike = tables.compare_equally(own, given)
        || tables.is_binary(own) && tables.is_like_parameter(given);
    Ok(is_alike
        && !ExprProperties::inside(query, push.schema)?.volatile
        && finds(push, query, called, condition)?)
}

/// Puts such a condition into a subquery, and into those inside of it as far as the tables. Whether it has is the result.
pub(crate) fn correlate_by(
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
                correlate_by(push, select, alias.name().as_str(), condition)?;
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

/// Whether a condition that all rows meet leaves few of these tables: it says what value a column has.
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

/// Whether a query takes the rows of tables as they come, so that a run of it builds nothing.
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

/// Whether indexes find the rows of a subquery for which a condition holds, and nothing else in it is built anew for that.
fn finds(push: &PushDown<'_>, query: &mut Select, called: &str, condition: &Expr) -> Result<bool> {
    let Some(moved) = push.moved(query, called, condition, None)? else {
        return Ok(false);
    };
    for (part, condition) in properties::members(query).zip(&moved) {
        let OneSelect::Select {
            from: Some(from), ..
        } = part
        else {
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
