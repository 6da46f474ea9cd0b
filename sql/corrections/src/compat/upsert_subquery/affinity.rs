//! The affinity of a subquery that has become a call or a parameter.
//!
//! SQL has no syntax for that of a parameter, so the text of a query has a CAST of a marker.

use ferrolite_sql_bytecode::Affinity;
use ferrolite_sql_functions as functions;
use ferrolite_sql_syntax::ast::row_values::width;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::scope::affinity::{cast, with_affinity};
use ferrolite_sql_syntax::ast::visit::{self, Mode, Result};
use turso_parser::ast::{Expr, Stmt};

const MARKER: &str = "ferrolite_unconverted";
const MERGED: &str = "ferrolite_merged";

/// Sets the affinity of each scalar subquery in an operand, so that it remains when the subquery is replaced.
pub(super) fn keep(operand: &mut Expr, scope: &Scope<'_>) {
    match operand {
        Expr::Parenthesized(list) => list.iter_mut().for_each(|it| keep(it, scope)),
        Expr::Collate(inner, _) => keep(inner, scope),
        Expr::Subquery(_) => {
            if width(operand, scope) == Some(1)
                && let Some(affinity) = scope.affinity(operand).filter(|it| *it != Affinity::None)
            {
                *operand = with_affinity(std::mem::take(operand), affinity);
            }
        }
        _ => {}
    }
}

/// Returns a form of [`with_affinity`] that can be printed.
pub(super) fn marked(value: Expr, affinity: Option<Affinity>) -> Expr {
    match affinity {
        None | Some(Affinity::None) => value,
        Some(affinity) => cast(functions::expr(MARKER, vec![value]), affinity),
    }
}

/// Replaces a node that gives a value an affinity or a collation with a call that can be printed.
pub(super) fn mark_merged(expr: &mut Expr) {
    if let Expr::MergedColumn(parts) = expr {
        *expr = functions::expr(MERGED, parts.drain(..).map(|it| *it).collect());
    }
}

/// Replaces the markers in a query that has been parsed again.
pub fn restore(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    visit::all_exprs(stmt, scope, Mode::SYNTAX, |expr, scope| {
        if let Expr::Cast { expr: call, .. } = &*expr
            && let Expr::FunctionCall { name, args, .. } = &**call
            && let (MARKER, [value]) = (name.as_str(), args.as_slice())
            && let Some(affinity) = scope.affinity(expr)
        {
            *expr = with_affinity((**value).clone(), affinity);
        } else if let Expr::FunctionCall { name, args, .. } = expr
            && name.as_str() == MERGED
            && args.len() > 1
        {
            *expr = Expr::MergedColumn(std::mem::take(args));
        }
    })
}
