//! The rowid of NEW and OLD: unlike their other columns, it has INTEGER affinity in comparisons.
//!
//! ```sql
//! DELETE FROM tags WHERE owner = OLD.id
//! DELETE FROM tags WHERE owner = CAST(OLD.id AS INTEGER)
//! ```
//!
//! The engine passes it as a parameter without affinity, so an `owner` without a type that holds `'1'` would not match.
//! A comparison with a number or a numeric column is not changed.

use ferrolite_sql_bytecode::Affinity;
use ferrolite_sql_syntax::ast::scope::{Scope, affinity};
use ferrolite_sql_syntax::ast::visit::{self, Mode, Result};
use turso_parser::ast::{Expr, Literal, Stmt};

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    visit::all_exprs(stmt, scope, Mode::NAMES, |expr, scope| {
        match expr {
            Expr::Binary(left, operator, right) if operator.is_comparison() => {
                convert(left, [&**right], scope);
                convert(right, [&**left], scope);
            }
            Expr::Between {
                lhs, start, end, ..
            } => {
                convert(lhs, [&**start, &**end], scope);
                convert(start, [&**lhs], scope);
                convert(end, [&**lhs], scope);
            }
            // The values of a list have no affinity.
            Expr::InList { lhs, rhs, .. } => convert(lhs, rhs.iter().map(|it| &**it), scope),
            Expr::InSelect { lhs, rhs, .. } if is_row_rowid(lhs, scope) => {
                let outputs = scope.outputs(rhs);
                let value = outputs.first().and_then(|it| it.value);
                if !value.is_some_and(|it| it.affinity.is_numeric()) {
                    cast(lhs);
                }
            }
            Expr::Case {
                base: Some(base),
                when_then_pairs,
                ..
            } => {
                convert(base, when_then_pairs.iter().map(|(it, _)| &**it), scope);
                for (when, _) in when_then_pairs {
                    convert(when, [&**base], scope);
                }
            }
            _ => {}
        }
    })
}

/// Gives `operand` its affinity if it is such a rowid, and one of the values that it is compared with may be text.
fn convert<'e>(operand: &mut Expr, others: impl IntoIterator<Item = &'e Expr>, scope: &Scope<'_>) {
    if is_row_rowid(operand, scope) && !others.into_iter().all(|it| needs_no_affinity(it, scope)) {
        cast(operand);
    }
}

fn cast(operand: &mut Expr) {
    *operand = affinity::cast(std::mem::take(operand), Affinity::Integer);
}

fn is_row_rowid(expr: &Expr, scope: &Scope<'_>) -> bool {
    let column = scope.column(expr);
    column.is_some_and(|it| it.source.is_new_or_old() && it.is_rowid())
}

fn needs_no_affinity(expr: &Expr, scope: &Scope<'_>) -> bool {
    matches!(expr, Expr::Literal(Literal::Numeric(_) | Literal::Null))
        || scope.affinity(expr).is_some_and(|it| it.is_numeric())
}
