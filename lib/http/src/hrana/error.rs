//! Errors in the format that libSQL clients expect.

use std::borrow::Cow;

use ferrolite_wire::{ENGINE_RESTARTED, ErrorCode};
use hyper::{Response, StatusCode};
use serde::Deserialize;

use crate::body::Body;
use crate::body::reply::reply;
use crate::execution::named_parameters::Mismatch;
use crate::failure::Failure;
use crate::json;
use crate::refusal::Refusal;

/// The content type of responses. Clients parse an error message only if the type matches exactly.
pub(crate) const JSON: &str = "application/json";

/// The code for a stream that has lost its session, or some of its state.
pub(crate) const EXPIRED: &str = "STREAM_EXPIRED";

/// The error result of one request in a stream. The stream remains usable.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub(crate) struct StreamError {
    pub(crate) message: String,
    #[serde(default)]
    pub(crate) code: Cow<'static, str>,
}

/// The ways in which a request in a stream can fail.
#[derive(Debug)]
pub(crate) enum RequestError {
    /// Only this request failed.
    Statement(StreamError),
    /// The stream ends, for example after a protocol violation.
    Fatal(Refusal),
}

impl StreamError {
    pub(crate) fn new(code: &'static str, message: impl Into<String>) -> Self {
        Self {
            message: message.into(),
            code: code.into(),
        }
    }

    /// Parses the body of an error response.
    pub(crate) fn of_response(status: StatusCode, body: &[u8]) -> Option<Self> {
        Some(match serde_json::from_slice::<Self>(body).ok()? {
            error if error.code.is_empty() => Refusal::new(status, error.message).into(),
            error => error,
        })
    }

    /// Adapts the error of a statement to its script, of which a part has taken effect as `note` describes. No code
    /// or text may invite the client to send the script again.
    pub(crate) fn after_part(self, note: &str) -> Self {
        match &*self.code {
            "LEADER_CHANGED" => {
                let cause = match self.message.starts_with(ENGINE_RESTARTED) {
                    true => ENGINE_RESTARTED,
                    false => "leadership lost",
                };
                let message = format!("SQLite error: {cause}{note}");
                Self::new(ErrorCode::IOERR.name(), message)
            }
            "SQLITE_BUSY" | "SQLITE_LOCKED" | "STREAM_EXPIRED" => {
                Self::new("SCRIPT_INCOMPLETE", self.message + note)
            }
            _ => Self {
                message: self.message + note,
                code: self.code,
            },
        }
    }

    pub(crate) fn write(&self, out: &mut String) {
        out.push_str(r#"{"message":"#);
        json::text(out, &self.message);
        out.push_str(r#","code":"#);
        json::text(out, &self.code);
        out.push('}');
    }
}

impl From<Failure> for StreamError {
    fn from(failure: Failure) -> Self {
        if failure.code == ErrorCode::IOERR_NOT_LEADER {
            if failure.is_engine_restart() {
                return Self::new("LEADER_CHANGED", failure.message + "; send it again");
            }
            let message = "the leader changed: this statement had no effect, and any open transaction was rolled back; send it again";
            return Self::new("LEADER_CHANGED", message);
        }
        let code = match failure.code.primary() {
            ErrorCode::ERROR => "SQLITE_UNKNOWN",
            primary => primary.name(),
        };
        Self::new(code, format!("SQLite error: {}", failure.message))
    }
}

/// A WebSocket has no HTTP status, so every error needs a code.
impl From<Refusal> for StreamError {
    fn from(refusal: Refusal) -> Self {
        let code = match refusal.status {
            _ if !refusal.code.is_empty() => refusal.code,
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => "SQLITE_AUTH",
            StatusCode::SERVICE_UNAVAILABLE => "BLOCKED",
            status if status.is_client_error() => "REQUEST_INVALID",
            _ => "INTERNAL_ERROR",
        };
        Self::new(code, refusal.message)
    }
}

impl From<Failure> for RequestError {
    fn from(failure: Failure) -> Self {
        Self::Statement(failure.into())
    }
}

impl From<Mismatch> for RequestError {
    fn from(mismatch: Mismatch) -> Self {
        Self::Statement(StreamError::new("ARGS_INVALID", mismatch.to_string()))
    }
}

impl From<StreamError> for RequestError {
    fn from(error: StreamError) -> Self {
        Self::Statement(error)
    }
}

impl From<Refusal> for RequestError {
    fn from(refusal: Refusal) -> Self {
        Self::Fatal(refusal)
    }
}

/// Version 1 can report a statement's failure only through the HTTP status.
impl From<RequestError> for Refusal {
    fn from(request_error: RequestError) -> Self {
        match request_error {
            RequestError::Fatal(refusal) => refusal,
            RequestError::Statement(error) => {
                // Only errors that were received from the leader own their code, and those never become an HTTP response.
                let code = match error.code {
                    Cow::Borrowed(code) => code,
                    Cow::Owned(_) => "",
                };
                let status = match code {
                    "SQLITE_BUSY" | "SQLITE_INTERRUPT" | "LEADER_CHANGED" => {
                        StatusCode::SERVICE_UNAVAILABLE
                    }
                    code if code.starts_with("SQLITE_") => StatusCode::INTERNAL_SERVER_ERROR,
                    _ => StatusCode::BAD_REQUEST,
                };
                Self::new(status, error.message).with_code(code)
            }
        }
    }
}

/// Builds an error response. The message appears twice because clients read different fields.
pub(crate) fn refused(refusal: &Refusal) -> Response<Body> {
    let mut out = String::from("{");
    for (name, value) in [
        ("message", &*refusal.message),
        ("code", refusal.code),
        ("error", &*refusal.message),
    ] {
        if !value.is_empty() {
            json::field(&mut out, name);
            json::text(&mut out, value);
        }
    }
    out.push('}');
    reply(refusal.status, JSON, Body::Whole(out.into()))
}
