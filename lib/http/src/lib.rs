//! The HTTP side of a node: what clients in any language and monitoring ask of it.
//!
//! It speaks the APIs of rqlite (`rqlite`) and of libSQL (`hrana`), so that their clients work with Ferrolite, and tells whether the
//! node is well (`health`), how busy it is (`metrics`), and how the whole cluster is (`page`). What a node is, it does not know: it asks a [`Node`] for sessions, and
//! for what there is to tell.
//!
//! A [`Server`] is given connections, wherever they come from, and serves each in the task that calls it. Bodies, their pace, and
//! the memory of all of them have [`Limits`]. An answer leaves while it is made (`body`), and when its client vanishes it is
//! dropped, with the session that makes it. What only a leader can do is passed on to it (`forward`).

mod access;
mod body;
mod body_budget;
mod changes;
mod connection;
mod cross_origin;
mod deprecated;
mod discard_rows;
mod forward;
mod health;
mod heartbeat;
mod hrana;
mod json;
mod limits;
mod members;
mod metrics;
mod named_parameters;
mod node;
mod permit;
mod pretty;
mod query_string;
mod read_only;
mod refusal;
mod reply;
mod retry_guard;
mod route;
mod rqlite;
mod server;
mod service;
mod status_page;
mod upload;

pub use self::access::{AccessLevel, Credentials, Forwarded, Rights};
pub use self::cross_origin::Browsers;
#[doc(hidden)]
pub use self::deprecated::*;
pub use self::limits::Limits;
pub use self::metrics::{Family, Kind, Sample};
pub use self::node::{
    ChangeSink, Check, Chunks, Column, Description, ExecSummary, Failure, Interrupter, Leader,
    Node, ReadConsistency, ResultHeader, Role, Rows, Session, Statement, Status, Subscription,
};
pub use self::permit::{Authority, Pending, Permit};
pub use self::refusal::Refusal;
pub use self::server::{Options, Server, is_http};
pub use self::status_page::{
    Database, Disk, Load, MemberInfo, Report, RoundTrip, Times, Transaction, Warning,
};
pub use self::upload::Upload;
