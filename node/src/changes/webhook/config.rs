//! Webhook configuration, in the format of rqlite's CDC configuration file.

use std::path::PathBuf;
use std::time::Duration;

use ferrolite_backup::duration;
use ferrolite_text::{expand, json};
use regex::Regex;
use serde::Deserialize;
use sha2::{Digest, Sha256};

use crate::error::Error;
use crate::settings::without_credentials;

/// The destination and delivery settings of the change data capture webhook.
///
/// ```
/// use ferrolite_node::WebhookConfig;
///
/// let webhook = WebhookConfig::read("http://127.0.0.1:8080/changes")?;
/// # Ok::<(), ferrolite_node::Error>(())
/// ```
#[derive(Debug, Clone)]
pub struct WebhookConfig {
    /// None for standard output.
    pub(super) endpoint: Option<String>,
    /// Identifies this feed to the receiver and within the cluster.
    pub(super) service: String,
    pub(super) database: String,
    /// The configuration names no database.
    pub(super) is_database_implied: bool,
    pub(super) only_row_ids: bool,
    pub(super) tables: Option<Regex>,
    pub(super) trusted: Option<PathBuf>,
    /// The client certificate and its key.
    pub(super) own: Option<(PathBuf, PathBuf)>,
    /// Maximum number of transactions per request.
    pub(super) batch: usize,
    /// Timeout for the receiver's response.
    pub(super) timeout: Duration,
    /// Maximum number of retries of a request. Unlimited if `None`.
    pub(super) attempts: Option<u64>,
    pub(super) is_exponential: bool,
    pub(super) min_backoff: Duration,
    pub(super) max_backoff: Duration,
    /// How often the position is stored for the next leader.
    pub(super) store_interval: Duration,
}

/// rqlite's configuration file. Unknown fields are errors, because the user may rely on them.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct File {
    endpoint: String,
    service_id: String,
    /// A Ferrolite extension: rqlite has only one database.
    database: Option<String>,
    log_only: bool,
    row_ids_only: bool,
    table_filter: Option<String>,
    tls: Option<Tls>,
    max_batch_size: Option<usize>,
    max_batch_delay: Option<Span>,
    high_watermark_interval: Option<Span>,
    transmit_timeout: Option<Span>,
    transmit_max_retries: Option<u64>,
    transmit_retry_policy: Option<Policy>,
    transmit_min_backoff: Option<Span>,
    transmit_max_backoff: Option<Span>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Tls {
    ca_cert_file: Option<String>,
    cert_file: Option<String>,
    key_file: Option<String>,
    insecure_skip_verify: bool,
    server_name: String,
}

/// A duration. rqlite accepts nanoseconds, while its documentation shows strings such as `1s`.
#[derive(Debug, Deserialize)]
#[serde(untagged)]
enum Span {
    Nanoseconds(u64),
    Text(String),
}

/// A retry policy. rqlite accepts numbers, while its documentation shows names.
#[derive(Debug, Deserialize)]
#[serde(untagged)]
enum Policy {
    Number(u8),
    Word(String),
}

/// An invalid setting.
#[derive(Debug, thiserror::Error)]
#[error("{reason}")]
struct Invalid {
    key: &'static str,
    reason: String,
}

impl WebhookConfig {
    /// Parses the value of `--cdc-config`: a URL, `stdout`, or the path of a JSON file in rqlite's format.
    ///
    /// # Errors
    /// Returns [`Error::Options`] if the file cannot be read, is invalid or has unsupported settings.
    pub fn read(spec: &str) -> Result<Self, Error> {
        let is_url = spec.starts_with("http://") || spec.starts_with("https://");
        if is_url || spec == "stdout" {
            return Self::of(File {
                endpoint: spec.to_owned(),
                ..File::default()
            })
            .map_err(|invalid| Error::Options(invalid.reason));
        }
        let wrong = |error: &dyn std::fmt::Display| Error::Options(format!("{spec}: {error}"));
        let path = expand::home(spec).map_err(|error| wrong(&error))?;
        let text = json::read(&path).map_err(|error| wrong(&error))?;
        let file = serde_json::from_str(&text).map_err(|error| wrong(&error))?;
        Self::of(file).map_err(|invalid| match json::line_of(&text, invalid.key) {
            Some(line) => Error::Options(format!("{spec} line {line}: {invalid}")),
            None => wrong(&invalid),
        })
    }

