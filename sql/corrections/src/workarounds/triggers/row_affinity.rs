//! The columns of `excluded` compare like those of the table. Of NEW and OLD, only the rowid has an affinity.
//!
//! ```sql
//! DELETE FROM tags WHERE owner = OLD.id
//! DELETE FROM tags WHERE owner = CAST(OLD.id AS INTEGER)
//! ```
//!
//! The engine passes these values without affinity or collation, so an `owner` without a type that holds `'1'` would not
//! match. A comparison whose result cannot depend on that is not changed.

use ferrolite_sql_bytecode::Affinity;
use ferrolite_sql_functions::Collation;
use ferrolite_sql_syntax::ast::scope::{Scope, affinity, collation};
use ferrolite_sql_syntax::ast::visit::{self, Mode, Result};
use turso_parser::ast::{Expr, Literal, Stmt};

/// The functions that compare their arguments by a collation.
const COLLATING: [&str; 3] = ["nullif", "min", "max"];

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    visit::all_exprs(stmt, scope, Mode::NAMES, |expr, scope| {
        match expr {
            Expr::Binary(left, operator, right) if operator.is_comparison() => {
                convert_pair(left, right, scope);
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
            Expr::InSelect { lhs, rhs, .. } => {
                if let Some(own) = Typed::of(lhs, scope) {
                    let value = scope.outputs(rhs).first().and_then(|it| it.value);
                    if !own.is_rowid || !value.is_some_and(|it| it.affinity.is_numeric()) {
                        own.apply(lhs);
                    }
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
            Expr::FunctionCall { name, args, .. }
                if COLLATING
                    .iter()
                    .any(|it| it.eq_ignore_ascii_case(name.as_str()))
                    && args
                        .iter()
                        .any(|it| scope.collation(it) != Some(Collation::Binary)) =>
            {
                for argument in args {
                    if let Some(own) = Typed::of(argument, scope) {
                        own.apply(argument);
                    }
                }
            }
            _ => {}
        }
    })
}

/// Converts the operands of a comparison, which may be rows.
fn convert_pair(left: &mut Expr, right: &mut Expr, scope: &Scope<'_>) {
    if let (Expr::Parenthesized(left), Expr::Parenthesized(right)) = (&mut *left, &mut *right) {
        let pairs = left.iter_mut().zip(right);
        return pairs.for_each(|(left, right)| convert_pair(left, right, scope));
    }
    convert(left, [&*right], scope);
    convert(right, [&*left], scope);
}

/// Gives `operand` its type if it is such a column, and that matters for one of the values that it is compared with.
fn convert<'e>(operand: &mut Expr, others: impl IntoIterator<Item = &'e Expr>, scope: &Scope<'_>) {
    if let Some(own) = Typed::of(operand, scope)
        && others.into_iter().any(|it| own.matters(it, scope))
    {
        own.apply(operand);
    }
}

/// A column whose affinity and collation the engine omits.
struct Typed {
    affinity: Affinity,
    collation: Collation,
    /// It is the rowid of NEW or OLD.
    is_rowid: bool,
}

impl Typed {
    fn of(expr: &Expr, scope: &Scope<'_>) -> Option<Self> {
        let column = scope
            .column(expr)
            .filter(|it| it.source.is_row || it.source.is_new_or_old())?;
        let is_rowid = column.source.is_new_or_old();
        (!is_rowid || column.is_rowid()).then_some(Self {
            affinity: column.affinity()?,
            collation: column.collation()?,
            is_rowid,
        })
    }

    fn matters(&self, other: &Expr, scope: &Scope<'_>) -> bool {
        let converts = match other {
            Expr::Literal(Literal::Null) => return false,
            Expr::Literal(Literal::Numeric(_)) => self.affinity == Affinity::Text,
            Expr::Literal(Literal::String(_)) => self.affinity.is_numeric(),
            _ => !scope
                .affinity(other)
                .is_some_and(|it| it.is_numeric() || it == self.affinity),
        };
        converts || !self.is_rowid && scope.collation(other) != Some(self.collation)
    }

    fn apply(&self, operand: &mut Expr) {
        let value = std::mem::take(operand);
        *operand = match self.is_rowid {
            true => affinity::cast(value, Affinity::Integer),
            false => collation::like_column(value, self.affinity, self.collation),
        };
    }
}
