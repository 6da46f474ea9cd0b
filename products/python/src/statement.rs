//! Statements and their parameters.

use std::sync::Mutex;

use ferrolite_client::Value;
use ferrolite_client::driver::Sql;
use ferrolite_sql_text::lexer::{LexemeKind, Scanner};
use ferrolite_sql_text::transaction::Control;
use ferrolite_sql_text::{Parameters, Splitter, statements};
use pyo3::prelude::*;
use pyo3::types::{PyIterator, PyList, PyTuple};

use crate::errors::misuse;
use crate::process::lock;
use crate::values::{converted, plain};

/// A batch is sent when it has this many runs or bytes. The node runs one of up to 1 MiB in a tight loop.
const BATCH_RUNS: u64 = 8192;
const BATCH_BYTES: usize = 512 << 10;

/// The text of one statement.
#[pyclass(frozen, module = "ferrolite._native")]
pub(crate) struct Statement {
    pub(crate) sql: Sql,
    /// The name of each parameter with its prefix, if it has one.
    #[pyo3(get)]
    parameters: Vec<Option<String>>,
    /// Whether a sequence can bind the parameters without a warning or an error.
    is_positional: bool,
    /// Whether it begins with INSERT, UPDATE, DELETE or REPLACE.
    #[pyo3(get)]
    is_dml: bool,
    /// Whether it has nothing but comments.
    #[pyo3(get)]
    is_empty: bool,
    /// Whether it is COMMIT or the ROLLBACK of a whole transaction.
    #[pyo3(get)]
    ends_transaction: bool,
}

#[pymethods]
impl Statement {
    #[new]
    fn new(text: &str) -> PyResult<Self> {
        if text.contains('\0') {
            return Err(misuse("the query contains a null character"));
        }
        let mut all = statements(text);
        let first = all.next();
        if all.next().is_some() {
            return Err(misuse("You can only execute one statement at a time."));
        }
        let parameters = Parameters::of(text);
        let names = (1..=parameters.count()).map(|number| parameters.name(number));
        let keyword = first.and_then(|it| Scanner::new(it).next());
        Ok(Self {
            sql: Sql::new(text),
            is_positional: names.clone().flatten().all(|it| it.starts_with('?')),
            parameters: names.map(|it| it.map(str::to_owned)).collect(),
            is_dml: keyword.is_some_and(|it| it.is_any(&["INSERT", "UPDATE", "DELETE", "REPLACE"])),
            is_empty: first.is_none(),
            ends_transaction: matches!(
                Control::of(text),
                Some((Control::Commit | Control::Rollback, _))
            ),
        })
    }

    /// Whether it certainly changes no data.
    #[getter]
    fn is_read(&self) -> bool {
        self.sql.is_read()
    }

    /// Returns the text with each parameter replaced by its item of `literals`.
    fn expand(&self, literals: Vec<String>) -> String {
        let text = self.sql.text();
        let (mut expanded, mut copied, mut largest) = (String::new(), 0, 0);
        for marker in Scanner::new(text).filter(|it| it.kind == LexemeKind::Parameter) {
            let named = |name: &Option<String>| name.as_deref() == Some(marker.text);
            let number = match marker.text.strip_prefix('?') {
                Some(digits) => digits.parse().unwrap_or(largest + 1),
                None => self
                    .parameters
                    .iter()
                    .position(named)
                    .map_or(0, |it| it + 1),
            };
            largest = largest.max(number);
            let literal = number.checked_sub(1).and_then(|index| literals.get(index));
            expanded += text.get(copied..marker.start).unwrap_or_default();
            expanded += literal.map_or(marker.text, String::as_str);
            copied = marker.start + marker.text.len();
        }
        expanded + text.get(copied..).unwrap_or_default()
    }
}

impl Statement {
    /// Returns the values of one run. `bind(statement, parameters)` converts all but a tuple or list of plain values.
    pub(crate) fn values(
        this: &Bound<'_, Self>,
        parameters: &Bound<'_, PyAny>,
        bind: &Bound<'_, PyAny>,
    ) -> PyResult<Vec<Value>> {
        let count = this.get().parameters.len();
        let mut values = Vec::with_capacity(count);
        let mut add =
            |item: Bound<'_, PyAny>| plain(&item).ok().flatten().map(|it| values.push(it));
        let added = if !this.get().is_positional {
            None
        } else if let Ok(tuple) = parameters.cast_exact::<PyTuple>() {
            tuple.iter().try_for_each(&mut add)
        } else if let Ok(list) = parameters.cast_exact::<PyList>() {
            list.iter().try_for_each(&mut add)
        } else {
            None
        };
        if added.is_some() && values.len() == count {
            return Ok(values);
        }
        let bound = bind.call1((this, parameters))?;
        bound.try_iter()?.map(|item| converted(&item?)).collect()
    }
}

/// The runs of `executemany` that have not been sent yet.
#[pyclass(frozen, module = "ferrolite._native")]
pub(crate) struct Runs {
    pub(crate) statement: Py<Statement>,
    batch: Mutex<Batch>,
}

#[derive(Default)]
pub(crate) struct Batch {
    pub(crate) runs: u64,
    pub(crate) values: Vec<Value>,
    bytes: usize,
}

#[pymethods]
impl Runs {
    #[new]
    fn new(statement: Py<Statement>) -> Self {
        let batch = Mutex::default();
        Self { statement, batch }
    }

    /// Adds runs until the batch is full, or only one. Returns false once `source` is exhausted. The iterator may use the
    /// connection, which then sends the batch.
    fn fill(
        &self,
        source: Bound<'_, PyIterator>,
        bind: &Bound<'_, PyAny>,
        only_one: bool,
    ) -> PyResult<bool> {
        let statement = self.statement.bind(bind.py());
        for parameters in source {
            let values = Statement::values(statement, &parameters?, bind)?;
            let sizes = values
                .iter()
                .map(|it| size_of::<u64>() + it.as_ref().content_len());
            let mut batch = lock(&self.batch);
            batch.bytes += sizes.sum::<usize>();
            batch.runs += 1;
            batch.values.extend(values);
            if only_one || batch.runs >= BATCH_RUNS || batch.bytes >= BATCH_BYTES {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

impl Runs {
    pub(crate) fn take(&self) -> Batch {
        std::mem::take(&mut lock(&self.batch))
    }
}

/// Whether a text ends with a complete statement, like `sqlite3_complete`.
#[pyfunction]
pub(crate) fn is_complete(text: &str) -> bool {
    let mut splitter = Splitter::new();
    splitter.push(text);
    let complete = std::iter::from_fn(|| splitter.next_statement()).count();
    complete > 0 && !splitter.is_pending()
}
