//! Reads the data directories of dqlite and cowsql: who belonged to the cluster, how far the log goes, and the databases, each as one
//! SQLite file.
//!
//! Nothing in such a directory is changed, and nothing in it is believed before it was checked. What is damaged is an
//! [`Error::Damaged`], which names the file and the byte. Databases are streamed: no size of a snapshot or segment needs more memory.
//! All functions block; they read files, and no more.
//!
//! What follows the last entry that the cluster has committed is not marked in a log. [`Directory`] takes all entries for committed, as
//! dqlite's own recovery does. A single server loses nothing by that. Of several, take the directory whose
//! [last entry](Directory::last_entry) has the highest term, and among those the highest index: it has all that was ever acknowledged.
//!
//! The directory of a node that has heard of term 5, and has nothing yet:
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
//! The parts, from the bottom up: a [`reader`] of fields that knows where it is; the files that count, by their names ([`listing`]);
//! [`segment`]s of the log; [`databases`] as they are written; [`command`]s of the log and [`snapshot`]s, which change them.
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

// Former names, kept for compatibility.
#[doc(hidden)]
pub use self::Location as Place;
