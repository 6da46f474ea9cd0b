//! The base classes of `Connection` and `Cursor`, which run a repeated query and fetch a row without executing Python code.
//!
//! That saves a third of a small query's time. The classes have no state. They read the attributes of their subclasses, and
//! leave everything but the plain case to the methods `_execute` and `_fetch`.

use pyo3::exceptions::PyStopIteration;
use pyo3::intern;
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::types::{PyDict, PyIterator, PySet, PyString, PyTuple, PyType};

use crate::session::Session;
use crate::statement::Statement;

/// Objects of the Python package.
struct Package {
    cursor: Py<PyType>,
    reads: Py<PyDict>,
    adapted_plain_types: Py<PySet>,
    sqlite3_adapters: Py<PyDict>,
    seen_adapters: Py<PySet>,
    bind: Py<PyAny>,
}

fn package(py: Python<'_>) -> PyResult<&Package> {
    static PACKAGE: PyOnceLock<Package> = PyOnceLock::new();
    PACKAGE.get_or_try_init(py, || {
        let get = |module: &str, name: &str| py.import(module)?.getattr(name);
        Ok(Package {
            cursor: get("ferrolite._cursor", "Cursor")?.extract()?,
            reads: get("ferrolite._channel", "reads")?.extract()?,
            adapted_plain_types: get("ferrolite._values", "adapted_plain_types")?.extract()?,
            sqlite3_adapters: get("ferrolite._values", "sqlite3_adapters")?.extract()?,
            seen_adapters: get("ferrolite._values", "seen_adapters")?.extract()?,
            bind: get("ferrolite._values", "bind")?.unbind(),
        })
    })
}

/// Returns the session of a connection that belongs to this thread, and whose queries need no preparation.
fn plain_session<'py>(connection: &Bound<'py, PyAny>) -> PyResult<Option<Bound<'py, Session>>> {
    let session = connection.getattr(intern!(connection.py(), "_plain_session"))?;
    Ok(session
        .cast_into::<Session>()
        .ok()
        .filter(|it| it.get().is_of_this_thread()))
}

/// Returns the session and the statement if `sql` is a known query that can run at once.
fn plain_read<'py>(
    connection: &Bound<'py, PyAny>,
    sql: &Bound<'py, PyAny>,
) -> PyResult<Option<(Bound<'py, Session>, Bound<'py, Statement>)>> {
    let py = connection.py();
    let (Some(session), package) = (plain_session(connection)?, package(py)?) else {
        return Ok(None);
    };
    let channel = connection.getattr(intern!(py, "_channel"))?;
    for obstacle in [
        intern!(py, "unread"),
        intern!(py, "flush"),
        intern!(py, "trace"),
    ] {
        if !channel.getattr(obstacle)?.is_none() {
            return Ok(None);
        }
    }
    let may_adapt = !package.adapted_plain_types.bind(py).is_empty()
        || package.sqlite3_adapters.bind(py).len() > package.seen_adapters.bind(py).len();
    if may_adapt || !sql.is_exact_instance_of::<PyString>() {
        return Ok(None);
    }
    let statement = package.reads.bind(py).get_item(sql)?;
    Ok(statement
        .and_then(|it| it.cast_into().ok())
        .map(|it| (session, it)))
}

/// Runs a query, and gives its result to a cursor that has none.
fn read<'py>(
    cursor: &Bound<'py, PyAny>,
    (session, statement): &(Bound<'py, Session>, Bound<'py, Statement>),
    parameters: &Bound<'py, PyAny>,
) -> PyResult<()> {
    let py = cursor.py();
    let bind = package(py)?.bind.bind(py);
    let (columns, rows, summary) = session.get().run(statement, parameters, bind)?;
    match summary {
        Some((rowid, _)) => cursor.setattr(intern!(py, "_lastrowid"), rowid)?,
        None => drop(cursor.call_method0(intern!(py, "_start_reading"))?),
    }
    cursor.setattr(intern!(py, "_rows"), rows.try_iter()?)?;
    cursor.setattr(intern!(py, "_columns"), columns)
}

/// The optional argument of `execute`. Unlike an absent one, `None` is an error.
fn parameters_of<'py>(rest: &Bound<'py, PyTuple>) -> PyResult<Bound<'py, PyAny>> {
    match rest.len() {
        0 => Ok(rest.clone().into_any()),
        1 => rest.get_item(0),
        _ => Err(pyo3::exceptions::PyTypeError::new_err(
            "execute() takes at most 2 arguments",
        )),
    }
}

