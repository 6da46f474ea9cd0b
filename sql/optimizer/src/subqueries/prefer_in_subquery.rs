//! Index selection: `key IN (SELECT …)` finds the rows, rather than another condition.
//!
//! ```sql
//! SELECT name FROM book WHERE lost IS NULL AND id IN (SELECT book FROM loan WHERE reader = ?)
//! SELECT name FROM book WHERE +(lost IS NULL) AND id IN (SELECT book FROM loan WHERE reader = ?)
//! ```
//!
//! Without statistics, the engine prefers an index on the other condition, which may match the whole table. It computes
//! all rows of the subquery in either case, and a unique key has at most one row for each. The lookups therefore never
//! take much longer than the subquery itself.
//!
//! The rule skips a query that is correlated, because it may run many times for one run of the subquery. It also skips a
//! subquery without WHERE or LIMIT, which [an index may replace](super::in_existing_index).

use ferrolite_sql_syntax::ast::clauses::{self, Change};
use ferrolite_sql_syntax::ast::from_clause;
use ferrolite_sql_syntax::ast::properties::{self, ExprProperties};
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::tables::finds_one_row;
use ferrolite_sql_syntax::ast::visit::{self, Mode, Result};
use turso_parser::ast::{Expr, Operator, Stmt};

use super::columns::{self, References, may_use_index, own};
use crate::conditions::conjuncts;

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    visit::selects_done(stmt, scope, Mode::NAMES, |select, outer| {
        let around = Scope::for_query(select, outer);
        for (_, from, condition) in from_clause::arms(select) {
            if let (Some((_, None)), Some(condition)) = (clauses::only_table(from), condition) {
                prefer(condition, &Scope::for_from(Some(from), &around))?;
            }
        }
        Ok(())
    })?;
    let Some(change) = Change::of(stmt) else {
        return Ok(());
    };
    let outside = Scope::for_with(change.with, scope);
    let target = change.scope(&outside);
    prefer(change.condition, &target)
}

fn prefer(condition: &mut Expr, scope: &Scope<'_>) -> Result {
    let terms = conjuncts(condition);
    if !terms.iter().any(|term| may_use_index(term, scope)) {
        return Ok(());
    }
    let mut has_lookup = false;
    for term in terms {
        has_lookup |= is_lookup(term, scope)?;
    }
    let table = scope.sources.first().and_then(|it| it.table()?.btree());
    if has_lookup
        && table.is_some_and(|table| !finds_one_row(condition, scope.schema, &table))
        && !References::of(condition, scope)?.outer
    {
        hide_others(condition, scope);
    }
    Ok(())
}

fn hide_others(condition: &mut Expr, scope: &Scope<'_>) {
    match condition {
        Expr::Binary(left, Operator::And, right) => {
            hide_others(left, scope);
            hide_others(right, scope);
        }
        Expr::Parenthesized(inner) => inner.iter_mut().for_each(|it| hide_others(it, scope)),
        _ if may_use_index(condition, scope) => {
            *condition = properties::not_indexed(std::mem::take(condition));
        }
        _ => {}
    }
}

/// Whether the engine can find the rows of a condition by looking up each row of a subquery in a unique key.
fn is_lookup(term: &Expr, scope: &Scope<'_>) -> Result<bool> {
    let Expr::InSelect {
        lhs,
        not: false,
        rhs,
    } = term
    else {
        return Ok(false);
    };
    let Some(origin) = own(lhs, scope).and_then(|column| column.origin()) else {
        return Ok(false);
    };
    let is_filtered = rhs.limit.is_some() || !clauses::reads_whole_table(&rhs.body.select);
    let declared = origin.column.and_then(|at| origin.table.columns().get(at));
    let collation = declared.map(limbo_core::schema::Column::collation);
    let is_unique = columns::is_rowid(&origin)
        || columns::led_by(&origin, scope.schema).iter().any(|index| {
            index.unique && matches!(&*index.columns, [key] if Some(key.collation) == collation)
        });
    if !is_filtered || !is_unique {
        return Ok(false);
    }
    let mut query = Expr::Subquery(rhs.clone());
    // An index on text cannot find the values that equal a number.
    let is_comparable = scope.affinity(lhs).is_some_and(|it| it.is_numeric())
        || scope.affinity(&query).is_some_and(|it| !it.is_numeric());
    let names = References::of(&mut query, scope)?;
    let collates = ExprProperties::at([&mut query], scope.schema)?.collates;
    Ok(is_comparable && !collates && !names.own && !names.unknown)
}
