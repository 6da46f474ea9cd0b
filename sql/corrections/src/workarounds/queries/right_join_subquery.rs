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

use ferrolite_sql_syntax::ast::aggregates::contents::Shape;
use ferrolite_sql_syntax::ast::from_clause;
use ferrolite_sql_syntax::ast::properties::{self, has_right, is_right};
use ferrolite_sql_syntax::ast::scope::{Scope, Source};
use ferrolite_sql_syntax::ast::visit::{self, Descend, Result, Visitor};
use ferrolite_sql_syntax::edits::nesting::nest;
use turso_parser::ast::{
    As, Expr, FromClause, JoinConstraint, Name, OneSelect, Select, SelectTable, Stmt, Update,
};

use crate::workarounds::nested_outer_rowid::depend_on;

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    if let Stmt::Update(Update {
        with,
        from: Some(from),
        ..
    }) = stmt
    {
        let mut outer = Scope::within(scope);
        with.iter().for_each(|with| outer.define(with));
        rewrite_joins(from, &outer)?;
    }
    visit::statement(stmt, scope, &mut RightJoinSubquery)
}

struct RightJoinSubquery;

impl Visitor for RightJoinSubquery {
    fn select_done(&mut self, select: &mut Select, enclosing: &Scope<'_>) -> Result {
        if !from_clause::froms(select).any(|from| has_right(from)) {
            return Ok(());
        }
        let mut outer = Scope::within(enclosing);
        select.with.iter().for_each(|with| outer.define(with));
        for (member, order_by) in properties::sorted_members(select) {
            let order_by = order_by.map(Vec::as_mut_slice).unwrap_or_default();
            let is_aggregate = Shape::of(member, order_by)?.is_aggregate();
            if let OneSelect::Select {
                columns,
                from: Some(from),
                ..
            } = member
                && let Some(right) = rewrite_joins(from, &outer)?
                && is_aggregate
            {
                let mut scope = Scope::within(&outer);
                scope.add_from(from);
                for column in properties::shown(columns) {
                    defer(column, &scope, right)?;
                }
            }
        }
        Ok(())
    }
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
    let mut scope = Scope::within(outer);
    scope.add_from(from);
    let mut right = match &mut *from.select {
        SelectTable::Sub(group, alias) => rewrite_joins(group, outer)?.filter(|_| alias.is_none()),
        _ => None,
    };
    let mut position = count_sources(&from.select);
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
        position += count_sources(&join.table);
    }
    Ok(right)
}

/// Returns the number of sources that a table adds to its scope.
fn count_sources(table: &SelectTable) -> usize {
    let SelectTable::Sub(group, None) = table else {
        return 1;
    };
    let joined = group.joins.iter().map(|join| count_sources(&join.table));
    count_sources(&group.select) + joined.sum::<usize>()
}

/// Makes the subqueries of an expression depend on the source at `right`, if they read one before it.
fn defer(expr: &mut Expr, scope: &Scope<'_>, right: usize) -> Result {
    let Some((left, [right, ..])) = scope.sources.split_at_checked(right) else {
        return Ok(());
    };
    let mut columns = right.outputs(false).into_iter();
    let Some(column) = columns.find(|it| scope.resolve(Some(&right.name), &it.name).is_some())
    else {
        return Ok(());
    };
    if column.is_unknown || right.name.is_empty() {
        return Ok(());
    }
    let mut subqueries = Subqueries {
        scope,
        left,
        table: Name::exact(right.name.clone()),
        column: Name::exact(column.name),
    };
    visit::expr(expr, scope, &mut subqueries)
}

struct Subqueries<'s> {
    scope: &'s Scope<'s>,
    left: &'s [Source],
    table: Name,
    column: Name,
}

impl Visitor for Subqueries<'_> {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        if !std::ptr::addr_eq(scope, self.scope) {
            return Ok(Descend::No);
        }
        if let Expr::Subquery(query) | Expr::Exists(query) | Expr::InSelect { rhs: query, .. } =
            expr
        {
            let mut reads = Reads {
                sources: self.left,
                is_found: false,
            };
            visit::select(query, scope, &mut reads)?;
            let depend = |query: &mut Select| {
                depend_on(query, self.table.clone(), self.column.clone(), scope)
            };
            if reads.is_found && !depend(query) {
                nest(query);
                depend(query);
            }
        }
        Ok(Descend::Yes)
    }
}

/// Finds whether a query reads a column of some tables.
struct Reads<'s> {
    sources: &'s [Source],
    is_found: bool,
}

impl Visitor for Reads<'_> {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        if let Some(column) = scope.column_through_joins(expr) {
            self.is_found |= self.sources.iter().any(|it| it.contains(column.source));
        }
        Ok(Descend::Yes)
    }
}
