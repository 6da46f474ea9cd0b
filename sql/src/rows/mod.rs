//! Logical decoding of a transaction's pages into row changes and schema changes.
//!
//! ```
//! use std::sync::Arc;
//! use ferrolite_sql::rows::{Event, Reader, State, Transaction};
//! # use ferrolite_sql::{Database, Error};
//! # struct Pages(Vec<Arc<[u8]>>);
//! # impl State for Pages {
//! #     fn pages(&self) -> u32 { self.0.len() as u32 }
//! #     fn page(&self, number: u32) -> std::io::Result<Arc<[u8]>> { Ok(Arc::clone(&self.0[number as usize - 1])) }
//! # }
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let directory = tempfile::tempdir()?;
//! # let file = Arc::new(ferrolite_pager::PageFile::open(&directory.path().join("a"))?);
//! # let view = Arc::new(ferrolite_wal::view::WalView::new(4096, 1 << 30, Box::new(ferrolite_wal::view::NoPages)));
//! # let database = Database::open("a", file, view)?;
//! # let mut session = database.connect()?;
//! # let state = || -> Result<Pages, Box<dyn std::error::Error>> {
//! #     let copy = database.copy()?;
//! #     let mut pages = Vec::new();
//! #     for number in 1..=copy.pages() {
//! #         let mut page = vec![0; 4096];
//! #         copy.read(number, &mut page)?;
//! #         pages.push(page.into());
//! #     }
//! #     Ok(Pages(pages))
//! # };
//! # let mut run = |sql: &str| -> Result<(), Error> {
//! #     let mut statement = session.prepare(sql)?.ok_or(Error::Busy)?;
//! #     session.take_write_lock(database.write_queue().try_take().ok_or(Error::Busy)?);
//! #     session.step(&mut statement)?;
//! #     session.settle(drop);
//! #     Ok(())
//! # };
//! run("CREATE TABLE t(id INTEGER PRIMARY KEY, name TEXT)")?;
//! let before = state()?;
//! run("INSERT INTO t VALUES (7, 'fiona')")?;
//! let after = state()?;
//!
//! let mut events = Vec::new();
//! let transaction = Transaction { before: &before, after: &after, changed: &[1, 2] };
//! Reader::new().read::<Error>(&transaction, &mut |event| {
//!     if let Event::Row(change) = event {
//!         events.push(format!("{:?} {}: {:?}", change.operation(), change.table.name, change.after));
//!     }
//!     Ok(())
//! })?;
//! assert_eq!(events, [r#"Insert t: Some(Row { row_id: Some(7), values: [Integer(7), Text("fiona")] })"#]);
//! # Ok(())
//! # }
//! ```
//!
//! # Events
//!
//! **Events are net changes**: there is one for each row that differs after the transaction, however often it was
//! changed. A row is identified by its rowid, or by its primary key in a WITHOUT ROWID table. A change of that identity
//! is a delete and an insert. Unchanged rows are not reported even if all pages were rewritten, as by VACUUM.
//!
//! **Their order** suits a replica that deletes the old row and then inserts the new one, replacing any conflicting
//! row:
//!
//! 1. dropped objects, altered tables and new tables;
//! 2. deleted rows of all tables, then updated rows, then inserted rows;
//! 3. new indexes, which may be valid only with these rows, then views, and triggers, which must not fire for these
//!    rows;
//! 4. the rows of shadow tables, in the same order as other rows;
//! 5. statements that set AUTOINCREMENT counters, statistics, `user_version` and `application_id`.
//!
//! Release 0.3.0 reports only the first three groups. The others follow them, so that an event has the same number on
//! all nodes during an upgrade.
//!
//! The replica is assumed to have no triggers at that time, and its foreign keys to be off or deferred. All values and
//! names are those after the transaction: an old row is reported with the table's new columns.
//!
//! **Schema changes** are reported as statements that have the same effect on a replica. A change to a table that no
//! ALTER TABLE explains is reported as a new table with all its rows. DROP TABLE implies the deletion of the table's
//! rows, indexes and triggers.
//!
//! **An import** is compared with the previous content, so unchanged data is not reported. If too much has changed to
//! report row by row, there is a single event, [`Event::Replaced`].
//!
//! **A virtual table** is reported as its definition and the rows of its shadow tables, which hold its whole state.
//! Its own rows would not suffice: a contentless index has none, and external content need not match its index.

