//! COLLATE in the argument of a window function, or of an aggregate next to one, also applies to its result.
//!
//! ```sql
//! SELECT max(a COLLATE nocase) OVER () = 'X' FROM t
//! SELECT max(a COLLATE nocase) OVER () COLLATE nocase = 'X' FROM t
//! ```
//!
//! The engine moves these arguments and aggregates into a subquery, and the COLLATE with them. It is therefore repeated
//! outside of the call.

use ferrolite_sql_syntax::ast::aggregates::contents::{self, Shape};
use ferrolite_sql_syntax::ast::scope::{Scope, collation};
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result, Visitor};
use turso_parser::ast::{Expr, Stmt};

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    visit::selects(stmt, scope, Mode::SYNTAX, |select, outer| {
        for (one, order_by) in contents::arms(select) {
            if Shape::of(one, order_by)?.all.window {
                contents::each(one, order_by, &mut |expr, _| {
                    visit::expr(expr, outer, &mut RepeatCollate { is_call: false })
                })?;
            }
        }
        Ok(())
    })
}

struct RepeatCollate {
    /// The next expression is a call that is already being handled.
    is_call: bool,
}

impl Visitor for RepeatCollate {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        match expr {
            _ if std::mem::take(&mut self.is_call) => return Ok(Descend::Yes),
            Expr::Subquery(_) | Expr::Exists(_) => {}
            Expr::InSelect { lhs, .. } => visit::expr(lhs, scope, self)?,
            _ if contents::is_window(expr) || contents::is_aggregate(expr) => {
                self.is_call = true;
                visit::expr(expr, scope, self)?;
                if let Some(collation) = collation::explicit(expr).cloned() {
                    let call = std::mem::take(expr);
                    *expr = Expr::Collate(Box::new(call), collation);
                }
            }
            _ => return Ok(Descend::Yes),
        }
        Ok(Descend::No)
    }
}
