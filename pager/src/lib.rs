//! Page storage for database files: checkpoints, checksums and snapshots.
//!
//! In a replicated database, the log is the source of truth, and a database file materializes a prefix of it. The files
//! need not survive torn writes, because whatever a checkpoint writes can be replayed from the log. Only the checkpoint
//! *mark* must be exact: it records the log index that the files certainly contain, and the highest that they may
//! contain. The log cannot restore a page that is corrupted after its entry was compacted, so every page also has a
//! checksum, which is stored next to the file and verified on each read.
//!
//! | module | purpose |
//! |---|---|
//! | [`page_file`] | a database file with verified positional I/O and latched failures |
//! | [`checksums`] | the checksum and log index of every page |
//! | [`naming`] | the mapping between database names and file names |
//! | [`blank`] | page 1 of a database that was never written to |
//! | [`mark`] | the two durable log indexes of a checkpoint |
//! | [`scrub`] | background detection of corrupt pages |
//! | [`snapshot`] | streaming of live database files, and their atomic installation |
//! | [`auto_vacuum`] | conversion of auto-vacuum databases to ordinary ones |
//! | [`format`](mod@format) | parsers for the SQLite file format |
//! | [`validate`] | structural validation of SQLite databases, and erasure of their unused bytes |
//! | [`content`] | b-tree level reading and writing of databases of any layout |
//! | [`changes`] | the rows that a transaction changed, derived from its pages |
//! | [`verify`] | offline inspection and verification of a node's files |
//!
//! The crate is independent of Raft and SQL. It needs no async runtime, starts threads only to sync files, and its
//! types are `Send + Sync`. It guarantees that:
//!
//! - A database name chosen by a client never escapes its directory.
//! - Any operation that a crash interrupts can be repeated with the same result.
//! - A corrupt page is returned as an error, never as data.
//! - All input is validated, and no input causes a panic.
//!
//! `pager/FORMATS.md` specifies the formats.
//!
//! ```
//! use std::sync::Arc;
//! use ferrolite_pager::{CheckpointMark, PageFile, file_name, write_transaction_at};
//! use ferrolite_wal::backend::MemBackend;
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let dir = tempfile::tempdir()?;
//! let mark = Arc::new(CheckpointMark::open(&MemBackend::new())?);
//! let path = dir.path().join(file_name("app")?);
//! let file = PageFile::open_checked(&path, 4096, Arc::clone(&mark))?;
//!
//! // Checkpoint the log up to entry 7, a transaction of one page.
//! let page = [42; 4096];
//! mark.begin(7)?;
//! write_transaction_at(&file, 4096, [(1, page.as_slice())].into_iter(), 1, 7)?;
//! file.sync()?;
//! mark.finish(7)?; // The entry may now be compacted.
//!
//! assert_eq!((mark.done(), mark.target(), file.len()?), (7, 7, 4096));
//! let read = file.read_page(1)?; // Verified against its checksum.
//! assert_eq!((read.bytes, read.sum.map(|sum| sum.index)), (page.to_vec(), Some(7)));
//! # Ok(())
//! # }
//! ```

pub mod auto_vacuum;
pub mod blank;
mod bytes;
pub mod cache;
pub mod changes;
pub mod checksums;
pub mod content;
mod corruption;
pub mod directory;
pub mod error;
pub mod format;
pub mod mark;
pub mod naming;
pub mod page_file;
mod parallel;
mod scratch;
pub mod scrub;
pub mod snapshot;
pub mod state;
mod sys;
pub mod validate;
pub mod verify;

pub use blank::{blank_page, is_blank_page};
pub use corruption::CorruptPage;
pub use directory::Directory;
pub use error::Error;
pub use mark::CheckpointMark;
pub use naming::{FileNames, database_name, file_name};
pub use page_file::{PageFile, write_outcome, write_transaction, write_transaction_at};
pub use scratch::{FileCursor, ScratchPath};
pub use scrub::{ScrubReport, Scrubber};
pub use snapshot::{
    PendingInstall, SnapshotSink, SnapshotSource, discard, pending_install, pending_install_in,
};
