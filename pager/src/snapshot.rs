//! Snapshots: streams all databases of a node, and installs such a stream atomically.
//!
//! A new node, or one that needs entries that the log no longer has, receives the database files of another node. Three
//! types take part:
//!
//! - [`SnapshotSource`] reads live files. Its list of databases and their page counts are fixed at creation, so every
//!   record has a fixed offset and the stream can be resumed at any record. The page contents are not fixed:
//!   checkpoints continue.
//! - [`SnapshotSink`] verifies each record and writes it to staging files in `incoming/`. It syncs large files in the
//!   background while they arrive. Its `finish` is the commit point: once the file `incoming/complete` is durable, the
//!   snapshot *will* be installed.
//! - [`PendingInstall`] is a committed snapshot, which is found again after any crash. Applying it renames the staging
//!   files over the live ones, or writes the changed pages into them. This is idempotent, even if it is interrupted.
//!
//! **Full and incremental snapshots.** A node that has everything up to a log index needs only the pages that later
//! entries wrote, which their [log indexes](crate::checksums) identify ([`SnapshotSource::since`]). An incremental
//! snapshot names its *base*, and only a node that has reached the base accepts it ([`SnapshotSink::begin_since`]).
//! Pages in the receiver's files beyond its own mark are harmless: they also come from committed entries, so they are
//! sent or replayed too. Databases created since the base are sent in full. Deleted databases are not listed, and the
//! receiver removes them.
//!
//! **Snapshots are fuzzy.** A page may be newer than the snapshot's index, or belong to a partly written transaction.
//! The sender's checkpoint [target](crate::CheckpointMark::target) after reading the last byte bounds how new a page
//! can be; for an incremental snapshot, the receiver's own target counts too. The receiver therefore replays the log
//! from the snapshot's index to that target before it uses the files. This is the same rule and code as recovery from
//! an interrupted checkpoint: it installs the two indexes as its [`CheckpointMark`](crate::CheckpointMark). Entries
//! that encode a page as a delta must take the base image from the log, not from these files.
//!
//! **The stream** is a sequence of records. Each has a CRC-32 over its content and position, so that one record is
//! never mistaken for another. A header (magic, version, page size, number of databases, stream length, base) is
//! followed by one record per database (name, page count, pages sent) and one per page (number, log index, content).
//! Every chunk consists of whole records. Version 1, whose pages have no numbers or indexes, is still read.
//! `pager/FORMATS.md` specifies the format.
//!
//! ```
//! use std::sync::Arc;
//! use ferrolite_pager::{PageFile, SnapshotSink, SnapshotSource, discard, pending_install};
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let dir = tempfile::tempdir()?;
//! # std::fs::create_dir_all(dir.path().join("a"))?;
//! # std::fs::create_dir_all(dir.path().join("b/databases"))?;
//! // The sender reads the snapshot.
//! let app = Arc::new(PageFile::open(&dir.path().join("a/app.sqlite"))?);
//! app.write_at(0, &[7; 4096])?;
//! let source = SnapshotSource::new(vec![("app".to_owned(), app, 1)], 4096)?;
//!
//! // The receiver writes it.
//! let incoming = dir.path().join("b/incoming");
//! discard(&incoming)?; // Remove leftovers from a crash.
//! let mut sink = SnapshotSink::begin(&incoming, 1)?;
//! loop {
//!     let (chunk, done) = source.read(sink.offset(), 1 << 16)?;
//!     sink.write(sink.offset(), &chunk)?;
//!     if done {
//!         break;
//!     }
//! }
//! sink.finish(b"index 12, term 3")?;
//!
//! // The receiver installs it, now or at its next start.
//! let databases = dir.path().join("b/databases");
//! let Some(install) = pending_install(&incoming)? else { return Err("lost".into()) };
//! assert_eq!(install.meta(), b"index 12, term 3");
//! install.apply(&databases)?;
//! install.clear()?;
//! assert_eq!(std::fs::read(databases.join("app.sqlite"))?, [7; 4096]);
//! # Ok(())
//! # }
//! ```

mod format;
mod install;
mod sink;
mod source;
mod staging;
mod writeback;

pub use format::{MAX_DATABASES, STREAM_VERSION};
pub use install::{
    MAX_META_BYTES, PendingInstall, discard, discard_in, pending_install, pending_install_in,
};
pub use sink::SnapshotSink;
pub use source::{DatabaseFiles, SnapshotSource};
