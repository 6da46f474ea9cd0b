//! `median()` and the percentile aggregates.
//!
//! These keep all values of a group. The engine's own versions never free them if the statement fails or is stopped, so
//! a client could fill the node's memory by interrupting them. These replacements give the same results, and are
//! dropped with their statement.

use std::ops::RangeInclusive;

use ferrolite_sql_runtime::engine::packed;
use ferrolite_sql_runtime::value::ValueRef;
use limbo_core::native_ext::{Aggregate, AggregateFunction};
use limbo_core::types::IOResultOr;
use limbo_core::{ExternalFunc, IOResult, LimboError, OpenOptions, Value};

use super::arguments::Result;

/// The positions that the rows of a group name may differ by less than this.
const TOLERANCE: f64 = 0.001;

const FUNCTIONS: [(&str, usize, Function); 4] = [
    ("median", 1, Function::Median),
    ("percentile", 2, Function::Percent),
    ("percentile_cont", 2, Function::Continuous),
    ("percentile_disc", 2, Function::Discrete),
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Function {
    Median,
    /// The position is a percentage.
    Percent,
    /// The position is a fraction. Between two values the result is interpolated.
    Continuous,
    /// The position is a fraction. Between two values the result is the lower one.
    Discrete,
}

/// Returns the number of arguments if one of these aggregates has this name.
pub(crate) fn arity(name: &str) -> Option<RangeInclusive<usize>> {
    let (_, count, _) = FUNCTIONS
        .iter()
        .find(|it| it.0.eq_ignore_ascii_case(name))?;
    Some(*count..=*count)
}

/// Replaces the engine's functions in a database that is about to be opened.
pub fn register(options: OpenOptions) -> OpenOptions {
    let functions = FUNCTIONS.into_iter().flat_map(|(name, count, function)| {
        let arguments = if count == 1 { 1 } else { packed::ANY_COUNT };
        // This fails only for an invalid number of arguments.
        ExternalFunc::new_native_aggregate(name.to_owned(), arguments, function)
    });
    functions.fold(options, OpenOptions::extension_function)
}

#[derive(Debug)]
struct Group {
    function: Function,
    values: Vec<f64>,
    position: Option<f64>,
    /// Why a row was rejected. It is reported unless the group has no value at all.
    error: Option<&'static str>,
}

impl AggregateFunction for Function {
    type Accumulator = Group;

    fn create_accumulator(&self) -> Result<Group> {
        Ok(Group {
            function: *self,
            values: Vec::new(),
            position: None,
            error: None,
        })
    }
}

fn number(value: Option<&ValueRef<'_>>) -> Option<f64> {
    match *value? {
        ValueRef::Integer(integer) => Some(integer as f64),
        ValueRef::Real(real) => Some(real),
        ValueRef::Text(text) => text.parse().ok(),
        ValueRef::Null | ValueRef::Blob(_) => None,
    }
}

impl Group {
    /// The position of the largest value.
    fn end(&self) -> f64 {
        if self.function == Function::Percent {
            100.0
        } else {
            1.0
        }
    }

    fn add(&mut self, value: f64, position: f64) -> Result {
        let error = if !(0.0..=self.end()).contains(&position) {
            match self.function {
                Function::Percent => "Invalid percentile value",
                _ => "Percentile value must be between 0.0 and 1.0 inclusive",
            }
        } else if (*self.position.get_or_insert(position) - position).abs() >= TOLERANCE {
            "Inconsistent percentile values across rows"
        } else {
            self.values.try_reserve(1)?;
            self.values.push(value);
            return Ok(());
        };
        self.error.get_or_insert(error);
        Ok(())
    }

    #[allow(clippy::cast_possible_truncation, reason = "the rank is an index")]
    fn result(&mut self) -> Option<f64> {
        self.values.sort_unstable_by(f64::total_cmp);
        let rank = self.position? * self.values.len().checked_sub(1)? as f64 / self.end();
        let below = *self.values.get(rank.floor() as usize)?;
        let above = *self.values.get(rank.ceil() as usize)?;
        Some(match (self.function, rank.fract()) {
            (Function::Discrete, _) | (_, 0.0) => below,
            (Function::Median, _) => (below + above) / 2.0,
            (_, share) => below * (1.0 - share) + above * share,
        })
    }
}

impl Aggregate for Group {
    fn step(&mut self, arguments: &[Value]) -> IOResultOr<()> {
        let (value, position) = if self.function == Function::Median {
            (
                number(arguments.first().map(ValueRef::from).as_ref()),
                Some(0.5),
            )
        } else {
            let unpacked = arguments.first().and_then(packed::unpack);
            let both = unpacked.unwrap_or_else(|| arguments.iter().map(ValueRef::from).collect());
            (number(both.first()), number(both.get(1)))
        };
        if let Some((value, position)) = value.zip(position) {
            self.add(value, position)?;
        }
        Ok(IOResult::Done(()))
    }

    fn finalize(&mut self) -> IOResultOr<Value> {
        if let Some(error) = self.error.filter(|_| !self.values.is_empty()) {
            return Err(LimboError::ExtensionError(error.to_owned()).into());
        }
        Ok(IOResult::Done(
            self.result().map_or(Value::Null, Value::from_f64),
        ))
    }
}
