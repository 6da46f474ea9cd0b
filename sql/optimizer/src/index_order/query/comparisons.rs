//! The ways to read a condition as a test that an index can serve.

use ferrolite_sql_bytecode::CollationSeq;
use ferrolite_sql_syntax::ast::patterns;
use turso_parser::ast::{Expr, LikeOperator, Literal, Operator};

use crate::conditions::may_have_prefix;

/// The assumed number of rows of a subquery after IN.
const LISTED: u32 = 25;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Test {
    Equal,
    Null,
    /// IN, with this many values.
    List(u32),
    Above,
    Below,
}

/// One way to read a condition as a test of an operand.
pub(super) struct Comparison<'a> {
    pub(super) operand: &'a Expr,
    pub(super) test: Test,
    /// The value; for a list, the first that is not a literal or a parameter.
    pub(super) value: Option<&'a Expr>,
    /// The value is written first.
    pub(super) is_swapped: bool,
    /// The collation, if the operands do not determine it.
    pub(super) collation: Option<CollationSeq>,
}

pub(super) fn comparisons(condition: &Expr) -> Vec<Comparison<'_>> {
    let of = |operand, test, value| Comparison {
        operand,
        test,
        value,
        is_swapped: false,
        collation: None,
    };
    match condition {
        Expr::IsNull(operand) => vec![of(&**operand, Test::Null, None)],
        Expr::Binary(operand, Operator::Is, null) if **null == Expr::Literal(Literal::Null) => {
            vec![of(operand, Test::Null, None)]
        }
        Expr::Binary(left, operator, right) => {
            let (test, reverse) = match operator {
                Operator::Equals | Operator::Is => (Test::Equal, Test::Equal),
                Operator::Greater | Operator::GreaterEquals => (Test::Above, Test::Below),
                Operator::Less | Operator::LessEquals => (Test::Below, Test::Above),
                _ => return Vec::new(),
            };
            let swapped = Comparison {
                is_swapped: true,
                ..of(right, reverse, Some(&**left))
            };
            vec![of(left, test, Some(right)), swapped]
        }
        Expr::Between {
            lhs,
            not: false,
            start,
            end,
        } => vec![
            of(lhs, Test::Above, Some(start)),
            of(lhs, Test::Below, Some(end)),
        ],
        Expr::InList {
            lhs,
            not: false,
            rhs,
        } => {
            let count = u32::try_from(rhs.len()).unwrap_or(u32::MAX);
            let mut values = rhs.iter().map(|value| &**value);
            let value = values.find(|it| !patterns::is_literal_or_parameter(it));
            vec![of(lhs, Test::List(count), value)]
        }
        // A later rule adds the range of the prefix.
        Expr::Like {
            lhs,
            not: false,
            op: op @ (LikeOperator::Like | LikeOperator::Glob),
            rhs,
            ..
        } if may_have_prefix(rhs) => {
            let collation = Some(match op {
                LikeOperator::Like => CollationSeq::NoCase,
                _ => CollationSeq::Binary,
            });
            let bound = |test| Comparison {
                collation,
                ..of(lhs, test, None)
            };
            vec![bound(Test::Above), bound(Test::Below)]
        }
        Expr::InSelect {
            lhs, not: false, ..
        } => {
            let row = ferrolite_sql_syntax::ast::row_values::values(lhs)
                .unwrap_or(std::slice::from_ref(lhs));
            row.iter()
                .map(|it| of(it, Test::List(LISTED), None))
                .collect()
        }
        _ => Vec::new(),
    }
}
