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
use ferrolite_sql_syntax::ast::properties;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Result, Visitor};
use turso_parser::ast::{Expr, JoinConstraint, OneSelect, Operator, Select};

pub(crate) struct DeferredExists;

impl Visitor for DeferredExists {
    const NEEDS_NAMES: bool = false;

    fn select_done(&mut self, select: &mut Select, scope: &Scope<'_>) -> Result {
        for member in properties::members(select) {
            if let OneSelect::Select {
                from: Some(from),
                where_clause,
                ..
            } = member
                && !from.joins.is_empty()
            {
                let mut precedes_right = false;
                for join in from.joins.iter_mut().rev() {
                    match &mut join.constraint {
                        Some(JoinConstraint::On(on)) if precedes_right => {
                            visit::expr(on, scope, &mut Nest)?
                        }
                        Some(JoinConstraint::On(on)) => visit::expr(on, scope, &mut Comparisons)?,
                        Some(JoinConstraint::Using(_)) | None => {}
                    }
                    precedes_right |= properties::is_right(join.operator);
                }
                if let Some(condition) = where_clause {
                    visit::expr(condition, scope, &mut Comparisons)?;
                }
            }
        }
        Ok(())
    }
}

/// Finds the comparisons that may become searches.
struct Comparisons;

impl Visitor for Comparisons {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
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
            visit::expr(expr, scope, &mut Nest)?;
        }
        Ok(Descend::No)
    }
}

/// Moves each EXISTS of an expression into a scalar subquery.
struct Nest;

impl Visitor for Nest {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        Ok(match expr {
            Expr::Exists(_) => {
                *expr = Expr::Subquery(Box::new(properties::select_value(std::mem::take(expr))));
                Descend::No
            }
            Expr::Subquery(_) | Expr::InSelect { .. } => Descend::No,
            _ => Descend::Yes,
        })
    }
}
