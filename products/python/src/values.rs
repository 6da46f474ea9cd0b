//! Conversions between Python objects and SQL values.

use bytes::Bytes;
use ferrolite_client::Value;
use pyo3::exceptions::{PyOverflowError, PyTypeError};
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyFloat, PyInt, PyList, PyString, PyTuple};

/// Converts an object whose class is exactly that of a storage class.
pub(crate) fn plain(object: &Bound<'_, PyAny>) -> PyResult<Option<Value>> {
    Ok(Some(if object.is_exact_instance_of::<PyInt>() {
        let too_large =
            |_| PyOverflowError::new_err("Python int too large to convert to SQLite INTEGER");
        Value::Integer(object.extract().map_err(too_large)?)
    } else if let Ok(text) = object.cast_exact::<PyString>() {
        Value::Text(text.to_str()?.to_owned())
    } else if object.is_none() {
        Value::Null
    } else if let Ok(real) = object.cast_exact::<PyFloat>() {
        Value::Float(real.value())
    } else if let Ok(blob) = object.cast_exact::<PyBytes>() {
        Value::Blob(Bytes::copy_from_slice(blob.as_bytes()))
    } else {
        return Ok(None);
    }))
}

/// Like [`plain`], for an object that Python has already converted.
pub(crate) fn converted(object: &Bound<'_, PyAny>) -> PyResult<Value> {
    plain(object)?.ok_or_else(|| PyTypeError::new_err("the object is not an SQL value"))
}

pub(crate) fn object<'py>(py: Python<'py>, value: &Value) -> Bound<'py, PyAny> {
    match value {
        Value::Null => py.None().into_bound(py),
        Value::Integer(integer) | Value::UnixTime(integer) => PyInt::new(py, *integer).into_any(),
        Value::Boolean(truth) => PyInt::new(py, i64::from(*truth)).into_any(),
        Value::Float(real) => PyFloat::new(py, *real).into_any(),
        Value::Text(text) | Value::Iso8601(text) => PyString::new(py, text).into_any(),
        Value::Blob(blob) => PyBytes::new(py, blob).into_any(),
    }
}

pub(crate) fn tuple<'py>(py: Python<'py>, values: &[Value]) -> PyResult<Bound<'py, PyTuple>> {
    PyTuple::new(py, values.iter().map(|value| object(py, value)))
}

/// Returns a list of rows of `width` values.
pub(crate) fn rows<'py>(
    py: Python<'py>,
    values: &[Value],
    width: usize,
) -> PyResult<Bound<'py, PyList>> {
    let rows = PyList::empty(py);
    for row in values.chunks(width.max(1)) {
        rows.append(tuple(py, row)?)?;
    }
    Ok(rows)
}
