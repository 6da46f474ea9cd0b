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

use super::request::Statements;
use super::state::{State, Wrapping};
use crate::headers::{CONNECTION_ID, FORWARDED};
use crate::route::Target;

const HEADER: HeaderName = HeaderName::from_static("x-ferrolite-foreign-keys");
/// Present if the node that received the request has foreign keys off by default.
const DEFAULT_OFF: HeaderName = HeaderName::from_static("x-ferrolite-foreign-keys-default-off");
const NAME: &[u8] = b"foreign_keys";

/// A database and credentials.
type Scope = (String, Option<HeaderValue>);

/// The last `PRAGMA foreign_keys` of a connection.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Setting {
    /// Foreign keys are enforced, but their actions are [refused](ferrolite_sql_text::settings::ForeignKeyActions): rqlite would run none.
    #[default]
    Unset,
    On,
    Off,
}

impl Setting {
    fn of(header: &HeaderValue) -> Self {
        let mut stated = [Self::On, Self::Off].into_iter();
        stated.find(|it| header == it.name()).unwrap_or_default()
    }

    /// Its value in the header. Nodes of 0.3.0 report "on" for every setting but OFF.
    fn name(self) -> &'static str {
        match self {
            Self::Unset => "on",
            Self::On => "requested",
            Self::Off => "off",
        }
    }
}

/// The setting with which a request starts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct ForeignKeys {
    pub(super) setting: Setting,
    /// A new connection has them off.
    pub(super) are_off_by_default: bool,
}

impl ForeignKeys {
    pub(super) fn of(request: &HeaderMap) -> Self {
        Self {
            setting: request.get(HEADER).map(Setting::of).unwrap_or_default(),
            are_off_by_default: request.contains_key(DEFAULT_OFF),
        }
    }

    pub(super) fn add_to(self, request: &mut HeaderMap) {
        report(
            Some(self.setting).filter(|it| *it != Setting::Unset),
            request,
        );
        if self.are_off_by_default {
            request.insert(DEFAULT_OFF, HeaderValue::from_static("1"));
        }
    }
}

/// The settings of a connection.
#[derive(Debug)]
pub(crate) struct ConnectionSettings {
    id: Option<HeaderValue>,
    default: Setting,
    /// The settings that differ from the default.
    changed: Mutex<Vec<(Scope, Setting)>>,
}

impl ConnectionSettings {
    pub(crate) fn new(are_off_by_default: bool) -> Self {
        Self {
            id: getrandom::u64().ok().map(HeaderValue::from),
            default: if are_off_by_default {
                Setting::Off
            } else {
                Setting::Unset
            },
            changed: Mutex::default(),
        }
    }

    /// Adds the setting and the connection's ID to a request. Returns its scope, unless the request comes from a node that remembers the
    /// setting itself.
    pub(crate) fn apply<B>(&self, target: &Target<'_>, request: &mut Request<B>) -> Option<Scope> {
        let headers = request.headers_mut();
        if headers.contains_key(FORWARDED) {
            return None;
        }
        match &self.id {
            Some(id) => headers.insert(CONNECTION_ID, id.clone()),
            None => headers.remove(CONNECTION_ID),
        };
        let scope = (
            target.database.to_string(),
            headers.get(AUTHORIZATION).cloned(),
        );
        let changed = self.changed.lock();
        let changed = changed.iter().find(|(known, _)| *known == scope);
        let setting = ForeignKeys {
            setting: changed.map_or(self.default, |(_, setting)| *setting),
            are_off_by_default: self.default == Setting::Off,
        };
        setting.add_to(headers);
        Some(scope)
    }

    /// Remembers the setting that a response reports.
    pub(crate) fn update(&self, scope: Scope, response: &mut HeaderMap) {
        let Some(setting) = response.remove(HEADER).as_ref().map(Setting::of) else {
            return;
        };
        let mut scopes = self.changed.lock();
        scopes.retain(|(other, _)| *other != scope);
        if setting != self.default {
            scopes.push((scope, setting));
        }
    }
}

/// Whether any of these statements may read or change the setting.
pub(super) fn are_named(request: &Statements) -> bool {
    request.distinct_sql().any(|sql| {
        let mut words = sql.as_bytes().windows(NAME.len());
        words.any(|word| word.eq_ignore_ascii_case(NAME))
    })
}

/// The setting after these statements. `None` if they cannot change it.
pub(super) fn left_by(
    request: &Statements,
    wrapping: Wrapping,
    before: ForeignKeys,
) -> Option<Setting> {
    if !are_named(request) {
        return None;
    }
    let state = State::after(before, request, wrapping).ok()?;
    Some(state.foreign_keys_left())
}

/// Reports a changed setting in the headers.
pub(super) fn report(setting: Option<Setting>, headers: &mut HeaderMap) {
    if let Some(setting) = setting {
        headers.insert(HEADER, HeaderValue::from_static(setting.name()));
    }
}
