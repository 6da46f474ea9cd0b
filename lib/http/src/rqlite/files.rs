//! Backup and restore: `/db/backup`, `/dump`, `/db/load` and `/boot`.

use std::io::Write;
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use bytes::{Bytes, BytesMut};
use ferrolite_wire::ErrorCode;
use ferrolite_wire::changes::FullPosition;
use flate2::Compression;
use flate2::write::GzEncoder;
use hyper::header::{CONTENT_LENGTH, HeaderName, HeaderValue};
use hyper::{Request, Response, StatusCode};

use super::dump;
use super::foreign_keys::ForeignKeys;
use super::result::{Form, Kind, ResultWriter};
use super::script::Script;
use crate::access;
use crate::body::reply::{self, reply};
use crate::body::{self, Body, Output};
use crate::call::{Call, Context};
use crate::failure::Failure;
use crate::memory::Footprint;
use crate::node::{Chunks, ReadConsistency};
use crate::query_string::QueryString;
use crate::refusal::Refusal;
use crate::route::{self, Target};

/// The form of a script's result.
const FORM: Form = Form {
    kind: Kind::Execute,
    associative: false,
    bytes_as_array: false,
    qualify_columns: false,
};

/// The magic string at the start of every SQLite file.
const MAGIC: &[u8; 16] = b"SQLite format 3\0";
/// The header bytes that select a rollback journal or WAL mode.
const JOURNAL: std::ops::Range<usize> = 18..20;
const ROLLED_BACK: u8 = 1;
/// The change feed position of a backup.
const POSITION: HeaderName = HeaderName::from_static("x-ferrolite-position");

/// Streams a database file, optionally compressed or with a changed journal mode.
struct BackupWriter {
    out: Output,
    compressed: Option<GzEncoder<Vec<u8>>>,
    /// Whether the header still has to be set to rollback journal mode.
    without_log: bool,
    headers: Arc<BackupHeaders>,
    /// The latest chunk. It waits for the next one, so that only a successful export reaches the announced length.
    last: Option<Bytes>,
}

/// The properties of a backup that are known when its first chunk is sent.
#[derive(Default)]
struct BackupHeaders {
    position: OnceLock<FullPosition>,
    length: OnceLock<u64>,
}

impl BackupWriter {
    async fn end(mut self) -> Result<Output, Failure> {
        if let Some(encoder) = self.compressed.take() {
            let rest = encoder.finish().map_err(|error| broken(&error))?;
            self.out.take(rest.into()).await?;
        }
        if let Some(last) = self.last {
            self.out.take(last).await?;
        }
        Ok(self.out)
    }
}

fn broken(error: &std::io::Error) -> Failure {
    Failure::new(ErrorCode::IOERR, error.to_string())
}

impl Chunks for BackupWriter {
    fn set_position(&mut self, position: FullPosition) {
        self.headers.position.get_or_init(|| position);
    }

    fn set_length(&mut self, bytes: u64) {
        if self.compressed.is_none() {
            self.headers.length.get_or_init(|| bytes);
        }
    }

    async fn take(&mut self, mut chunk: Bytes) -> Result<(), Failure> {
        if std::mem::take(&mut self.without_log) {
            let mut first = BytesMut::from(&*chunk);
            if let Some(journal) = first.get_mut(JOURNAL) {
                journal.fill(ROLLED_BACK);
            }
            chunk = first.freeze();
        }
        let Some(encoder) = &mut self.compressed else {
            return match self.last.replace(chunk) {
                Some(previous) => self.out.take(previous).await,
                None => Ok(()),
            };
        };
        encoder.write_all(&chunk).map_err(|error| broken(&error))?;
        let ready = std::mem::take(encoder.get_mut());
        if ready.is_empty() {
            return Ok(());
        }
        self.out.take(ready.into()).await
    }
}

struct DiscardChunks;

impl Chunks for DiscardChunks {
    async fn take(&mut self, _: Bytes) -> Result<(), Failure> {
        Ok(())
    }
}

/// Rewrites libSQL's `/dump` to `/db/backup?fmt=sql`.
pub(crate) fn rewrite_dump<B>(
    target: &mut Target<'_>,
    request: &mut Request<B>,
) -> Result<(), Refusal> {
    if target.route != Some("/dump") {
        return Ok(());
    }
    let uri = request.uri();
    if QueryString::new(uri.query()).get("preserve_row_ids") == Some("true") {
        let message =
            "preserve_row_ids is not supported: download the file from /db/backup instead";
        return Err(Refusal::bad_request(message));
    }
    let prefix = uri.path().strip_suffix("/dump").unwrap_or_default();
    let query = uri.query().unwrap_or_default();
    let uri = format!("{prefix}/db/backup?fmt=sql&must_exist&{query}").parse();
    *request.uri_mut() = uri.map_err(|_| Refusal::bad_request("the URL is too long"))?;
    target.route = Some("/db/backup");
    Ok(())
}

