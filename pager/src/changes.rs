//! Change data capture: derives the rows that a transaction changed from the pages that it wrote.
//!
//! The log records a transaction as page images, in which most rows are unchanged. [`Changes`] finds the inserted,
//! deleted and updated rows of each table. It understands b-trees and records, but not SQL: table names and columns are
//! left to the caller, which reads the [schema](Schema).
//!
//! **Page ownership.** A leaf does not identify its b-tree, and its ancestors are not written with it. However, a leaf
//! belongs to the table in which a search for the leaf's first row id reaches that leaf. A fixed-size [`ChangeCache`]
//! remembers the likely owner, and a short search verifies it each time. No map of the whole database has to be built
//! or maintained, so startup cost is independent of database size. Stale pages, such as freelist pages, fail the
//! verification.
//!
//! **Row comparison.** The old and new versions of the leaves are merged by row id. A row that only moved to another
//! leaf appears in both and is skipped. A leaf that was unlinked from its tree may not have been written; it is found
//! as a child that its parent lost. A DELETE without WHERE is therefore reported row by row.
//!
//! **Overflow pages.** A row's overflow pages can be overwritten without writing its leaf. SQLite does this, although
//! this engine does not. If changed pages look like overflow pages and belong to no written row, all tables are
//! searched for their owner.
//!
//! **Changed roots.** A table whose root page changed, after VACUUM or an import, is compared in full. Two versions of
//! a 10 GB database are then read once each, using 4 bytes of memory per page.
//!
//! ```
//! use std::io::{self, Cursor};
//! use std::sync::Arc;
//!
//! use ferrolite_pager::changes::{Changes, ChangeCache, State, Transaction, When};
//! use ferrolite_pager::content::{Builder, Kind, Settings, Value, encode, values};
//!
//! struct Pages(Vec<Arc<[u8]>>);
//!
//! impl State for Pages {
//!     fn pages(&self) -> u32 {
//!         self.0.len() as u32
//!     }
//!     fn page(&self, number: u32) -> io::Result<Arc<[u8]>> {
//!         self.0.get(number as usize - 1).cloned().ok_or(io::ErrorKind::NotFound.into())
//!     }
//! }
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! // A table whose root is page 2.
//! let table = |names: &[&str]| -> Result<Pages, Box<dyn std::error::Error>> {
//!     let mut builder = Builder::new(Cursor::new(Vec::new()), 512)?;
//!     let mut tree = builder.tree(Kind::Table);
//!     for (row_id, name) in (1..).zip(names) {
//!         let mut record = Vec::new();
//!         encode(&[Value::Text(name.as_bytes())], &mut record);
//!         tree.push(Some(row_id), &record)?;
//!     }
//!     tree.finish()?;
//!     let mut schema = ["table", "t", "t", "", "CREATE TABLE t(a)"].map(|text| Value::Text(text.as_bytes()));
//!     schema[3] = Value::Integer(2);
//!     let file = builder.finish([schema], &Settings::default())?.into_inner();
//!     Ok(Pages(file.chunks(512).map(Arc::from).collect()))
//! };
//! let (before, after) = (table(&["ann", "bob", "cid"])?, table(&["ann", "bo", "cid", "dora"])?);
//! let transaction = Transaction { before: &before, after: &after, changed: &[2] };
//! let changes = Changes::new(transaction, &mut ChangeCache::default())?;
//! assert_eq!(changes.touched().collect::<Vec<_>>(), [2]);
//!
//! let rows = changes.rows(Some(2), Some(2), 100)?;
//! assert_eq!((rows.deleted().count(), rows.changed().count(), rows.inserted().count()), (0, 1, 1));
//! let mut record = Vec::new();
//! for (_, location) in rows.changed() {
//!     assert_eq!(changes.read(When::After, location, &mut record)?, 2);
//!     assert_eq!(values(&record)?, [Value::Text(b"bo")]);
//! }
//! # Ok(())
//! # }
//! ```
//!
//! The input is untrusted. Corrupt pages cause an error or wrong rows, but never a panic or an endless loop. Memory use
//! is a few bytes per page and per changed row, and the number of rows has a [limit](Changes::rows).

mod overflow_updates;
mod pages;
mod rows;
mod schema;
mod version;

use std::io;
use std::sync::Arc;

use crate::error::Error;
use pages::Touched;
use rows::Comparison;
pub use rows::{RowLocation, Rows};
pub use schema::Schema;
use version::Version;

/// A database at one point in time.
pub trait State {
    /// Returns the number of pages, or 0 if the database does not exist.
    fn pages(&self) -> u32;

    /// Returns the page with this 1-based number. The same page may be requested many times.
    ///
    /// # Errors
    /// Returns an error if the page cannot be read.
    fn page(&self, number: u32) -> io::Result<Arc<[u8]>>;
}

/// A committed transaction and the database states around it.
#[derive(Clone, Copy)]
pub struct Transaction<'t> {
    /// The database before the transaction.
    pub before: &'t dyn State,
    /// The database after the transaction.
    pub after: &'t dyn State,
    /// The written pages in ascending order. All other pages are identical in both states.
    pub changed: &'t [u32],
}

