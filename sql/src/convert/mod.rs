//! Conversion of any SQLite database file to the format that a cluster uses.
//!
//! A cluster's databases have one page size, UTF-8 text, and only schema objects that the engine supports. Nearly all
//! other differences concern only the representation, so no statement is run per row: each table and index of the old
//! file becomes a B-tree of the new one (`copy_btrees`). The new schema and the source of each object's rows are
//! decided first (`plan`). The engine then opens that schema without rows, which reveals unsupported features and the
//! order of every index before the work begins.
//!
//! | in the old file | in the new file |
//! |---|---|
//! | another page size, reserved bytes, a pointer map, free pages | the same records |
//! | UTF-16 | UTF-8 text, and indexes in UTF-8 order |
//! | an old schema format with descending indexes | indexes in their declared order |
//! | WITHOUT ROWID, STORED | the dialect's emulation of such a table, with the values that it stores (`layout`) |
//! | a definition that the engine misparses | an equivalent spelling (`definitions`) |
//! | a full-text table with unsupported options | an ordinary table with the indexed text (`virtual_tables`) |
//!
//! The old file has been validated. Its content is still not trusted where it could cause a large allocation or a
//! panic.

mod copy_btrees;
mod definitions;
mod dependents;
mod file_writer;
mod layout;
mod obstacles;
mod plan;
mod reindex;
mod rowid_indexes;
mod vector_indexes;
mod virtual_tables;

use std::io::BufWriter;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use ferrolite_pager::content::{Builder, Content, Encoding, Settings};
use ferrolite_pager::validate::SchemaEntry;
use ferrolite_pager::{FileCursor, ScratchPath};
use ferrolite_sql_runtime::error::Error;

pub use self::file_writer::FileWriter;
use crate::apply::NEWEST_SCHEMA_FORMAT;
use crate::import_check::{Unsupported, examine_at};
use definitions::Definitions;
use plan::Plan;

/// The changes that the user permits during a conversion.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ConversionOptions {
    /// Replace invalid bytes in TEXT values with U+FFFD.
    pub lossy: bool,
    /// Tables, indexes, views and triggers to omit, and [listed](ferrolite_sql_text::collations::Replacement::listed) replacements of collations.
    pub without: Vec<String>,
}

/// The parameters of the converted database, and the original schema format, which the file no longer records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Target {
    /// The page size in bytes.
    pub page_size: u32,
    /// The schema cookie.
    pub schema_cookie: u32,
    /// The schema format with which the old file was written.
    pub schema_format: u32,
}

/// The progress of a conversion, and a handle to cancel it.
#[derive(Debug, Default)]
pub struct Progress {
    pages: AtomicU64,
    cancelled: AtomicBool,
}

impl Progress {
    /// Returns the number of pages read from the old file.
    #[must_use]
    pub fn pages(&self) -> u64 {
        self.pages.load(Ordering::Relaxed)
    }

    /// Cancels the conversion, which then ends with [`Error::Interrupted`].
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
    /// The database contains something that cannot be converted.
    Unsupported(Unsupported),
    Error(Error),
}

impl Stop {
    /// Separates a refusal from an error.
    fn split<T>(result: Result<T, Self>) -> Result<Result<T, Unsupported>, Error> {
        match result {
            Ok(value) => Ok(Ok(value)),
            Err(Self::Unsupported(unsupported)) => Ok(Err(unsupported)),
            Err(Self::Error(error)) => Err(error),
        }
    }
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

/// Converts the valid database file `from` and writes the result to `to`. If an object cannot be converted, returns it;
/// `to` must then be discarded.
///
/// # Errors
/// Returns an I/O error if a file cannot be read or written, and [`Error::Interrupted`] if the conversion is cancelled.
pub fn convert(
    from: &Path,
    to: &Path,
    target: &Target,
    options: &ConversionOptions,
    progress: &Progress,
) -> Result<Option<Unsupported>, Error> {
    Ok(Conversion::new(from, to, target, options, progress)
        .run()?
        .err())
}

/// Returns whether a valid database needs a conversion even if the engine could open it: it has tables whose rows are
/// stored in a different layout, or not at all.
///
/// # Errors
/// Returns an I/O error if the file cannot be read.
pub fn is_needed(path: &Path) -> Result<bool, Error> {
    is_needed_at(&path.into())
}

/// Like [`is_needed`], for a file that may be stored through a layer.
///
/// # Errors
/// Same as [`is_needed`].
pub fn is_needed_at(path: &ScratchPath) -> Result<bool, Error> {
    let look = || {
        let content = Content::open(path)?;
        let options = ConversionOptions::default();
        let definitions = Definitions::read(path, &options)?;
        let plan = Plan::new(&definitions, &content, &options, &[])?;
        Ok(plan.changes_rows() || definitions.corrects_rowids)
    };
    Ok(Stop::split(look())?.unwrap_or(true))
}

/// A conversion that can skip unsupported objects, and reports its changes.
#[derive(Debug)]
pub struct Conversion<'c> {
    from: ScratchPath,
    to: ScratchPath,
    target: &'c Target,
    options: &'c ConversionOptions,
    progress: &'c Progress,
    skipped: Vec<SchemaEntry>,
}

