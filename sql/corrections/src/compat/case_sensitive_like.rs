//! `PRAGMA case_sensitive_like = ON`: LIKE becomes a call of a [case-sensitive function](ferrolite_sql_functions::like).

use ferrolite_sql_functions::like::FUNCTION;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Mode, Result};
use turso_parser::ast::{Expr, LikeOperator, Name, Stmt, UnaryOperator};

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    visit::all_exprs(stmt, scope, Mode::SYNTAX, |expr, _| match expr {
        Expr::FunctionCall { name, .. } if name.as_str().eq_ignore_ascii_case("like") => {
            *name = Name::exact(FUNCTION.to_owned());
        }
        Expr::Like {
            op: LikeOperator::Like,
            lhs,
            not,
            rhs,
            escape,
        } => {
            let operands = [rhs, lhs].into_iter().chain(escape);
            let operands = operands.map(|it| std::mem::take(&mut **it));
            let call = ferrolite_sql_functions::expr(FUNCTION, operands.collect());
            *expr = match not {
                true => Expr::unary(UnaryOperator::Not, call),
                false => call,
            };
        }
        _ => {}
    })
}