    fn of(file: File) -> Result<Self, Invalid> {
        let wrong = |key, reason| Err(Invalid { key, reason });
        let path = |key, text: String| {
            let expanded = expand::path_unless_in_use(&text, &expand::environment);
            expanded
                .map(PathBuf::from)
                .map_err(|reason| Invalid { key, reason })
        };
        let span = |key, span: &Option<Span>, default: u64| match span {
            None => Ok(Duration::from_millis(default)),
            Some(Span::Nanoseconds(nanoseconds)) => Ok(Duration::from_nanos(*nanoseconds)),
            Some(Span::Text(text)) => duration(text).map_err(|reason| Invalid { key, reason }),
        };
        let tls = file.tls.unwrap_or_default();
        if tls.insecure_skip_verify || !tls.server_name.is_empty() {
            return wrong(
"tls", "insecure_skip_verify and server_name are not supported: the receiver's certificate and host name are \
                 always verified; set ca_cert_file to trust its certificate"
                    .to_owned(),
            );
        }
        let own = match (tls.cert_file, tls.key_file) {
            (None, None) => None,
            (Some(certificate), Some(key)) => {
                Some((path("cert_file", certificate)?, path("key_file", key)?))
            }
            _ => {
                return wrong(
                    "tls",
                    "cert_file and key_file must be set together".to_owned(),
                );
            }
        };
        let is_exponential = match file.transmit_retry_policy {
            None | Some(Policy::Number(1)) => true,
            Some(Policy::Number(0)) => false,
            Some(Policy::Word(word)) if word.eq_ignore_ascii_case("exponential") => true,
            Some(Policy::Word(word)) if word.eq_ignore_ascii_case("linear") => false,
            Some(other) => {
                return wrong(
                    "transmit_retry_policy",
                    format!("invalid retry policy {other:?}: use 0 (linear) or 1 (exponential)"),
                );
            }
        };
        let tables = file.table_filter.filter(|filter| !filter.is_empty());
        let tables = tables.map(|filter| Regex::new(&filter)).transpose();
        let is_printed = file.log_only || file.endpoint == "stdout";
        if !is_printed && !file.endpoint.starts_with("http") {
            return wrong(
                "endpoint",
                format!("invalid webhook URL {:?}", file.endpoint),
            );
        }
        span("max_batch_delay", &file.max_batch_delay, 0)?;
        Ok(Self {
            endpoint: (!is_printed).then_some(file.endpoint),
            service: file.service_id,
            is_database_implied: file.database.is_none(),
            database: file.database.unwrap_or_else(|| "default".to_owned()),
            only_row_ids: file.row_ids_only,
            tables: tables.map_err(|error| Invalid {
                key: "table_filter",
                reason: error.to_string(),
            })?,
            trusted: tls
                .ca_cert_file
                .map(|text| path("ca_cert_file", text))
                .transpose()?,
            own,
            batch: file.max_batch_size.unwrap_or(10).max(1),
            timeout: span("transmit_timeout", &file.transmit_timeout, 5000)?,
            attempts: file.transmit_max_retries,
            is_exponential,
            min_backoff: span("transmit_min_backoff", &file.transmit_min_backoff, 100)?
                .max(Duration::from_millis(1)),
            max_backoff: span("transmit_max_backoff", &file.transmit_max_backoff, 60_000)?,
            store_interval: span(
                "high_watermark_interval",
                &file.high_watermark_interval,
                1000,
            )?,
        })
    }

    /// Identifies what is delivered to whom. The path of a URL may be a secret, so it is only part of the fingerprint. Credentials are not
    /// even that, so that nodes can change them one at a time.
    pub(crate) fn identity(&self) -> String {
        let url = without_credentials(self.endpoint.as_deref().unwrap_or("stdout"));
        let tables = self.tables.as_ref().map(Regex::as_str);
        let feed = serde_json::json!([url, self.service, self.database, self.only_row_ids, tables]);
        let digest = Sha256::digest(feed.to_string());
        let fingerprint: String = digest
            .iter()
            .take(4)
            .map(|byte| format!("{byte:02x}"))
            .collect();
        let origin: Vec<&str> = url.split('/').take(3).collect();
        format!("{} with fingerprint {fingerprint}", origin.join("/"))
    }

    /// Whether changes to this table are delivered.
    pub(super) fn wants(&self, table: &str) -> bool {
        self.tables
            .as_ref()
            .is_none_or(|tables| tables.is_match(table))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::{Value, json};

    use super::*;

    fn read(file: Value) -> Result<WebhookConfig, String> {
        let file = serde_json::from_value(file).map_err(|error| error.to_string())?;
        WebhookConfig::of(file).map_err(|error| error.to_string())
    }

    /// An rqlite configuration has the same meaning here, with durations in both notations.
    #[test]
    fn the_file_of_rqlite() {
        for (second, policy) in [
            (json!(1_000_000_000), json!(0)),
            (json!("1s"), json!("Linear")),
        ] {
            let config = read(json!({
                "endpoint": "http://127.0.0.1:1/changes",
                "service_id": "s",
                "row_ids_only": true,
                "table_filter": "^(a|b)$",
                "max_batch_size": 20,
                "max_batch_delay": second,
                "high_watermark_interval": second,
                "transmit_timeout": second,
                "transmit_max_retries": 5,
                "transmit_retry_policy": policy,
                "transmit_min_backoff": second,
                "transmit_max_backoff": second,
            }));
            let config = config.unwrap();
            assert_eq!(
                config.endpoint.as_deref(),
                Some("http://127.0.0.1:1/changes")
            );
            assert_eq!(
                (config.service.as_str(), config.database.as_str()),
                ("s", "default")
            );
            assert!(config.only_row_ids && config.wants("b") && !config.wants("bb"));
            assert_eq!(
                (config.batch, config.attempts, config.is_exponential),
                (20, Some(5), false)
            );
            let times = [
                config.timeout,
                config.min_backoff,
                config.max_backoff,
                config.store_interval,
            ];
            assert_eq!(times, [Duration::from_secs(1); 4]);
        }
        let printed = read(json!({ "log_only": true, "endpoint": "http://127.0.0.1:1" }));
        assert_eq!(printed.unwrap().endpoint, None);
    }

    /// Unsupported settings are rejected at startup instead of being ignored.
    #[test]
    fn what_is_refused() {
        let to = "https://127.0.0.1:1";
        for (file, word) in [
            (json!({}), "URL"),
            (json!({ "endpoint": to, "max_batch": 1 }), "max_batch"),
            (json!({ "endpoint": to, "table_filter": "(" }), "regex"),
            (
                json!({ "endpoint": to, "transmit_timeout": "soon" }),
                "soon",
            ),
            (
                json!({ "endpoint": to, "transmit_retry_policy": 2 }),
                "policy",
            ),
            (
                json!({ "endpoint": to, "tls": { "insecure_skip_verify": true } }),
                "ca_cert_file",
            ),
            (
                json!({ "endpoint": to, "tls": { "cert_file": "c" } }),
                "key_file",
            ),
        ] {
            let error = read(file).unwrap_err();
            assert!(error.contains(word), "{error}");
        }
    }
}
