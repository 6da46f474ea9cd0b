//! The cluster endpoints: `/nodes`, `/status`, `/leader` and `/remove`.

use std::time::{Duration, SystemTime};

use hyper::header::CONTENT_TYPE;
use hyper::{Response, StatusCode};
use serde_json::{Map, Value, json};

use super::{API_VERSION, DEFAULT_TIMEOUT, Rqlite, timestamps};
use crate::access::Rights;
use crate::body::{Body, reply};
use crate::call::{Call, Context};
use crate::forward::members::{self, Member};
use crate::node::{Leader, Role, Status};
use crate::query_string::QueryString;
use crate::refusal::Refusal;

/// Default timeout for probing a member. Clients request the member list before they connect.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

fn described(member: &Member) -> Value {
    let took = member.answered.as_ref().copied().unwrap_or_default();
    let mut node = json!({
        "id": member.id.to_string(),
        "api_addr": member.url,
        "addr": member.address,
        "version": API_VERSION,
        "voter": member.role == Role::Voter,
        "reachable": member.answered.is_ok(),
        "leader": member.leads,
        "time": took.as_secs_f64(),
        "time_s": format!("{took:?}"),
    });
    if let (Err(error), Some(fields)) = (&member.answered, node.as_object_mut()) {
        fields.insert("error".to_owned(), json!(error));
    }
    node
}

async fn members(context: &Context, parameters: &QueryString) -> Result<Vec<Member>, Refusal> {
    let timeout = parameters.timeout(PROBE_TIMEOUT)?;
    Ok(members::probe(&context.node, |_| true, timeout).await)
}

pub(super) async fn nodes(
    context: &Context,
    parameters: &QueryString,
) -> Result<Response<Body>, Refusal> {
    let members = members(context, parameters).await?;
    let wanted = |member: &&Member| member.role == Role::Voter || parameters.has("nonvoters");
    let members = members.iter().filter(wanted);
    let nodes = if parameters.get("ver") == Some("2") {
        json!({ "nodes": members.map(described).collect::<Vec<_>>() })
    } else {
        let named = members.map(|member| (member.id.to_string(), described(member)));
        Value::Object(named.collect())
    };
    Ok(reply::json(nodes.to_string()))
}

pub(super) async fn leader(
    context: &Context,
    parameters: &QueryString,
) -> Result<Response<Body>, Refusal> {
    let members = members(context, parameters).await?;
    let leader = members.iter().find(|member| member.leads);
    let leader = leader.ok_or_else(Refusal::no_leader)?;
    Ok(reply::json(described(leader).to_string()))
}

/// Parses `{"id":"NODE"}`. Other fields are rejected.
fn named(body: &[u8]) -> Result<u64, Refusal> {
    let fields: Map<String, Value> =
        serde_json::from_slice(body).map_err(|_| Refusal::bad_request("invalid JSON body"))?;
    let id = fields.get("id").filter(|_| fields.len() == 1);
    let id = id.and_then(|id| id.as_str()?.parse().ok());
    id.ok_or_else(|| {
        Refusal::bad_request("request body must be {\"id\":\"NODE\"}, where NODE is a node ID")
    })
}

pub(super) async fn remove(context: &Context, call: Call) -> Result<Response<Body>, Refusal> {
    let member = named(&context.read_small_body(call.upload).await?.bytes)?;
    match call.parameters.has("force") {
        true => context.node.force_remove(member).await?,
        false => context.node.remove(member).await?,
    }
    Ok(reply::empty(StatusCode::OK))
}

pub(super) async fn step_down(context: &Context, call: Call) -> Result<Response<Body>, Refusal> {
    let is_json = call
        .headers
        .get(CONTENT_TYPE)
        .is_some_and(|kind| kind.as_bytes().starts_with(b"application/json"));
    let body = context.read_small_body(call.upload).await?.bytes;
    let to = (is_json && !body.is_empty())
        .then(|| named(&body))
        .transpose()?;
    let timeout = call.parameters.timeout(DEFAULT_TIMEOUT)?;
    let moved = tokio::time::timeout(timeout, async {
        context.node.transfer(to).await?;
        if call.parameters.has("wait") {
            context
                .node
                .leader(|leader| matches!(leader, Leader::At(_)))
                .await;
        }
        Ok::<(), Refusal>(())
    });
    moved
        .await
        .map_err(|_| Refusal::unavailable("leadership transfer timed out"))??;
    Ok(reply::empty(StatusCode::OK))
}

