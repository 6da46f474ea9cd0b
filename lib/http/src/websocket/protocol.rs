//! The messages of Hrana over WebSocket.

use crate::body::budget::Reservation;
use crate::hrana::error::StreamError;
use crate::hrana::model::{Batch, Request, Sql};
use crate::hrana::parse;
use crate::json::{Error, Reader};
use crate::memory::Footprint;

/// The spare capacity with which a reply becomes a [response] in place.
pub(super) const ENVELOPE_BYTES: usize = 128;

pub(super) enum ClientMessage {
    Hello {
        jwt: Option<String>,
    },
    Request {
        request_id: i32,
        request: SocketRequest,
    },
}

impl ClientMessage {
    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, Error> {
        match &*reader.find("type", Reader::name)? {
            "hello" => {
                let mut jwt = None;
                reader.fields(|reader, field| match field {
                    "jwt" => reader.string().map(|it| jwt = Some(it)),
                    _ => reader.skip(),
                })?;
                Ok(Self::Hello { jwt })
            }
            "request" => Ok(Self::Request {
                request_id: reader.find("request_id", Reader::integer)?,
                request: parse::only(reader, "request", SocketRequest::read)?,
            }),
            _ => Err(reader.expected("a message of a known type")),
        }
    }
}

/// Returns the ID of a request without decoding its other values.
pub(super) fn request_id(message: &str) -> Option<i32> {
    let mut reader = Reader::new(message.as_bytes(), Footprint::default()).ok()?;
    reader.find("request_id", Reader::integer).ok()
}

pub(super) enum SocketRequest {
    OpenStream {
        stream_id: i32,
    },
    CloseStream {
        stream_id: i32,
    },
    /// A request that the stream's session answers.
    Run {
        stream_id: i32,
        request: Request,
    },
    StoreSql {
        sql_id: i64,
        sql: Sql,
    },
    CloseSql {
        sql_id: i64,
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
    fn read(reader: &mut Reader<'_>) -> Result<Self, Error> {
        let id = |reader: &mut Reader<'_>, name| reader.find(name, Reader::integer::<i32>);
        Ok(match &*reader.find("type", Reader::name)? {
            "open_stream" => Self::OpenStream {
                stream_id: parse::only(reader, "stream_id", Reader::integer)?,
            },
            "close_stream" => Self::CloseStream {
                stream_id: parse::only(reader, "stream_id", Reader::integer)?,
            },
            "open_cursor" => Self::OpenCursor {
                stream_id: id(reader, "stream_id")?,
                cursor_id: id(reader, "cursor_id")?,
                batch: parse::only(reader, "batch", parse::batch)?,
            },
            "fetch_cursor" => Self::FetchCursor {
                cursor_id: id(reader, "cursor_id")?,
                max_count: parse::only(reader, "max_count", Reader::integer)?,
            },
            "close_cursor" => Self::CloseCursor {
                cursor_id: parse::only(reader, "cursor_id", Reader::integer)?,
            },
            kind => match (id(reader, "stream_id"), parse::request(reader, kind)?) {
                (_, Request::StoreSql { sql_id, sql }) => Self::StoreSql { sql_id, sql },
                (_, Request::CloseSql { sql_id }) => Self::CloseSql { sql_id },
                (_, Request::Close) => return Err(reader.expected("a request of a known type")),
                (stream_id, request) => Self::Run {
                    stream_id: stream_id?,
                    request,
                },
            },
        })
    }

    /// The version of the protocol that introduced the request.
    pub(super) fn version(&self) -> u8 {
        match self {
            Self::OpenStream { .. } | Self::CloseStream { .. } => 1,
            Self::Run { request, .. } => match request {
                Request::Execute { .. } | Request::Batch { .. } => 1,
                Request::GetAutocommit => 3,
                _ => 2,
            },
            Self::StoreSql { .. } | Self::CloseSql { .. } => 2,
            Self::OpenCursor { .. } | Self::FetchCursor { .. } | Self::CloseCursor { .. } => 3,
        }
    }
}

/// JSON for the client, with its share of the response budget.
pub(super) struct Reply {
    pub(super) json: String,
    pub(super) held: Option<Reservation>,
    pub(super) memory: Footprint,
}

impl Reply {
    pub(super) fn small(json: impl Into<String>) -> Self {
        Self {
            json: json.into(),
            held: None,
            memory: Footprint::default(),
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
        Ok(mut reply) => {
            let start = format!(r#"{{"type":"response_ok","request_id":{request_id},"response":"#);
            reply.json.insert_str(0, &start);
            reply.json.push('}');
            reply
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
