//! A segmented, checksummed log that serves as both the Raft log and the databases' write-ahead log.
//!
//! A replicated database usually writes every change three times: to the consensus log, to the database's write-ahead
//! log (WAL), and to the database file. This crate merges the first two. The pages that a transaction changed are
//! stored in entries of the Raft log, and are read from there until a checkpoint copies them to the database file.
//!
//! The crate knows nothing about Raft roles or SQL. It starts no threads and needs no async runtime. Its logs, views
//! and backends are `Send + Sync`.
//!
//! # Guarantees
//!
//! - **Durability.** An entry survives any crash once [`Log::sync`] has returned, provided that the storage honours the
//!   [`backend`] contract.
//! - **Torn writes are discarded.** Recovery removes a write that a crash interrupted. Such a write was never
//!   acknowledged.
//! - **Corruption is reported.** Recovery distinguishes a torn write from an entry that was durable and is now
//!   unreadable. It reports such entries by index ([`Recovery::damaged`]) so that they can be fetched from a peer.
//!   Reading a corrupt entry returns an error, except with [`Log::read_payload_at`], whose caller verifies the data.
//! - **A failed sync is never retried.** After a failed write or sync the log stops and keeps returning that error. A
//!   full disk normally only rejects the append, which can be retried.
//!
//! Recovery needs evidence that a record was durable: a later record, or a hint file that is not synced. If a power
//! failure loses the hint, corruption in the last synced batch is indistinguishable from a torn write.
//!
//! # Modules
//!
//! | module | purpose |
//! |---|---|
//! | [`log`] | the log: append, sync, read, compact and recover |
//! | [`frames`] | the payload format: a transaction's pages as full images or deltas, in one or more entries |
//! | [`view`] | a virtual `-wal` file for the SQL engine, backed by the log |
//! | [`slot`] | small values that are replaced atomically, such as Raft's term and vote |
//! | [`inspect`] | read-only verification of the files |
//! | [`backend`] | the file system abstraction: real, in-memory or with fault injection |
//!
//! `wal/FORMATS.md` specifies the on-disk formats.
//!
//! # Example
//!
//! ```
//! use std::sync::Arc;
//! use bytes::Bytes;
//! use ferrolite_wal::{Log, LogOptions, Record, backend::MemBackend};
//!
//! # fn main() -> Result<(), ferrolite_wal::Error> {
//! let (log, recovery) = Log::open(Arc::new(MemBackend::new()), LogOptions::default())?;
//! assert_eq!(recovery.last_index, 0);
//! log.append(&[Record { index: 1, term: 1, kind: 0, payload: Bytes::from_static(b"pages") }])?;
//! assert_eq!(log.sync()?, 1); // durable
//! assert_eq!(log.entry(1)?.payload, "pages");
//! # Ok(())
//! # }
//! ```

pub mod backend;
#[doc(hidden)]
pub mod bytes_le;
pub mod error;
#[doc(hidden)]
pub mod format;
pub mod frames;
pub mod inspect;
pub mod log;
mod record;
mod report;
mod segment;
pub mod slot;
mod sys;
pub mod view;

pub use error::Error;
pub use log::{DamagedRange, Log, LogOptions, Recovery, TermRun};
pub use record::Record;
pub use segment::FORMAT_VERSION;
pub use slot::{SlotFile, SlotKind};
