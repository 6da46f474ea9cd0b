//! Webhook request bodies in rqlite's format, and their transmission.

use std::collections::BTreeMap;
use std::io::Write;
use std::time::Duration;

use bytes::Bytes;
use ferrolite_backup::http::{Body, Connections};
use ferrolite_sql_text::lexer::Scanner;
use ferrolite_tls::{ClientCredentials, Files};
use ferrolite_wire::changes::json::base64;
use ferrolite_wire::changes::{
    Change, ChangedRow, Changes, Definition, FullPosition, History, RowChange,
};
use ferrolite_wire::{Value, ValueRef};
use hyper::{Request, Uri};
use serde::{Serialize, Serializer};

use super::WebhookConfig;
use super::gap::{Gap, Reason};
use crate::changes::filter::{former_name, owner};

/// All changes of a transaction.
#[derive(Debug)]
pub(super) struct Message {
    pub(super) index: u64,
    /// The message includes the last change of the transaction.
    pub(super) is_whole: bool,
    /// The transaction changed too much to be listed row by row.
    is_replaced: bool,
    /// The old and new names of the tables whose rows a schema change has affected.
    altered: Vec<String>,
    /// The position after the last of these changes.
    pub(super) position: FullPosition,
    pub(super) time: u64,
    rows: Vec<RowChange>,
}

impl Message {
    pub(super) fn new(some: Changes, history: Option<History>) -> Self {
        let position = some.position();
        let mut message = Self {
            index: some.index,
            is_whole: false,
            is_replaced: false,
            altered: Vec::new(),
            position: FullPosition { position, history },
            time: some.time,
            rows: Vec::new(),
        };
        message.add(some);
        message
    }

    pub(super) fn add(&mut self, some: Changes) {
        self.is_whole = some.is_last;
        self.position.position = some.position();
        for (_, change) in some.changes {
            match change {
                Change::Row(row) => self.rows.push(row),
                Change::Definition(definition) if affects_rows(&definition) => {
                    self.altered.extend(former_name(&definition));
                    self.altered.push(definition.table);
                }
                Change::Definition(_) => {}
                _ => self.is_replaced = true,
            }
        }
    }

    /// Returns why the events do not describe all changes to the rows that the receiver follows.
    pub(super) fn omission(&self, config: &WebhookConfig) -> Option<Reason> {
        if self.is_replaced {
            return Some(Reason::Replaced);
        }
        let mut altered = self.altered.iter();
        altered.any(|it| config.wants(it)).then_some(Reason::Schema)
    }

    pub(super) fn len(&self) -> usize {
        self.rows.len()
    }
}

/// Whether a schema change removes, moves or adds values. A new column of NULLs adds none.
fn affects_rows(definition: &Definition) -> bool {
    let has = |words| Scanner::new(&definition.statement).any(|token| token.is_any(words));
    definition.kind == "table"
        && definition.deed != "create"
        && has(&["drop", "rename", "default", "as"])
}

#[derive(Serialize)]
struct Envelope<'a> {
    #[serde(skip_serializing_if = "str::is_empty")]
    service_id: &'a str,
    node_id: String,
    #[serde(skip_serializing_if = "<[Gap]>::is_empty")]
    gaps: &'a [Gap],
    payload: Vec<Group<'a>>,
}

#[derive(Serialize)]
struct Group<'a> {
    index: u64,
    position: String,
    commit_timestamp: u64,
    events: Vec<Event<'a>>,
}

#[derive(Serialize)]
struct Event<'a> {
    op: &'static str,
    table: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    new_row_id: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    old_row_id: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    before: Option<BTreeMap<&'a str, Field<'a>>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    after: Option<BTreeMap<&'a str, Field<'a>>>,
    /// The columns whose strings are Base64.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    before_blobs: Vec<&'a str>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    after_blobs: Vec<&'a str>,
}

/// A value, serialized as Go does. Go rejects an infinity, which has the form of the change feed.
struct Field<'a>(&'a Value);