#[pyclass(frozen, subclass, module = "ferrolite._native")]
pub(crate) struct ConnectionBase;

#[pymethods]
impl ConnectionBase {
    #[new]
    #[pyo3(signature = (*_arguments, **_options))]
    fn new(_arguments: &Bound<'_, PyTuple>, _options: Option<&Bound<'_, PyDict>>) -> Self {
        Self
    }

    /// Runs one statement on a new cursor.
    #[pyo3(signature = (sql, /, *parameters), text_signature = "($self, sql, parameters=(), /)")]
    fn execute<'py>(
        this: &Bound<'py, Self>,
        sql: &Bound<'py, PyAny>,
        parameters: &Bound<'py, PyTuple>,
    ) -> PyResult<Bound<'py, PyAny>> {
        let (py, parameters) = (this.py(), parameters_of(parameters)?);
        let class = package(py)?.cursor.bind(py);
        let cursor = class.call_method1(intern!(py, "__new__"), (class,))?;
        let row_factory = intern!(py, "row_factory");
        cursor.setattr(intern!(py, "_connection"), this)?;
        cursor.setattr(intern!(py, "_refusal"), py.None())?;
        cursor.setattr(row_factory, this.getattr(row_factory)?)?;
        match plain_read(this, sql)? {
            Some(query) => read(&cursor, &query, &parameters)?,
            None => drop(cursor.call_method1(intern!(py, "_execute"), (sql, parameters))?),
        }
        Ok(cursor)
    }
}

#[pyclass(frozen, subclass, module = "ferrolite._native")]
pub(crate) struct CursorBase;

impl CursorBase {
    /// Returns the next row if it has arrived and needs no conversion.
    fn plain_row<'py>(this: &Bound<'py, Self>) -> PyResult<Option<Bound<'py, PyAny>>> {
        let py = this.py();
        let connection = this.getattr(intern!(py, "_connection"))?;
        let is_plain = plain_session(&connection)?.is_some()
            && this.getattr(intern!(py, "_refusal"))?.is_none()
            && this.getattr(intern!(py, "row_factory"))?.is_none()
            && connection
                .getattr(intern!(py, "text_factory"))?
                .is(py.get_type::<PyString>());
        if !is_plain {
            return Ok(None);
        }
        this.getattr(intern!(py, "_rows"))?
            .cast_into::<PyIterator>()?
            .next()
            .transpose()
    }
}

#[pymethods]
impl CursorBase {
    #[new]
    #[pyo3(signature = (*_arguments, **_options))]
    fn new(_arguments: &Bound<'_, PyTuple>, _options: Option<&Bound<'_, PyDict>>) -> Self {
        Self
    }

    /// Runs one statement.
    #[pyo3(signature = (sql, /, *parameters), text_signature = "($self, sql, parameters=(), /)")]
    fn execute<'py>(
        this: &Bound<'py, Self>,
        sql: &Bound<'py, PyAny>,
        parameters: &Bound<'py, PyTuple>,
    ) -> PyResult<Bound<'py, Self>> {
        let (py, parameters) = (this.py(), parameters_of(parameters)?);
        let query = match this.getattr(intern!(py, "_refusal"))?.is_none() {
            true => plain_read(&this.getattr(intern!(py, "_connection"))?, sql)?,
            false => None,
        };
        match query {
            Some(query) => {
                this.call_method0(intern!(py, "_reset"))?;
                read(this, &query, &parameters)?;
            }
            None => drop(this.call_method1(intern!(py, "_execute"), (sql, parameters))?),
        }
        Ok(this.clone())
    }

    /// Returns the next row, or None at the end.
    fn fetchone<'py>(this: &Bound<'py, Self>) -> PyResult<Bound<'py, PyAny>> {
        match Self::plain_row(this)? {
            Some(row) => Ok(row),
            None => this.call_method1(intern!(this.py(), "_fetch"), (this.py().None(),)),
        }
    }

    fn __iter__(this: Bound<'_, Self>) -> Bound<'_, Self> {
        this
    }

    fn __next__<'py>(this: &Bound<'py, Self>) -> PyResult<Bound<'py, PyAny>> {
        if let Some(row) = Self::plain_row(this)? {
            return Ok(row);
        }
        // This marks the end, because a row factory may return None.
        let end = this.py().get_type::<PyStopIteration>();
        let row = this.call_method1(intern!(this.py(), "_fetch"), (&end,))?;
        match row.is(&end) {
            true => Err(PyStopIteration::new_err(())),
            false => Ok(row),
        }
    }
}
