//! Read-only inspection and verification of the on-disk files.
//!
//! [`log`] reads every segment, record and metadata file of a log. It shares its recovery code with
//! [`Log::open`](crate::Log::open), so both agree on what is torn and what is corrupt, but it writes nothing. [`slot`]
//! does the same for each copy in a [slot file](crate::slot).
//!
//! Corruption is reported in two lists. [`LogReport::damaged`] lists the lost *entries*, as `Log::open` would report
//! them. [`LogReport::damage`] lists every corrupt *location on disk*, even if no entry is lost, as with one of two
//! header copies or a superseded record. If the second list is empty, everything that was durable is intact.
//!
//! Use [`ReadOnlyDir`](crate::backend::ReadOnlyDir) to lock out writers during the inspection. It fails to open a
//! directory that a running process has locked.
//!
//! ```
//! use std::sync::Arc;
//! use bytes::Bytes;
//! use ferrolite_wal::backend::{DirBackend, ReadOnlyDir};
//! use ferrolite_wal::{Log, LogOptions, Record, inspect};
//!
//! # fn main() -> Result<(), ferrolite_wal::Error> {
//! # let dir = tempfile::tempdir().map_err(|e| ferrolite_wal::Error::at("make", "a directory", e))?;
//! let (log, _) = Log::open(Arc::new(DirBackend::open(dir.path())?), LogOptions::default())?;
//! log.append(&[Record { index: 1, term: 1, kind: 0, payload: Bytes::from_static(b"pages") }])?;
//! log.sync()?;
//! assert!(ReadOnlyDir::open(dir.path()).unwrap_err().is_in_use());
//! drop(log);
//!
//! let report = inspect::log(&ReadOnlyDir::open(dir.path())?)?;
//! assert_eq!((report.first_index, report.last_index), (1, 1));
//! assert_eq!(report.segments[0].records, 1);
//! assert!(report.is_sound());
//! # Ok(())
//! # }
//! ```

use crate::backend::Backend;
use crate::error::Error;
pub use crate::report::{
    CopyReport, CopyState, Damage, LogReport, SegmentReport, SegmentState, SlotReport,
};
use crate::slot::SlotKind;

/// Reads and verifies a whole log without modifying it.
///
/// An empty directory is an empty log. Memory use is eight bytes per entry plus one segment. Unreadable data is
/// reported as corruption, not as an error.
///
/// # Errors
/// - [`Error::NewerFormat`] if the format version is not supported.
/// - [`Error::Damaged`] if so much is missing that the log could not be opened.
/// - The backend's error if the files cannot be listed or opened.
pub fn log(backend: &dyn Backend) -> Result<LogReport, Error> {
    crate::log::inspect(backend, 0..0, &mut drop)
}

/// Passes the intact records with these indexes to `visit`, in the order in which they were written. A record supersedes
/// all earlier ones from its index onwards.
///
/// # Errors
/// See [`log`].
pub fn records(
    backend: &dyn Backend,
    indexes: std::ops::Range<u64>,
    visit: &mut dyn FnMut(crate::Record),
) -> Result<(), Error> {
    if !indexes.is_empty() {
        crate::log::inspect(backend, indexes, visit)?;
    }
    Ok(())
}

/// Returns the [salt](crate::Log::salt) of a log, or `None` if the directory holds no log.
///
/// # Errors
/// See [`log`].
pub fn salt(backend: &dyn Backend) -> Result<Option<u64>, Error> {
    crate::log::read_salt(backend)
}

/// Reads all copies in a slot file without modifying it. Returns `None` if the file does not exist.
///
/// # Errors
/// Returns [`Error::NewerFormat`] if the format version is not supported, or the backend's error if the file cannot be
/// opened.
pub fn slot(backend: &dyn Backend, kind: SlotKind) -> Result<Option<SlotReport>, Error> {
    crate::slot::inspect(backend, kind)
}
