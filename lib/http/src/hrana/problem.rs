//! What goes wrong, in the words of libSQL's clients.

use ferrolite_wire::ErrorCode;
use hyper::{Response, StatusCode};

use crate::arguments::Mismatch;
use crate::body::Body;
use crate::json;
use crate::node::Failure;
use crate::refusal::Refusal;
use crate::reply::reply;

/// The type of all answers. Clients look for an error's text only if it is exactly this.
pub(super) const JSON: &str = "application/json";

/// What a request of a stream is answered with that has failed. The stream goes on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Problem {
    pub(super) message: String,
    pub(super) code: &'static str,
}

/// What may go wrong with one of them.
#[derive(Debug)]
pub(super) enum Trouble {
    /// It has failed.
    Here(Problem),
    /// The client has broken the protocol: the stream ends.
    Whole(Refusal),
}

impl Problem {
    pub(super) fn new(code: &'static str, message: impl Into<String>) -> Self {
        Self {
            message: message.into(),
            code,
        }
    }

    pub(super) fn write(&self, out: &mut String) {
        out.push_str(r#"{"message":"#);
        json::text(out, &self.message);
        out.push_str(r#","code":"#);
        json::text(out, self.code);
        out.push('}');
    }
}

impl From<Failure> for Problem {
    fn from(failure: Failure) -> Self {
        if failure.code == ErrorCode::IOERR_NOT_LEADER {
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

impl From<Failure> for Trouble {
    fn from(failure: Failure) -> Self {
        Self::Here(failure.into())
    }
}

impl From<Mismatch> for Trouble {
    fn from(mismatch: Mismatch) -> Self {
        Self::Here(Problem::new("ARGS_INVALID", mismatch.to_string()))
    }
}

impl From<Problem> for Trouble {
    fn from(problem: Problem) -> Self {
        Self::Here(problem)
    }
}

impl From<Refusal> for Trouble {
    fn from(refusal: Refusal) -> Self {
        Self::Whole(refusal)
    }
}

/// The first version has no place for a statement's failure but the answer's status.
impl From<Trouble> for Refusal {
    fn from(trouble: Trouble) -> Self {
        match trouble {
            Trouble::Whole(refusal) => refusal,
            Trouble::Here(problem) => {
                let status = match problem.code {
                    "SQLITE_BUSY" | "SQLITE_INTERRUPT" | "LEADER_CHANGED" => {
                        StatusCode::SERVICE_UNAVAILABLE
                    }
                    code if code.starts_with("SQLITE_") => StatusCode::INTERNAL_SERVER_ERROR,
                    _ => StatusCode::BAD_REQUEST,
                };
                Self::new(status, problem.message).coded(problem.code)
            }
        }
    }
}

/// A refusal. Clients differ in which of its fields they show.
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