impl std::fmt::Debug for Transaction<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Transaction")
            .field("before", &self.before.pages())
            .field("after", &self.after.pages())
            .field("changed", &self.changed.len())
            .finish()
    }
}

impl Transaction<'_> {
    fn has_changed(&self, page: u32) -> bool {
        self.changed.binary_search(&page).is_ok()
    }
}

/// Selects the database state before or after a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum When {
    /// Before the transaction.
    Before,
    /// After the transaction.
    After,
}

/// Information about a database that is cached between transactions.
///
/// Transactions must be [read](Changes::new) in order, each exactly once. After a gap, start with a new cache.
#[derive(Debug, Default)]
pub struct ChangeCache {
    schema: Option<Arc<Schema>>,
    owners: pages::OwnerCache,
}

/// The changes of one transaction. See the [module documentation](self).
#[derive(Debug)]
pub struct Changes<'t> {
    transaction: Transaction<'t>,
    before: Version<'t>,
    after: Version<'t>,
    touched: Touched,
}

impl<'t> Changes<'t> {
    /// Finds the tables that a transaction changed.
    ///
    /// # Errors
    /// Returns [`Error::Io`] if a page cannot be read, and [`Error::Unsound`] if a page is corrupt.
    pub fn new(transaction: Transaction<'t>, cache: &mut ChangeCache) -> Result<Self, Error> {
        // Take the schema out of the cache, so that an error cannot leave a stale one there.
        let old = cache.schema.take();
        let before = Version::new(transaction.before, old)?;
        let schema = before.schema().if_unchanged(&transaction, &before)?;
        let after = Version::new(transaction.after, schema)?;
        let touched = Touched::find(&transaction, &before, &after, &mut cache.owners)?;
        cache.schema = Some(Arc::clone(after.schema()));
        Ok(Self {
            transaction,
            before,
            after,
            touched,
        })
    }

    /// Returns the schema before or after the transaction. Both are the same `Arc` if the schema was not written.
    #[must_use]
    pub fn schema(&self, when: When) -> &Arc<Schema> {
        self.version(when).schema()
    }

    fn version(&self, when: When) -> &Version<'t> {
        match when {
            When::Before => &self.before,
            When::After => &self.after,
        }
    }

    /// Returns the root pages of the tables that may have changed, among the tables whose root page stayed the same.
    /// This includes the schema table.
    pub fn touched(&self) -> impl Iterator<Item = u32> + '_ {
        let roots = self.after.schema().roots().iter().copied();
        self.touched.among(roots)
    }

    /// Returns whether nearly the whole database was written, as by VACUUM or an import. Root pages then do not
    /// identify tables across the transaction.
    #[must_use]
    pub fn is_everything(&self) -> bool {
        self.touched.is_everything()
    }

    /// Returns whether the b-tree with this root is a rowid table. [`rows`](Self::rows) reports only the rows of such
    /// tables.
    ///
    /// # Errors
    /// See [`new`](Self::new).
    pub fn has_row_ids(&self, when: When, root: u32) -> Result<bool, Error> {
        self.version(when).has_row_ids(root)
    }

    /// Returns the rows that differ between the old table with root `before` and the new table with root `after`. If
    /// one root is `None`, returns all rows of the other table.
    ///
    /// # Errors
    /// Returns [`Error::TooLarge`] if the result needs more than `max_locations`
    /// [stored locations](Rows::stored_locations). See also [`new`](Self::new).
    pub fn rows(
        &self,
        before: Option<u32>,
        after: Option<u32>,
        max_locations: usize,
    ) -> Result<Rows, Error> {
        let (old, new) = match (before, after) {
            (Some(before), Some(after)) if before == after && !self.touched.is_everything() => self
                .touched
                .leaves(&self.transaction, &self.before, &self.after, before)?,
            _ => {
                let all = |version: &Version<'_>, root: Option<u32>| match root {
                    Some(root) => version.leaves(root, |_| true),
                    None => Ok(Vec::new()),
                };
                (all(&self.before, before)?, all(&self.after, after)?)
            }
        };
        let comparison = match self.touched.has_overflow_updates() {
            true => Comparison::Overflow,
            false => Comparison::Local,
        };
        let (old, new) = ((&self.before, &*old), (&self.after, &*new));
        rows::compare(&self.transaction, old, new, comparison, max_locations)
    }

    /// Like [`rows`](Self::rows), but a row that is in both tables always counts as changed. The same record has
    /// different values in tables with different columns.
    ///
    /// # Errors
    /// See [`rows`](Self::rows).
    pub fn all_rows(&self, before: u32, after: u32, max_locations: usize) -> Result<Rows, Error> {
        let old = self.before.leaves(before, |_| true)?;
        let new = self.after.leaves(after, |_| true)?;
        let (old, new) = ((&self.before, &*old), (&self.after, &*new));
        rows::compare(&self.transaction, old, new, Comparison::None, max_locations)
    }

    /// Replaces the contents of `record` with the record of a row, and returns its row id.
    ///
    /// # Errors
    /// See [`new`](Self::new).
    pub fn read(
        &self,
        when: When,
        location: RowLocation,
        record: &mut Vec<u8>,
    ) -> Result<i64, Error> {
        rows::read(self.version(when), location, record)
    }
}