pub(super) async fn backup(context: &Context, call: Call) -> Result<Response<Body>, Refusal> {
    let parameters = &call.parameters;
    let format = parameters.get("fmt").unwrap_or_default().to_lowercase();
    let reads = if parameters.has("noleader") {
        ReadConsistency::Any
    } else {
        ReadConsistency::Newest
    };
    let node = Arc::clone(&context.node);
    let database = call.database.clone();
    let is_sql = format == "sql";
    if !matches!(&*format, "" | "binary" | "delete" | "sql") || (is_sql && parameters.has("vacuum"))
    {
        return Err(Refusal::bad_request("invalid backup format"));
    }
    if is_sql {
        let tables = parameters.get("tables").filter(|tables| !tables.is_empty());
        let tables: Option<Vec<String>> =
            tables.map(|tables| tables.split(',').map(str::to_owned).collect());
        let must_exist = parameters.has("must_exist") && database != route::DEFAULT;
        let mut session = node.open_for(&call.permit, &database, reads).await?;
        let body = body::produce(&context.memory, move |mut out| async move {
            let has_schema = dump::write(&mut session, tables.as_deref(), &mut out).await?;
            if must_exist && !has_schema {
                // A session treats a missing database as empty, but an export reports it.
                node.export(&database, reads, &mut DiscardChunks).await?;
            }
            Ok(out)
        });
        return Ok(reply(StatusCode::OK, "application/sql", body.await?));
    }
    let compress = parameters.has("compress");
    let headers = Arc::new(BackupHeaders::default());
    let reported = Arc::clone(&headers);
    let body = body::produce(&context.memory, move |out| async move {
        let mut parts = BackupWriter {
            out,
            compressed: compress.then(|| GzEncoder::new(Vec::new(), Compression::fast())),
            without_log: format == "delete",
            headers,
            last: None,
        };
        node.export(&database, reads, &mut parts).await?;
        Ok(parts.end().await?)
    });
    let mut response = reply(StatusCode::OK, "application/octet-stream", body.await?);
    if let Some(length) = reported.length.get() {
        response
            .headers_mut()
            .insert(CONTENT_LENGTH, (*length).into());
    }
    let position = reported.position.get().map(FullPosition::to_string);
    if let Some(position) = position.and_then(|text| HeaderValue::try_from(text).ok()) {
        response.headers_mut().insert(POSITION, position);
    }
    Ok(response)
}

/// Handles `/db/load`. An SQLite file replaces the database, and SQL is executed.
pub(super) async fn load(context: &Context, mut call: Call) -> Result<Response<Body>, Refusal> {
    if call.upload.begins_with(MAGIC).await? {
        if !call.rights.replace {
            return Err(access::unauthorized());
        }
        context
            .node
            .import_for(&call.database, &mut call.upload, call.user)
            .await?;
        return Ok(reply::json(r#"{"results":[]}"#));
    }
    let begun = Instant::now();
    // The script is streamed, so its total length is not limited.
    let held = context.body_budget.reserve(0)?;
    let session = context
        .node
        .open_for(&call.permit, &call.database, ReadConsistency::Newest)
        .await?;
    let ran = Script::new(
        session,
        call.rights.access_level(),
        ForeignKeys::of(&call.headers),
    )
    .run(
        &mut call.upload,
        held,
        Footprint::of_request(&context.memory, 0),
    )
    .await?;
    let took = call.parameters.has("timings").then(|| begun.elapsed());
    let body = body::produce(&context.memory, async move |mut out| {
        out.push(r#"{"results":["#);
        let outcome = ran
            .as_ref()
            .map(|done| *done)
            .map_err(|failure| &*failure.message);
        ResultWriter::new(&mut out, FORM).finish(outcome, took);
        out.push("]}");
        Ok(out)
    });
    Ok(reply(StatusCode::OK, reply::JSON, body.await?))
}

/// Handles `/boot`, which accepts only an SQLite file.
pub(super) async fn boot(context: &Context, mut call: Call) -> Result<Response<Body>, Refusal> {
    if !call.upload.begins_with(MAGIC).await? {
        return Err(Refusal::bad_request("invalid SQLite data"));
    }
    context
        .node
        .import_for(&call.database, &mut call.upload, call.user)
        .await?;
    Ok(reply::empty(StatusCode::OK))
}
