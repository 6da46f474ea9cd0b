//! Closures as scalar functions of the engine.

use std::fmt;
use std::sync::Arc;

use limbo_core::native_ext::{FunctionArity, ScalarCall, ScalarFunction};
use limbo_core::types::IOResultOr;
use limbo_core::{Connection, ExternalFunc, Func, IOResult, LimboError, Register, Value};

type Result<T> = std::result::Result<T, LimboError>;
type Run = dyn Fn(&Arc<Connection>, &[Register]) -> Result<Value> + Send + Sync;

/// Returns a function that accepts any arguments and is not deterministic. Its name is not registered.
pub(crate) fn function(
    name: &str,
    run: impl Fn(&Arc<Connection>, &[Register]) -> Result<Value> + Send + Sync + 'static,
) -> Result<Func> {
    let (arity, closure) = (FunctionArity::Variadic, Closure(Arc::new(run)));
    let function = ExternalFunc::new_native_scalar(name.to_owned(), arity, false, closure)?;
    Ok(Func::External(Arc::new(function)))
}

#[derive(Clone)]
struct Closure(Arc<Run>);

impl fmt::Debug for Closure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Closure")
    }
}

impl ScalarFunction for Closure {
    type Call = Self;

    fn create_call(&self) -> Result<Self> {
        Ok(self.clone())
    }
}

impl ScalarCall for Closure {
    fn step(&mut self, connection: &Arc<Connection>, arguments: &[Register]) -> IOResultOr<Value> {
        Ok(IOResult::Done((self.0)(connection, arguments)?))
    }
}
