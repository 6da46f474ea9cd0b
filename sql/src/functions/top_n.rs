//! SQL functions for the [top-N sort](crate::optimizer::top_n_sort).

use limbo_core::{Numeric, Value};

use crate::context;

/// Returns whether a row may be among the first N.
pub(crate) const FILTER: &str = "ferrolite_in_time";

/// Records a row that is sorted. The arguments are its key, whether the order is descending, LIMIT and OFFSET.
pub(crate) const RECORD: &str = "ferrolite_sorted";

/// Returns LIMIT plus OFFSET, or `usize::MAX` if that is not a valid count.
fn sum(limits: &[Value]) -> usize {
    let integer = |value: &Value| match value {
        Value::Numeric(Numeric::Integer(integer)) => Some(*integer),
        _ => None,
    };
    let limit = limits.first().and_then(integer);
    let offset = limits.get(1).map_or(Some(0), integer);
    let limit = limit.and_then(|limit| usize::try_from(limit).ok());
    let offset = offset.map(|offset| usize::try_from(offset).unwrap_or(0));
    let sum = limit
        .zip(offset)
        .and_then(|(limit, offset)| limit.checked_add(offset));
    sum.unwrap_or(usize::MAX)
}

/// Executes one of the two functions. Returns `None` if `name` is another function.
pub(crate) fn execute(name: &str, arguments: &[Value]) -> Option<Value> {
    match (name, arguments) {
        (FILTER, [key]) => {
            let may_be_in_top_n = context::with_top_n_keys(|first| first.may_be_in_top_n(key));
            Some(Value::from_i64(may_be_in_top_n.unwrap_or(true).into()))
        }
        (RECORD, [key, descends, limits @ ..]) => {
            let descends = *descends != Value::from_i64(0);
            context::with_top_n_keys(|first| first.note(key, descends, sum(limits)));
            Some(Value::Null)
        }
        _ => None,
    }
}
