//! The ways to read a condition as a test that an index can serve.

use ferrolite_sql_bytecode::CollationSeq;
use ferrolite_sql_syntax::ast::row_values;
use turso_parser::ast::{Expr, LikeOperator, Literal, Operator};

use super::may_have_prefix;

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

impl Test {
    /// Returns the number of values that pass the test, unless it is a bound.
    pub(crate) fn values(self) -> Option<u32> {
        match self {
            Self::Equal | Self::Null => Some(1),
            Self::List(count) => Some(count),
            Self::Above | Self::Below => None,
        }
    }
}

/// One way to read a condition as a test of an operand.
pub(crate) struct Comparison<'a> {
    pub(crate) operand: &'a Expr,
    pub(crate) test: Test,
    /// The values that the operand is compared with, unless they come from a subquery or a pattern.
    pub(crate) values: &'a [Box<Expr>],
    /// The value is written first.
    pub(crate) is_swapped: bool,
    /// The collation, if the operands do not determine it.
    pub(crate) collation: Option<CollationSeq>,
}

impl<'a> Comparison<'a> {
    fn new(operand: &'a Expr, test: Test, values: &'a [Box<Expr>]) -> Self {
        Self {
            operand,
            test,
            values,
            is_swapped: false,
            collation: None,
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

/// Like [`comparisons`], and also reads a test for NULL, a pattern, and each column of a row before IN.
pub(crate) fn index_tests(condition: &Expr) -> Vec<Comparison<'_>> {
    let of = |operand, test| Comparison::new(operand, test, &[]);
    match condition {
        Expr::IsNull(operand) => vec![of(&**operand, Test::Null)],
        Expr::Binary(operand, Operator::Is, null) if **null == Expr::Literal(Literal::Null) => {
            vec![of(operand, Test::Null)]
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
                ..of(lhs, test)
            };
            vec![bound(Test::Above), bound(Test::Below)]
        }
        Expr::InSelect {
            lhs, not: false, ..
        } if let Some(row) = row_values::values(lhs) => {
            row.iter().map(|it| of(it, Test::List(LISTED))).collect()
        }
        _ => comparisons(condition),
    }
}
