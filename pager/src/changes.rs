//! Which rows a transaction has changed, read off the pages that it wrote.
//!
//! A transaction is known by its pages, and most of what a page holds has stayed the same. [`Changes`] finds the rows that came,
//! went or changed, table by table. It knows trees and records and no SQL: what a table is called, and what its columns are, is for
//! whoever reads the [schema](Schema).
//!
//! **Whose page is it?** Nothing in a leaf says to which tree it belongs, and the pages above it are not written with it. But its rows are
//! found from the root of their tree by their row ids. So a leaf belongs to that table from whose root the way to its first row
//! leads to it; which one that is, is remembered as a guess ([`ChangeCache`], of a fixed size) and proved each time with some steps. So there is
//! no map of the whole database to build and to keep right, and a start costs nothing, however large the database is. Stale pages,
//! as those of the free list, prove nothing.
//!
//! **Which rows differ?** Those leaves as they were, and as they are, are merged by row id. A row that has only moved to another leaf is in
//! both, and is passed over. Leaves that were taken out of their tree need not have been written: they are found as the children that
//! the pages above them have lost. So DELETE without WHERE is told row by row.
//!
//! **Large values.** The pages behind a row can be overwritten without it. This engine never does so, SQLite does; where pages have
//! changed that look like it and belong to no row that was written, all tables are searched for them.
//!
//! **Other trees.** What has another root than it had, after VACUUM or an import, is compared as a whole. Two databases of 10 GB are read
//! once each then, with 4 bytes of memory for a page.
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
//! // A table with these names, whose root is page 2.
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
//! Nothing is believed: damaged pages give an error or wrong rows, but no panic, no endless loop, and no more memory than some bytes for each
//! page and each row that differs, of which there is a [limit](Changes::rows).

mod overflow_updates;
mod pages;
mod rows;
mod schema;
mod version;

use std::io;
use std::sync::Arc;

use crate::error::Error;
use pages::Touched;
pub use rows::{RowLocation, Rows};
pub use schema::Schema;
use version::Version;

/// A database at one moment.
pub trait State {
    /// Pages of the database; 0 for one that does not exist.
    fn pages(&self) -> u32;

    /// A page by its number, from 1. It is asked for again and again.
    ///
    /// # Errors
    /// When it cannot be read.
    fn page(&self, number: u32) -> io::Result<Arc<[u8]>>;
}

/// A committed transaction, with the database before and after it.
#[derive(Clone, Copy)]
pub struct Transaction<'t> {
    /// The database before it.
    pub before: &'t dyn State,
    /// The database after it.
    pub after: &'t dyn State,
    /// The pages that it wrote, in ascending order. All others are the same before and after.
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

/// Before a transaction or after it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum When {
    /// Before it.
    Before,
    /// After it.
    After,
}

/// What is known of a database between two transactions. They are to be [read](Changes::new) in their order, each of them once; after
/// a gap one begins with a new value.
#[derive(Debug, Default)]
pub struct ChangeCache {
    schema: Option<Arc<Schema>>,
    owners: pages::OwnerCache,
}

/// What a transaction has changed; see the [module](self).
#[derive(Debug)]
pub struct Changes<'t> {
    transaction: Transaction<'t>,
    before: Version<'t>,
    after: Version<'t>,
    touched: Touched,
}

impl<'t> Changes<'t> {
    /// Finds the tables that a transaction has changed.
    ///
    /// # Errors
    /// [`Error::Io`] when a page cannot be read, and [`Error::Unsound`] for pages that are none.
    pub fn new(transaction: Transaction<'t>, cache: &mut ChangeCache) -> Result<Self, Error> {
        // An error leaves nothing behind that might be wrong.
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

    /// The schema before or after the transaction. It is the same value if nothing in it was written.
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

    /// The roots of the tables that may have changed, among those that have the same root before and after. The schema is one of them.
    pub fn touched(&self) -> impl Iterator<Item = u32> + '_ {
        let roots = self.after.schema().roots().iter().copied();
        self.touched.among(roots)
    }

    /// Whether nearly all of the database was written, as by VACUUM or an import. Roots say nothing then of which table is which.
    #[must_use]
    pub fn is_everything(&self) -> bool {
        self.touched.is_everything()
    }

    /// Whether the tree with this root is that of a table with row ids. The rows of others are not [told](Self::rows).
    ///
    /// # Errors
    /// As for [`new`](Self::new).
    pub fn has_row_ids(&self, when: When, root: u32) -> Result<bool, Error> {
        self.version(when).has_row_ids(root)
    }

    /// The rows that differ between the table that had its root `before` and the one that has it `after`. Without one of them, these are all
    /// rows of the other.
    ///
    /// # Errors
    /// [`Error::TooLarge`] when these take more than `max_locations` [places](Rows::stored_locations), and those of [`new`](Self::new).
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
        let check_overflow = self.touched.has_overflow_updates();
        rows::compare(
            &self.transaction,
            (&self.before, &old),
            (&self.after, &new),
            check_overflow,
            max_locations,
        )
    }

    /// Reads the record of a row in place of what `record` holds, and returns its row id.
    ///
    /// # Errors
    /// As for [`new`](Self::new).
    pub fn read(
        &self,
        when: When,
        location: RowLocation,
        record: &mut Vec<u8>,
    ) -> Result<i64, Error> {
        rows::read(self.version(when), location, record)
    }
}

// Former names, kept for compatibility.
#[doc(hidden)]
pub use self::{ChangeCache as Known, RowLocation as Place};
