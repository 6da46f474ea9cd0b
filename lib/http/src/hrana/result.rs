//! Encodes statement results as Hrana JSON.

use std::time::Duration;

use ferrolite_wire::{ErrorCode, Value, ValueRef};

use super::model::BASE64;
use crate::body::Output;
use crate::failure::Failure;
use crate::json::{self, Long};
use crate::node::{Column, ExecSummary, ResultHeader, Rows};

/// Writes a value with its type.
fn value(out: &mut String, value: &Value) {
    match value.as_ref() {
        ValueRef::Null => out.push_str(r#"{"type":"null"}"#),
        ValueRef::Integer(integer) | ValueRef::UnixTime(integer) => {
            out.push_str(r#"{"type":"integer","value":""#);
            ferrolite_sql_text::literal::push_integer(out, integer);
            out.push_str(r#""}"#);
        }
        ValueRef::Boolean(truth) => self::value(out, &Value::Integer(truth.into())),
        ValueRef::Float(float) => {
            out.push_str(r#"{"type":"float","value":"#);
            json::float(out, float);
            out.push('}');
        }
        ValueRef::Text(text) | ValueRef::Iso8601(text) => {
            out.push_str(r#"{"type":"text","value":"#);
            json::text(out, text);
            out.push('}');
        }
        ValueRef::Blob(bytes) => {
            out.push_str(r#"{"type":"blob","base64":"#);
            json::base64(out, &BASE64, bytes);
            out.push('}');
        }
    }
}

/// Returns a value that is too long to write at once, and what precedes it.
fn long(value: &Value) -> Option<(&'static str, Long<'_>)> {
    match value.as_ref() {
        ValueRef::Text(text) if Long::is_needed(text.len()) => {
            Some((r#"{"type":"text","value":"#, Long::Text(text)))
        }
        ValueRef::Blob(bytes) if Long::is_needed(bytes.len()) => {
            Some((r#"{"type":"blob","base64":"#, Long::Base64(&BASE64, bytes)))
        }
        _ => None,
    }
}

/// Writes a row after `prefix`.
async fn row(out: &mut Output, prefix: &str, values: &[Value]) -> Result<(), Failure> {
    out.push(prefix);
    out.push("[");
    for (nth, next) in values.iter().enumerate() {
        out.separate(nth);
        match long(next) {
            Some((opening, long)) => {
                out.push(opening);
                Box::pin(long.write(out)).await?;
                out.push("}");
            }
            None => value(out.text(), next),
        }
        if out.is_full() {
            out.flush_if_full().await?;
        }
    }
    out.push("]");
    Ok(())
}

/// Writes the columns of a result.
pub(super) fn columns(out: &mut String, columns: &[Column]) {
    out.push('[');
    json::list(out, columns, |out, column| {
        out.push_str(r#"{"name":"#);
        json::text(out, &column.name);
        out.push_str(r#","decltype":"#);
        match &column.declared {
            Some(declared) => json::text(out, declared),
            None => out.push_str("null"),
        }
        out.push('}');
    });
    out.push(']');
}

/// The layout of a result.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Layout {
    /// As one object.
    Whole,
    /// As the lines of a cursor step: one at the beginning, one for each row, and one at the end.
    Lines {
        step: usize,
        /// The client reads `9.0e+999` as infinity.
        has_infinity: bool,
    },
}

/// Writes the result of one statement.
pub(super) struct ResultWriter<'o> {
    out: &'o mut Output,
    start: usize,
    layout: Layout,
    wants_rows: bool,
    columns: usize,
    has_begun: bool,
    has_rows: bool,
}

impl<'o> ResultWriter<'o> {
    pub(super) fn new(out: &'o mut Output, layout: Layout, wants_rows: bool) -> Self {
        let mut results = Self {
            start: out.position(),
            out,
            layout,
            wants_rows,
            columns: 0,
            has_begun: false,
            has_rows: false,
        };
        results.open(&[]);
        results
    }

    fn open(&mut self, of: &[Column]) {
        let out = &mut *self.out;
        match self.layout {
            Layout::Whole => out.push(r#"{"cols":"#),
            Layout::Lines { step, .. } => {
                write!(out, r#"{{"type":"step_begin","step":{step},"cols":"#)
            }
        }
        columns(out.text(), of);
        out.push(match self.layout {
            Layout::Whole => r#","rows":["#,
            Layout::Lines { .. } => "}\n",
        });
    }

    /// Nothing is written if the row cannot be encoded.
    async fn row(&mut self, values: &[Value]) -> Result<(), Failure> {
        let is_infinite = |it: &Value| matches!(it, Value::Float(float) if float.is_infinite());
        if !self.accepts_infinity() && values.iter().any(is_infinite) {
            let message = "cannot encode an infinite number as JSON; cast it to TEXT";
            return Err(Failure::new(ErrorCode::MISMATCH, message));
        }
        let is_first = !std::mem::replace(&mut self.has_rows, true);
        let (before, after) = match self.layout {
            Layout::Whole if is_first => ("", ""),
            Layout::Whole => (",", ""),
            Layout::Lines { .. } => (r#"{"type":"row","row":"#, "}\n"),
        };
        row(self.out, before, values).await?;
        self.out.push(after);
        Ok(())
    }

    /// Discards the beginning of a write that has failed before its result. libSQL's Rust and Python clients take
    /// `step_begin` for success, unless the application fetches the rows.
    pub(super) fn fail(self) {
        if !self.has_begun {
            self.out.rewind(self.start);
        }
    }

    /// Writes the row count, the last rowid and the duration, and closes the result.
    pub(super) fn finish(self, done: ExecSummary, took: Option<Duration>) {
        let (before, after) = match self.layout {
            Layout::Whole => ("]", ""),
            Layout::Lines { .. } => (r#"{"type":"step_end""#, "\n"),
        };
        self.out.push(before);
        write!(self.out, r#","affected_row_count":{}"#, done.changes);
        write!(self.out, r#","last_insert_rowid":"{}""#, done.last_rowid);
        if let Some(took) = took {
            let (whole, micros) = (took.as_millis(), took.as_micros() % 1000);
            write!(self.out, r#","query_duration_ms":{whole}.{micros:03}"#);
        }
        self.out.push("}");
        self.out.push(after);
    }
}

impl Rows for ResultWriter<'_> {
    fn begin(&mut self, head: &ResultHeader) {
        (self.columns, self.has_begun) = (head.columns.len(), true);
        // No rows have been written, so none of this result has been sent.
        self.out.rewind(self.start);
        self.open(&head.columns);
    }

    async fn take(&mut self, values: Vec<Value>) -> Result<(), Failure> {
        if !self.wants_rows || self.columns == 0 {
            return Ok(());
        }
        for values in values.chunks(self.columns) {
            self.row(values).await?;
        }
        Ok(())
    }

    fn accepts_infinity(&self) -> bool {
        !self.wants_rows
            || matches!(self.layout, Layout::Lines { has_infinity, .. } if has_infinity)
    }
}
