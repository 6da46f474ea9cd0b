//! The URL of a client whose transactions are concurrent: `/NAME/concurrent` or `/NAME/concurrent=deferred`.
//!
//! libSQL's clients accept no query parameter of a server's own. The option becomes a header.

use std::sync::Arc;

use ferrolite_sql_text::statements;
use ferrolite_sql_text::transaction::Concurrency;
use hyper::header::{HeaderName, HeaderValue};
use hyper::{HeaderMap, Request};

use super::handshake::is_handshake;
use crate::refusal::Refusal;

pub(super) const HEADER: HeaderName = HeaderName::from_static("x-ferrolite-concurrent");

/// Moves the option from the path of a request to its headers.
pub(crate) fn take_from_path<B>(request: &mut Request<B>) -> Result<(), Refusal> {
    let Some((path, option)) = split(request.uri().path(), is_handshake(request.headers())) else {
        return Ok(());
    };
    let value = HeaderValue::from_static(option.map_err(Refusal::bad_request)?.name());
    let query = request.uri().query().map(|it| format!("?{it}"));
    let uri = (path + &query.unwrap_or_default()).parse();
    *request.uri_mut() =
        uri.map_err(|error| Refusal::bad_request(format!("invalid path: {error}")))?;
    request.headers_mut().insert(HEADER, value);
    Ok(())
}

fn split(path: &str, is_socket: bool) -> Option<(String, Result<Concurrency, String>)> {
    let (name, rest) = path.strip_prefix('/')?.split_once('/')?;
    let (option, route) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    // In /dev/concurrent, the second segment is the name.
    let option = Concurrency::of_option(option).filter(|_| name != "dev")?;
    let is_hrana = is_socket || route.trim_start_matches('/').starts_with('v');
    is_hrana.then(|| (format!("/{name}{route}"), option))
}

pub(super) fn of(headers: &HeaderMap) -> Concurrency {
    let value = headers.get(HEADER).and_then(|it| it.to_str().ok());
    value.and_then(Concurrency::parse).unwrap_or_default()
}

/// Replaces each BEGIN that the setting converts. Some clients send theirs as a script.
pub(super) fn convert(setting: Concurrency, sql: Arc<str>) -> Arc<str> {
    if setting == Concurrency::Off || !statements(&sql).any(|it| setting.converts(it).is_some()) {
        return sql;
    }
    let parts = statements(&sql).flat_map(|statement| match setting.converts(statement) {
        Some((begin, _)) => [begin, if statement.ends_with(';') { ";" } else { "" }],
        None => [statement, ""],
    });
    parts.collect::<String>().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_keeps_all_but_its_begin() {
        let converted = |setting, sql: &str| convert(setting, sql.into()).to_string();
        let trigger = "CREATE TRIGGER r AFTER INSERT ON t BEGIN SELECT 'BEGIN;'; END;";
        assert_eq!(
            converted(
                Concurrency::Immediate,
                &format!("{trigger}begin immediate;SELECT 1")
            ),
            format!("{trigger}BEGIN CONCURRENT;SELECT 1")
        );
        assert_eq!(
            converted(Concurrency::Immediate, "BEGIN immediate"),
            "BEGIN CONCURRENT"
        );
        assert_eq!(
            converted(Concurrency::Deferred, "BEGIN immediate"),
            "BEGIN immediate"
        );
        assert_eq!(converted(Concurrency::Off, "BEGIN"), "BEGIN");
    }
}
