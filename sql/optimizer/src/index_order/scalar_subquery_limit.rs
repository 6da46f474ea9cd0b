//! A scalar subquery with ORDER BY gets the LIMIT that it implies, so that the rules for LIMIT apply to it.
//!
//! ```sql
//! SELECT (SELECT name FROM book ORDER BY shelf, price)
//! SELECT (SELECT name FROM book ORDER BY shelf, price LIMIT 1)
//! ```

use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Mode, Result};
use ferrolite_sql_syntax::edits::build::{limit, number};
use turso_parser::ast::{Expr, Stmt};

/// Whether an expression is such a subquery.
pub(crate) fn may_apply(expr: &Expr) -> bool {
    matches!(expr, Expr::Subquery(query)
        if query.limit.is_none() && !query.order_by.is_empty() && query.body.compounds.is_empty())
}

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    visit::all_exprs(stmt, scope, Mode::SYNTAX, |expr, _| {
        if may_apply(expr)
            && let Expr::Subquery(query) = expr
        {
            query.limit = Some(limit(number(1)));
        }
    })
}
