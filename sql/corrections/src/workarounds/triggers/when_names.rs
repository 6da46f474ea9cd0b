//! Names in WHEN: a name that is not a column of NEW or OLD fails the statement that fires the trigger.
//!
//! ```sql
//! … WHEN missing …
//! … WHEN (SELECT missing) …
//! ```
//!
//! Outside of a subquery, the engine reads such a name as a string. Inside one, it reports `no such column`.

use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::triggers::condition;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Result, Visitor};
use turso_parser::ast::{Expr, Stmt};

use crate::compat::instead_of_triggers::select;

/// Rewrites a query that [stands for](ferrolite_sql_syntax::ast::triggers::when) a WHEN condition. Words in double quotes must already
/// be strings.
pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    condition(stmt).map_or(Ok(()), |it| visit::expr(it, scope, &mut WhenNames))
}

struct WhenNames;

impl Visitor for WhenNames {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        match expr {
            Expr::Id(_) | Expr::Name(_) => {
                *expr = Expr::Subquery(Box::new(select(vec![expr.clone()], None, None)));
            }
            Expr::InSelect { lhs, .. } => visit::expr(lhs, scope, self)?,
            Expr::Exists(_) | Expr::Subquery(_) => {}
            _ => return Ok(Descend::Yes),
        }
        Ok(Descend::No)
    }
}
