//! Misplaced aggregates, and HAVING without them.
//!
//! ```sql
//! SELECT a FROM t ORDER BY max(b)                -- misuse of aggregate: max()
//! UPDATE t SET a = (SELECT sum(t.b) FROM u)      -- misuse of aggregate: sum()
//! SELECT a FROM t HAVING count(*) > 1            -- HAVING clause on a non-aggregate query
//! ```
//!
//! An aggregate must be in the result, HAVING or ORDER BY of the query that [owns](ownership) it, and not inside
//! another of its aggregates. Only the result and GROUP BY make a query an aggregate query. A subquery can use an outer
//! aggregate in its WHERE only if it is an aggregate query itself. The engine misses many of these cases, and returns
//! arbitrary values.

use ferrolite_sql_syntax::ast::aggregates::contents::{self, Clause};
use ferrolite_sql_syntax::ast::aggregates::ownership::{Query, Role};
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result, refuse};
use turso_parser::ast::{Expr, OneSelect, SortedColumn, Stmt, Update};

pub(crate) fn check(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    check_target(stmt, scope)?;
    visit::selects(stmt, scope, Mode::CTES, |select, outer| {
        let scope = Scope::for_query(select, outer);
        contents::arms(select).try_for_each(|(one, order_by)| check_query(one, order_by, &scope))
    })
}

/// Rejects aggregates over the rows of an UPDATE or DELETE.
fn check_target(stmt: &mut Stmt, outer: &Scope<'_>) -> Result {
    let (with, table, from, sets, condition) = match stmt {
        Stmt::Update(Update {
            with,
            tbl_name,
            from,
            sets,
            where_clause,
            ..
        }) => (with, tbl_name, from.as_ref(), &mut **sets, where_clause),
        Stmt::Delete {
            with,
            tbl_name,
            where_clause,
            ..
        } => (with, tbl_name, None, Default::default(), where_clause),
        _ => return Ok(()),
    };
    let mut scope = Scope::for_with(with.as_ref(), outer);
    scope.add_target(table);
    if let Some(from) = from {
        scope.add_from(from);
    }
    let Some(query) = Query::of_tables(scope) else {
        return Ok(());
    };
    let values = sets.iter_mut().map(|set| &mut set.expr);
    values
        .chain(condition)
        .try_for_each(|expr| check_expr(expr, Clause::Where, &query, false).map(drop))
}

fn check_query(one: &mut OneSelect, order_by: &mut [SortedColumn], outer: &Scope<'_>) -> Result {
    let Some(query) = Query::of(one, outer) else {
        return Ok(());
    };
    // Without FROM there is one row, and SQLite ignores ORDER BY.
    let is_sorted = !query.scope.sources.is_empty();
    let mut is_aggregate = contents::is_grouped(one);
    contents::each(one, order_by, &mut |expr, clause| {
        if clause == Clause::Having && !is_aggregate {
            return refuse("HAVING clause on a non-aggregate query");
        }
        if clause != Clause::OrderBy || is_sorted {
            is_aggregate |= check_expr(expr, clause, &query, is_aggregate)?;
        }
        Ok(())
    })
}

/// Checks the aggregates in one expression of a query. Returns whether any belongs to the query.
fn check_expr(
    expr: &mut Expr,
    clause: Clause,
    query: &Query<'_>,
    is_aggregate: bool,
) -> Result<bool> {
    let mut owns_any = false;
    query.walk(expr, clause, |expr, role, at| {
        if !matches!(role, Role::Aggregate | Role::OuterAggregate) {
            return Ok(Descend::Yes);
        }
        match clause {
            Clause::Where if !is_aggregate && !at.is_in_subquery => return misuse(expr, true),
            _ if role == Role::OuterAggregate => return Ok(Descend::Yes),
            Clause::GroupBy => {
                return refuse("aggregate functions are not allowed in the GROUP BY clause");
            }
            Clause::Result => {}
            Clause::OrderBy | Clause::Having if is_aggregate => {}
            Clause::OrderBy | Clause::Having | Clause::Where => return misuse(expr, false),
        }
        owns_any = true;
        let mut is_root = true;
        query.walk_at(expr, at, |operand, role, at| {
            match !std::mem::take(&mut is_root) && role == Role::Aggregate {
                true => misuse(operand, !at.is_in_subquery),
                false => Ok(Descend::Yes),
            }
        })?;
        Ok(Descend::No)
    })?;
    Ok(owns_any)
}

/// Returns SQLite's error. It has one wording for a position that allows no aggregate at all, and one for the others.
fn misuse(aggregate: &Expr, allows_none: bool) -> Result<Descend> {
    let name = contents::call(aggregate).map_or("", |(name, ..)| name);
    refuse(match allows_none {
        true => format!("misuse of aggregate function {name}()"),
        false => format!("misuse of aggregate: {name}()"),
    })
}
