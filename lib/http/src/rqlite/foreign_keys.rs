//! Keeps `PRAGMA foreign_keys` in effect for the client's connection.
//!
//! A migration that turns foreign keys off and drops a table in a later request must not cascade. Sessions end with
//! their request, so the node that has the client's connection remembers the setting and adds it as a header to each
//! later request. That header also reaches the current leader when the request is forwarded. The response reports the
//! new setting in the same header.
//!
//! A proxy may send the requests of several users over one connection, so the setting applies only to requests for the
//! same database with the same credentials.

use hyper::header::{AUTHORIZATION, HeaderName, HeaderValue};
use hyper::{HeaderMap, Request};
use parking_lot::Mutex;

use super::request::SqlRequest;
use super::state::{State, Wrapping};
use crate::forward::FORWARDED;
use crate::route::Target;

const HEADER: HeaderName = HeaderName::from_static("x-ferrolite-foreign-keys");
const NAME: &[u8] = b"foreign_keys";

/// A database and credentials.
type Scope = (String, Option<HeaderValue>);

/// The scopes in which a connection has left foreign keys off.
#[derive(Debug, Default)]
pub(crate) struct ConnectionSettings(Mutex<Vec<Scope>>);

impl ConnectionSettings {
    /// Adds the setting to a request. Returns its scope, unless the request comes from a node that remembers the
    /// setting itself.
    pub(crate) fn apply<B>(&self, target: &Target<'_>, request: &mut Request<B>) -> Option<Scope> {
        let headers = request.headers_mut();
        if headers.contains_key(FORWARDED) {
            return None;
        }
        let scope = (
            target.database.to_string(),
            headers.get(AUTHORIZATION).cloned(),
        );
        if self.0.lock().contains(&scope) {
            report(Some(true), headers);
        }
        Some(scope)
    }

    /// Remembers the setting that a response reports.
    pub(crate) fn update(&self, scope: Scope, response: &mut HeaderMap) {
        let Some(setting) = response.remove(HEADER) else {
            return;
        };
        let mut scopes = self.0.lock();
        scopes.retain(|other| *other != scope);
        if setting == "off" {
            scopes.push(scope);
        }
    }
}

/// Whether a request starts with foreign keys off.
pub(super) fn are_off(request: &HeaderMap) -> bool {
    request.get(HEADER).is_some_and(|setting| setting == "off")
}

/// Whether foreign keys are off after these statements. `None` if they cannot change the setting.
pub(super) fn are_left_off(
    request: &[SqlRequest],
    wrapping: Wrapping,
    were_off: bool,
) -> Option<bool> {
    let is_named = |sql_request: &SqlRequest| {
        let mut words = sql_request.sql.as_bytes().windows(NAME.len());
        words.any(|word| word.eq_ignore_ascii_case(NAME))
    };
    if !request.iter().any(is_named) {
        return None;
    }
    let state = State::after(were_off, request, wrapping).ok()?;
    Some(state.leaves_foreign_keys_off())
}

/// Reports a changed setting in the headers.
pub(super) fn report(are_off: Option<bool>, headers: &mut HeaderMap) {
    if let Some(are_off) = are_off {
        let setting = if are_off { "off" } else { "on" };
        headers.insert(HEADER, HeaderValue::from_static(setting));
    }
}
