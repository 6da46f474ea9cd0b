//! Structural validation: checks that bytes are an SQLite database that can be replicated.
//!
//! A file may come from an import, a peer or a failing disk, so it is validated before an engine opens it. No input
//! makes the validator panic, loop or allocate without bound. It reads every page once, and keeps one bit per page plus
//! the pending pages along one path of a b-tree.
//!
//! The validator checks:
//!
//! - the header;
//! - every b-tree from its root in the schema: page types, depth, cells that are in bounds and do not overlap, records
//!   that fill their payload, and row id order;
//! - overflow chains and their lengths;
//! - the freelist and its count;
//! - the pointer map of an auto-vacuum database;
//! - that every page has exactly one of these uses.
//!
//! It does not check that an index matches its table and collation, or that values satisfy their constraints. These
//! need SQL; use `PRAGMA integrity_check`.
//!
//! [`file()`] fails with the first problem, [`examine`] lists all problems, and [`header()`] checks only the header:
//!
//! ```
//! use ferrolite_pager::validate;
//!
//! let error = validate::file(b"no database".as_slice()).unwrap_err();
//! assert!(error.is_not_a_database());
//! ```
//!
//! During a checkpoint or after a snapshot, a file may be between two states. Validate it after the log has been
//! replayed to the checkpoint's target.
//!
//! Section numbers refer to [Database File Format](https://www.sqlite.org/fileformat2.html).

mod freelist;
pub(crate) mod header;
mod page_usage;
mod pointer_map;
mod schema;
mod source;
mod tree;
mod unused;
mod utf8;

use std::fmt;

pub use crate::format::{Header, TreeKind};
pub use page_usage::MAX_PROBLEMS;
pub use schema::SchemaEntry;
pub(crate) use source::{OpenFile, Opened};
pub use source::{PageReader, Source};
pub use unused::{Unused, erase_unused};
pub use utf8::{InvalidText, InvalidTexts};

use crate::error::Error;
use page_usage::PageUsage;

/// The result of validating a database.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Report {
    /// The database header.
    pub header: Header,
    /// The number of pages in the database.
    pub pages: u32,
    /// The number of tables and indexes, including the schema table.
    pub trees: u32,
    /// The number of b-tree pages.
    pub tree_pages: u32,
    /// The number of overflow pages.
    pub overflow_pages: u32,
    /// The number of freelist pages.
    pub free_pages: u32,
    /// The problems in the order found, at most [`MAX_PROBLEMS`]. Empty for a valid database.
    pub problems: Vec<Problem>,
}

impl Report {
    /// Returns whether no problems were found.
    #[must_use]
    pub fn is_sound(&self) -> bool {
        self.problems.is_empty()
    }
}

/// A structural problem in a database.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Problem {
    /// The 1-based number of the page in which the problem was found.
    pub page: u32,
    /// A human-readable description.
    pub description: String,
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "page {}: {}", self.page, self.description)
    }
}

/// Reads the header, and validates it and the file length.
///
/// # Errors
/// Returns [`Error::NotADatabase`] if this is not an SQLite database or cannot be replicated, and [`Error::Io`] if
/// reading fails.
pub fn header<S: Source + ?Sized>(source: &S) -> Result<Header, Error> {
    Ok(header::read(&source.open()?)?.0)
}

/// Checks every page of a path, a [`PageFile`](crate::PageFile) or a byte slice, and reports the problems.
///
/// # Errors
/// See [`header()`]. Without a valid header, the pages cannot be checked.
pub fn examine<S: Source + ?Sized>(source: &S) -> Result<Report, Error> {
    let mut usage = PageUsage::new(source.open()?, header::read)?;
    walk(&mut usage)?;
    Ok(usage.report())
}

/// Like [`examine`], but accepts any text encoding and ignores the content of the pointer map, which an import does not
/// use. In a UTF-8 database, also checks that the strings in every table are valid UTF-8.
///
/// # Errors
/// See [`examine`], except that UTF-16 is accepted.
pub fn examine_texts<S: Source + ?Sized>(source: &S) -> Result<(Report, InvalidTexts), Error> {
    let mut usage = PageUsage::new(source.open()?, header::read_any)?;
    let header = usage.header;
    usage.texts = (header.text_encoding == 1).then(InvalidTexts::default);
    pointer_map::claim(&mut usage);
    walk_without_pointer_map(&mut usage)?;
    usage.unused();
    usage.header = header;
    let texts = usage.texts.take().unwrap_or_default();
    Ok((usage.report(), texts))
}

fn walk(usage: &mut PageUsage<'_>) -> Result<(), Error> {
    pointer_map::claim(usage);
    freelist::walk(usage)?;
    schema::walk(usage)?;
    usage.unused();
    Ok(())
}

/// Like [`examine`], for a database in a cluster. Ignores a pointer map, because it is no longer maintained and is
/// [removed](crate::auto_vacuum) when the database is next used.
///
/// # Errors
/// See [`examine`].
pub fn examine_replica<S: Source + ?Sized>(source: &S) -> Result<Report, Error> {
    let mut usage = PageUsage::new(source.open()?, header::read)?;
    let header = usage.header;
    if header.is_auto_vacuum() || header.incremental_vacuum {
        walk_without_pointer_map(&mut usage)?;
        usage.header = header;
    } else {
        walk(&mut usage)?;
    }
    Ok(usage.report())
}

fn walk_without_pointer_map(usage: &mut PageUsage<'_>) -> Result<(), Error> {
    usage.header.largest_root_page = 0;
    usage.header.incremental_vacuum = false;
    freelist::walk(usage)?;
    schema::walk(usage)
}

/// Returns the readable rows of the schema table. Accepts any text encoding.
///
/// # Errors
/// See [`examine_texts`].
pub fn schema<S: Source + ?Sized>(source: &S) -> Result<Vec<SchemaEntry>, Error> {
    schema::entries(&mut PageUsage::new(source.open()?, header::read_any)?)
}

/// Returns the pages of an auto-vacuum database that are unused without its pointer map, regardless of the map's
/// content. Returns `None` if the database is otherwise corrupt.
///
/// # Errors
/// See [`header()`].
pub fn unused_without_pointer_map<S: Source + ?Sized>(
    source: &S,
) -> Result<Option<Vec<u32>>, Error> {
    let mut usage = PageUsage::new(source.open()?, header::read)?;
    walk_without_pointer_map(&mut usage)?;
    Ok(usage.is_sound().then(|| usage.unused_pages().collect()))
}

/// Like [`examine`], but fails if there is any problem.
///
/// # Errors
/// Returns [`Error::Unsound`] with the first problem. See also [`header()`].
pub fn file<S: Source + ?Sized>(source: &S) -> Result<Report, Error> {
    sound(source, examine(source)?)
}

/// Like [`examine_replica`], but fails if there is any problem.
///
/// # Errors
/// See [`file()`].
pub fn replica<S: Source + ?Sized>(source: &S) -> Result<Report, Error> {
    sound(source, examine_replica(source)?)
}

fn sound<S: Source + ?Sized>(source: &S, report: Report) -> Result<Report, Error> {
    match report.problems.first() {
        None => Ok(report),
        Some(first) => Err(Error::Unsound {
            path: source.open()?.path().display().to_string(),
            problem: Box::new(first.clone()),
            problems: report.problems.len(),
        }),
    }
}
