//! A reader for the data directories of dqlite and cowsql. It extracts the cluster members, the last log position, and
//! each database as an SQLite file.
//!
//! The directory is never modified, and all of its content is validated. Corruption is reported as [`Error::Damaged`],
//! with the file and byte offset. Databases are streamed, so memory use does not depend on the size of snapshots or
//! segments. All functions block on file I/O.
//!
//! The log does not record which entries are committed. [`Directory`] treats all of them as committed, as dqlite's own
//! recovery does. For a single server, this loses nothing. For a cluster, choose the directory whose
//! [last entry](Directory::last_entry) has the highest term, and then the highest index. It contains every acknowledged
//! write.
//!
//! This example reads the directory of a node that has seen term 5 and has no entries yet:
//!
//! ```
//! use ferrolite_dqlite_files::{Directory, Vote};
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let place = tempfile::tempdir()?;
//! assert!(Directory::open(place.path())?.is_none(), "none of dqlite's files is there");
//!
//! let (format, version, term, voted_for) = (1_u64, 1_u64, 5_u64, 0_u64);
//! let metadata = [format, version, term, voted_for].map(u64::to_le_bytes);
//! std::fs::write(place.path().join("metadata1"), metadata.concat())?;
//!
//! let directory = Directory::open(place.path())?.ok_or("there is a file now")?;
//! assert_eq!(directory.vote(), Some(Vote { term: 5, candidate: None }));
//! assert_eq!(directory.last_entry(), None);
//! assert!(directory.members().is_empty());
//! assert!(directory.database_names()?.is_empty());
//! # Ok(())
//! # }
//! ```
//!
//! The modules, from the bottom up: `reader` reads fields and tracks their location, `listing` selects files by name,
//! `segment` reads the log, `databases` writes the output, and `command` and `snapshot` apply changes to it.
#![forbid(unsafe_code)]
#![allow(rustdoc::private_intra_doc_links)]

mod command;
mod databases;
mod directory;
mod error;
mod listing;
mod lock;
mod members;
mod metadata;
mod reader;
mod segment;
mod snapshot;
mod sys;
#[cfg(feature = "testing")]
pub mod testing;
mod wal;

pub use databases::Database;
pub use directory::{Directory, Position};
pub use error::{Error, Location, Result};
pub use members::{Member, Role};
pub use metadata::Vote;
pub use wal::Checksum as WalChecksum;
