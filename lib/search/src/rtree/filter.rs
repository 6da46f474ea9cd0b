//! Turns constraints with values of any type into closed ranges of coordinates.

use std::cmp::Ordering::{Equal, Greater, Less};

use super::geometry::Interval;
use crate::content::exact_integer;
use crate::{Constraint, Error, Operator, Result, Target, ValueRef};

#[derive(Debug, Default)]
pub(super) struct Filter {
    /// Whether no row can match.
    pub is_contradictory: bool,
    pub rowid: Option<i64>,
    /// The index of a coordinate, and its allowed values.
    ranges: Vec<(usize, Interval)>,
}

impl Filter {
    pub fn new(constraints: &[Constraint<'_>]) -> Result<Self> {
        let mut filter = Self::default();
        for &Constraint {
            target,
            operator,
            value,
        } in constraints
        {
            if operator == Operator::Match {
                return Err(Error::invalid(
                    "R*Tree geometry callbacks (MATCH) are not supported",
                ));
            }
            if let Target::Column(column @ 1..) = target {
                let range = range(operator, value.numeric());
                filter.is_contradictory |= range.is_none();
                filter.ranges.extend(range.map(|range| (column - 1, range)));
            } else {
                let rowid = exact_integer(value);
                filter.is_contradictory |=
                    rowid.is_none_or(|it| *filter.rowid.get_or_insert(it) != it);
            }
        }
        Ok(filter)
    }

    /// Returns whether a row with this box matches.
    pub fn accepts(&self, bounds: &[Interval]) -> bool {
        self.ranges.iter().all(|&(index, [low, high])| {
            bounds
                .as_flattened()
                .get(index)
                .is_some_and(|it| (low..=high).contains(it))
        })
    }

    /// Returns whether a row inside this box can match.
    pub fn intersects(&self, bounds: &[Interval]) -> bool {
        self.ranges.iter().all(|&(index, [low, high])| {
            bounds
                .get(index / 2)
                .is_some_and(|it| low <= it[1] && it[0] <= high)
        })
    }
}

/// Returns the doubles `x` for which `x operator value` holds, if there are any.
fn range(operator: Operator, value: ValueRef<'_>) -> Option<Interval> {
    let nearest = match value {
        ValueRef::Null => return None,
        ValueRef::Text(_) | ValueRef::Blob(_) => f64::INFINITY,
        number => number.to_real(),
    };
    let (bottom, top) = (f64::NEG_INFINITY, f64::INFINITY);
    match (operator, ValueRef::Real(nearest).compare(value)) {
        (Operator::Equal, Equal) => Some([nearest, nearest]),
        (Operator::Less, Less) | (Operator::LessOrEqual, Less | Equal) => Some([bottom, nearest]),
        (Operator::Less | Operator::LessOrEqual, _) if nearest > bottom => {
            Some([bottom, nearest.next_down()])
        }
        (Operator::Greater, Greater) | (Operator::GreaterOrEqual, Greater | Equal) => {
            Some([nearest, top])
        }
        (Operator::Greater | Operator::GreaterOrEqual, _) if nearest < top => {
            Some([nearest.next_up(), top])
        }
        _ => None,
    }
}