impl Serialize for Field<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0.as_ref() {
            ValueRef::Null => serializer.serialize_unit(),
            ValueRef::Integer(integer) | ValueRef::UnixTime(integer) => {
                serializer.serialize_i64(integer)
            }
            ValueRef::Boolean(truth) => serializer.serialize_bool(truth),
            ValueRef::Float(float) if float.is_finite() => serializer.serialize_f64(float),
            ValueRef::Float(float) => serializer.collect_map([("real", float.to_string())]),
            ValueRef::Text(text) | ValueRef::Iso8601(text) => serializer.serialize_str(text),
            ValueRef::Blob(bytes) => serializer.serialize_str(&base64(bytes)),
        }
    }
}

/// The values of a row before or after a change, unless only rowids are configured.
fn values<'a>(
    config: &WebhookConfig,
    change: &'a RowChange,
    row: &'a Option<ChangedRow>,
) -> Option<BTreeMap<&'a str, Field<'a>>> {
    let row = row.as_ref().filter(|_| !config.only_row_ids)?;
    let columns = change.table.columns.iter().zip(&row.values);
    let fields = columns.map(|(column, value)| (column.name.as_str(), Field(value)));
    Some(fields.collect())
}

fn blobs<'a>(row: Option<&BTreeMap<&'a str, Field<'a>>>) -> Vec<&'a str> {
    let fields = row.into_iter().flatten();
    let blobs = fields.filter(|(_, field)| matches!(field.0, Value::Blob(_)));
    blobs.map(|(name, _)| *name).collect()
}

/// Builds a request body. Returns `None` if it would have neither changes nor gaps.
pub(super) fn envelope(
    config: &WebhookConfig,
    node: u64,
    messages: &[Message],
    gaps: &[Gap],
) -> Option<String> {
    let groups = messages.iter().map(|message| {
        let rows = message.rows.iter().filter(|row| {
            config.wants(&row.table.name) || owner(&row.table).is_some_and(|it| config.wants(it))
        });
        let row_id = |row: &Option<ChangedRow>| row.as_ref().and_then(|row| row.row_id);
        let events = rows.map(|row| {
            let [before, after] = [&row.before, &row.after].map(|it| values(config, row, it));
            Event {
                op: match row.operation() {
                    "insert" => "INSERT",
                    "update" => "UPDATE",
                    _ => "DELETE",
                },
                table: &row.table.name,
                new_row_id: row_id(&row.after),
                old_row_id: row_id(&row.before),
                before_blobs: blobs(before.as_ref()),
                after_blobs: blobs(after.as_ref()),
                before,
                after,
            }
        });
        Group {
            index: message.index,
            position: message.position.to_string(),
            commit_timestamp: message.time,
            events: events.collect(),
        }
    });
    let payload: Vec<_> = groups.filter(|group| !group.events.is_empty()).collect();
    if payload.is_empty() && gaps.is_empty() {
        return None;
    }
    let envelope = Envelope {
        service_id: &config.service,
        node_id: node.to_string(),
        gaps,
        payload,
    };
    // Strings, numbers and maps with string keys always serialize.
    serde_json::to_string(&envelope).ok()
}

/// Sends requests to the configured destination.
pub(super) struct Sender {
    /// None for standard output.
    to: Option<(Connections, Uri)>,
    timeout: Duration,
}

impl Sender {
    pub(super) fn new(config: &WebhookConfig) -> Result<Self, String> {
        let to = match &config.endpoint {
            None => None,
            Some(endpoint) => {
                let uri: Uri = endpoint
                    .parse()
                    .map_err(|_| format!("invalid webhook URL {endpoint:?}"))?;
                let connections = match &config.own {
                    Some((certificate, key)) => {
                        let trusted = config.trusted.clone();
                        let files = Files {
                            certificate: certificate.clone(),
                            key: key.clone(),
                            trusted: trusted.ok_or("cert_file requires ca_cert_file")?,
                        };
                        let credentials = ClientCredentials::read(files);
                        Connections::with(credentials.map_err(|error| error.to_string())?)
                    }
                    None => {
                        let is_secure = uri.scheme_str() == Some("https");
                        let made = Connections::new(is_secure, config.trusted.clone());
                        made.map_err(|error| error.to_string())?
                    }
                };
                Some((connections, uri))
            }
        };
        Ok(Self {
            to,
            timeout: config.timeout,
        })
    }

