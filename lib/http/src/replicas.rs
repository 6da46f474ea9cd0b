//! The routes of libSQL's embedded replicas: `/info`, `/export/GENERATION` and `/sync/GENERATION/FROM/TO`.

use std::sync::Arc;

use bytes::Bytes;
use hyper::{Method, Response, StatusCode};

use crate::body::reply::{self, reply};
use crate::body::{self, Body};
use crate::call::{Call, Context};
use crate::node::{Chunks, ReplicaFrames};
use crate::refusal::Refusal;

const BINARY: &str = "application/octet-stream";

/// The body of the 404 response for a path.
pub(crate) fn unsupported(path: &str) -> &'static str {
    match ["/pull-updates", "/wal_log.", "/proxy.Proxy/"]
        .iter()
        .any(|it| path.contains(it))
    {
        true => {
            "this sync protocol is not supported; use an embedded replica of @libsql/client or libsql, or a remote connection"
        }
        false => "",
    }
}

/// The response to `/info` while the cluster cannot answer. After an error, a client would switch to another protocol and reject its
/// intact file. Only a new replica uses the number, and its download fails.
pub(crate) fn unknown_generation() -> Response<Body> {
    reply::json(r#"{"current_generation":0}"#)
}

pub(crate) async fn answer(context: &Context, call: Call) -> Result<Response<Body>, Refusal> {
    if call.method != Method::GET {
        let message = "a replica cannot push pages; turn off offline writes, so that the client sends its SQL";
        return Err(Refusal::new(StatusCode::METHOD_NOT_ALLOWED, message));
    }
    respond(context, call).await.map_err(|mut refusal| {
        // Clients take both for the end of a generation.
        refusal.status = match refusal.status {
            StatusCode::BAD_REQUEST => StatusCode::CONFLICT,
            StatusCode::INTERNAL_SERVER_ERROR => StatusCode::SERVICE_UNAVAILABLE,
            other => other,
        };
        refusal
    })
}

async fn respond(context: &Context, call: Call) -> Result<Response<Body>, Refusal> {
    let (node, database) = (Arc::clone(&context.node), call.database);
    let (_, numbers) = call.uri.path().rsplit_once(call.route).unwrap_or_default();
    let numbers: Option<Vec<u32>> = numbers
        .split_terminator('/')
        .map(|it| it.parse().ok())
        .collect();
    match (call.route, numbers.as_deref()) {
        ("/info", _) => {
            let generation = node
                .replica_generation(&database, call.rights.write)
                .await?;
            Ok(reply::json(format!(
                r#"{{"current_generation":{generation}}}"#
            )))
        }
        ("/export/", Some([0])) => Err(Refusal::unavailable(
            "the cluster was unavailable; open the replica again",
        )),
        ("/export/", Some(&[generation])) => {
            let file = body::produce(&context.memory, move |mut out| async move {
                node.replica_export(&database, generation, &mut out).await?;
                Ok(out)
            });
            Ok(reply(StatusCode::OK, BINARY, file.await?))
        }
        ("/sync/", Some(&[generation, from, to])) if (1..to).contains(&from) => Ok(
            match node.replica_frames(&database, generation, from..to).await? {
                ReplicaFrames::Some(chunks) => {
                    let frames = body::produce(&context.memory, move |mut out| async move {
                        for chunk in chunks {
                            out.take(chunk).await?;
                        }
                        Ok(out)
                    });
                    reply(StatusCode::OK, BINARY, frames.await?)
                }
                ReplicaFrames::End { newest } => {
                    let end = Bytes::from(format!(r#"{{"generation":{newest}}}"#));
                    reply(StatusCode::BAD_REQUEST, reply::JSON, Body::Whole(end))
                }
            },
        ),
        _ => Err(Refusal::new(StatusCode::NOT_FOUND, "")),
    }
}
