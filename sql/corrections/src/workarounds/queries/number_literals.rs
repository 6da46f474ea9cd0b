//! Numeric literals: an extreme exponent is rounded correctly, and the smallest integer may be in parentheses.
//!
//! ```sql
//! SELECT 1e-300, -(9223372036854775808)
//! SELECT 0001000000000000000149e-318, -9223372036854775808
//! ```
//!
//! A new index or generated column is rejected if it has a literal that the engine [misreads](exact_numbers), because the
//! engine builds it from its text. Those of earlier releases are corrected when they are loaded, and their entries rebuilt.

use ferrolite_sql_schema::exact_numbers;
use ferrolite_sql_syntax::ast::definitions::{self, Role};
use ferrolite_sql_syntax::ast::row_values::unwrapped;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Node, Result};
use ferrolite_sql_text::literal::real_in_script;
use limbo_core::LimboError;
use turso_parser::ast::{Expr, Literal, Stmt, UnaryOperator};

/// Whether the engine misreads an expression.
pub(crate) fn may_apply(expr: &Expr) -> bool {
    misread(expr).is_some() || smallest_integer(expr).is_some()
}

fn misread(expr: &Expr) -> Option<f64> {
    match expr {
        Expr::Literal(Literal::Numeric(digits)) => exact_numbers::misread(digits),
        _ => None,
    }
}

/// Returns the literal in `-(9223372036854775808)`.
fn smallest_integer(expr: &Expr) -> Option<&Expr> {
    let Expr::Unary(UnaryOperator::Negative, operand) = expr else {
        return None;
    };
    let literal = matches!(**operand, Expr::Parenthesized(_)).then(|| unwrapped(operand))?;
    matches!(literal, Expr::Literal(Literal::Numeric(digits)) if digits.replace('_', "").parse() == Ok(i64::MIN.unsigned_abs()))
        .then_some(literal)
}

/// Rewrites a statement. `is_stored` is false for a client's definition, which is rewritten when it is loaded.
pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>, is_stored: bool) -> Result {
    if matches!(stmt, Stmt::CreateIndex { .. }) && !is_stored {
        return reject(stmt, scope);
    }
    if let Some(mut exprs) = definitions::exprs(stmt) {
        return exprs.try_for_each(|(role, expr)| match role {
            _ if is_stored => respell(expr, scope),
            Role::Generated => reject(expr, scope),
            Role::Check | Role::Default => Ok(()),
        });
    }
    respell(stmt, scope)
}

fn respell(node: &mut impl Node, scope: &Scope<'_>) -> Result {
    visit::exprs(node, scope, Mode::SYNTAX, |expr, _| {
        if let Some(value) = misread(expr) {
            let digits = exact_numbers::spelling(value)
                .ok_or_else(|| inexact(expr, "", &real_in_script(value)))?;
            *expr = Expr::Literal(Literal::Numeric(digits));
        } else if let Some(literal) = smallest_integer(expr) {
            *expr = Expr::Unary(UnaryOperator::Negative, Box::new(literal.clone()));
        }
        Ok(Descend::Yes)
    })
}

fn reject(node: &mut impl Node, scope: &Scope<'_>) -> Result {
    visit::exprs(node, scope, Mode::SYNTAX, |expr, _| {
        let place = " in an index or generated column";
        match (misread(expr), smallest_integer(expr)) {
            (Some(value), _) => Err(inexact(expr, place, &real_in_script(value))),
            (_, Some(_)) => Err(inexact(expr, place, &i64::MIN.to_string())),
            _ => Ok(Descend::Yes),
        }
    })
}

fn inexact(number: &Expr, place: &str, exact: &str) -> LimboError {
    LimboError::ParseError(format!(
        "the number {number} cannot be read exactly{place}: write {exact}"
    ))
}
