//! The ways to read a condition as a test that an index can serve.

use turso_parser::ast::{Expr, Literal, Operator};

use super::not_null_operand;

/// The assumed number of rows of a subquery after IN.
const LISTED: u32 = 25;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Test {
    Equal,
    Null,
    NotNull,
    /// IN, with this many values.
    List(u32),
    Above,
    Below,
}

impl Test {
    /// Returns the number of values that pass the test, unless it is a bound.
    pub(crate) fn values(self) -> Option<u32> {
        match self {
            Self::Equal | Self::Null => Some(1),
            Self::List(count) => Some(count),
            Self::NotNull | Self::Above | Self::Below => None,
        }
    }
}

/// One way to read a condition as a test of an operand.
pub(crate) struct Comparison<'a> {
    pub(crate) operand: &'a Expr,
    pub(crate) test: Test,
    /// The values that the operand is compared with, unless they come from a subquery.
    pub(crate) values: &'a [Box<Expr>],
    /// The value is written first.
    pub(crate) is_swapped: bool,
}

impl<'a> Comparison<'a> {
    fn new(operand: &'a Expr, test: Test, values: &'a [Box<Expr>]) -> Self {
        Self {
            operand,
            test,
            values,
            is_swapped: false,
        }
    }
}

/// Reads a comparison operator, BETWEEN or IN.
pub(crate) fn comparisons(condition: &Expr) -> Vec<Comparison<'_>> {
    let of = |operand, test, value| Comparison::new(operand, test, std::slice::from_ref(value));
    match condition {
        Expr::Binary(left, operator, right) => {
            let (test, reverse) = match operator {
                Operator::Equals | Operator::Is => (Test::Equal, Test::Equal),
                Operator::Greater | Operator::GreaterEquals => (Test::Above, Test::Below),
                Operator::Less | Operator::LessEquals => (Test::Below, Test::Above),
                _ => return Vec::new(),
            };
            let swapped = Comparison {
                is_swapped: true,
                ..of(&**right, reverse, left)
            };
            vec![of(left, test, right), swapped]
        }
        Expr::Between {
            lhs,
            not: false,
            start,
            end,
        } => vec![of(lhs, Test::Above, start), of(lhs, Test::Below, end)],
        Expr::InList {
            lhs,
            not: false,
            rhs,
        } => {
            let count = u32::try_from(rhs.len()).unwrap_or(u32::MAX);
            vec![Comparison::new(lhs, Test::List(count), rhs)]
        }
        Expr::InSelect {
            lhs, not: false, ..
        } => vec![Comparison::new(lhs, Test::List(LISTED), &[])],
        _ => Vec::new(),
    }
}

/// Like [`comparisons`], and also reads the tests for NULL.
pub(crate) fn index_tests(condition: &Expr) -> Vec<Comparison<'_>> {
    let (operand, test) = match condition {
        Expr::IsNull(operand) => (&**operand, Test::Null),
        Expr::Binary(operand, Operator::Is, null) if **null == Expr::Literal(Literal::Null) => {
            (&**operand, Test::Null)
        }
        _ if let Some(operand) = not_null_operand(condition) => (operand, Test::NotNull),
        _ => return comparisons(condition),
    };
    vec![Comparison::new(operand, test, &[])]
}
