//! SQL functions written in Python.
//!
//! They are never declared fast, so they run on the node's worker threads. A thread that waits for the GIL therefore delays
//! neither other clients nor Raft.

use std::cell::Cell;
use std::sync::Arc;

use ferrolite_client::Value;
use ferrolite_node::functions::{
    self, Arguments, ClientFunctions, Declared, Definition, FunctionKind,
};
use pyo3::prelude::*;
use pyo3::types::PyTuple;

use crate::errors::misuse;
use crate::process::Local;
use crate::thread_state;
use crate::values::{converted, tuple};

thread_local! {
    static IS_RUNNING: Cell<bool> = const { Cell::new(false) };
}

/// Whether this thread is inside an SQL function.
pub(crate) fn is_running() -> bool {
    IS_RUNNING.get()
}

/// Calls `function` as an SQL function, which must not wait for its own connection.
#[pyfunction]
pub(crate) fn call_for_statement<'py>(
    function: &Bound<'py, PyAny>,
    arguments: Bound<'py, PyTuple>,
) -> PyResult<Bound<'py, PyAny>> {
    running(|| function.call1(arguments))
}

fn running<T>(call: impl FnOnce() -> T) -> T {
    let was_running = IS_RUNNING.replace(true);
    let outcome = call();
    IS_RUNNING.set(was_running);
    outcome
}

fn in_python<T>(call: impl FnOnce(Python<'_>) -> PyResult<T>) -> functions::Result<T> {
    let attached = |py: Python<'_>| {
        thread_state::keep(py);
        call(py).map_err(|error| error.value(py).to_string())
    };
    let outcome = running(|| Python::try_attach(attached));
    Ok(outcome.ok_or("the Python interpreter is shutting down")??)
}

fn with_arguments<T>(
    leading: &[Value],
    arguments: &Arguments<'_>,
    call: impl FnOnce(Bound<'_, PyTuple>) -> PyResult<T>,
) -> functions::Result<T> {
    let values = (0..arguments.len()).map(|index| arguments.get::<Value>(index));
    let values = leading.iter().cloned().map(Ok).chain(values);
    let values = values.collect::<functions::Result<Vec<_>>>()?;
    in_python(|py| call(tuple(py, &values)?))
}

/// A scalar function, or the factory of an aggregate's state, which has the methods `step` and `finalize`.
#[pyclass(frozen, module = "ferrolite._native")]
pub(crate) struct Function {
    /// It has no location, because it runs in this process.
    declared: Declared,
    callable: Arc<Py<PyAny>>,
}

#[pymethods]
impl Function {
    #[new]
    fn new(
        name: String,
        arity: (usize, Option<usize>),
        is_deterministic: bool,
        is_aggregate: bool,
        callable: Py<PyAny>,
    ) -> Self {
        let declared = Declared {
            location: String::new(),
            name,
            arity: arity.0..=arity.1.unwrap_or(usize::MAX),
            kind: match is_deterministic {
                true => FunctionKind::Deterministic,
                false => FunctionKind::Volatile,
            },
            is_aggregate,
        };
        let callable = Arc::new(callable);
        Self { declared, callable }
    }
}

impl Function {
    /// Returns the function that calls one of another process. `relay` receives its location, name and kind first. This needs no GIL.
    pub(crate) fn relayed(relay: &Arc<Py<PyAny>>, declared: &Declared) -> Definition {
        let (location, name) = (declared.location.as_str(), declared.name.as_str());
        let leading = vec![location.into(), name.into(), declared.is_aggregate.into()];
        Self::define(declared, Arc::clone(relay), leading)
    }

    pub(crate) fn definition(&self) -> Definition {
        Self::define(&self.declared, Arc::clone(&self.callable), Vec::new())
    }

    fn define(declared: &Declared, callable: Arc<Py<PyAny>>, leading: Vec<Value>) -> Definition {
        let (name, arity, kind) = (&declared.name, declared.arity.clone(), declared.kind);
        if !declared.is_aggregate {
            return Definition::scalar(name, arity, kind, move |arguments| {
                with_arguments(&leading, arguments, |values| {
                    converted(&callable.bind(values.py()).call1(values)?)
                })
            });
        }
        // A failure of the factory is reported by the next call.
        let begin = move || {
            in_python(|py| callable.call1(py, tuple(py, &leading)?)).map_err(|it| it.to_string())
        };
        let step = |state: &mut Result<Py<PyAny>, String>, arguments: &Arguments<'_>| {
            let state = state.as_ref().map_err(String::clone)?;
            with_arguments(&[], arguments, |values| {
                state.call_method1(values.py(), "step", values).map(drop)
            })
        };
        Definition::aggregate(name, arity, kind, begin, step, |state| {
            let state = state?;
            in_python(|py| converted(&state.into_bound(py).call_method0("finalize")?))
        })
    }
}

/// The functions of one embedded connection.
#[pyclass(frozen, module = "ferrolite._native")]
pub(crate) struct Functions(Local<ClientFunctions>);

impl Functions {
    pub(crate) fn of(functions: ClientFunctions) -> Self {
        Self(Local::new(functions))
    }
}

#[pymethods]
impl Functions {
    /// Defines, replaces or removes a function.
    fn set(&self, py: Python<'_>, name: &str, function: Option<&Function>) -> PyResult<()> {
        let definition = function.map(Function::definition);
        let functions = self.0.get()?;
        let set = py.detach(|| functions.set(name, definition));
        set.map_err(|reason| misuse(&reason))
    }
}
