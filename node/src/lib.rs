//! A Ferrolite node: a member of a cluster that holds the same SQLite databases on every node.
//!
//! Most users embed one: the application links this crate, starts a [`Node`] in its own process, and talks
//! to the cluster with `ferrolite-client` or any dqlite client. The program `ferrolite` is the same node
//! with a command line.
//!
//! # The path of a write
//!
//! ```text
//! client ─► gateway ─► engine (sql) ─► pages ─► replica ─► log (wal) on this disk ─┐
//!                                                  └─────► peers, their disks ─────┤ a quorum
//! client ◄─ gateway ◄──────────────────────────────────────────────────────────────┘
//! ```
//!
//! # The rooms, from the top to the bottom
//!
//! | | |
//! |---|---|
//! | `node` | [`Node`]: puts the parts together and runs them; the port |
//! | `peers` | connections to the other nodes |
//! | `web` | HTTP |
//! | `context` | the node state that all front ends share |
//! | `gateway` | the client protocol, administration, whole databases |
//! | `changes` | who follows what changes in a database |
//! | `users` | who has connected |
//! | `sessions` | SQL for clients: who may write, which writes share a transaction, what an answer waits for |
//! | `backup` | what the leader has, put away in a bucket, and brought back |
//! | `replica` | runs the consensus core; decides when databases may be open |
//! | `databases` | open SQL engines, on the leader and for reads on followers; checkpoints |
//! | `journal` | what has changed in databases that somebody follows |
//! | `storage` | the data directory: log writer, database files, snapshots, repair, inspection |
//! | `scheduling` | who works when statements take long |
//! | `liveness` | when a connection to a peer counts as silent |
//! | `messages` | what nodes say to each other |
//! | `certificates` | those of this node |
//! | `counters` | what this node has done, and warned of |
//! | `environment` | disk, clock, random numbers and threads, which a simulation replaces |
//!
//! # Example
//!
//! A cluster of one node, in this process. A second and a third node would
//! [join](NodeBuilder::join) it.
//!
//! ```
//! use ferrolite_client::{Client, params};
//! use ferrolite_node::Node;
//!
//! # #[tokio::main]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let directory = tempfile::tempdir()?;
//! let node = Node::builder(1, "127.0.0.1:0", directory.path()).bootstrap().start().await?;
//! let client = Client::connect([node.address()]).await?.with_database("app");
//! client.execute("CREATE TABLE sensor(name TEXT, value REAL)", params![]).await?;
//! client.execute("INSERT INTO sensor VALUES (?, ?)", params!["boiler", 71.5]).await?;
//! let (name, value): (String, f64) =
//!     client.query_one("SELECT name, value FROM sensor", params![]).await?;
//! assert_eq!((name.as_str(), value), ("boiler", 71.5));
//! node.shutdown().await?;
//! # Ok(())
//! # }
//! ```
//!
//! # What a node logs
//!
//! goes through the crate [`log`], with keys and values, under targets that begin with `ferrolite_`. The application
//! decides where that ends up; nothing here installs a logger. The SQL engine has much of its own to say, as
//! traces of the crate `tracing`. Nobody needs it to look after a node, and `ferrolite` itself is compiled without it.

// From the bottom to the top: a room uses only those above it in this list, which tests/layers.rs checks. Without the empty lines
// rustfmt would sort it.

mod error;

mod sys;

mod options;

mod thresholds;

mod buffers;

mod messages;

mod liveness;

mod scheduling;

mod environment;

mod metrics;

mod certificates;

mod storage;

mod journal;

mod databases;

mod replica;

pub mod backup;

mod peers;

mod sessions;

mod users;

mod changes;

mod context;

mod gateway;

mod web;

mod node;

#[cfg(feature = "simulation")]
pub mod simulation;

pub use changes::webhook::WebhookConfig;
pub use environment::machine::memory_limit;
pub use error::Error;
pub use ferrolite_tls::Files as Certificates;
pub use metrics::warnings::WarningRecorder;
pub use node::{Listener, Node, NodeBuilder};
pub use options::Options;
pub use storage::{inspection, recovery};
pub use sys::descriptors::raise_descriptor_limit;

// Former names, kept for compatibility.
#[doc(hidden)]
pub use {WarningRecorder as RemembersWarnings, WebhookConfig as Posts};

/// The README's program has to compile.
#[cfg(doctest)]
#[doc = include_str!("../../README.md")]
mod readme {}