// Part of the API. They are not derived, because a path's file system is a trait object.
impl std::panic::UnwindSafe for Conversion<'_> {}
impl std::panic::RefUnwindSafe for Conversion<'_> {}

impl<'c> Conversion<'c> {
    /// Prepares a conversion with the arguments of [`convert`].
    #[must_use]
    pub fn new(
        from: &'c Path,
        to: &'c Path,
        target: &'c Target,
        options: &'c ConversionOptions,
        progress: &'c Progress,
    ) -> Self {
        Self::between(from.into(), to.into(), target, options, progress)
    }

    /// Like [`new`](Self::new), for files that may be stored through a layer.
    #[must_use]
    pub fn between(
        from: ScratchPath,
        to: ScratchPath,
        target: &'c Target,
        options: &'c ConversionOptions,
        progress: &'c Progress,
    ) -> Self {
        Self {
            from,
            to,
            target,
            options,
            progress,
            skipped: Vec::new(),
        }
    }

    /// Returns all unsupported objects and those that depend on them, which [`run`](Self::run) will then omit. The inner
    /// error is an obstacle that no omission removes. Only the schema is examined.
    ///
    /// # Errors
    /// Same as [`convert`].
    pub fn skip_unsupported(&mut self) -> Result<Result<Vec<Unsupported>, Unsupported>, Error> {
        Stop::split(self.skip_obstacles())
    }

    /// Writes the new file. Returns a description of each change, or the first obstacle.
    ///
    /// # Errors
    /// Same as [`convert`].
    pub fn run(&self) -> Result<Result<Vec<String>, Unsupported>, Error> {
        Stop::split(self.write())
    }

    /// Writes the schema without rows, and has the engine load it.
    fn load_schema(&self, plan: &mut Plan) -> Result<(), Stop> {
        let page_size = self.target.page_size;
        let settings = Settings {
            schema_cookie: self.target.schema_cookie,
            user_version: 0,
            application_id: 0,
        };
        let mut builder = Builder::new(BufWriter::new(create(&self.to)?), page_size)?;
        let roots = copy_btrees::write_trees(plan, &mut builder, |_, _| Ok(()))?;
        let out = builder.finish(plan.schema(&roots), &settings)?;
        out.into_inner()
            .map_err(std::io::IntoInnerError::into_error)?;
        if let Some(unsupported) = examine_at(&self.to, page_size, NEWEST_SCHEMA_FORMAT)? {
            return Err(Stop::Unsupported(unsupported));
        }
        plan.load_index_orders(&self.to, page_size)
    }

    fn write(&self) -> Result<Vec<String>, Stop> {
        let Self {
            ref from,
            ref to,
            target,
            options,
            progress,
            ..
        } = *self;
        let content = Content::open(from)?;
        let mut plan = Plan::new(
            &Definitions::read(from, options)?,
            &content,
            options,
            &self.skipped,
        )?;
        self.load_schema(&mut plan)?;
        let (page_size, header) = (target.page_size, content.header());
        let settings = Settings {
            schema_cookie: target.schema_cookie,
            user_version: header.user_version,
            application_id: header.application_id,
        };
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
        reindex::rebuild(to, page_size, &copier.to_rebuild)?;
        let notes = format_notes(&content, page_size).chain(plan.notes.iter().cloned());
        Ok(notes.chain(copier.replacement_note()).collect())
    }
}

/// Describes the changes of the file format.
fn format_notes(content: &Content<'_>, page_size: u32) -> impl Iterator<Item = String> {
    let (old_size, reserved) = (content.header().page_size, content.header().reserved_bytes);
    [
        (old_size != page_size)
            .then(|| format!("converted the page size from {old_size} to {page_size} bytes")),
        (content.encoding() != Encoding::Utf8)
            .then(|| "converted the text from UTF-16 to UTF-8".to_owned()),
        (reserved != 0).then(|| format!("removed the {reserved} reserved bytes of each page")),
    ]
    .into_iter()
    .flatten()
}

/// The size of the write buffer.
const WRITE_BYTES: usize = 1 << 20;

fn create(path: &ScratchPath) -> std::io::Result<FileCursor> {
    let file = path.create()?;
    file.set_len(0)?;
    Ok(FileCursor::new(file, 0))
}
