//! The change feed.

use std::sync::Mutex;

use ferrolite_client::changes::{Change, ChangedRow, ChangedTable};
use ferrolite_client::{ChangeEvent, ChangeStream, ChangesFrom, ChangesOptions};
use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use pyo3::types::PyDict;

use crate::process::Local;
use crate::values::object;
use crate::wait::{check, wait};

/// A subscription to the changes of a database.
#[pyclass(frozen, module = "ferrolite._native")]
pub(crate) struct Changes(Local<Mutex<ChangeStream>>);

impl Changes {
    pub(crate) fn of(stream: ChangeStream) -> Self {
        Self(Local::new(Mutex::new(stream)))
    }

    /// `start` is `now`, `first` or a position.
    pub(crate) fn options(start: &str) -> PyResult<ChangesOptions> {
        let mut options = ChangesOptions::default();
        match start {
            "now" => {}
            "first" => options.from = ChangesFrom::First,
            _ => {
                let position = start
                    .parse()
                    .map_err(|error| PyValueError::new_err(format!("{error}")));
                options = ChangesOptions::after(position?);
            }
        }
        Ok(options)
    }
}

#[pymethods]
impl Changes {
    fn position(&self) -> PyResult<Option<String>> {
        Ok(self.0.take_turn()?.full_position().map(|it| it.to_string()))
    }

    /// Waits for the next change, and returns the fields of a `ferrolite.Change`. Returns `None` at the end.
    fn next<'py>(&self, py: Python<'py>) -> PyResult<Option<Bound<'py, PyDict>>> {
        check(py)?;
        let event = wait(py, self.0.take_turn()?.next())?;
        event.map(|event| fields(py, &event)).transpose()
    }
}

fn fields<'py>(py: Python<'py>, event: &ChangeEvent) -> PyResult<Bound<'py, PyDict>> {
    let fields = PyDict::new(py);
    fields.set_item("position", event.full_position().to_string())?;
    fields.set_item("time", event.time as f64 / 1e6)?;
    fields.set_item("user", event.user.as_deref())?;
    match &event.change {
        Change::Row(change) => {
            fields.set_item("operation", change.operation())?;
            fields.set_item("table", &change.table.name)?;
            for (name, image) in [("before", &change.before), ("after", &change.after)] {
                if let Some(image) = image {
                    fields.set_item(name, row(py, &change.table, image)?)?;
                    fields.set_item("rowid", image.row_id)?;
                }
            }
        }
        Change::Definition(definition) => {
            fields.set_item("operation", "schema")?;
            fields.set_item("table", &definition.table)?;
            fields.set_item("sql", &definition.statement)?;
        }
        // After any other kind of change, a consumer must read the database again.
        _ => fields.set_item("operation", "replaced")?,
    }
    Ok(fields)
}

fn row<'py>(
    py: Python<'py>,
    table: &ChangedTable,
    row: &ChangedRow,
) -> PyResult<Bound<'py, PyDict>> {
    let columns = PyDict::new(py);
    for (column, value) in table.columns.iter().zip(&row.values) {
        columns.set_item(&column.name, object(py, value))?;
    }
    Ok(columns)
}
