//! Value ranges: the values that a column can have in a query's result, derived from comparisons with constants.
//!
//! Columns that are equal in every row have the same range, if they have the same affinity and collation. For example,
//! `a.x IN (7, 8) AND a.x = b.y` implies `b.y IN (7, 8)`. Names must be [qualified](super::qualify_names).

use ferrolite_sql_syntax::ast::properties::{self, ExprProperties};
use ferrolite_sql_syntax::ast::visit::Result;
use limbo_core::schema::Schema;
use turso_parser::ast::{Expr, Literal, Operator};

use super::affinity::{self, Tables, Values};

/// The number of ranges up to which further ones are derived.
const MAX_RANGES: usize = 64;

/// A comparison of a column with constants.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Range {
    column: Expr,
    condition: Expr,
}

impl Range {
    fn of(condition: &Expr, schema: &Schema) -> Result<Option<Self>> {
        let (column, values) = match condition {
            Expr::Binary(left, operator, right) if compares(*operator) => match &**left {
                Expr::Qualified(..) => (left, vec![right]),
                _ => (right, vec![left]),
            },
            Expr::InList {
                lhs,
                not: false,
                rhs,
            } => (lhs, rhs.iter().collect()),
            Expr::Between {
                lhs,
                not: false,
                start,
                end,
            } => (lhs, vec![start, end]),
            _ => return Ok(None),
        };
        if !matches!(**column, Expr::Qualified(..)) {
            return Ok(None);
        }
        for value in values {
            let look = ExprProperties::at([&mut (**value).clone()], schema)?;
            if !look.is_constant() || look.collates {
                return Ok(None);
            }
        }
        Ok(Some(Self {
            column: (**column).clone(),
            condition: condition.clone(),
        }))
    }

    /// Whether the range is an equality or an IN list.
    pub(crate) fn is_value(&self) -> bool {
        matches!(
            self.condition,
            Expr::Binary(_, Operator::Equals, _) | Expr::InList { .. }
        )
    }

    /// Whether the column can have this integer value, or `None` if that is not evident.
    fn admits(&self, value: i64) -> Option<bool> {
        match &self.condition {
            Expr::Binary(left, operator, right) => {
                let (one, other) = match **left == self.column {
                    true => (value, whole(right)?),
                    false => (whole(left)?, value),
                };
                match operator {
                    Operator::Equals => Some(one == other),
                    Operator::NotEquals => Some(one != other),
                    Operator::Less => Some(one < other),
                    Operator::LessEquals => Some(one <= other),
                    Operator::Greater => Some(one > other),
                    Operator::GreaterEquals => Some(one >= other),
                    _ => None,
                }
            }
            Expr::InList { rhs, .. } => {
                let values: Option<Vec<i64>> = rhs.iter().map(|value| whole(value)).collect();
                Some(values?.contains(&value))
            }
            Expr::Between { start, end, .. } => {
                Some((whole(start)?..=whole(end)?).contains(&value))
            }
            _ => None,
        }
    }

    /// Returns the integer that the column must equal, if it is compared numerically.
    fn number(&self, tables: &Tables) -> Option<i64> {
        let (left, right) = properties::sides(&self.condition)?;
        let value = if *left == self.column { right } else { left };
        whole(value).filter(|_| {
            tables
                .kind(&self.column)
                .is_some_and(affinity::keeps_numbers)
        })
    }

    /// Returns the same condition for another column.
    pub(crate) fn about(&self, other: &Expr) -> Expr {
        let mut condition = self.condition.clone();
        match &mut condition {
            Expr::Binary(left, _, right) => {
                let column = if **left == self.column { left } else { right };
                **column = other.clone();
            }
            Expr::InList { lhs, .. } | Expr::Between { lhs, .. } => **lhs = other.clone(),
            _ => {}
        }
        condition
    }
}

/// Whether an operator is a comparison whose result is NULL if an operand is NULL.
pub(crate) fn compares(operator: Operator) -> bool {
    operator.is_comparison() && !matches!(operator, Operator::Is | Operator::IsNot)
}

/// Returns the value of an integer literal.
fn whole(value: &Expr) -> Option<i64> {
    match value {
        Expr::Literal(Literal::Numeric(number)) => number.parse().ok(),
        _ => None,
    }
}

pub(crate) struct Ranges(Vec<Range>);

impl Ranges {
    /// Derives the ranges that these conditions imply.
    pub(crate) fn of(known: &[Expr], tables: &Tables, schema: &Schema) -> Result<Self> {
        let mut ranges = Vec::new();
        let mut same = Vec::new();
        for condition in known {
            match properties::sides(condition) {
                Some((left @ Expr::Qualified(..), right @ Expr::Qualified(..))) => {
                    same.push((left, right));
                }
                _ => ranges.extend(Range::of(condition, schema)?),
            }
        }
        let mut at = 0;
        while let Some(range) = ranges.get(at).cloned() {
            at += 1;
            for (left, right) in &same {
                let other = match () {
                    () if **left == range.column => *right,
                    () if **right == range.column => *left,
                    () => continue,
                };
                let is_alike = tables.compare_equally(other, &range.column);
                let is_number = range.is_value()
                    && Values::of(&range.condition) == Some(Values::Numbers)
                    && tables.is_same_number(&range.column, other);
                let found = Range {
                    column: other.clone(),
                    condition: range.about(other),
                };
                if (is_alike || is_number) && ranges.len() < MAX_RANGES && !ranges.contains(&found)
                {
                    ranges.push(found);
                }
            }
        }
        Ok(Self(ranges))
    }

    /// Whether the ranges are contradictory: a column must equal a number that another range excludes.
    pub(crate) fn is_contradictory(&self, tables: &Tables) -> bool {
        self.0.iter().any(|range| {
            range.number(tables).is_some_and(|value| {
                let mut others = self.about(&range.column);
                others.any(|other| other.admits(value) == Some(false))
            })
        })
    }

    /// Returns the ranges of a column.
    pub(crate) fn about(&self, column: &Expr) -> impl Iterator<Item = &Range> {
        self.0.iter().filter(move |range| range.column == *column)
    }
}
