//! SQL functions written in Python.
//!
//! They are never declared fast, so they run on the node's worker threads. A thread that waits for the GIL therefore delays
//! neither other clients nor Raft.

use std::cell::Cell;

use ferrolite_client::Value;
use ferrolite_node::functions::{
    self, Arguments, Arity, ClientFunctions, Definition, FunctionKind,
};
use pyo3::prelude::*;
use pyo3::types::PyTuple;

use crate::errors::misuse;
use crate::process::Local;
use crate::values::{converted, tuple};

thread_local! {
    static IS_RUNNING: Cell<bool> = const { Cell::new(false) };
}

/// Whether this thread is inside an SQL function.
pub(crate) fn is_running() -> bool {
    IS_RUNNING.get()
}

fn in_python<T>(call: impl FnOnce(Python<'_>) -> PyResult<T>) -> functions::Result<T> {
    let was_running = IS_RUNNING.replace(true);
    let outcome = Python::try_attach(|py| call(py).map_err(|error| error.value(py).to_string()));
    IS_RUNNING.set(was_running);
    Ok(outcome.ok_or("the Python interpreter is shutting down")??)
}

fn with_arguments<T>(
    arguments: &Arguments<'_>,
    call: impl FnOnce(Bound<'_, PyTuple>) -> PyResult<T>,
) -> functions::Result<T> {
    let values = (0..arguments.len()).map(|index| arguments.get::<Value>(index));
    let values = values.collect::<functions::Result<Vec<_>>>()?;
    in_python(|py| call(tuple(py, &values)?))
}

/// A scalar function, or the factory of an aggregate's state, which has the methods `step` and `finalize`.
#[pyclass(frozen, module = "ferrolite._native")]
pub(crate) struct Function {
    name: String,
    arity: Arity,
    kind: FunctionKind,
    is_aggregate: bool,
    callable: Py<PyAny>,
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
        Self {
            name,
            arity: (arity.0..=arity.1.unwrap_or(usize::MAX)).into(),
            kind: match is_deterministic {
                true => FunctionKind::Deterministic,
                false => FunctionKind::Volatile,
            },
            is_aggregate,
            callable,
        }
    }
}

impl Function {
    pub(crate) fn definition(&self, py: Python<'_>) -> Definition {
        let (arity, callable) = (self.arity.clone(), self.callable.clone_ref(py));
        if !self.is_aggregate {
            return Definition::scalar(&self.name, arity, self.kind, move |arguments| {
                with_arguments(arguments, |values| {
                    converted(&callable.bind(values.py()).call1(values)?)
                })
            });
        }
        // A failure of the factory is reported by the next call.
        let begin = move || in_python(|py| callable.call0(py)).map_err(|it| it.to_string());
        let step = |state: &mut Result<Py<PyAny>, String>, arguments: &Arguments<'_>| {
            let state = state.as_ref().map_err(String::clone)?;
            with_arguments(arguments, |values| {
                state.call_method1(values.py(), "step", values).map(drop)
            })
        };
        Definition::aggregate(&self.name, arity, self.kind, begin, step, |state| {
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
        let definition = function.map(|it| it.definition(py));
        let functions = self.0.get()?;
        let set = py.detach(|| functions.set(name, definition));
        set.map_err(|reason| misuse(&reason))
    }
}
