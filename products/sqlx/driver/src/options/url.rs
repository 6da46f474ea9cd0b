//! `ferrolite://[USER:PASSWORD@]HOST:PORT,…/DATABASE?OPTIONS`. No error quotes the URL, because it may contain a password.

use std::collections::BTreeMap;
use std::time::Duration;

use ferrolite_client::{Builder, DEFAULT_DATABASE};
use ferrolite_sql_text::transaction::Concurrency;
use sqlx_core::Url;
use sqlx_core::error::BoxDynError;
use sqlx_core::percent_encoding::percent_decode_str;

use super::{FerroliteConnectOptions, Source, cluster};

const SCHEME: &str = "ferrolite://";
const DEFAULT_PORT: u16 = 9001;
const FORM: &str = "expected ferrolite://HOST:PORT/DATABASE, with any special characters percent-encoded. For a local \
                    database, embed a node and use from_client";
const OPTIONS: &str = "server, user, password, token, tls_ca, tls_cert, tls_key, failover_timeout, mode and concurrent";

type Options = BTreeMap<String, String>;

/// A program may put SQLite's scheme before its setting.
fn without_sqlite(text: &str) -> &str {
    let rest = text.strip_prefix("sqlite:");
    rest.map_or(text, |it| it.strip_prefix("//").unwrap_or(it))
}

pub(super) fn is_of_cluster(text: &str) -> bool {
    let scheme = without_sqlite(text).get(..SCHEME.len());
    scheme.is_some_and(|it| it.eq_ignore_ascii_case(SCHEME))
}

pub(super) fn parse(text: &str) -> Result<FerroliteConnectOptions, BoxDynError> {
    let text = without_sqlite(text);
    let (name, query) = text.split_once('?').unwrap_or((text, ""));
    let is_in_memory = query.split('&').any(|it| it == "mode=memory");
    if (is_in_memory || name.ends_with(":memory:")) && !is_of_cluster(text) {
        return Ok(in_memory(cluster()?, query));
    }
    let (scheme, rest) = text.split_at_checked(SCHEME.len()).ok_or(FORM)?;
    let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
    let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
    let (login, hosts) = authority.rsplit_once('@').unwrap_or(("", authority));
    if !scheme.eq_ignore_ascii_case(SCHEME) || path.contains('@') {
        return Err(FORM.into());
    }
    let mut servers = hosts
        .split(',')
        .map(server)
        .collect::<Result<Vec<_>, _>>()?;
    let mut options = Options::new();
    for (name, value) in ["user", "password"].iter().zip(login.splitn(2, ':')) {
        if !login.is_empty() {
            options.insert((*name).to_owned(), decoded(value)?);
        }
    }
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        match pair.split_once('=').unwrap_or((pair, "")) {
            ("server", address) => servers.push(server(address)?),
            (name, value) => drop(options.insert(name.to_owned(), decoded(value)?)),
        }
    }
    let is_read_only = match options.remove("mode").as_deref() {
        None | Some("rw" | "rwc" | "memory") => false,
        Some("ro") => true,
        Some(_) => return Err("mode must be ro, rw, rwc or memory".into()),
    };
    options.remove("cache");
    let concurrency = options
        .remove("concurrent")
        .map(|value| match value.as_str() {
            "" => Ok(Concurrency::Immediate),
            value => {
                Concurrency::parse(value).ok_or("concurrent must be off, deferred or immediate")
            }
        });
    let database = match path.trim_end_matches('/') {
        "" => DEFAULT_DATABASE.to_owned(),
        name => decoded(name)?,
    };
    // All connections of a pool share this builder, and so stay with one cluster.
    let builder = builder(options)?.servers(&servers);
    let source = Source::Servers(servers, Box::new(builder));
    let mut parsed = FerroliteConnectOptions::with_source(database, source);
    if let Some(concurrency) = concurrency {
        parsed = parsed.pragma("ferrolite_concurrent", concurrency?.name());
    }
    Ok(parsed.read_only(is_read_only).in_memory(is_in_memory))
}

/// A database in `cluster` for one of SQLite's URLs. Of their options, only the mode has a meaning there.
fn in_memory(cluster: FerroliteConnectOptions, query: &str) -> FerroliteConnectOptions {
    let is_read_only = cluster.is_read_only || query.split('&').any(|it| it == "mode=ro");
    cluster.thrown_away().read_only(is_read_only)
}

