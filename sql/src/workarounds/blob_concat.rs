//! Blob concatenation: `||` returns a string, even for two blobs.
//!
//! ```sql
//! SELECT x'61' || ?
//! SELECT ferrolite_joined(x'61' || ?)
//! ```
//!
//! The engine returns a blob for two blobs. If one operand cannot be a blob, the result is a string anyway, and the
//! expression is not changed. Definitions are not changed either, because their text is stored. So that an index on
//! such an expression is still used, its columns are assumed to hold no blobs in that expression if one of them is
//! declared as text or numeric.
//!
//! The engine's strings must be valid UTF-8. Other bytes remain a blob.

use turso_parser::ast::{Expr, Literal, Operator};

use super::expression_indexes;
use crate::ast::scope::Scope;
use crate::ast::visit::{self, Descend, Result, Visitor};
use crate::functions;

/// Functions that may return a blob.
const MAY_BE_BLOB: [&str; 20] = [
    "coalesce",
    "first_value",
    "group_concat",
    "if",
    "ifnull",
    "iif",
    "lag",
    "last_value",
    "lead",
    "likely",
    "max",
    "min",
    "nth_value",
    "nullif",
    "randomblob",
    "substr",
    "substring",
    "unhex",
    "unlikely",
    "zeroblob",
];

pub(crate) struct BlobConcat;

/// Whether the expression is a `||` whose operands may both be blobs.
pub(crate) fn may_apply(expr: &Expr) -> bool {
    match expr {
        Expr::Binary(left, Operator::Concat, right) => may_be_blob(left) && may_be_blob(right),
        _ => false,
    }
}

fn may_be_blob(expr: &Expr) -> bool {
    match expr {
        Expr::Literal(literal) => matches!(literal, Literal::Blob(_)),
        Expr::Parenthesized(list) => matches!(list.as_slice(), [one] if may_be_blob(one)),
        Expr::Cast { type_name, .. } => type_name
            .as_ref()
            .is_none_or(|name| name.name.eq_ignore_ascii_case("blob")),
        Expr::FunctionCall { name, .. } => {
            let mut known = MAY_BE_BLOB.iter();
            known.any(|known| known.eq_ignore_ascii_case(name.as_str()))
                || functions::application::find(name.as_str()).is_some()
        }
        Expr::Binary(left, Operator::Concat, right) => may_be_blob(left) && may_be_blob(right),
        Expr::Id(_)
        | Expr::Name(_)
        | Expr::Qualified(..)
        | Expr::DoublyQualified(..)
        | Expr::Variable(_)
        | Expr::Subquery(_)
        | Expr::Case { .. }
        | Expr::Collate(..) => true,
        _ => false,
    }
}

impl Visitor for BlobConcat {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        if !may_apply(expr) {
            return Ok(Descend::Yes);
        }
        if is_indexed(expr, scope) {
            return Ok(Descend::Yes);
        }
        let Expr::Binary(left, _, right) = expr else {
            return Ok(Descend::Yes);
        };
        visit::expr(left, scope, self)?;
        visit::expr(right, scope, self)?;
        if may_apply(expr) {
            let joined = std::mem::replace(expr, Expr::Literal(Literal::Null));
            *expr = functions::expr(functions::JOINED, vec![joined]);
        }
        Ok(Descend::No)
    }
}

/// Whether a concatenation is part of an index key, and has an operand with text or numeric affinity.
fn is_indexed(joined: &Expr, scope: &Scope<'_>) -> bool {
    let Expr::Binary(left, _, right) = joined else {
        return false;
    };
    let origins = [left, right].map(|operand| scope.column(operand)?.origin());
    origins.into_iter().flatten().any(|origin| {
        let column = origin.column.and_then(|it| origin.table.columns().get(it));
        column.is_none_or(|column| !column.affinity().short_type_name().is_empty())
            && expression_indexes::is_in_key(joined, origin.table.get_name(), scope.schema)
    })
}

#[cfg(test)]
mod tests {
    use crate::dialect::tests::check;

    #[test]
    fn two_blobs_concatenate_to_a_string() {
        check(
            &["CREATE TABLE t(a, b BLOB, c TEXT)"],
            &[
                (
                    "SELECT a || b || a, a || c, a || '-' || b FROM t WHERE zeroblob(1) || ?1 = 'ab'",
                    "SELECT ferrolite_joined (a || b) || a, ferrolite_joined (a || c), a || '-' || b FROM t WHERE ferrolite_joined (zeroblob (1) || ?1) = 'ab'",
                ),
                (
                    "CREATE INDEX i ON t(a || b)",
                    "CREATE INDEX i ON t (a || b)",
                ),
            ],
        );
    }
}
