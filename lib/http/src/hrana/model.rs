//! Hrana request types.
//!
//! A missing field is equivalent to null, and unknown fields are ignored.

use base64::Engine;
use base64::alphabet;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use ferrolite_sql_text::statements;
use ferrolite_wire::Value;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::refusal::Refusal;

/// Base64 that is decoded with or without padding, and encoded without.
pub(super) const BASE64: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    GeneralPurposeConfig::new()
        .with_encode_padding(false)
        .with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// The body of `/v2/pipeline` and `/v3/pipeline`.
#[derive(Debug, Deserialize)]
pub(crate) struct Pipeline {
    pub(super) baton: Option<String>,
    pub(super) requests: Vec<Request>,
}

impl Pipeline {
    /// The statement that runs first, if the pipeline begins with one.
    pub(super) fn first(&self) -> Option<&Stmt> {
        match self.requests.first()? {
            Request::Execute { stmt } => Some(stmt),
            Request::Batch { batch } => batch.first(),
            _ => None,
        }
    }
}

/// The body of `/v3/cursor` and `/v1/batch`.
#[derive(Debug, Deserialize)]
pub(crate) struct Cursor {
    pub(super) baton: Option<String>,
    pub(super) batch: Batch,
}

/// The body of `/v1/execute`.
#[derive(Debug, Deserialize)]
pub(crate) struct Single {
    pub(super) stmt: Stmt,
}

/// One of the requests of a pipeline.
#[derive(Debug, Deserialize, Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum Request {
    Execute { stmt: Stmt },
    Batch { batch: Batch },
    Sequence(Text),
    Describe(Text),
    StoreSql { sql_id: i64, sql: String },
    CloseSql { sql_id: i64 },
    GetAutocommit,
    Close,
}

impl Request {
    /// The statements that the request may run, except for stored SQL.
    pub(super) fn statements(&self) -> impl Iterator<Item = &str> {
        let (sql, steps): (_, &[Step]) = match self {
            Self::Execute { stmt } => (stmt.sql.as_deref(), &[]),
            Self::Sequence(text) => (text.sql.as_deref(), &[]),
            Self::Batch { batch } => (None, &batch.steps),
            _ => (None, &[]),
        };
        let steps = steps.iter().filter_map(|step| step.stmt.sql.as_deref());
        sql.into_iter().chain(steps).flat_map(statements)
    }
}

/// Returns `sql`, or the SQL that is `stored` under `id`.
pub(super) fn resolve_sql<T>(
    sql: Option<T>,
    id: Option<i64>,
    stored: impl FnOnce(i64) -> Option<T>,
) -> Result<T, Refusal> {
    match (sql, id) {
        (Some(sql), None) => Ok(sql),
        (None, Some(id)) => stored(id)
            .ok_or_else(|| Refusal::bad_request(format!("no SQL is stored with sql_id {id}"))),
        _ => Err(Refusal::bad_request(
            "exactly one of sql and sql_id is required",
        )),
    }
}

/// SQL, or the ID under which it was stored.
#[derive(Debug, Clone, Deserialize, Serialize)]
pub(crate) struct Text {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) sql: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) sql_id: Option<i64>,
}

#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct Stmt {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) sql: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) sql_id: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) args: Option<Vec<Arg>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) named_args: Option<Vec<NamedArg>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) want_rows: Option<bool>,
}

#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct NamedArg {
    pub(super) name: String,
    pub(super) value: Arg,
}

/// A value in its wire format.
#[derive(Debug, Clone, Deserialize, Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum Arg {
    Null,
    Integer {
        #[serde(deserialize_with = "integer", serialize_with = "write_integer")]
        value: i64,
    },
    Float {
        value: f64,
    },
    Text {
        value: String,
    },
    Blob {
        // libSQL's Go client omits the field for an empty blob.
        #[serde(default, deserialize_with = "bytes", serialize_with = "write_bytes")]
        base64: Vec<u8>,
    },
}

/// Integers are sent as strings, because JavaScript numbers cannot hold 64 bits.
fn integer<'de, D: Deserializer<'de>>(deserializer: D) -> Result<i64, D::Error> {
    let text = String::deserialize(deserializer)?;
    text.parse().map_err(D::Error::custom)
}

fn bytes<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<u8>, D::Error> {
    let text = String::deserialize(deserializer)?;
    BASE64.decode(text).map_err(D::Error::custom)
}

fn write_integer<S: Serializer>(integer: &i64, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(integer)
}

fn write_bytes<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&BASE64.encode(bytes))
}

impl From<Arg> for Value {
    fn from(arg: Arg) -> Self {
        match arg {
            Arg::Null => Self::Null,
            Arg::Integer { value } => Self::Integer(value),
            Arg::Float { value } => Self::Float(value),
            Arg::Text { value } => Self::Text(value),
            Arg::Blob { base64 } => Self::Blob(base64.into()),
        }
    }
}

#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct Batch {
    pub(super) steps: Vec<Step>,
}

impl Batch {
    /// See [`Pipeline::first`].
    pub(super) fn first(&self) -> Option<&Stmt> {
        self.steps.first().map(|step| &step.stmt)
    }
}

#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct Step {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) condition: Option<Condition>,
    pub(super) stmt: Stmt,
}

/// The condition under which a step runs.
#[derive(Debug, Deserialize, Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum Condition {
    Ok { step: usize },
    Error { step: usize },
    Not { cond: Box<Condition> },
    And { conds: Vec<Condition> },
    Or { conds: Vec<Condition> },
    IsAutocommit,
}
