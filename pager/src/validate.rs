//! Whether bytes are an SQLite database that can be replicated.
//!
//! A file may come from anywhere: a user imports it, a peer sends it, a disk gives it back. Before it is opened by an
//! engine it is looked at here, by code that believes nothing: no bytes whatsoever make it panic, loop or ask for
//! memory without bound. Every page is read once; kept are a bit per page and what is due on one path of a tree.
//!
//! What is checked is the structure, page by page: the header; every b-tree from its root in the schema (page types,
//! depth, cells that lie in their page and do not overlap, records that fill their payload, row ids in order); overflow
//! chains and their lengths; the free list and its count; the pointer map of an auto-vacuum database; and that every page
//! is used for exactly one of these. What is not: whether an index holds the rows of its table in the order of its
//! collation, and whether values satisfy their constraints. That needs SQL, and `PRAGMA integrity_check` does it.
//!
//! [`file()`] says yes or why not, [`examine`] lists all that is wrong, [`header()`] looks at the first page only:
//!
//! ```
//! use ferrolite_pager::validate;
//!
//! let error = validate::file(b"no database".as_slice()).unwrap_err();
//! assert!(error.is_not_a_database());
//! ```
//!
//! A file that a checkpoint is at work on, or that a snapshot has just brought, may be half-way between two states. It is
//! to be validated once the log has been redone up to the checkpoint's target.
//!
//! Section numbers are those of "Database File Format" at sqlite.org/fileformat2.html.

mod freelist;
pub(crate) mod header;
mod page_usage;
mod pointer_map;
mod schema;
mod source;
mod tree;
mod utf8;

use std::fmt;

pub use crate::format::{Header, TreeKind};
pub use page_usage::MAX_PROBLEMS;
pub use schema::SchemaEntry;
pub use source::Source;
pub(crate) use source::{OpenFile, Opened};
pub use utf8::{InvalidText, InvalidTexts};

use crate::error::Error;
use page_usage::PageUsage;

/// What a database turned out to be.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Report {
    /// What its first page says.
    pub header: Header,
    /// Pages of the database.
    pub pages: u32,
    /// Tables and indexes, with the schema itself.
    pub trees: u32,
    /// Pages of their b-trees.
    pub tree_pages: u32,
    /// Pages of content that did not fit into these.
    pub overflow_pages: u32,
    /// Pages of the free list.
    pub free_pages: u32,
    /// What is wrong, in the order of its finding; at most [`MAX_PROBLEMS`]. Empty for a sound database.
    pub problems: Vec<Problem>,
}

impl Report {
    /// Whether nothing is wrong.
    #[must_use]
    pub fn is_sound(&self) -> bool {
        self.problems.is_empty()
    }
}

/// Something that is wrong in a database, and where.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Problem {
    /// The page in which it was seen, counted from 1.
    pub page: u32,
    /// What is wrong, for a person.
    pub description: String,
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "page {}: {}", self.page, self.description)
    }
}

/// Reads the first page's header, and checks it and the length of the file.
///
/// # Errors
/// [`Error::NotADatabase`] with the reason when it is no SQLite database, or one that cannot be replicated;
/// [`Error::Io`] when it cannot be read.
pub fn header<S: Source + ?Sized>(source: &S) -> Result<Header, Error> {
    Ok(header::read(&source.open()?)?.0)
}

/// Looks at every page of a path, a [`PageFile`](crate::PageFile) or bytes, and reports what is wrong.
///
/// # Errors
/// As [`header()`]: without a header there is nothing to look at.
pub fn examine<S: Source + ?Sized>(source: &S) -> Result<Report, Error> {
    let opened = source.open()?;
    let (header, pages) = header::read(&opened)?;
    let mut usage = PageUsage::new(&opened, header, pages);
    walk(&mut usage)?;
    Ok(usage.report())
}

/// Looks at every page of a database in any of SQLite's encodings as [`examine`] does, but not at what its pointer map says: whoever takes
/// such a database has no use for that. In one that is said to be in UTF-8 it looks at the texts of every table as well.
///
/// # Errors
/// As there, but for the encoding.
pub fn examine_texts<S: Source + ?Sized>(source: &S) -> Result<(Report, InvalidTexts), Error> {
    let opened = source.open()?;
    let (header, pages) = header::read_any(&opened)?;
    let mut usage = PageUsage::new(&opened, header, pages);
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

/// Looks at every page of a database of a cluster as [`examine`] does. If it has a pointer map, that is of no account: nobody
/// keeps it any more, and the database [gives it up](crate::auto_vacuum) when it is next used.
///
/// # Errors
/// As there.
pub fn examine_replica<S: Source + ?Sized>(source: &S) -> Result<Report, Error> {
    let opened = source.open()?;
    let (header, pages) = header::read(&opened)?;
    let mut usage = PageUsage::new(&opened, header, pages);
    if has_pointer_map(&header) {
        walk_without_pointer_map(&mut usage)?;
        usage.header = header;
    } else {
        walk(&mut usage)?;
    }
    Ok(usage.report())
}

fn has_pointer_map(header: &Header) -> bool {
    header.is_auto_vacuum() || header.incremental_vacuum
}

fn walk_without_pointer_map(usage: &mut PageUsage<'_>) -> Result<(), Error> {
    usage.header.largest_root_page = 0;
    usage.header.incremental_vacuum = false;
    freelist::walk(usage)?;
    schema::walk(usage)
}

/// The rows of the schema, as far as they can be read. The database's texts may be in any of SQLite's encodings.
///
/// # Errors
/// As [`examine_texts`].
pub fn schema<S: Source + ?Sized>(source: &S) -> Result<Vec<SchemaEntry>, Error> {
    let opened = source.open()?;
    let (header, pages) = header::read_any(&opened)?;
    schema::entries(&mut PageUsage::new(&opened, header, pages))
}

/// The pages of an auto-vacuum database that are of no use without its pointer map, whatever state that is in; `None` when
/// the database is damaged otherwise.
///
/// # Errors
/// As [`header()`].
pub fn unused_without_pointer_map<S: Source + ?Sized>(
    source: &S,
) -> Result<Option<Vec<u32>>, Error> {
    let opened = source.open()?;
    let (header, pages) = header::read(&opened)?;
    let mut usage = PageUsage::new(&opened, header, pages);
    walk_without_pointer_map(&mut usage)?;
    Ok(usage.is_sound().then(|| usage.unused_pages().collect()))
}

/// Looks at every page as [`examine`] does, and refuses a database with anything wrong.
///
/// # Errors
/// As [`header()`], and [`Error::Unsound`] with the first problem.
pub fn file<S: Source + ?Sized>(source: &S) -> Result<Report, Error> {
    sound(source, examine(source)?)
}

/// Looks at every page as [`examine_replica`] does, and refuses a database with anything wrong.
///
/// # Errors
/// As [`file()`].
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

// Former names, kept for compatibility.
#[doc(hidden)]
pub use self::{InvalidText as ForeignText, InvalidTexts as ForeignTexts};
