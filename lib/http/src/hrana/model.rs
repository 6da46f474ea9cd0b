//! Hrana request types.
//!
//! A missing field is equivalent to null, and unknown fields are ignored.

use base64::Engine;
use base64::alphabet;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use ferrolite_wire::Value;
use serde::de::Error;
use serde::{Deserialize, Deserializer};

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
#[derive(Debug, Deserialize)]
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

/// SQL, or the ID under which it was stored.
#[derive(Debug, Clone, Deserialize)]
pub(crate) struct Text {
    pub(super) sql: Option<String>,
    pub(super) sql_id: Option<i64>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Stmt {
    pub(super) sql: Option<String>,
    pub(super) sql_id: Option<i64>,
    pub(super) args: Option<Vec<Arg>>,
    pub(super) named_args: Option<Vec<NamedArg>>,
    pub(super) want_rows: Option<bool>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct NamedArg {
    pub(super) name: String,
    pub(super) value: Arg,
}

/// A value in its wire format.
#[derive(Debug, Clone, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum Arg {
    Null,
    Integer {
        #[serde(deserialize_with = "integer")]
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
        #[serde(default, deserialize_with = "bytes")]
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

#[derive(Debug, Deserialize)]
pub(crate) struct Batch {
    pub(super) steps: Vec<Step>,
}

impl Batch {
    /// See [`Pipeline::first`].
    pub(super) fn first(&self) -> Option<&Stmt> {
        self.steps.first().map(|step| &step.stmt)
    }
}

#[derive(Debug, Deserialize)]
pub(crate) struct Step {
    pub(super) condition: Option<Condition>,
    pub(super) stmt: Stmt,
}

/// The condition under which a step runs.
#[derive(Debug, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum Condition {
    Ok { step: usize },
    Error { step: usize },
    Not { cond: Box<Condition> },
    And { conds: Vec<Condition> },
    Or { conds: Vec<Condition> },
    IsAutocommit,
}
