//! The session API: SQL execution for clients, independent of their protocol.
//!
//! Every front end uses a [`ClientDatabase`](client_database::ClientDatabase), which is a client's handle on a database
//! whatever the node's current role:
//!
//! | Method | Purpose |
//! |---|---|
//! | `open` | Opens a database with an access level and a read consistency |
//! | `query` | Runs a statement and streams its result in the front end's [`RowFormat`](streaming::RowFormat) |
//! | `exec`, `exec_text` | Runs a statement or a script, and returns only the row count and the last rowid |
//! | `prepare`, `describe` | Compiles a statement without running it |
//! | `set_access`, `set_user` | Updates the client's rights and identity |
//!
//! [`Interrupts`](interrupts::Interrupts) cancel a running statement. Dropping the handle rolls back its transaction.
//!
//! The handle owns a [`ClientSession`](client_session::ClientSession) on the engine, which runs cached [`statements`]
//! and waits for the write lock. Small writes of many clients share a [`group_commit`], and their repeated queries
//! share [`readers`], as their [`route`] says. No response is sent before a quorum has everything that it reports or can have seen
//! ([`commit_wait`]). Followers also serve [`stale`] and [`linearizable`] reads.
//! [`export`] and [`import`] transfer whole databases by pages, and [`deletion`] removes one.

pub(crate) mod client_database;
pub(crate) mod client_session;
pub(crate) mod commit_wait;
mod concurrent;
pub(crate) mod deletion;
pub(crate) mod export;
pub(crate) mod failure;
pub(crate) mod functions;
pub(crate) mod group_commit;
pub(crate) mod import;
pub(crate) mod internal_queries;
pub(crate) mod interrupts;
mod linearizable;
mod meter;
pub(crate) mod params;
mod readers;
pub(crate) mod result_set;
pub(crate) mod route;
pub(crate) mod snapshots;
pub(crate) mod stale;
pub(crate) mod staleness;
pub(crate) mod statements;
pub(crate) mod streaming;
pub(crate) mod text;
pub(crate) mod values;
pub(crate) mod waiting;
