//! The collation of expressions and of the columns of subqueries, as SQLite derives it.
//!
//! A COLLATE is explicit: it applies to the whole expression that contains it. The collation of a column is implicit: it
//! passes only through CAST and unary `+`, and yields to an explicit one and to that of a column further left.

use ferrolite_sql_bytecode::Affinity;
use ferrolite_sql_functions::Collation;
use turso_parser::ast::{Expr, Literal, Name, UnaryOperator};

use super::Scope;
use super::affinity::cast;

/// Returns the leftmost COLLATE in an expression. Those in subqueries, FILTER and OVER do not count.
pub fn explicit(mut expr: &Expr) -> Option<&Name> {
    fn first<'e>(list: impl IntoIterator<Item = &'e Box<Expr>>) -> Option<&'e Name> {
        list.into_iter().find_map(|it| explicit(it))
    }
    // A chain of operators is left-deep and may be long.
    let mut on_right = None;
    while let Expr::Binary(left, _, right) = expr {
        on_right = explicit(right).or(on_right);
        expr = left;
    }
    let on_left = match expr {
        Expr::Collate(_, name) => Some(name),
        Expr::Cast { expr: one, .. }
        | Expr::InSelect { lhs: one, .. }
        | Expr::InTable { lhs: one, .. }
        | Expr::IsNull(one)
        | Expr::NotNull(one)
        | Expr::Unary(_, one) => explicit(one),
        Expr::FunctionCall { args: list, .. } | Expr::Parenthesized(list) => first(list),
        Expr::InList { lhs, rhs, .. } => first(std::iter::once(lhs).chain(rhs)),
        Expr::Like {
            lhs, rhs, escape, ..
        } => first([lhs, rhs].into_iter().chain(escape)),
        Expr::Between {
            lhs, start, end, ..
        } => first([lhs, start, end]),
        Expr::Case {
            base,
            when_then_pairs,
            else_expr,
        } => {
            let pairs = when_then_pairs.iter().flat_map(|(when, then)| [when, then]);
            first(base.iter().chain(pairs).chain(else_expr))
        }
        _ => None,
    };
    on_left.or(on_right)
}

impl Scope<'_> {
    /// Returns the collation of an expression: BINARY if it has none, and `None` if it is not one of SQLite's.
    pub fn collation(&self, expr: &Expr) -> Option<Collation> {
        match expr {
            Expr::Cast { expr: inner, .. } | Expr::Unary(UnaryOperator::Positive, inner) => {
                self.collation(inner)
            }
            Expr::Parenthesized(list) | Expr::MergedColumn(list) => self.collation(list.first()?),
            _ => match (self.column_through_joins(expr), explicit(expr)) {
                (Some(found), _) => found.collation(),
                (None, Some(name)) => Collation::named(name.as_str()),
                (None, None) => Some(Collation::Binary),
            },
        }
    }
}

/// Returns an expression that has the value of `operand`, and compares like a column with this affinity and collation.
///
/// It extends [`with_affinity`](super::affinity::with_affinity): the engine treats a COLLATE inside that node as implicit.
pub fn like_column(operand: Expr, affinity: Affinity, collation: Collation) -> Expr {
    let name = Name::exact(collation.name().to_owned());
    let null = Expr::Collate(Box::new(Expr::Literal(Literal::Null)), name);
    let typed_null = match affinity {
        Affinity::None => null,
        _ => cast(null, affinity),
    };
    Expr::MergedColumn(vec![Box::new(typed_null), Box::new(operand)])
}
