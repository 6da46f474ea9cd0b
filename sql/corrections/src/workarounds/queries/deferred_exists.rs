//! A correlated EXISTS runs before the search that uses its result, and before a later RIGHT or FULL JOIN.
//!
//! ```sql
//! SELECT * FROM a JOIN b ON b.id = EXISTS (SELECT 1 FROM c WHERE c.a = a.id)
//! SELECT * FROM a JOIN b ON b.id = (SELECT EXISTS (SELECT 1 FROM c WHERE c.a = a.id))
//! ```
//!
//! The engine defers a correlated EXISTS to the loop that leaves the fewest rows, even if that loop needs the result as
//! its search key, or adds unmatched rows that an earlier ON must not filter. It does not defer a scalar subquery.

use ferrolite_sql_syntax::ast::patterns::is_literal_or_parameter;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result};
use ferrolite_sql_syntax::ast::{from_clause, properties};
use ferrolite_sql_syntax::edits::build;
use turso_parser::ast::{Expr, JoinConstraint, Operator, Stmt};

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    visit::selects_done(stmt, scope, Mode::SYNTAX, |select, scope| {
        for (_, from, where_clause) in from_clause::arms(select) {
            if !from.joins.is_empty() {
                let mut precedes_right = false;
                for join in from.joins.iter_mut().rev() {
                    match &mut join.constraint {
                        Some(JoinConstraint::On(on)) if precedes_right => nest(on, scope)?,
                        Some(JoinConstraint::On(on)) => nest_compared(on, scope)?,
                        Some(JoinConstraint::Using(_)) | None => {}
                    }
                    precedes_right |= properties::is_right(join.operator);
                }
                if let Some(condition) = where_clause {
                    nest_compared(condition, scope)?;
                }
            }
        }
        Ok(())
    })
}

/// Like [`nest`], within the comparisons that may become searches.
fn nest_compared(condition: &mut Expr, scope: &Scope<'_>) -> Result {
    visit::exprs(condition, scope, Mode::SYNTAX, |expr, scope| {
        let may_search = match expr {
            Expr::Binary(_, Operator::And | Operator::Or, _) | Expr::Parenthesized(_) => {
                return Ok(Descend::Yes);
            }
            Expr::Binary(left, _, right) => {
                !is_literal_or_parameter(left) && !is_literal_or_parameter(right)
            }
            Expr::Between { .. } | Expr::InList { .. } => true,
            _ => false,
        };
        if may_search {
            nest(expr, scope)?;
        }
        Ok(Descend::No)
    })
}

/// Moves each EXISTS of an expression into a scalar subquery.
fn nest(expr: &mut Expr, scope: &Scope<'_>) -> Result {
    visit::exprs(expr, scope, Mode::SYNTAX, |expr, _| {
        Ok(match expr {
            Expr::Exists(_) => {
                *expr = build::scalar(std::mem::take(expr));
                Descend::No
            }
            Expr::Subquery(_) | Expr::InSelect { .. } => Descend::No,
            _ => Descend::Yes,
        })
    })
}
