//! `x IN table`: the table name is shorthand for a subquery.
//!
//! ```sql
//! SELECT a FROM t WHERE a IN u
//! SELECT a FROM t WHERE a IN (SELECT * FROM u)
//! ```

use ferrolite_sql_syntax::ast::properties::all_of;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{Descend, Result, Visitor};
use turso_parser::ast::{Expr, SelectTable};

pub struct ExpandInTable;

impl Visitor for ExpandInTable {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        if !matches!(expr, Expr::InTable { .. }) {
            return Ok(Descend::Yes);
        }
        let found = std::mem::take(expr);
        if let Expr::InTable {
            lhs,
            not,
            rhs,
            args,
        } = found
        {
            let table = if args.is_empty() {
                SelectTable::Table(*rhs, None, None)
            } else {
                SelectTable::TableCall(*rhs, args, None)
            };
            *expr = Expr::InSelect {
                lhs,
                not,
                rhs: Box::new(all_of(table)),
            };
        }
        Ok(Descend::Yes)
    }
}
