//! For the unmatched rows of a RIGHT or FULL JOIN, a subquery sees NULL in the tables on the left.
//!
//! ```sql
//! SELECT (SELECT l.a) FROM l RIGHT JOIN r ON l.a = r.a GROUP BY l.a
//! SELECT (SELECT l.a WHERE r.a IS r.a) FROM l RIGHT JOIN r ON l.a = r.a GROUP BY l.a
//! ```
//!
//! In the result of an aggregate query and in the ON of a later join, the engine runs a subquery in the loop of the last
//! table that it reads. The unmatched rows bypass the loops on the left, and get the value of the last row there. A
//! condition that is always true makes the subquery depend on the right table.

use ferrolite_sql_syntax::ast::aggregates::contents::{self, Shape};
use ferrolite_sql_syntax::ast::from_clause;
use ferrolite_sql_syntax::ast::properties::{self, has_right, is_right};
use ferrolite_sql_syntax::ast::scope::{Scope, Source};
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result};
use ferrolite_sql_syntax::edits::nesting::nest;
use turso_parser::ast::{As, Expr, FromClause, JoinConstraint, Name, Select, SelectTable, Stmt};

use crate::workarounds::nested_outer_rowid::depend_on;

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    if let Some((from, outer)) = from_clause::of_update(stmt, scope) {
        rewrite_joins(from, &outer)?;
    }
    visit::selects_done(stmt, scope, Mode::NAMES, |select, enclosing| {
        if !from_clause::froms(select).any(|from| has_right(from)) {
            return Ok(());
        }
        let outer = Scope::for_query(select, enclosing);
        for (member, order_by) in contents::arms(select) {
            let is_aggregate = Shape::of(member, order_by)?.is_aggregate();
            if let Some((columns, from, _)) = from_clause::of_arm(member)
                && let Some(right) = rewrite_joins(from, &outer)?
                && is_aggregate
            {
                let scope = Scope::for_from(Some(from), &outer);
                for column in properties::shown(columns) {
                    defer(column, &scope, right)?;
                }
            }
        }
        Ok(())
    })
}

/// Rewrites what follows a RIGHT or FULL JOIN in a FROM clause. Returns the position of the last such join's right
/// table among the sources.
fn rewrite_joins(from: &mut FromClause, outer: &Scope<'_>) -> Result<Option<usize>> {
    if !has_right(from) {
        return Ok(None);
    }
    // The condition needs a name for the table.
    for (position, join) in from.joins.iter_mut().enumerate() {
        if let SelectTable::Select { alias, .. } = &mut *join.table
            && alias.is_none()
            && is_right(join.operator)
        {
            *alias = Some(As::As(Name::exact(format!("ferrolite_right_{position}"))));
        }
    }
    let scope = Scope::for_from(Some(from), outer);
    let mut right = match &mut *from.select {
        SelectTable::Sub(group, alias) => rewrite_joins(group, outer)?.filter(|_| alias.is_none()),
        _ => None,
    };
    let mut position = from_clause::width(&from.select);
    for join in &mut from.joins {
        match (&mut *join.table, right) {
            (SelectTable::Sub(group, _), _) => drop(rewrite_joins(group, outer)?),
            (SelectTable::TableCall(_, arguments, _), Some(right)) => {
                for argument in arguments {
                    defer(argument, &scope, right)?;
                }
            }
            _ => {}
        }
        if let (Some(JoinConstraint::On(condition)), Some(right)) = (&mut join.constraint, right) {
            defer(condition, &scope, right)?;
        }
        if is_right(join.operator) {
            right = Some(position);
        }
        position += from_clause::width(&join.table);
    }
    Ok(right)
}

/// Makes the subqueries of an expression depend on the source at `right`, if they read one before it.
fn defer(expr: &mut Expr, own: &Scope<'_>, right: usize) -> Result {
    let Some((left, [right, ..])) = own.sources.split_at_checked(right) else {
        return Ok(());
    };
    let mut columns = right.outputs(false).into_iter();
    let Some(column) = columns.find(|it| own.resolve(Some(&right.name), &it.name).is_some()) else {
        return Ok(());
    };
    if column.is_unknown || right.name.is_empty() {
        return Ok(());
    }
    let (table, column) = (Name::exact(right.name.clone()), Name::exact(column.name));
    visit::exprs(expr, own, Mode::NAMES, |expr, scope| {
        if !std::ptr::addr_eq(scope, own) {
            return Ok(Descend::No);
        }
        if let Some(query) = contents::subquery(expr) {
            let depend =
                |query: &mut Select| depend_on(query, table.clone(), column.clone(), scope);
            if reads(query, left, scope)? && !depend(query) {
                nest(query);
                depend(query);
            }
        }
        Ok(Descend::Yes)
    })
}

/// Whether a query reads a column of some tables.
fn reads(query: &mut Select, sources: &[Source], outer: &Scope<'_>) -> Result<bool> {
    let mut is_found = false;
    visit::all_exprs(query, outer, Mode::NAMES, |expr, scope| {
        if let Some(column) = scope.column_through_joins(expr) {
            is_found |= sources.iter().any(|it| it.contains(column.source));
        }
    })?;
    Ok(is_found)
}
