//! A scalar subquery with ORDER BY gets the LIMIT that it implies, so that the rules for LIMIT apply to it.
//!
//! ```sql
//! SELECT (SELECT name FROM book ORDER BY shelf, price)
//! SELECT (SELECT name FROM book ORDER BY shelf, price LIMIT 1)
//! ```

use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{Descend, Result, Visitor};
use turso_parser::ast::{Expr, Limit, Literal};

pub(crate) struct ScalarSubqueryLimit;

/// Whether an expression is such a subquery.
pub(crate) fn may_apply(expr: &Expr) -> bool {
    matches!(expr, Expr::Subquery(query)
        if query.limit.is_none() && !query.order_by.is_empty() && query.body.compounds.is_empty())
}

impl Visitor for ScalarSubqueryLimit {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        if may_apply(expr)
            && let Expr::Subquery(query) = expr
        {
            query.limit = Some(Limit {
                expr: Box::new(Expr::Literal(Literal::Numeric("1".to_owned()))),
                offset: None,
            });
        }
        Ok(Descend::Yes)
    }
}
