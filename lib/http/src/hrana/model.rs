//! Hrana request types, and their encoding for the leader. [`parse`](super::parse) reads them.

use std::ops::Deref;
use std::sync::Arc;

use base64::alphabet;
use base64::display::Base64Display;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use ferrolite_sql_text::statements;
use ferrolite_wire::{Value, ValueRef};
use serde::ser::SerializeMap;
use serde::{Serialize, Serializer};

use crate::execution::named_parameters::Arguments;
use crate::refusal::Refusal;

/// Base64 that is decoded with or without padding, and encoded without.
pub(crate) static BASE64: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    GeneralPurposeConfig::new()
        .with_encode_padding(false)
        .with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// The body of `/v2/pipeline` and `/v3/pipeline`.
#[derive(Debug)]
pub(crate) struct Pipeline {
    pub(crate) baton: Option<String>,
    pub(crate) requests: Vec<Request>,
}

impl Pipeline {
    /// The statement that runs first, if the pipeline begins with one.
    pub(crate) fn first(&self) -> Option<&Text> {
        match self.requests.first()? {
            Request::Execute { stmt } => Some(&stmt.text),
            Request::Sequence(text) => Some(text),
            Request::Batch { batch } => batch.first(),
            _ => None,
        }
    }
}

/// The body of `/v3/cursor` and `/v1/batch`.
#[derive(Debug)]
pub(crate) struct Cursor {
    pub(crate) baton: Option<String>,
    pub(crate) batch: Batch,
}

/// One of the requests of a pipeline.
#[derive(Debug, Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum Request {
    Execute { stmt: Stmt },
    Batch { batch: Batch },
    Sequence(Text),
    Describe(Text),
    StoreSql { sql_id: i64, sql: Sql },
    CloseSql { sql_id: i64 },
    GetAutocommit,
    Close,
}

impl Request {
    /// The statements that the request may run, except for stored SQL.
    pub(crate) fn statements(&self) -> impl Iterator<Item = &str> {
        let (sql, steps): (_, &[Step]) = match self {
            Self::Execute { stmt } => (stmt.text.sql.as_deref(), &[]),
            Self::Sequence(text) => (text.sql.as_deref(), &[]),
            Self::Batch { batch } => (None, &batch.steps),
            _ => (None, &[]),
        };
        let steps = steps
            .iter()
            .filter_map(|step| step.stmt.text.sql.as_deref());
        sql.into_iter().chain(steps).flat_map(statements)
    }
}

/// An SQL string, which steps and sessions share instead of copying it.
#[derive(Debug, Clone)]
pub(crate) struct Sql(pub(crate) Arc<str>);

impl Deref for Sql {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

impl Serialize for Sql {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self)
    }
}

/// SQL, or the ID under which it was stored.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Text {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) sql: Option<Sql>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) sql_id: Option<i64>,
}

impl Text {
    /// Returns the SQL, converted by `own`, or what is `stored` under the ID.
    pub(crate) fn resolve<T>(
        &self,
        own: impl FnOnce(&Sql) -> T,
        stored: impl FnOnce(i64) -> Option<T>,
    ) -> Result<T, Refusal> {
        match (&self.sql, self.sql_id) {
            (Some(sql), None) => Ok(own(sql)),
            (None, Some(id)) => stored(id)
                .ok_or_else(|| Refusal::bad_request(format!("no SQL is stored with sql_id {id}"))),
            _ => Err(Refusal::bad_request(
                "exactly one of sql and sql_id is required",
            )),
        }
    }
}

#[derive(Debug, Serialize)]
pub(crate) struct Stmt {
    #[serde(flatten)]
    pub(crate) text: Text,
    #[serde(flatten, serialize_with = "write_arguments")]
    pub(crate) arguments: Arguments,
    #[serde(skip_serializing_if = "Clone::clone")]
    pub(crate) want_rows: bool,
}

fn write_arguments<S: Serializer>(arguments: &Arguments, serializer: S) -> Result<S::Ok, S::Error> {
    #[derive(Serialize)]
    struct Named<'a> {
        name: &'a str,
        value: Arg<'a>,
    }
    let mut fields = serializer.serialize_map(None)?;
    if !arguments.positional.is_empty() {
        fields.serialize_entry("args", &Sequence(arguments.positional.iter().map(Arg)))?;
    }
    if !arguments.named.is_empty() {
        let named = arguments.named.iter().map(|(name, value)| Named {
            name,
            value: Arg(value),
        });
        fields.serialize_entry("named_args", &Sequence(named))?;
    }
    fields.end()
}

/// Serializes the items of an iterator without collecting them.
struct Sequence<I>(I);

impl<I: Iterator<Item: Serialize> + Clone> Serialize for Sequence<I> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.0.clone())
    }
}

/// A value in its wire format.
struct Arg<'a>(&'a Value);

impl Serialize for Arg<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        fn typed<M: SerializeMap>(
            fields: &mut M,
            kind: &str,
            name: &str,
            value: impl Serialize,
        ) -> Result<(), M::Error> {
            fields.serialize_entry("type", kind)?;
            fields.serialize_entry(name, &value)
        }
        let mut fields = serializer.serialize_map(None)?;
        let out = &mut fields;
        match self.0.as_ref() {
            ValueRef::Null => out.serialize_entry("type", "null")?,
            ValueRef::Integer(integer) | ValueRef::UnixTime(integer) => {
                typed(out, "integer", "value", format_args!("{integer}"))?;
            }
            ValueRef::Boolean(truth) => {
                typed(out, "integer", "value", if truth { "1" } else { "0" })?;
            }
            ValueRef::Float(float) => typed(out, "float", "value", float)?,
            ValueRef::Text(text) | ValueRef::Iso8601(text) => typed(out, "text", "value", text)?,
            ValueRef::Blob(bytes) => {
                let base64 = Base64Display::new(bytes, &BASE64);
                typed(out, "blob", "base64", format_args!("{base64}"))?;
            }
        }
        fields.end()
    }
}

#[derive(Debug, Serialize)]
pub(crate) struct Batch {
    pub(crate) steps: Vec<Step>,
}

impl Batch {
    /// See [`Pipeline::first`].
    pub(crate) fn first(&self) -> Option<&Text> {
        self.texts().next()
    }

    pub(crate) fn texts(&self) -> impl Iterator<Item = &Text> {
        self.steps.iter().map(|step| &step.stmt.text)
    }
}

#[derive(Debug, Serialize)]
pub(crate) struct Step {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) condition: Option<Box<Condition>>,
    pub(crate) stmt: Stmt,
}

/// The condition under which a step runs.
#[derive(Debug, Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum Condition {
    Ok { step: usize },
    Error { step: usize },
    Not { cond: Box<Condition> },
    And { conds: Vec<Condition> },
    Or { conds: Vec<Condition> },
    IsAutocommit,
}
