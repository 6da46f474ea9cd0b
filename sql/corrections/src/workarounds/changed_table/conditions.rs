//! A condition in SET or RETURNING does not use a subquery if an earlier operand of AND or OR decides the result.
//!
//! ```sql
//! UPDATE t SET a = iif(id > 1 AND a < (SELECT max(a) FROM t), 1, 0)
//! UPDATE t SET a = iif(CASE WHEN (id > 1) IS NOT TRUE THEN 0 ELSE a < (SELECT max(a) FROM t) END, 1, 0)
//! ```
//!
//! The engine evaluates all operands, so the [first use](super::first_use) of the subquery would come too early.

use ferrolite_sql_syntax::ast::properties::{self, ExprProperties};
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Result, Visitor};
use turso_parser::ast::{Expr, Stmt};

use super::{returned, subquery};
use crate::compat::short_circuit::{branch_conditions, guard_operands};

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    if let Stmt::Update(update) = stmt {
        for set in &mut update.sets {
            guard(&mut set.expr, scope)?;
        }
    }
    let columns = returned(stmt).map(Vec::as_mut_slice).unwrap_or_default();
    properties::shown(columns).try_for_each(|it| guard(it, scope))
}

/// Rewrites the conditions in an expression.
pub(super) fn guard(expr: &mut Expr, scope: &Scope<'_>) -> Result {
    visit::expr(expr, scope, &mut Conditions)
}

struct Conditions;

impl Visitor for Conditions {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        for condition in branch_conditions(expr) {
            guard_operands(condition, scope, |operand, scope| {
                Ok(ExprProperties::at([operand], scope.schema)?.queries)
            })?;
        }
        Ok(subquery(expr).map_or(Descend::Yes, |_| Descend::No))
    }
}
