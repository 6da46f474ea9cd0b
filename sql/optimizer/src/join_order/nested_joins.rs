//! Joins in parentheses become part of the inner join around them.
//!
//! ```sql
//! SELECT b.name FROM book AS b JOIN (loan AS l JOIN reader AS r ON r.id = l.reader) ON l.book = b.id
//! SELECT b.name FROM book AS b JOIN loan AS l JOIN reader AS r ON r.id = l.reader WHERE l.book = b.id
//! ```
//!
//! The engine materializes the parentheses without any of the conditions outside them. The rule does not apply to the
//! right side of an outer or CROSS join, nor in a query with a RIGHT or FULL JOIN.
//!
//! Names must be [qualified](crate::qualify_names).

use std::collections::HashSet;

use ferrolite_sql_syntax::ast::from_clause;
use ferrolite_sql_syntax::ast::properties::{self, ExprProperties};
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Result, Visitor};
use limbo_core::schema::Schema;
use turso_parser::ast::{
    Expr, FromClause, JoinOperator, JoinedSelectTable, OneSelect, Select, SelectTable, Stmt,
};

/// Returns the number of changes.
pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result<usize> {
    let mut rule = NestedJoins { done: 0 };
    visit::statement(stmt, scope, &mut rule)?;
    Ok(rule.done)
}

struct NestedJoins {
    done: usize,
}

impl Visitor for NestedJoins {
    const NEEDS_NAMES: bool = false;

    fn select(&mut self, select: &mut Select, scope: &Scope<'_>) -> Result {
        for one in properties::members(select) {
            if let OneSelect::Select {
                from: Some(from),
                where_clause,
                ..
            } = one
                && !properties::has_right(from)
            {
                while unnest(from, where_clause, scope.schema)? {
                    self.done += 1;
                }
            }
        }
        Ok(())
    }
}

/// Removes one pair of parentheses. Returns whether there was one.
fn unnest(
    from: &mut FromClause,
    condition: &mut Option<Box<Expr>>,
    schema: &Schema,
) -> Result<bool> {
    let is_nested = |join: &JoinedSelectTable| {
        matches!(*join.table, SelectTable::Sub(_, None))
            && !properties::is_left(join.operator)
            && !properties::is_cross(join.operator)
    };
    let Some(at) = from.joins.iter().position(is_nested) else {
        return Ok(false);
    };
    let all = names(from);
    let Some(JoinedSelectTable {
        table, constraint, ..
    }) = from.joins.get_mut(at)
    else {
        return Ok(false);
    };
    let SelectTable::Sub(group, _) = &mut **table else {
        return Ok(false);
    };
    // A reference to a table outside of the parentheses is an error, which must not be hidden.
    let mut alone = properties::alone(properties::plain(Vec::new(), Some(group.clone())));
    if !ExprProperties::inside(&mut alone, schema)?
        .tables
        .is_disjoint(&all)
    {
        return Ok(false);
    }
    let mut tables = properties::flatten_joins(group.clone());
    if let Some(first) = tables.first_mut() {
        first.operator = JoinOperator::TypedJoin(None);
    }
    *condition = properties::both(properties::on(constraint.take()), condition.take());
    from.joins.splice(at..=at, tables);
    Ok(true)
}

fn names(from: &mut FromClause) -> HashSet<String> {
    let mut names = HashSet::new();
    from_clause::tables(from, &mut |table| {
        names.extend(properties::called(table).map(|name| name.as_str().to_owned()));
    });
    names
}
