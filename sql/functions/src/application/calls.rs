//! Calls from the engine into the application's code. No panic unwinds into the engine.

use std::any::Any;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use ferrolite_sql_runtime::budget;
use ferrolite_sql_runtime::context::functions::{Accumulator, Body, Function};
use ferrolite_sql_runtime::engine::packed;
use ferrolite_sql_runtime::value::{OwnedValue, ValueRef};
use limbo_core::native_ext::{Aggregate, AggregateFunction, ScalarCall, ScalarFunction};
use limbo_core::types::IOResultOr;
use limbo_core::{Connection, IOResult, LimboError, Register, Value};
use parking_lot::Mutex;

use crate::arguments::{Result, bytes};
use crate::wrong_count;

pub(super) fn check_count(function: &Function, arguments: usize) -> Result {
    match function.0.arity.contains(&arguments) {
        true => Ok(()),
        false => Err(wrong_count(function.name())),
    }
}

/// Runs code of the application, and turns its error or panic into an error of the statement.
fn guarded<T>(
    function: &Function,
    call: impl FnOnce() -> std::result::Result<T, String>,
) -> Result<T> {
    // The engine checks the budget after a number of instructions, which slow calls can take minutes to reach.
    if function.may_block() {
        budget::check_cancelled()?;
    }
    let name = function.name();
    let message = match catch_unwind(AssertUnwindSafe(call)) {
        Ok(Ok(result)) => return Ok(result),
        Ok(Err(message)) => format!("{name}(): {message}"),
        Err(payload) => format!("{name}() panicked: {}", panic_message(&*payload)),
    };
    // The client protocol ends a string at its first NUL.
    Err(LimboError::ExtensionError(message.replace('\0', "\\0")))
}

fn panic_message(payload: &(dyn Any + Send)) -> &str {
    let formatted = payload.downcast_ref::<String>().map(String::as_str);
    let literal = payload.downcast_ref::<&str>().copied();
    formatted.or(literal).unwrap_or("no message")
}

fn admitted(result: OwnedValue) -> IOResultOr<Value> {
    let value = result.into_engine();
    budget::admit_value(bytes(&value).len())?;
    Ok(IOResult::Done(value))
}

fn misuse(function: &Function) -> LimboError {
    LimboError::ParseError(format!("misuse of function {}()", function.name()))
}

/// A function as the engine calls it.
#[derive(Debug, Clone)]
pub(super) struct Callable(pub(super) Function);

impl ScalarFunction for Callable {
    type Call = Self;

    fn create_call(&self) -> Result<Self> {
        Ok(self.clone())
    }
}

impl ScalarCall for Callable {
    fn step(&mut self, _: &Arc<Connection>, registers: &[Register]) -> IOResultOr<Value> {
        let function = &self.0;
        let Body::Scalar(call) = &function.0.body else {
            return Err(misuse(function).into());
        };
        check_count(function, registers.len())?;
        let values = registers.iter().map(Register::get_value);
        let arguments: Vec<ValueRef<'_>> = values.map(ValueRef::from).collect();
        admitted(guarded(function, || call(&arguments))?)
    }
}

/// An aggregate function's state for one group.
pub(super) struct Group {
    function: Function,
    /// `None` once the result is computed. The mutex is never locked; it only makes the state `Sync`.
    state: Mutex<Option<Box<dyn Accumulator>>>,
}

impl Group {
    /// Adds a row.
    pub(super) fn add(&mut self, arguments: &[ValueRef<'_>]) -> Result {
        let function = &self.function;
        check_count(function, arguments.len())?;
        let state = self.state.get_mut().as_mut();
        let state = state.ok_or_else(|| misuse(function))?;
        guarded(function, || state.step(arguments))
    }
}

impl fmt::Debug for Group {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.function.fmt(f)
    }
}

impl AggregateFunction for Callable {
    type Accumulator = Group;

    fn create_accumulator(&self) -> Result<Group> {
        let function = &self.0;
        let Body::Aggregate(begin) = &function.0.body else {
            return Err(misuse(function));
        };
        Ok(Group {
            function: function.clone(),
            state: Mutex::new(Some(guarded(function, || Ok(begin()))?)),
        })
    }
}

impl Aggregate for Group {
    fn step(&mut self, arguments: &[Value]) -> IOResultOr<()> {
        let function = &self.function;
        let arguments = match arguments {
            [] => Vec::new(),
            [only] => {
                let may_be_packed = *function.0.arity.end() > 1;
                let unpacked = may_be_packed.then(|| packed::unpack(only)).flatten();
                unpacked.unwrap_or_else(|| vec![only.into()])
            }
            // The engine may have passed the wrong registers.
            _ => {
                let name = function.name();
                let message = format!("{name}() with several arguments is not supported here");
                return Err(LimboError::ParseError(message).into());
            }
        };
        self.add(&arguments)?;
        Ok(IOResult::Done(()))
    }

    fn finalize(&mut self) -> IOResultOr<Value> {
        let state = self.state.get_mut();
        let finish = || state.take().map_or(Ok(OwnedValue::Null), |it| it.finish());
        admitted(guarded(&self.function, finish)?)
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        let state = self.state.get_mut().take();
        // The statement has ended already, and the panic hook has reported the panic.
        drop(catch_unwind(AssertUnwindSafe(|| drop(state))));
    }
}
