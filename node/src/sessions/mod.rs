//! SQL for clients, without their protocol.
//!
//! A [`ClientDatabase`](client_database::ClientDatabase) is a database that a client has opened, whatever this node is just now. It
//! has a [`ClientSession`](client_session::ClientSession) with the engine, which runs statements ([`statements`]) and waits for the right
//! to write. Small writes are run together for many clients ([`group_commit::queue`]). No answer leaves before a quorum has all that it says or
//! can have seen. Reads that may be [`stale`] are served by followers as well.
//! Whole databases go [out](export) and [in](import) by their pages.

pub(crate) mod change_counters;
pub(crate) mod client_database;
pub(crate) mod client_session;
pub(crate) mod commit_wait;
pub(crate) mod export;
pub(crate) mod failure;
pub(crate) mod group_commit;
pub(crate) mod import;
pub(crate) mod internal_queries;
pub(crate) mod interrupts;
pub(crate) mod params;
pub(crate) mod result_set;
pub(crate) mod snapshots;
pub(crate) mod stale;
pub(crate) mod staleness;
pub(crate) mod statements;
pub(crate) mod streaming;
pub(crate) mod text;
pub(crate) mod values;
pub(crate) mod waiting;
