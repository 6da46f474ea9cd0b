//! The messages of Hrana over WebSocket.

use serde::Deserialize;

use crate::body_budget::Reservation;
use crate::hrana::error::StreamError;
use crate::hrana::model::{Batch, Stmt, Text};

#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(super) enum ClientMessage {
    Hello {
        jwt: Option<String>,
    },
    Request {
        request_id: i32,
        request: SocketRequest,
    },
}

/// Returns the ID of a request without decoding its other values.
pub(super) fn request_id(message: &str) -> Option<i32> {
    #[derive(Deserialize)]
    struct Envelope {
        request_id: i32,
    }
    serde_json::from_str::<Envelope>(message)
        .ok()
        .map(|it| it.request_id)
}

#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(super) enum SocketRequest {
    OpenStream {
        stream_id: i32,
    },
    CloseStream {
        stream_id: i32,
    },
    Execute {
        stream_id: i32,
        stmt: Stmt,
    },
    Batch {
        stream_id: i32,
        batch: Batch,
    },
    Sequence {
        stream_id: i32,
        #[serde(flatten)]
        text: Text,
    },
    Describe {
        stream_id: i32,
        #[serde(flatten)]
        text: Text,
    },
    StoreSql {
        sql_id: i64,
        sql: String,
    },
    CloseSql {
        sql_id: i64,
    },
    GetAutocommit {
        stream_id: i32,
    },
    OpenCursor {
        stream_id: i32,
        cursor_id: i32,
        batch: Batch,
    },
    FetchCursor {
        cursor_id: i32,
        max_count: u32,
    },
    CloseCursor {
        cursor_id: i32,
    },
}

impl SocketRequest {
    /// The version of the protocol that introduced the request.
    pub(super) fn version(&self) -> u8 {
        match self {
            Self::OpenStream { .. }
            | Self::CloseStream { .. }
            | Self::Execute { .. }
            | Self::Batch { .. } => 1,
            Self::Sequence { .. }
            | Self::Describe { .. }
            | Self::StoreSql { .. }
            | Self::CloseSql { .. } => 2,
            Self::GetAutocommit { .. }
            | Self::OpenCursor { .. }
            | Self::FetchCursor { .. }
            | Self::CloseCursor { .. } => 3,
        }
    }
}

/// JSON for the client, with its share of the response budget.
pub(super) struct Reply {
    pub(super) json: String,
    pub(super) held: Option<Reservation>,
}

impl Reply {
    pub(super) fn small(json: impl Into<String>) -> Self {
        Self {
            json: json.into(),
            held: None,
        }
    }

    /// A response that has only a type.
    pub(super) fn empty(kind: &str) -> Self {
        Self::small(format!(r#"{{"type":"{kind}"}}"#))
    }
}

pub(super) const HELLO_OK: &str = r#"{"type":"hello_ok"}"#;

pub(super) fn hello_error(error: &StreamError) -> String {
    with_error(r#""type":"hello_error""#, error)
}

/// The message that reports the outcome of a request.
pub(super) fn response(request_id: i32, outcome: Result<Reply, StreamError>) -> Reply {
    match outcome {
        Ok(Reply { json, held }) => {
            let start = format!(r#"{{"type":"response_ok","request_id":{request_id},"response":"#);
            Reply {
                json: [&start, &json, "}"].concat(),
                held,
            }
        }
        Err(error) => {
            let fields = format!(r#""type":"response_error","request_id":{request_id}"#);
            Reply::small(with_error(&fields, &error))
        }
    }
}

/// An object with these fields and an error.
fn with_error(fields: &str, error: &StreamError) -> String {
    let mut json = format!(r#"{{{fields},"error":"#);
    error.write(&mut json);
    json.push('}');
    json
}