mod columns;
mod computed_values;
mod infer_alter;
mod metadata;
mod plan;
mod renames;
mod schemas;
mod virtual_tables;

use std::fmt;
use std::sync::Arc;

use ferrolite_pager::Error as PagerError;
use ferrolite_pager::changes::{ChangeCache, Changes, RowLocation, When};
use ferrolite_sql_runtime::error::{Error, code};
use ferrolite_sql_runtime::value::ValueRef;

use metadata::Metadata;
use plan::{Compared, Plan, Tables};

pub use ferrolite_pager::changes::{State, Transaction};

pub use columns::{Column, Table};

/// The operation on a row or a schema object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operation {
    /// It was created.
    Insert,
    /// It was modified.
    Update,
    /// It was removed.
    Delete,
}

/// The type of a schema object, or of other metadata.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Kind {
    /// A table.
    Table,
    /// An index.
    Index,
    /// A view.
    View,
    /// A trigger.
    Trigger,
    /// The AUTOINCREMENT counter of a table.
    Sequence,
    /// The statistics of a table, which ANALYZE collects.
    Statistics,
    /// `user_version` or `application_id`.
    Pragma,
}

impl Kind {
    fn of(word: &str) -> Option<Self> {
        let all = [Self::Table, Self::Index, Self::View, Self::Trigger];
        all.into_iter().find(|kind| kind.word() == word)
    }

    fn word(self) -> &'static str {
        match self {
            Self::Table => "table",
            Self::Index => "index",
            Self::View => "view",
            Self::Trigger => "trigger",
            Self::Sequence => "sequence",
            Self::Statistics => "statistics",
            Self::Pragma => "pragma",
        }
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.word())
    }
}

/// One change that a transaction has made.
#[derive(Debug)]
#[non_exhaustive]
pub enum Event<'e> {
    /// A schema change.
    Definition(&'e Definition),
    /// A row change.
    Row(Change<'e>),
    /// Too much has changed to report row by row, and the consumer must read the whole database again. The transaction
    /// has no other event.
    Replaced,
}

/// A schema change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Definition {
    /// The operation on the object.
    pub deed: Operation,
    /// The type of the object.
    pub kind: Kind,
    /// The object's name after the change.
    pub name: String,
    /// The table that the object belongs to, or a table's own name. Empty for statistics and pragmas.
    pub table: String,
    /// The statement that has the same effect on a replica.
    pub statement: String,
    /// The object's definition in `sqlite_schema` after the transaction, unless it was dropped.
    pub text: Option<String>,
}

/// A row change.
#[derive(Debug, Clone, Copy)]
pub struct Change<'e> {
    /// The row's table.
    pub table: &'e Arc<Table>,
    /// The row before the transaction, unless it was inserted.
    pub before: Option<Row<'e>>,
    /// The row after the transaction, unless it was deleted.
    pub after: Option<Row<'e>>,
}

impl Change<'_> {
    /// Returns the operation on the row.
    #[must_use]
    pub fn operation(&self) -> Operation {
        match (self.before, self.after) {
            (None, _) => Operation::Insert,
            (Some(_), Some(_)) => Operation::Update,
            (Some(_), None) => Operation::Delete,
        }
    }
}

/// A row of a table.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Row<'e> {
    /// The rowid, or `None` in a WITHOUT ROWID table.
    pub row_id: Option<i64>,
    /// The values of all columns, as a query would return them. Stored text that is not UTF-8 is reported as a blob. A
    /// generated column whose evaluation fails is NULL.
    pub values: &'e [ValueRef<'e>],
}

/// Decodes the transactions of one database, each once and in order; see the [module documentation](self).
///
/// It caches the schema and uses about 64 KB in addition.
#[derive(Debug)]
pub struct Reader {
    known: ChangeCache,
    tables: Tables,
    metadata: Metadata,
    max_ranges: usize,
}

impl Default for Reader {
    fn default() -> Self {
        Self {
            known: ChangeCache::default(),
            tables: Tables::default(),
            metadata: Metadata::default(),
            max_ranges: Self::MAX_RANGES,
        }
    }
}

impl Reader {
    /// The default for the [maximum number](Self::with_max_ranges) of ranges of changed rows in a transaction. Adjacent
    /// rows form one range, and each range needs 16 bytes of memory.
    pub const MAX_RANGES: usize = 8 << 20;

