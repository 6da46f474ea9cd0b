//! Variance, standard deviation, bitwise aggregates and `any_value()`. All of them ignore NULL, and return NULL if there
//! are too few values.

use limbo_core::native_ext::{Aggregate, AggregateFunction};
use limbo_core::types::IOResultOr;
use limbo_core::{ExternalFunc, IOResult, Value};

use super::{integer, real};
use crate::application::session;
use crate::arguments::Result;

const SAMPLE: f64 = 1.0;
const POPULATION: f64 = 0.0;

const FUNCTIONS: [(&str, Function); 10] = [
    ("any_value", Function::Any),
    ("bit_and", Function::Bits(|all, next| all & next)),
    ("bit_or", Function::Bits(|all, next| all | next)),
    ("bit_xor", Function::Bits(|all, next| all ^ next)),
    ("stddev_pop", Function::Spread(POPULATION, f64::sqrt)),
    ("stddev_samp", Function::Spread(SAMPLE, f64::sqrt)),
    ("stdev", Function::Spread(SAMPLE, f64::sqrt)),
    ("var_pop", Function::Spread(POPULATION, |it| it)),
    ("var_samp", Function::Spread(SAMPLE, |it| it)),
    ("variance", Function::Spread(SAMPLE, |it| it)),
];

#[derive(Debug, Clone, Copy)]
enum Function {
    Any,
    Bits(fn(i64, i64) -> i64),
    /// What is subtracted from the number of values, and the function of the variance that is the result.
    Spread(f64, fn(f64) -> f64),
}

pub(super) fn exists(name: &str) -> bool {
    FUNCTIONS.iter().any(|it| it.0.eq_ignore_ascii_case(name))
}

pub(super) fn all() -> impl Iterator<Item = ExternalFunc> {
    // This fails only for an invalid number of arguments.
    let external = |(name, function): (&'static str, Function)| {
        ExternalFunc::new_native_aggregate(name.to_owned(), 1, Named(name, function))
    };
    FUNCTIONS.into_iter().flat_map(external)
}

/// Welford's running moments, which stay accurate when the values are large and close together.
#[derive(Debug, Default)]
struct Moments {
    count: f64,
    mean: f64,
    squared_deviations: f64,
}

impl Moments {
    fn add(&mut self, value: f64) {
        self.count += 1.0;
        let deviation = value - self.mean;
        self.mean += deviation / self.count;
        self.squared_deviations += deviation * (value - self.mean);
    }
}

#[derive(Debug)]
struct Group {
    function: Function,
    result: Value,
    moments: Moments,
}

#[derive(Debug)]
struct Named(&'static str, Function);

impl AggregateFunction for Named {
    type Accumulator = Group;

    fn create_accumulator(&self) -> Result<Group> {
        // A trigger would call this function instead of the session's own.
        session::refuse_stored_call(self.0)?;
        Ok(Group {
            function: self.1,
            result: Value::Null,
            moments: Moments::default(),
        })
    }
}

impl Aggregate for Group {
    fn step(&mut self, arguments: &[Value]) -> IOResultOr<()> {
        let value = arguments.first().unwrap_or(&Value::Null);
        match self.function {
            Function::Any if matches!(self.result, Value::Null) => self.result = value.clone(),
            Function::Bits(combine) if let Some(next) = integer(value)? => {
                let all = self.result.as_int().map_or(next, |all| combine(all, next));
                self.result = Value::from_i64(all);
            }
            Function::Spread(..) if let Some(next) = real(value)? => self.moments.add(next),
            _ => {}
        }
        Ok(IOResult::Done(()))
    }

    fn finalize(&mut self) -> IOResultOr<Value> {
        let moments = &self.moments;
        Ok(IOResult::Done(match self.function {
            Function::Spread(less, finish) if moments.count > less => {
                Value::from_f64(finish(moments.squared_deviations / (moments.count - less)))
            }
            _ => std::mem::replace(&mut self.result, Value::Null),
        }))
    }
}
