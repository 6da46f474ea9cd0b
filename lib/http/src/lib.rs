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
mod arguments;
mod audited;
mod body;
mod browsers;
mod changes;
mod connection;
mod forward;
mod guard;
mod health;
mod heartbeat;
mod hrana;
mod json;
mod limits;
mod links;
mod members;
mod metrics;
mod node;
mod page;
mod parameters;
mod permit;
mod pretty;
mod read_only;
mod refusal;
mod reply;
mod room;
mod rqlite;
mod server;
mod service;
mod target;
mod unseen;
mod upload;

pub use self::access::{Credentials, Extent, Forwarded, Rights};
pub use self::browsers::Browsers;
pub use self::limits::Limits;
pub use self::metrics::{Family, Kind, Sample};
pub use self::node::{
    Check, Chunks, Column, Description, Done, Failure, Follower, Following, Head, Interrupter,
    Leader, Node, Reads, Role, Rows, Session, Statement, Status,
};
pub use self::page::{Database, Disk, Load, Report, RoundTrip, Seat, Times, Transaction, Warning};
pub use self::permit::{Authority, Pending, Permit};
pub use self::refusal::Refusal;
pub use self::server::{Options, Server, is_http};
pub use self::upload::Upload;