    /// Creates a reader that can start at any transaction. A new reader is needed after an error, and after a
    /// transaction was skipped.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the maximum number of ranges of changed rows in a transaction. Larger transactions are reported as
    /// [`Event::Replaced`].
    #[must_use]
    pub fn with_max_ranges(self, max_ranges: usize) -> Self {
        Self { max_ranges, ..self }
    }

    /// Calls `each` with every event of a transaction.
    ///
    /// # Errors
    /// Returns the first error of `each`, an I/O error if a page cannot be read, or `SQLITE_CORRUPT` if the database is
    /// corrupt.
    pub fn read<E: From<Error>>(
        &mut self,
        transaction: &Transaction<'_>,
        each: &mut dyn FnMut(Event<'_>) -> Result<(), E>,
    ) -> Result<(), E> {
        let changes = Changes::new(*transaction, &mut self.known).map_err(failed)?;
        let mut plan = Plan::new(&changes, &mut self.tables)?;
        if !plan.find_rows(&changes, self.max_ranges)? {
            self.metadata = Metadata::default();
            return each(Event::Replaced);
        }
        let mut emitter = Emitter {
            changes: &changes,
            records: Default::default(),
            each,
        };
        emitter.definitions(&plan.first)?;
        emitter.rows(&plan.tables)?;
        emitter.definitions(&plan.last)?;
        emitter.rows(&plan.shadows)?;
        emitter.definitions(&self.metadata.statements(transaction, &changes, &plan)?)
    }
}

/// Converts an error of the pager.
fn failed(error: PagerError) -> Error {
    match error.is_io() {
        true => Error::io(&error.to_string()),
        false => Error::statement(code::CORRUPT, error.to_string()),
    }
}

/// Unlike `==`, distinguishes 0.0 from -0.0.
fn is_same(values: (&ValueRef<'_>, &ValueRef<'_>)) -> bool {
    match values {
        (ValueRef::Real(one), ValueRef::Real(other)) => one.to_bits() == other.to_bits(),
        (one, other) => one == other,
    }
}

struct Emitter<'t, E> {
    changes: &'t Changes<'t>,
    /// Buffers for the old and the new record.
    records: [Vec<u8>; 2],
    each: &'t mut dyn FnMut(Event<'_>) -> Result<(), E>,
}

impl<E: From<Error>> Emitter<'_, E> {
    fn definitions(&mut self, definitions: &[Definition]) -> Result<(), E> {
        let mut events = definitions.iter().map(Event::Definition);
        events.try_for_each(&mut *self.each)
    }

    fn rows(&mut self, tables: &[Compared]) -> Result<(), E> {
        for table in tables {
            for place in table.rows.deleted() {
                self.emit(table, Some(place), None)?;
            }
        }
        for table in tables {
            for (from, to) in table.rows.changed() {
                self.emit(table, Some(from), Some(to))?;
            }
        }
        for table in tables {
            for place in table.rows.inserted() {
                self.emit(table, None, Some(place))?;
            }
        }
        Ok(())
    }

    fn emit(
        &mut self,
        table: &Compared,
        before: Option<RowLocation>,
        after: Option<RowLocation>,
    ) -> Result<(), E> {
        let [old, new] = &mut self.records;
        let read = |when, place: Option<RowLocation>, record| {
            let read = place.map(|place| self.changes.read(when, place, record));
            read.transpose().map_err(failed)
        };
        let ids = (
            read(When::Before, before, old)?,
            read(When::After, after, new)?,
        );
        let is = table.shown();
        let before = ids.0.map(|id| table.values_before(old, id)).transpose()?;
        let after = ids.1.map(|id| is.values(new, id)).transpose()?;
        let (before, after) = (
            before.as_ref().map(|values| values.all()),
            after.as_ref().map(|values| values.all()),
        );
        // The row was rewritten with the same values, or changed only in a dropped column.
        if let (Some(before), Some(after)) = (&before, &after)
            && before.iter().zip(after.iter()).all(is_same)
        {
            return Ok(());
        }
        table.largest_id.set(table.largest_id.get().max(ids.1));
        let row = |id: Option<i64>| id.filter(|_| is.has_row_ids);
        (self.each)(Event::Row(Change {
            table: is,
            before: before.as_ref().map(|values| Row {
                row_id: row(ids.0),
                values,
            }),
            after: after.as_ref().map(|values| Row {
                row_id: row(ids.1),
                values,
            }),
        }))
    }
}
