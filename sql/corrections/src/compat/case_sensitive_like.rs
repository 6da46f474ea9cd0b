//! `PRAGMA case_sensitive_like = ON`: LIKE becomes a call of a [case-sensitive function](ferrolite_sql_functions::like).

use ferrolite_sql_functions::like::FUNCTION;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{Descend, Result, Visitor};
use turso_parser::ast::{Expr, FunctionTail, LikeOperator, Name, UnaryOperator};

pub(crate) struct CaseSensitive;

impl Visitor for CaseSensitive {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        match expr {
            Expr::FunctionCall { name, .. } if name.as_str().eq_ignore_ascii_case("like") => {
                *name = Name::exact(FUNCTION.to_owned());
            }
            Expr::Like {
                op: LikeOperator::Like,
                ..
            } => {
                let like = std::mem::replace(expr, Expr::Literal(turso_parser::ast::Literal::Null));
                if let Expr::Like {
                    lhs,
                    not,
                    rhs,
                    escape,
                    ..
                } = like
                {
                    let call = Expr::FunctionCall {
                        name: Name::exact(FUNCTION.to_owned()),
                        distinctness: None,
                        args: [rhs, lhs].into_iter().chain(escape).collect(),
                        order_by: Vec::new(),
                        within_group: Vec::new(),
                        filter_over: FunctionTail {
                            filter_clause: None,
                            over_clause: None,
                        },
                    };
                    *expr = if not {
                        Expr::Unary(UnaryOperator::Not, Box::new(call))
                    } else {
                        call
                    };
                }
            }
            _ => {}
        }
        Ok(Descend::Yes)
    }
}
