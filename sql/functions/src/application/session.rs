//! Aggregates that belong to one session.
//!
//! The engine knows only the aggregates that were registered when its database was opened. A call of a session's
//! aggregate is therefore rewritten to one of [`DISPATCHER`], whose first argument names the function.

use ferrolite_sql_runtime::engine::packed;
use ferrolite_sql_runtime::value::ValueRef;
use limbo_core::native_ext::{Aggregate, AggregateFunction};
use limbo_core::types::IOResultOr;
use limbo_core::{ExternalFunc, IOResult, LimboError, Value};

use super::calls::{Callable, Group};
use super::find;
use crate::arguments::Result;

/// The aggregate that runs those of the session.
pub const DISPATCHER: &str = "ferrolite_session_aggregate";

/// Whether the current session has an aggregate of its own with this name.
pub fn is_aggregate(name: &str) -> bool {
    find(name).is_some_and(|it| it.is_aggregate() && it.0.is_of_session)
}

/// Fails for a call that was not rewritten, because its definition is shared with other sessions.
pub fn refuse_stored_call(name: &str) -> Result {
    if !is_aggregate(name) {
        return Ok(());
    }
    Err(LimboError::ParseError(format!(
        "{name}() is an aggregate of this connection, and cannot be used here; define it for the node"
    )))
}

pub(super) fn dispatcher() -> Result<ExternalFunc> {
    ExternalFunc::new_native_aggregate(DISPATCHER.to_owned(), 1, Dispatcher(None))
}

/// The state of a group, from its first row on. A group without rows has the result NULL.
#[derive(Debug)]
struct Dispatcher(Option<Group>);

impl AggregateFunction for Dispatcher {
    type Accumulator = Self;

    fn create_accumulator(&self) -> Result<Self> {
        Ok(Self(None))
    }
}

impl Aggregate for Dispatcher {
    fn step(&mut self, arguments: &[Value]) -> IOResultOr<()> {
        let unpacked = arguments.first().and_then(packed::unpack);
        let Some([ValueRef::Text(name), arguments @ ..]) = unpacked.as_deref() else {
            return Err(crate::wrong_count(DISPATCHER).into());
        };
        let group = match &mut self.0 {
            Some(group) => group,
            unset => {
                let missing = || LimboError::ParseError(format!("no such function: {name}"));
                let function = find(name).ok_or_else(missing)?;
                unset.insert(Callable(function).create_accumulator()?)
            }
        };
        group.add(arguments)?;
        Ok(IOResult::Done(()))
    }

    fn finalize(&mut self) -> IOResultOr<Value> {
        let group = self.0.as_mut();
        group.map_or(Ok(IOResult::Done(Value::Null)), Aggregate::finalize)
    }
}
