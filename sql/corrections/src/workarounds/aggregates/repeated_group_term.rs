//! A query whose GROUP BY has a term twice is sorted separately from its grouping.
//!
//! ```sql
//! SELECT a, b FROM t GROUP BY a, a, b ORDER BY a, b DESC
//! SELECT a, b FROM t GROUP BY a, a, b ORDER BY a, b DESC, count(*)
//! ```
//!
//! If GROUP BY contains every term of ORDER BY, the engine sorts only once, and assigns the directions by position. The
//! added term prevents that. It only breaks ties, so it is harmless where the terms merely look alike.

use ferrolite_sql_syntax::ast::equivalence::may_repeat_group_term;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Mode, Result};
use ferrolite_sql_syntax::edits::build;
use turso_parser::ast::{Expr, FunctionTail, Name, Stmt};

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    visit::selects(stmt, scope, Mode::SYNTAX, |select, _| {
        if select.order_by.len() > 1
            && select.body.compounds.is_empty()
            && may_repeat_group_term(&select.body.select)
        {
            let count = Expr::FunctionCallStar {
                name: Name::exact("count".to_owned()),
                filter_over: FunctionTail {
                    filter_clause: None,
                    over_clause: None,
                },
            };
            select.order_by.push(build::sorted(count, None));
        }
        Ok(())
    })
}
