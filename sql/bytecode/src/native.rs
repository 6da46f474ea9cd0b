//! Closures as scalar functions of the engine.

use std::cell::Cell;
use std::fmt;
use std::sync::{Arc, OnceLock};

use limbo_core::native_ext::{FunctionArity, ScalarCall, ScalarFunction};
use limbo_core::types::IOResultOr;
use limbo_core::vdbe::insn::Insn;
use limbo_core::{Connection, ExternalFunc, Func, IOResult, LimboError, Register, Value};

type Result<T> = std::result::Result<T, LimboError>;
type Run = dyn Fn(&Arc<Connection>, &[Register]) -> Result<Value> + Send + Sync;

/// Returns a function that accepts any arguments and is not deterministic. Its name is not registered.
pub fn function(
    name: &str,
    run: impl Fn(&Arc<Connection>, &[Register]) -> Result<Value> + Send + Sync + 'static,
) -> Result<Func> {
    let (arity, closure) = (FunctionArity::Variadic, Closure(Arc::new(run)));
    let function = ExternalFunc::new_native_scalar(name.to_owned(), arity, false, closure)?;
    Ok(Func::External(Arc::new(function)))
}

/// Returns an instruction that calls [`function`] with the `arguments` in consecutive registers: the first, and their number.
pub fn call(
    connection: &Arc<Connection>,
    name: &str,
    arguments: (usize, usize),
    result: usize,
    run: impl Fn(&Arc<Connection>, &[Register]) -> Result<Value> + Send + Sync + 'static,
) -> Result<Insn> {
    let template = call_template(connection)?;
    Ok(call_like(template, function(name, run)?, arguments, result))
}

/// Returns a copy of a [call](call_template) that calls another function.
pub fn call_like(
    template: &Insn,
    function: Func,
    (first, count): (usize, usize),
    result: usize,
) -> Insn {
    let mut call = template.clone();
    if let Insn::Function {
        start_reg,
        dest,
        func,
        ..
    } = &mut call
    {
        (*start_reg, *dest, func.arg_count) = (first, result, count);
        func.func = function;
    }
    call
}

struct Closure(Arc<Run>);

impl fmt::Debug for Closure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Closure")
    }
}

thread_local! {
    /// The closure of the [`Call`] that the engine has just created.
    static CALLED: Cell<Option<Arc<Run>>> = const { Cell::new(None) };
}

/// The engine boxes each call, and steps it at once. A call without a size needs no allocation.
struct Call;

impl ScalarFunction for Closure {
    type Call = Call;

    fn create_call(&self) -> Result<Call> {
        CALLED.set(Some(Arc::clone(&self.0)));
        Ok(Call)
    }
}

impl ScalarCall for Call {
    fn step(&mut self, connection: &Arc<Connection>, arguments: &[Register]) -> IOResultOr<Value> {
        let lost = || LimboError::InternalError("a call has lost its function".to_owned());
        let run = CALLED.take().ok_or_else(lost)?;
        Ok(IOResult::Done(run(connection, arguments)?))
    }
}

/// A function call to copy. One of its fields has a type that cannot be named outside the engine.
pub fn call_template(connection: &Arc<Connection>) -> Result<&'static Insn> {
    static TEMPLATE: OnceLock<Insn> = OnceLock::new();

    if let Some(template) = TEMPLATE.get() {
        return Ok(template);
    }
    let statement = connection.prepare("SELECT random()")?;
    let mut instructions = statement.get_program().insns.iter();
    let (call, _) = instructions
        .find(|(instruction, _)| matches!(instruction, Insn::Function { .. }))
        .ok_or_else(|| LimboError::InternalError("a call compiles to no function".to_owned()))?;
    Ok(TEMPLATE.get_or_init(|| call.clone()))
}
