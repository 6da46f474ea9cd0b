//! Affinity in CASE: each WHEN is compared with the original base value.
//!
//! ```sql
//! SELECT CASE ? WHEN name THEN 1 WHEN 2 THEN 5 END FROM t
//! SELECT CASE WHEN ? = name THEN 1 WHEN ? = 2 THEN 5 END FROM t
//! ```
//!
//! If a WHEN has an affinity, the base value is converted for that comparison. The engine keeps the converted value for
//! the later comparisons, unless the base is a column. A base that contains a subquery or a volatile function is not
//! duplicated.

use ferrolite_sql_syntax::ast::patterns::{case_converts_base, is_column, is_literal_or_parameter};
use ferrolite_sql_syntax::ast::properties::ExprProperties;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result};
use turso_parser::ast::{Expr, Operator, Stmt};

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    visit::exprs(stmt, scope, Mode::SYNTAX, |expr, scope| {
        if !case_converts_base(expr) {
            return Ok(Descend::Yes);
        }
        if let Expr::Case {
            base,
            when_then_pairs,
            ..
        } = expr
            && let Some(value) = base
        {
            let look = ExprProperties::at([&mut **value], scope.schema)?;
            if !look.volatile && !look.queries {
                for (when, _) in when_then_pairs {
                    let with = std::mem::replace(&mut **when, Expr::Parenthesized(Vec::new()));
                    let sides = [(**value).clone(), with].map(|side| match side {
                        side if is_column(&side) || is_literal_or_parameter(&side) => {
                            Box::new(side)
                        }
                        side => Box::new(Expr::Parenthesized(vec![Box::new(side)])),
                    });
                    let [left, right] = sides;
                    **when = Expr::Binary(left, Operator::Equals, right);
                }
                *base = None;
            }
        }
        Ok(Descend::Yes)
    })
}
