//! The HTTP server of a Ferrolite node.
//!
//! The server implements rqlite's API (`rqlite`) and libSQL's Hrana protocol (`hrana`), so that their clients work with
//! Ferrolite. It also serves health checks (`health`), Prometheus metrics (`metrics`) and the cluster status page
//! (`status_page`). The crate does not depend on the node's implementation: it gets sessions and status through the
//! [`Node`] trait.
//!
//! A [`Server`] accepts established connections of any transport and serves each in the calling task. [`Limits`] bound
//! the size and transfer rate of bodies, and whatever grows with a request is charged to the [node's account](Node::memory)
//! (`memory`). Responses are streamed (`body`). If a client disconnects, its
//! response is dropped together with the session that produces it. Requests that need the leader are forwarded
//! (`forward`), and end when their response can no longer be delivered (`delivery`). A connection can be upgraded to a
//! WebSocket (`hrana::socket`). A [`Proxy`] is a server that only forwards.

mod access;
mod body;
mod changes;
mod compatibility;
mod cross_origin;
mod execution;
mod failure;
mod forward;
mod headers;
mod health;
mod hrana;
mod json;
mod limits;
mod memory;
mod metrics;
mod node;
mod proxy;
mod query_string;
mod refusal;
mod replicas;
mod route;
mod rqlite;
mod server;
mod service;
mod status_page;
mod task;
mod websocket;

pub use self::access::permit::{Authority, Pending, Permit};
pub use self::access::{AccessLevel, Credentials, Forwarded, Rights};
pub use self::body::upload::Upload;
pub use self::compatibility::Compatibility;
pub use self::cross_origin::Browsers;
pub use self::failure::Failure;
pub use self::limits::Limits;
pub use self::metrics::{Family, Kind, Sample};
pub use self::node::report::{
    AttachedActivity, BackupState, Database, Disk, Load, MemberInfo, Protection, Report, RoundTrip,
    StatementStats, Times, Transaction, Warning,
};
pub use self::node::{
    ChangeSink, Check, Chunks, Column, Description, ExecSummary, Interrupter, Leader, Node,
    ReadConsistency, ReplicaFrames, ResultHeader, Role, Rows, Session, Statement, Status,
    Subscription,
};
pub use self::proxy::{Cluster, NoSession, Proxy};
pub use self::refusal::Refusal;
pub use self::server::{Server, is_http};
pub use self::service::Options;
