//! Aggregates and window functions in the subqueries of an upsert.
//!
//! ```sql
//! INSERT INTO t VALUES (1, 0) ON CONFLICT DO UPDATE SET v = (SELECT sum(n) FROM u HAVING n > 0)
//! ```
//!
//! These subqueries [become strings](crate::compat::upsert_subquery) before the other rules on aggregates run, so this
//! rule applies those first. The columns of the target and of `excluded` count as constants.
//!
//! A result column that is [bare next to `min()` or `max()`](crate::compat::min_max_bare_columns) is rejected: its
//! rewrite calls functions of the dialect, which the engine does not offer to a nested statement.

use limbo_core::LimboError;
use turso_parser::ast::{Expr, InsertBody, OneSelect, ResultColumn, Select, Stmt, UpsertDo};

use super::window_collation::WindowCollation;
use super::{grouped_subquery, ungrouped_bare_columns, window_subquery};
use crate::ast::scope::Scope;
use crate::ast::visit::{self, Result, Visitor};
use crate::ast::{patterns, properties, upserts};
use crate::compat::aggregates::outer_aggregates;
use crate::compat::min_max_bare_columns::MinMaxBareColumns;
use crate::compat::order_by_names::OrderByNames;

pub(crate) fn rewrite(stmt: &mut Stmt, outer: &Scope<'_>) -> Result {
    let Stmt::Insert {
        with,
        tbl_name,
        body: InsertBody::Select(_, upsert),
        returning,
        ..
    } = stmt
    else {
        return Ok(());
    };
    if !upserts::updates(upsert.as_deref()) {
        return Ok(());
    }
    let mut scope = Scope::within(outer);
    if let Some(with) = with {
        scope.define(with);
    }
    scope.add_target(tbl_name);
    if let Some(table) = scope.table(tbl_name) {
        scope.add_row("excluded", table);
    }
    properties::shown(returning).try_for_each(|expr| rewrite_subqueries(expr, &scope))?;
    let mut next = upsert.as_deref_mut();
    while let Some(upsert) = next {
        if let UpsertDo::Set { sets, where_clause } = &mut upsert.do_clause {
            let mut exprs = sets.iter_mut().map(|set| &mut set.expr).chain(where_clause);
            exprs.try_for_each(|expr| rewrite_subqueries(expr, &scope))?;
        }
        next = upsert.next.as_deref_mut();
    }
    Ok(())
}

/// Applies the rules in the order of the pipeline.
fn rewrite_subqueries(expr: &mut Expr, scope: &Scope<'_>) -> Result {
    visit::expr(expr, scope, &mut outer_aggregates::visitor())?;
    let mut copy = expr.clone();
    visit::expr(&mut copy, scope, &mut MinMaxBareColumns)?;
    visit::expr(&mut copy, scope, &mut RejectBareColumns)?;
    visit::expr(expr, scope, &mut OrderByNames::default())?;
    visit::expr(expr, scope, &mut WindowCollation)?;
    visit::expr(expr, scope, &mut grouped_subquery::visitor())?;
    visit::expr(expr, scope, &mut ungrouped_bare_columns::visitor())?;
    visit::expr(expr, scope, &mut window_subquery::visitor())
}

/// Fails if a result column has been rewritten as a bare column.
struct RejectBareColumns;

impl Visitor for RejectBareColumns {
    const NEEDS_NAMES: bool = false;

    fn select(&mut self, select: &mut Select, _: &Scope<'_>) -> Result {
        let is_bare = |column: &ResultColumn| matches!(column, ResultColumn::Expr(shown, _) if patterns::beside(shown).is_some());
        if properties::members(select).any(
            |one| matches!(one, OneSelect::Select { columns, .. } if columns.iter().any(is_bare)),
        ) {
            return Err(LimboError::ParseError(
                "a bare column next to min() or max() is not supported in a subquery of an upsert; use ORDER BY with \
                 LIMIT 1".to_owned(),
            ));
        }
        Ok(())
    }
}