    /// Sends a body once. An error describes why it was not acknowledged.
    pub(super) async fn send(&self, body: &str) -> Result<(), String> {
        let Some((connections, uri)) = &self.to else {
            let written = writeln!(std::io::stdout(), "{body}");
            return written.map_err(|error| format!("cannot write to standard output: {error}"));
        };
        let host = uri
            .authority()
            .map(|to| to.as_str().rsplit('@').next().unwrap_or_default());
        let host = host.unwrap_or_default().to_owned();
        let path = uri.path_and_query().map_or("/", |path| path.as_str());
        let request = Request::post(path)
            .header("host", &host)
            .header("content-type", "application/json")
            .body(Body::new(Bytes::copy_from_slice(body.as_bytes())))
            .map_err(|error| error.to_string())?;
        let exchange = connections.status(&host, request);
        let answered = tokio::time::timeout(self.timeout, exchange).await;
        let status = answered.map_err(|_| "the receiver did not respond in time".to_owned())??;
        match status.as_u16() {
            200..300 => Ok(()),
            status => Err(format!("the receiver responded with status {status}")),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing)]
    use std::sync::Arc;

    use ferrolite_wire::changes::{ChangedColumn, ChangedTable};
    use serde_json::json;

    use super::*;

    /// Bodies match rqlite's format, with all fields and with rowids only. Filtered tables are not sent.
    #[test]
    fn as_rqlite_writes_it() {
        let column = |name: &str| ChangedColumn {
            name: name.to_owned(),
            ..ChangedColumn::default()
        };
        let table = Arc::new(ChangedTable {
            name: "users".to_owned(),
            columns: vec![column("id"), column("picture")],
        });
        let row = |id: i64, picture: &'static [u8]| {
            Some(ChangedRow {
                row_id: Some(id),
                values: vec![Value::Integer(id), Value::Blob(picture.into())],
            })
        };
        let change = |number: u64, before: Option<ChangedRow>, after: Option<ChangedRow>| {
            let table = Arc::clone(&table);
            let row = RowChange {
                table,
                before,
                after,
            };
            (number, Change::Row(row))
        };
        let messages = [Message::new(
            Changes {
                index: 3,
                is_last: true,
                time: 1_757_892_884_812_603,
                user: Some("ada".into()),
                changes: vec![
                    change(1, row(6, b"f"), None),
                    change(2, row(7, b""), row(8, b"foo")),
                ],
            },
            Some(History {
                cluster: 1,
                fingerprint: 2,
            }),
        )];
        let mut config = WebhookConfig::read("stdout").unwrap();
        config.service = "s".to_owned();
        let body = |config: &WebhookConfig| {
            let body = envelope(config, 1, &messages, &[])?;
            Some(serde_json::from_str::<serde_json::Value>(&body).unwrap())
        };
        let mut expected = json!({
            "service_id": "s",
            "node_id": "1",
            "payload": [{ "index": 3, "position": "3@00000001.00000002", "commit_timestamp": 1_757_892_884_812_603_u64, "events": [
                { "op": "DELETE", "table": "users", "old_row_id": 6, "before": { "id": 6, "picture": "Zg==" }, "before_blobs": ["picture"] },
                { "op": "UPDATE", "table": "users", "old_row_id": 7, "new_row_id": 8,
                  "before": { "id": 7, "picture": "" }, "after": { "id": 8, "picture": "Zm9v" },
                  "before_blobs": ["picture"], "after_blobs": ["picture"] },
            ]}],
        });
        assert_eq!(body(&config).unwrap(), expected);
        config.only_row_ids = true;
        let events = &mut expected["payload"][0]["events"];
        for event in events.as_array_mut().unwrap() {
            let event = event.as_object_mut().unwrap();
            event.retain(|name, _| !name.starts_with("before") && !name.starts_with("after"));
        }
        assert_eq!(body(&config).unwrap(), expected);
        config.tables = Some(regex::Regex::new("^people$").unwrap());
        assert_eq!(body(&config), None);
    }
}
