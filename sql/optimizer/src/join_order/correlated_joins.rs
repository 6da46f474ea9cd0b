//! The [optimizer](crate) also applies to the subqueries of UPDATE and DELETE that refer to the changed table.
//!
//! ```sql
//! UPDATE shelf SET loans = (SELECT count(*) FROM loan JOIN book ON book.id = loan.book WHERE book.shelf = shelf.id)
//! UPDATE shelf SET loans = (SELECT count(*) FROM book CROSS JOIN loan WHERE book.id = loan.book AND book.shelf = shelf.id)
//! ```
//!
//! Each scalar subquery or EXISTS in SET and WHERE is optimized as the result column of a query of that table. The rule
//! skips a statement with WITH or FROM, whose tables that query would lack. It also skips a value of SET with a filtered
//! `IN (SELECT …)`, which is computed once: as an EXISTS, it would see the rows that the statement has changed since.

use ferrolite_sql_runtime::rule::Trace;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result};
use ferrolite_sql_syntax::ast::{clauses, properties};
use ferrolite_sql_syntax::edits::build::select_from;
use ferrolite_sql_syntax::expansion::Measured;
use turso_parser::ast::{Expr, Stmt, Update};

use crate::qualify_names;

/// Each subquery has its own work limit, so only this many are optimized.
const MAX_SUBQUERIES: usize = 8;

pub(crate) fn may_apply(stmt: &Stmt) -> bool {
    matches!(
        stmt,
        Stmt::Update(Update {
            with: None,
            from: None,
            ..
        }) | Stmt::Delete { with: None, .. }
    )
}

pub(crate) fn rewrite(
    stmt: &mut Stmt,
    scope: &Scope<'_>,
    measured: Measured,
    trace: Option<&Trace>,
) -> Result {
    let mut changed = stmt.clone();
    let (table, sets, condition) = match &mut changed {
        Stmt::Update(update) => (&update.tbl_name, &mut update.sets, &mut update.where_clause),
        Stmt::Delete {
            tbl_name,
            where_clause,
            ..
        } => (&*tbl_name, &mut Vec::new(), where_clause),
        _ => return Ok(()),
    };
    let target = super::as_source(table, None);
    let mut remaining = MAX_SUBQUERIES;
    let mut optimize = |expr: &mut Expr, _: &Scope<'_>| {
        let query = match expr {
            Expr::Subquery(query) | Expr::Exists(query) if remaining > 0 => query,
            Expr::Subquery(_) | Expr::Exists(_) | Expr::InSelect { .. } => return Ok(Descend::No),
            _ => return Ok(Descend::Yes),
        };
        remaining -= 1;
        // An uncorrelated subquery is optimized as a statement of its own.
        if qualify_names::name(&mut Stmt::Select((**query).clone()), scope).is_ok() {
            return Ok(Descend::No);
        }
        let mut whole = Stmt::Select(select_from(expr.clone(), target.clone()));
        crate::rewrite(&mut whole, scope, measured, trace)?;
        if let Stmt::Select(optimized) = &mut whole
            && optimized.with.is_none()
            && let one = &mut optimized.body.select
            && clauses::from(one).is_some_and(|it| it.joins.is_empty() && *it.select == target)
            && let Some(result) = properties::shown(clauses::columns_mut(one)).next()
        {
            std::mem::swap(expr, result);
        }
        Ok(Descend::No)
    };
    for set in sets {
        if !has_filtered_in(&mut set.expr, scope)? {
            visit::exprs(&mut *set.expr, scope, Mode::SYNTAX, &mut optimize)?;
        }
    }
    if let Some(condition) = condition {
        visit::exprs(&mut **condition, scope, Mode::SYNTAX, &mut optimize)?;
    }
    if measured.check_rewritten(&changed, scope.schema).is_ok() {
        *stmt = changed;
    }
    Ok(())
}

/// Looks for an IN whose subquery is more than a whole table. SQLite reads the index of a whole table in place.
fn has_filtered_in(value: &mut Expr, scope: &Scope<'_>) -> Result<bool> {
    let mut found = false;
    visit::all_exprs(value, scope, Mode::SYNTAX, |expr, _| {
        if let Expr::InSelect { rhs, .. } = expr {
            found |= !clauses::reads_whole_table(&rhs.body.select);
        }
    })?;
    Ok(found)
}