fn builder(mut options: Options) -> Result<Builder, BoxDynError> {
    let mut take = |name| options.remove(name);
    let mut builder = match (take("user"), take("password"), take("token")) {
        (None, None, None) => Builder::default(),
        (Some(user), Some(password), None) => Builder::default().user(user, password),
        (None, None, Some(token)) => Builder::default().token(token),
        _ => return Err("give either a token, or a user and a password".into()),
    };
    if let Some(seconds) = take("failover_timeout") {
        let seconds = seconds.parse().ok();
        let timeout = seconds.and_then(|it| Duration::try_from_secs_f64(it).ok());
        let timeout = timeout.ok_or("failover_timeout must be a number of seconds")?;
        builder = builder.retry_deadline(timeout);
    }
    builder = match (take("tls_ca"), take("tls_cert"), take("tls_key")) {
        (None, None, None) => builder,
        #[cfg(feature = "tls")]
        (Some(trusted), None, None) => builder.trusted(trusted),
        #[cfg(feature = "tls")]
        (Some(trusted), Some(certificate), Some(key)) => {
            builder.certificates(ferrolite_client::Certificates {
                certificate: certificate.into(),
                key: key.into(),
                trusted: trusted.into(),
            })
        }
        _ => return Err("TLS requires the feature `tls` and tls_ca; a client certificate also tls_cert and tls_key".into()),
    };
    match options.is_empty() {
        true => Ok(builder),
        false => Err(format!("the URL has an unknown option; the options are {OPTIONS}").into()),
    }
}

fn decoded(text: &str) -> Result<String, BoxDynError> {
    Ok(percent_decode_str(text).decode_utf8()?.into_owned())
}

fn server(text: &str) -> Result<String, BoxDynError> {
    let address = decoded(text)?.trim().to_owned();
    match address.rsplit_once(':') {
        _ if address.starts_with("unix:") || address.starts_with('@') => Ok(address),
        Some((host, port)) if !host.is_empty() && port.parse::<u16>().is_ok() => Ok(address),
        None if !address.is_empty() => Ok(format!("{address}:{DEFAULT_PORT}")),
        Some(_) if address.ends_with(']') => Ok(format!("{address}:{DEFAULT_PORT}")),
        _ => Err(FORM.into()),
    }
}

/// The form that `Url` can parse, which has only one server before the path.
#[allow(clippy::expect_used, reason = "the last candidate is a constant")]
pub(super) fn format(servers: &[String], database: &str) -> Url {
    let with_host = |host: &str| Url::parse(&format!("{SCHEME}{host}")).ok();
    let first = servers.first().and_then(|host| with_host(host));
    let others = servers.iter().skip(first.iter().len());
    let mut url = first.or(with_host("localhost")).expect("a valid URL");
    if let Ok(mut path) = url.path_segments_mut() {
        path.push(database);
    }
    for address in others {
        url.query_pairs_mut().append_pair("server", address);
    }
    url
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use sqlx_core::connection::ConnectOptions;

    use super::*;

    #[test]
    fn spellings_have_one_meaning() {
        let expected = "ferrolite://a:9001/my%20app?server=%5B%3A%3A1%5D%3A9001";
        for url in [
            expected,
            "FERROLITE://u:p%40ss@a,[::1]/my%20app/?mode=rwc",
            "ferrolite://a:9001/my%20app?server=[::1]:9001&token=t&failover_timeout=0.5",
        ] {
            assert_eq!(parse(url).unwrap().to_url_lossy().as_str(), expected);
        }
    }

    #[test]
    fn a_database_in_memory_can_be_read_only() {
        let open = |query| in_memory(parse("ferrolite://a/app").unwrap(), query).is_read_only;
        assert!(open("cache=shared&mode=ro") && !open("mode=rwc") && !open(""));
    }

    #[test]
    fn only_the_mode_makes_a_database_of_a_cluster_temporary() {
        let is_temporary = |url| parse(url).unwrap().throwaway.is_some();
        assert!(is_temporary("ferrolite://a?mode=memory"));
        assert!(!is_temporary("ferrolite://a/:memory:"));
    }

    #[test]
    fn errors_and_debug_output_have_no_password() {
        let parsed = parse("ferrolite://u:secret@a/app").unwrap();
        assert!(!format!("{parsed:?}").contains("secret"));
        for url in [
            "sqlite://secret.db",
            "ferrolite://u:secret/x@a/app",
            "ferrolite://u:secret@/app",
            "ferrolite://secret@a/app",
            "ferrolite://a/app?pasword=secret",
            "ferrolite://a/app?tls_key=secret",
            "ferrolite://a:secret/app",
        ] {
            assert!(!parse(url).unwrap_err().to_string().contains("secret"));
        }
    }
}
