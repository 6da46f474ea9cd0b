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
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result};
use ferrolite_sql_syntax::edits::build;
use turso_parser::ast::{Expr, Stmt};

/// Rewrites a query that [stands for](ferrolite_sql_syntax::ast::triggers::when) a WHEN condition. Words in double quotes must already
/// be strings.
pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    let Some(condition) = condition(stmt) else {
        return Ok(());
    };
    visit::exprs(condition, scope, Mode::SHALLOW, |expr, _| {
        let is_name = matches!(expr, Expr::Id(_) | Expr::Name(_));
        if is_name {
            *expr = build::scalar(std::mem::take(expr));
        }
        Ok(Descend::unless(is_name))
    })
}
