//! Moves an arm of a compound query into a subquery, without changing the types of its columns.

use ferrolite_sql_syntax::ast::patterns::is_literal_or_parameter;
use ferrolite_sql_syntax::ast::{clauses, properties, row_values};
use ferrolite_sql_syntax::edits::build::{from_subquery, number};
use turso_parser::ast::{
    As, Expr, Literal, Name, OneSelect, Operator, ResultColumn, Select, UnaryOperator,
};

/// Builds the arm at position `nth`, which returns the rows of `query` with these column names.
pub(super) fn nest(mut query: Select, nth: usize, names: &[Name]) -> OneSelect {
    let table = Name::exact(format!("part:{nth}"));
    let mut outer = Vec::new();
    let columns = clauses::columns_mut(&mut query.body.select);
    for (at, (column, name)) in columns.iter_mut().zip(names).enumerate() {
        if let ResultColumn::Expr(expr, alias) = column {
            let inner = Name::exact(format!("column:{at}"));
            let value = Expr::Qualified(table.clone(), inner.clone());
            let value = Box::new(with_type_of(expr, value.clone()).unwrap_or(value));
            outer.push(ResultColumn::Expr(value, Some(As::As(name.clone()))));
            *alias = Some(As::As(inner));
        }
    }
    properties::plain(outer, Some(from_subquery(query, table)))
}

/// Whether [`nest`] keeps the type of a result column.
pub(super) fn keeps_type(expr: &Expr) -> bool {
    with_type_of(expr, Expr::default()).is_some()
}

pub(super) fn has_affinity(expr: &Expr) -> bool {
    matches!(
        properties::without_collation(expr),
        Expr::Qualified(..) | Expr::Cast { .. } | Expr::Subquery(_) | Expr::MergedColumn(_)
    )
}

/// Returns an expression that has the value of `column`, which a subquery defines as `expr`, and the type of `expr`. The
/// affinity of a compound query depends on such types, for example on a sum never being a string.
fn with_type_of(expr: &Expr, column: Expr) -> Option<Expr> {
    Some(match row_values::unwrapped(expr) {
        constant if is_literal_or_parameter(constant) => constant.clone(),
        Expr::Collate(inner, name) => Expr::Collate(
            properties::bracketed(with_type_of(inner, column)?),
            name.clone(),
        ),
        Expr::Cast { type_name, .. } => Expr::cast(column, type_name.clone()),
        other if has_affinity(other) => column,
        other => match computed_values(other).map(|it| (it.numbers, it.strings))? {
            (true, false) => Expr::binary(column, Operator::Multiply, number(1)),
            (false, true) => {
                let empty = Expr::Literal(Literal::String("''".to_owned()));
                Expr::binary(column, Operator::Concat, empty)
            }
            (true, true) => column,
            (false, false) => return None,
        },
    })
}

/// The values other than NULL that an expression may have.
#[derive(Default)]
struct Values {
    numbers: bool,
    strings: bool,
}

/// Returns `None` unless the type of an expression describes its values. That of a column does not.
fn computed_values(expr: &Expr) -> Option<Values> {
    let (numbers, strings) = match row_values::unwrapped(expr) {
        Expr::Case {
            when_then_pairs,
            else_expr,
            ..
        } => {
            let mut results = when_then_pairs
                .iter()
                .map(|(_, then)| then)
                .chain(else_expr);
            return results.try_fold(Values::default(), |all, result| {
                let one = computed_values(result)?;
                Some(Values {
                    numbers: all.numbers || one.numbers,
                    strings: all.strings || one.strings,
                })
            });
        }
        Expr::Literal(Literal::Null) => (false, false),
        Expr::Literal(Literal::String(_)) | Expr::Binary(_, Operator::Concat, _) => (false, true),
        Expr::FunctionCall { .. }
        | Expr::FunctionCallStar { .. }
        | Expr::Like { .. }
        | Expr::Variable(_)
        | Expr::Binary(_, Operator::ArrowRight | Operator::ArrowRightShift, _) => (true, true),
        Expr::Literal(Literal::Numeric(_) | Literal::True | Literal::False)
        | Expr::Between { .. }
        | Expr::Binary(..)
        | Expr::Exists(_)
        | Expr::InList { .. }
        | Expr::InSelect { .. }
        | Expr::IsNull(_)
        | Expr::NotNull(_)
        | Expr::Unary(
            UnaryOperator::Negative | UnaryOperator::Not | UnaryOperator::BitwiseNot,
            _,
        ) => (true, false),
        _ => return None,
    };
    Some(Values { numbers, strings })
}

/// Builds the LIMIT `-1`.
#[allow(clippy::unnecessary_box_returns)]
pub(super) fn unlimited() -> Box<Expr> {
    Box::new(Expr::Unary(UnaryOperator::Negative, Box::new(number(1))))
}
