//! A database of any kind that SQLite writes, made into one that a cluster can have.
//!
//! A cluster's databases have pages of one size, texts in UTF-8, and nothing in their schema but what the engine knows. Nearly all that other
//! files have besides is a matter of how things are written down. So no statement is run for a row: each table and each index of the old file
//! becomes a tree of a new one (`fill`). What is in the schema, and whence its rows come, is decided before (`plan`); the engine is shown
//! that schema without any rows, so that what it cannot do is known before the work begins, and so is the order of every index.
//!
//! | in the old file | in the new one |
//! |---|---|
//! | pages of another size, reserved bytes, a pointer map, free pages | records as they are |
//! | UTF-16 | texts in UTF-8, indexes in the order of that |
//! | an old schema format with descending indexes | indexes in the order that their words say |
//! | WITHOUT ROWID, STORED | what the dialect makes of such a table; rows with the values that it keeps (`layout`) |
//! | FTS5, FTS4 | an ordinary table with the texts (`modules`) |
//!
//! The old file has been found sound. Even so nothing is believed that would cost memory, or a panic.

mod copy_btrees;
mod dependents;
mod layout;
mod plan;
mod reindex;
mod rowid_indexes;
mod virtual_tables;

use std::fs::File;
use std::io::BufWriter;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use ferrolite_pager::content::{Builder, Content, Settings};

use crate::apply::NEWEST_SCHEMA_FORMAT;
use crate::error::Error;
use crate::import_check::{Unsupported, examine};
use plan::Plan;

// Earlier public names.
#[doc(hidden)]
pub use self::ConversionOptions as Concessions;
#[doc(hidden)]
pub use self::Progress as Watch;

/// What whoever brings a database allows to be changed in it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ConversionOptions {
    /// Bytes that are no text where a text is become U+FFFD.
    pub lossy: bool,
    /// Tables, indexes, views and triggers that are left out.
    pub without: Vec<String>,
}

/// What a database is to become, and what the file does not say any more.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Target {
    /// Bytes of a page.
    pub page_size: u32,
    /// The number of the schema.
    pub schema_cookie: u32,
    /// The schema format with which the old file was written.
    pub schema_format: u32,
}

/// How far a conversion is, for whoever waits for it.
#[derive(Debug, Default)]
pub struct Progress {
    pages: AtomicU64,
    cancelled: AtomicBool,
}

impl Progress {
    /// Pages of the old file that were read.
    #[must_use]
    pub fn pages(&self) -> u64 {
        self.pages.load(Ordering::Relaxed)
    }

    /// Has the conversion end with [`Error::Interrupted`].
    pub fn cancel(&self) {
        self.cancelled.store(true, Ordering::Relaxed);
    }

    fn step(&self, content: &Content<'_>) -> Result<(), Stop> {
        self.pages.store(content.pages_read(), Ordering::Relaxed);
        match self.cancelled.load(Ordering::Relaxed) {
            false => Ok(()),
            true => Err(Stop::Error(Error::Interrupted)),
        }
    }
}

/// Why a conversion ends early.
#[derive(Debug)]
enum Stop {
    /// There is something in the database that cannot be converted.
    Unsupported(Unsupported),
    Error(Error),
}

impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        Self::Error(error)
    }
}

impl From<ferrolite_pager::Error> for Stop {
    fn from(error: ferrolite_pager::Error) -> Self {
        Self::Error(Error::io(&error.to_string()))
    }
}

impl From<std::io::Error> for Stop {
    fn from(error: std::io::Error) -> Self {
        Self::Error(Error::io(&error.to_string()))
    }
}

/// Makes the database file `to` of the sound one `from`. Returns what in it cannot be converted, if
/// there is something; `to` is worth nothing then.
///
/// # Errors
/// When a file cannot be read or written, and [`Error::Interrupted`].
pub fn convert(
    from: &Path,
    to: &Path,
    target: &Target,
    options: &ConversionOptions,
    progress: &Progress,
) -> Result<Option<Unsupported>, Error> {
    match attempt(from, to, target, options, progress) {
        Ok(()) => Ok(None),
        Err(Stop::Unsupported(unsupported)) => Ok(Some(unsupported)),
        Err(Stop::Error(error)) => Err(error),
    }
}

/// Whether a sound database has what makes a conversion necessary, whatever the engine says of it: tables that rows are kept of in another
/// way, or not at all.
///
/// # Errors
/// When the file cannot be read.
pub fn is_needed(path: &Path) -> Result<bool, Error> {
    let look = || {
        let content = Content::open(path)?;
        Ok(Plan::new(path, &content, &ConversionOptions::default())?.changes_rows())
    };
    match look() {
        Err(Stop::Unsupported(_)) => Ok(true),
        Err(Stop::Error(error)) => Err(error),
        Ok(changes) => Ok(changes),
    }
}

fn attempt(
    from: &Path,
    to: &Path,
    target: &Target,
    options: &ConversionOptions,
    progress: &Progress,
) -> Result<(), Stop> {
    let content = Content::open(from)?;
    let mut plan = Plan::new(from, &content, options)?;
    let (page_size, header) = (target.page_size, content.header());
    let settings = Settings {
        schema_cookie: target.schema_cookie,
        user_version: header.user_version,
        application_id: header.application_id,
    };
    // The schema alone.
    let mut builder = Builder::new(BufWriter::new(create(to)?), page_size)?;
    let roots = copy_btrees::empty(&plan, &mut builder)?;
    builder.finish(plan.schema(&roots), &settings)?;
    if let Some(unsupported) = examine(to, page_size, NEWEST_SCHEMA_FORMAT)? {
        return Err(Stop::Unsupported(unsupported));
    }
    plan.load_index_orders(to, page_size)?;
    let mut builder = Builder::new(
        BufWriter::with_capacity(WRITE_BYTES, create(to)?),
        page_size,
    )?;
    let spill = to.with_extension("sort");
    let mut copier =
        copy_btrees::TreeCopier::new(&content, &plan, target, options, &spill, progress)?;
    let roots = copier.all(&mut builder)?;
    let out = builder.finish(plan.schema(&roots), &settings)?;
    out.into_inner()
        .map_err(std::io::IntoInnerError::into_error)?;
    reindex::rebuild(to, page_size, &copier.to_rebuild)
}

/// How much is written at a time.
const WRITE_BYTES: usize = 1 << 20;

fn create(path: &Path) -> std::io::Result<File> {
    crate::sys::private_file_options()
        .write(true)
        .create(true)
        .truncate(true)
        .open(path)
}
