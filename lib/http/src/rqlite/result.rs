//! Encodes the result of a statement in rqlite's JSON format: rows, or change counts.

use std::collections::HashSet;
use std::ops::Range;
use std::time::Duration;

use ferrolite_wire::Value;

use super::failure::error_field;
use super::values::{ValueFormat, type_of};
use crate::body::Output;
use crate::failure::Failure;
use crate::json::{self, field};
use crate::node::{ExecSummary, ResultHeader, Rows};

/// The endpoint, which determines the statements that are allowed and those that return rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Writes. They report change counts unless they return rows.
    Execute,
    /// Reads.
    Query,
    /// Either.
    Request,
}

/// Output format options.
#[derive(Debug, Clone, Copy)]
pub(super) struct Form {
    pub(super) kind: Kind,
    pub(super) associative: bool,
    pub(super) bytes_as_array: bool,
    pub(super) qualify_columns: bool,
}

/// Writes the result of one statement.
pub(super) struct ResultWriter<'o> {
    out: &'o mut Output,
    form: Form,
    columns: Vec<ColumnFormat>,
    /// The names and types of all columns, in one allocation.
    labels: String,
    /// The order of the columns in an associative row. Empty for other rows.
    order: Vec<usize>,
    shows_rows: bool,
    has_rows: bool,
    /// An earlier statement of the script has returned rows. Only the first such result is reported.
    is_settled: bool,
}

/// Room for the name and type of a column.
const LABEL_BYTES: usize = 24;

/// The ranges are in [`ResultWriter::labels`].
struct ColumnFormat {
    name: Range<usize>,
    /// The declared type in lowercase, or empty.
    declared: Range<usize>,
    format: ValueFormat,
}

fn label<'l>(labels: &'l str, range: &Range<usize>) -> &'l str {
    labels.get(range.clone()).unwrap_or_default()
}

fn add_label<'p>(labels: &mut String, parts: impl IntoIterator<Item = &'p str>) -> Range<usize> {
    let start = labels.len();
    labels.extend(parts);
    start..labels.len()
}

impl<'o> ResultWriter<'o> {
    pub(super) fn new(out: &'o mut Output, form: Form) -> Self {
        Self {
            out,
            form,
            columns: Vec::new(),
            labels: String::new(),
            order: Vec::new(),
            shows_rows: false,
            has_rows: false,
            is_settled: false,
        }
    }

    /// Writes the fields before the rows. `first` is the first row, or empty if there are no rows.
    fn open(&mut self, first: &[Value]) {
        for (column, value) in self.columns.iter_mut().zip(first) {
            column.format = column.format.starting_with(value);
        }
        let out = self.out.text();
        out.push('{');
        let types = |out: &mut String, at: usize| {
            let declared = self
                .columns
                .get(at)
                .map_or("", |column| label(&self.labels, &column.declared));
            let found = first.get(at).map_or("", type_of);
            json::text(out, if declared.is_empty() { found } else { declared });
        };
        let name = |out: &mut String, at: usize| {
            json::text(
                out,
                self.columns
                    .get(at)
                    .map_or("", |column| label(&self.labels, &column.name)),
            );
        };
        if self.form.associative {
            if !self.columns.is_empty() {
                field(out, "types");
                out.push('{');
                json::list(out, self.order.iter().copied(), |out, at| {
                    name(out, at);
                    out.push(':');
                    types(out, at);
                });
                out.push('}');
            }
            field(out, "rows");
            out.push('[');
        } else if !self.columns.is_empty() {
            field(out, "columns");
            out.push('[');
            json::list(out, 0..self.columns.len(), name);
            out.push(']');
            field(out, "types");
            out.push('[');
            json::list(out, 0..self.columns.len(), types);
            out.push(']');
            if !first.is_empty() {
                field(out, "values");
                out.push('[');
            }
        }
    }

    async fn row(&mut self, values: &[Value]) -> Result<(), Failure> {
        let (out, form) = (&mut *self.out, self.form);
        let (open, close, count) = match form.associative {
            true => ("{", "}", self.order.len()),
            false => ("[", "]", self.columns.len()),
        };
        out.push(open);
        for nth in 0..count {
            let at = self.order.get(nth).copied().unwrap_or(nth);
            let (Some(column), Some(value)) = (self.columns.get(at), values.get(at)) else {
                break;
            };
            out.separate(nth);
            if form.associative {
                json::text(out.text(), label(&self.labels, &column.name));
                out.push(":");
            }
            match column.format.long(value, form.bytes_as_array) {
                Some(long) => Box::pin(long.write(out)).await?,
                None => column.format.write(out.text(), value, form.bytes_as_array),
            }
            if out.is_full() {
                out.flush_if_full().await?;
            }
        }
        out.push(close);
        Ok(())
    }

