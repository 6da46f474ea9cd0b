//! The names in the conflict target of an upsert must exist.
//!
//! ```sql
//! INSERT INTO t VALUES (1) ON CONFLICT (k) WHERE missing = 1 DO NOTHING    -- no such column: missing
//! ```
//!
//! The engine ignores the qualifier of a column there, and the whole WHERE unless the index is partial.

use ferrolite_sql_functions as functions;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::upserts;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result, refuse};
use turso_parser::ast::{Expr, Stmt};

pub(crate) fn check(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    let Stmt::Insert { tbl_name, .. } = stmt else {
        return Ok(());
    };
    if scope.table(tbl_name).is_none() {
        return Ok(());
    }
    let row = Scope::for_target(tbl_name, scope);
    for target in upserts::targets(stmt) {
        let terms = target.targets.iter_mut().map(|term| &mut term.expr);
        for expr in terms.chain(&mut target.where_clause) {
            check_names(expr, &row)?;
        }
    }
    Ok(())
}

fn check_names(expr: &mut Expr, row: &Scope<'_>) -> Result {
    visit::exprs(expr, row, Mode::NAMES, |expr, scope| {
        let message = match &*expr {
            // A word in double quotes may be a string.
            Expr::Id(name) if !name.quoted_with('"') && scope.lacks(name.as_str()) => {
                format!("no such column: {}", name.as_str())
            }
            Expr::Qualified(table, column) if scope.column(expr).is_none() => {
                format!("no such column: {}.{}", table.as_str(), column.as_str())
            }
            Expr::FunctionCall { name, args, .. }
                if functions::resolve(name.as_str(), args.len())?.is_none() =>
            {
                format!("no such function: {}", name.as_str())
            }
            Expr::Subquery(_) | Expr::Exists(_) | Expr::InSelect { .. } => return Ok(Descend::No),
            _ => return Ok(Descend::Yes),
        };
        refuse(message)
    })
}
