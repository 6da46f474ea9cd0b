//! The backup: what the cluster holds, put away where any moment can be had back from.
//!
//! A bucket is a follower that only writes down. A node that is new gets a [snapshot](ferrolite_pager::snapshot) of the database files,
//! and then the log's entries; a backup is the same two, as objects. Restoring them is what every start does: install a snapshot, and
//! redo the log up to an index.
//!
//! ```text
//!            leader                                  bucket                          restore
//! log ───────► entries ────── pieces of the log ────────►─┐
//!                                                         ├─► plan ──► rebuild: install, redo ──► app.sqlite
//! files ─────► databases ──── parts of a snapshot ──────►─┘
//! ```
//!
//! - Only the leader ships. Entries go out as they stand in the log, so no page is encoded anew: a transaction is some hundred
//!   bytes. What is committed never changes, so two nodes that both believe to lead can only write the same.
//! - A new leader compares the end of the backup with its own log (`resume`, `compare`) and continues from there. If they differ, the cluster
//!   was cloned or restored from a disk image, and the leader starts a separate [`History`]. It keeps watching for another writer (`tail`).
//! - Each node notes when entries were committed, and the pieces say it.
//! - Nothing waits for the bucket. A log that grows too long lets go of entries that are not shipped, as it does for nodes that are away; then
//!   a new snapshot of the pages that have changed since the last one closes the gap.
//! - A snapshot is of several moments at once until the log is redone up to its newest page. So a moment can be had back that lies after that.
//!
//! What the objects are made of, and which of them a moment needs, is told in the crate `ferrolite-backup`.

mod batch;
mod check;
mod compare;
mod databases;
mod entries;
mod follower;
mod forget;
pub(crate) mod progress;
mod rebuild;
mod restore;
mod resume;
mod retention;
pub(crate) mod shipper;
mod summary;
mod tail;
mod upload_record;

pub use ferrolite_backup::{
    Archive, Bucket, Catalogue, ClockStep, Cluster, Config, Conflict, History, Moment, Place,
    Refusal, Span, Target, Time, Trouble, duration,
};

pub use self::check::Checked;
pub use self::rebuild::{Database, Rebuilt};
pub use self::restore::{Backup, Event};