    /// Writes the remaining fields and closes the result.
    pub(super) fn finish(mut self, outcome: Result<ExecSummary, &str>, took: Option<Duration>) {
        let shows_rows = self.shows_rows && (self.has_rows || outcome.is_ok());
        if shows_rows {
            if !self.has_rows {
                self.open(&[]);
            }
            if self.has_rows || self.form.associative {
                self.out.push("]");
            }
        } else {
            self.out.push("{");
        }
        let out = self.out.text();
        let mut write_nonzero = |name, number: i64| {
            if number != 0 {
                field(out, name);
                json::number(out, number);
            }
        };
        if let Ok(done) = &outcome
            && !shows_rows
        {
            write_nonzero("last_insert_id", done.last_rowid);
            write_nonzero(
                "rows_affected",
                i64::try_from(done.changes).unwrap_or(i64::MAX),
            );
        }
        if let Err(error) = outcome {
            error_field(out, error);
        }
        if let Some(took) = took {
            field(out, "time");
            json::float(out, took.as_secs_f64());
        }
        if self.form.associative && !shows_rows && outcome.is_ok() {
            field(out, "rows");
            out.push_str("null");
        }
        out.push('}');
    }
}

impl Rows for ResultWriter<'_> {
    fn begin(&mut self, head: &ResultHeader) {
        self.is_settled = self.has_rows;
        if self.is_settled {
            return;
        }
        let has_columns = !head.columns.is_empty();
        self.shows_rows = match self.form.kind {
            Kind::Execute => has_columns && (!head.is_readonly || head.is_explain),
            Kind::Query => true,
            Kind::Request => has_columns || head.is_readonly,
        };
        let labels = &mut self.labels;
        labels.clear();
        labels.reserve(LABEL_BYTES * head.columns.len());
        let columns = head.columns.iter().map(|column| {
            let table = (column.table.as_deref()).filter(|_| self.form.qualify_columns);
            let prefix = table.into_iter().flat_map(|table| [table, "."]);
            let name = add_label(labels, prefix.chain([&*column.name]));
            let declared = match column.declared.as_deref().unwrap_or_default() {
                ascii if ascii.is_ascii() => add_label(labels, [ascii]),
                other => add_label(labels, [&*other.to_lowercase()]),
            };
            if let Some(text) = labels.get_mut(declared.clone()) {
                text.make_ascii_lowercase();
            }
            ColumnFormat {
                name,
                format: ValueFormat::of(label(labels, &declared)),
                declared,
            }
        });
        self.columns = columns.collect();
        if self.form.associative {
            // As Go encodes a map: sorted by name, and the last of equal names keeps it. The others get a suffix.
            let names = self
                .columns
                .iter()
                .map(|it| label(labels, &it.name).to_owned());
            let (mut taken, mut seen) = (HashSet::<String>::from_iter(names), HashSet::new());
            for (at, column) in self.columns.iter_mut().enumerate().rev() {
                let name = label(labels, &column.name);
                if !seen.insert(name.to_owned()) {
                    let mut names = (at + 1..).map(|number| format!("{name}:{number}"));
                    let free = names.find(|it| taken.insert(it.clone()));
                    column.name = add_label(labels, free.as_deref());
                }
            }
            let mut order: Vec<usize> = (0..self.columns.len()).collect();
            order.sort_by_key(|at| self.columns.get(*at).map(|it| label(labels, &it.name)));
            self.order = order;
        }
    }

    async fn take(&mut self, values: Vec<Value>) -> Result<(), Failure> {
        if self.is_settled || !self.shows_rows || self.columns.is_empty() {
            return Ok(());
        }
        for row in values.chunks(self.columns.len()) {
            if self.has_rows {
                self.out.push(",");
            } else {
                self.open(row);
                self.has_rows = true;
            }
            self.row(row).await?;
        }
        Ok(())
    }
}
