//! Reports the failure of a whole request in its results too, because most clients ignore the top-level error.

use ferrolite_memory::Account;
use hyper::{Response, StatusCode};

use super::request::Statements;
use crate::body::reply::{self, reply};
use crate::body::upload::BufferedBody;
use crate::body::{self, Body, Output};
use crate::failure::Failure;
use crate::json;
use crate::refusal::Refusal;

/// The results that have been written, and which of them are final.
#[derive(Debug, Clone, Copy)]
pub(super) struct Progress {
    written: usize,
    /// The number of results that do not depend on an open transaction, and the position after them.
    settled: usize,
    settled_at: usize,
    /// One of the other results is an error.
    has_unsettled_error: bool,
}

impl Progress {
    /// The first result will begin at the current position.
    pub(super) fn new(out: &Output) -> Self {
        Self {
            written: 0,
            settled: 0,
            settled_at: out.position(),
            has_unsettled_error: false,
        }
    }

    /// A result has been written.
    pub(super) fn record(&mut self, has_succeeded: bool) {
        self.written += 1;
        self.has_unsettled_error |= !has_succeeded;
    }

    /// All results so far are final.
    pub(super) fn settle(&mut self, out: &Output) {
        (self.settled, self.settled_at) = (self.written, out.position());
        self.has_unsettled_error = false;
    }

    /// Whether a result is final, so that the request cannot be repeated.
    pub(super) fn has_settled(&self) -> bool {
        self.settled > 0
    }

    /// Whether a result shows that the open transaction has failed.
    pub(super) fn shows_error(&self) -> bool {
        self.has_unsettled_error
    }

    /// Replaces the results that are not final with `result`, up to `total`. If some of them have been sent, it follows
    /// them instead. At least one is written.
    pub(super) async fn fail(
        self,
        total: usize,
        result: &str,
        out: &mut Output,
    ) -> Result<(), Failure> {
        let kept = match out.rewind(self.settled_at) {
            true => self.settled,
            false => self.written,
        };
        for nth in kept..total.max(kept + 1) {
            out.separate(nth);
            out.push(result);
            out.flush_if_full().await?;
        }
        Ok(())
    }
}

/// Writes the field `error`. It is never empty, because clients in Go take an empty error for a success.
pub(super) fn error_field(out: &mut String, message: &str) {
    json::field(out, "error");
    match message {
        "" => json::text(out, "unspecified error"),
        message => json::text(out, message),
    }
}

/// The result of a statement whose request has failed.
///
/// pyrqlite's `executemany`, which always asks for a transaction, only logs errors. It raises one for a count that is `null`.
pub(super) fn result(message: &str, has_null_count: bool) -> String {
    let mut out = "{".to_owned();
    error_field(&mut out, message);
    if has_null_count {
        out.push_str(r#","rows_affected":null"#);
    }
    out.push('}');
    out
}

/// Writes the response to a request of `statements` that has failed as a whole, except for its closing brace.
pub(super) async fn respond(
    statements: usize,
    message: &str,
    has_null_count: bool,
    out: &mut Output,
) -> Result<(), Failure> {
    out.push(r#"{"results":["#);
    let result = result(message, has_null_count);
    Progress::new(out).fail(statements, &result, out).await?;
    out.push("]");
    error_field(out.text(), message);
    Ok(())
}

/// The response to a forwarded write whose outcome is unknown. It has the form that the leader uses, because rqlite's
/// clients resend a request after an error status, which would apply it twice.
pub(crate) async fn unknown_outcome(
    body: &BufferedBody,
    is_transaction: bool,
    message: String,
    account: &Account,
) -> Result<Response<Body>, Refusal> {
    let statements = Statements::parse(body, account).map_or(1, |all| all.nonempty().count());
    let body = body::produce(account, move |mut out| async move {
        respond(statements, &message, is_transaction, &mut out).await?;
        out.push("}");
        Ok(out)
    });
    Ok(reply(StatusCode::OK, reply::JSON, body.await?))
}