pub(super) async fn status(api: &Rqlite, call: &Call) -> Result<Response<Body>, Refusal> {
    let node = &api.context.node;
    let rights = node.anonymous_rights(&call.database);
    let is_open = rights.await == Rights::ALL;
    let mut status = status_json(&node.status(), api.queue.written(), is_open);
    if let Some(key) = call.parameters.get("key") {
        let pointer = format!("/{}", key.replace('.', "/"));
        status = status
            .pointer_mut(&pointer)
            .map_or_else(|| json!({}), Value::take);
    }
    Ok(reply::json(status.to_string()))
}

/// The parts of rqlite's status that its clients and tools read.
fn status_json(status: &Status, written: u64, is_open: bool) -> Value {
    let now = SystemTime::now();
    let id = status.id.to_string();
    let is_own = |leader: &(u64, String)| leader.0 == status.id;
    let state = match &status.leader {
        Some(leader) if is_own(leader) => "Leader",
        _ if status.is_candidate => "Candidate",
        _ => "Follower",
    };
    let leader = status.leader.clone();
    let leader = leader.map_or_else(Default::default, |(id, address)| (id.to_string(), address));
    let is_voter = |role: Role| role == Role::Voter;
    let own = status.members.iter().find(|(id, ..)| *id == status.id);
    let nodes = status.members.iter().map(|(id, address, role)| {
        let suffrage = if is_voter(*role) { "Voter" } else { "Nonvoter" };
        json!({ "id": id.to_string(), "addr": address, "suffrage": suffrage })
    });
    let host = status
        .url
        .split_once("://")
        .map_or(&*status.url, |(_, host)| host);
    let size = status.directory_bytes;
    let friendly = format!("{} MiB", size >> 20);
    json!({
        "build": { "version": API_VERSION, "ferrolite": status.version },
        "http": {
            "bind_addr": host,
            "auth": if is_open { "disabled" } else { "enabled" },
            "queue": { "_default": { "sequence_number": written } },
            "tls": { "enabled": status.url.starts_with("https:") },
        },
        "node": {
            "start_time": format_time(status.started),
            "current_time": format_time(now),
            "uptime": format!("{:?}", now.duration_since(status.started).unwrap_or_default()),
        },
        "os": { "pid": std::process::id() },
        "runtime": {
            "GOOS": std::env::consts::OS,
            "GOARCH": std::env::consts::ARCH,
            "num_cpu": std::thread::available_parallelism().map_or(1, usize::from),
            "version": "rust",
        },
        "store": {
            "node_id": id,
            "addr": status.address,
            "ready": status.leader.is_some(),
            "leader": { "node_id": leader.0, "addr": leader.1 },
            "nodes": nodes.collect::<Vec<_>>(),
            "db_applied_index": status.applied,
            "fsm_index": status.applied,
            "dir": status.directory,
            "dir_size": size,
            "dir_size_friendly": friendly,
            "raft": {
                "state": state,
                "term": status.term,
                "commit_index": status.committed,
                "applied_index": status.applied,
                "last_log_index": status.last,
                "last_snapshot_index": status.first.saturating_sub(1),
                "fsm_pending": status.committed.saturating_sub(status.applied),
                "num_peers": status.members.len().saturating_sub(1),
                "voter": own.is_some_and(|(.., role)| is_voter(*role)),
            },
            "sqlite3": { "path": status.directory, "db_size": size, "db_size_friendly": friendly },
        },
    })
}

fn format_time(time: SystemTime) -> String {
    let since = time
        .duration_since(SystemTime::UNIX_EPOCH)
        .unwrap_or_default();
    timestamps::write(
        i64::try_from(since.as_secs()).unwrap_or_default(),
        since.subsec_nanos().into(),
    )
}
