//! What a transaction has changed, as SQL has it: rows of tables by name, with their values, and what became of the schema.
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
//! # What is told
//!
//! **Events are net**: one for each row that is another one after the transaction than before it, however often it was changed. A row is known
//! by its row id, in a table WITHOUT ROWID by its key; one that has got another is one row less and one row more. Nothing is told of rows
//! that stayed what they are, though all pages were written, as by VACUUM.
//!
//! **Their order** is made for those who keep a copy, in which they delete the old row and then put the new one, in place of any that is in its way:
//!
//! 1. what is dropped, and changes and new tables
//! 2. rows that are gone, of all tables; then those that have changed; then the new ones
//! 3. new indexes, which may only be possible with these rows, views, and triggers, which must not run for them
//!
//! The copy has no triggers then, and its foreign keys are not enforced, or deferred. All values and names are those after the
//! transaction: the row before is told with the columns that the table has now.
//!
//! **The schema** is told as statements that do the same to a copy. A change of a table that no ALTER TABLE explains is told as a new table
//! with all its rows. DROP TABLE speaks for the rows of the table, and for its indexes and triggers.
//!
//! **An import** is compared with what there was, so what is the same is not told. Where so much has changed that it is no use to tell it row
//! by row, there is one event, [`Event::Replaced`].
//!
//! Tables of SQLite and of the engine, as `sqlite_sequence`, do not appear.

mod columns;
mod computed_values;
mod infer_alter;
mod plan;
mod schemas;

use std::fmt;
use std::sync::Arc;

use ferrolite_pager::Error as PagerError;
use ferrolite_pager::changes::{Changes, Known, Place, When};
pub use ferrolite_pager::changes::{State, Transaction};

use crate::error::{Error, code};
use crate::value::ValueRef;
pub use columns::{Column, Table};
use plan::{Compared, Plan, Tables};

// Earlier public names.
#[doc(hidden)]
pub use self::Operation as Deed;

/// What has happened to a row, or to a part of the schema.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operation {
    /// It is new.
    Insert,
    /// It is another one.
    Update,
    /// It is gone.
    Delete,
}

/// A part of the schema.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Kind {
    /// A table.
    Table,
    /// An index.
    Index,
    /// A view.
    View,
    /// A trigger.
    Trigger,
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
        }
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.word())
    }
}

/// One of the things that a transaction has done.
#[derive(Debug)]
#[non_exhaustive]
pub enum Event<'e> {
    /// It has changed the schema.
    Definition(&'e Definition),
    /// It has changed a row.
    Row(Change<'e>),
    /// It has changed more than is told row by row: the database is to be read anew. There is no other event then.
    Replaced,
}

/// A change of the schema.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Definition {
    /// What has happened to it.
    pub deed: Operation,
    /// What it is.
    pub kind: Kind,
    /// Its name, after the change.
    pub name: String,
    /// The table that it belongs to; a table's own name.
    pub table: String,
    /// The statement that does the same to a copy: CREATE, ALTER TABLE or DROP.
    pub statement: String,
    /// What `sqlite_schema` says of it after the transaction, if it is still there.
    pub text: Option<String>,
}

/// A change of a row.
#[derive(Debug, Clone, Copy)]
pub struct Change<'e> {
    /// Its table.
    pub table: &'e Arc<Table>,
    /// The row before the transaction, unless it is new.
    pub before: Option<Row<'e>>,
    /// The row after the transaction, unless it is gone.
    pub after: Option<Row<'e>>,
}

impl Change<'_> {
    /// What has happened to the row.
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
    /// Its row id; a table WITHOUT ROWID has none.
    pub row_id: Option<i64>,
    /// The values of all columns, as a query would show them. What is stored as a text and is not UTF-8 is a blob. Where the value of a generated
    /// column cannot be worked out, so that a query fails, it is NULL.
    pub values: &'e [ValueRef<'e>],
}

/// Reads transactions of one database, each of them once and in their order; see the [module](self).
///
/// It keeps what it knows of the schema, and some 64 KB more.
#[derive(Debug)]
pub struct Reader {
    known: Known,
    tables: Tables,
    max_ranges: usize,
}

impl Default for Reader {
    fn default() -> Self {
        Self {
            known: Known::default(),
            tables: Tables::default(),
            max_ranges: Self::MAX_RANGES,
        }
    }
}

impl Reader {
    /// How many places with changed rows are told unless [something else](Self::with_max_places) is said. Rows that lie side by side take one.
    /// Each needs 16 bytes of memory.
    pub const MAX_RANGES: usize = 8 << 20;

    /// Begins anywhere. A new one is needed after an error, and when a transaction was left out.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// The same for transactions with up to so many places with changed rows. Of larger ones it says [`Event::Replaced`].
    #[must_use]
    pub fn with_max_ranges(self, max_ranges: usize) -> Self {
        Self { max_ranges, ..self }
    }

    /// Calls `each` with every event of a transaction.
    ///
    /// # Errors
    /// Those of `each`, and when a page cannot be read or the database is damaged.
    pub fn read<E: From<Error>>(
        &mut self,
        transaction: &Transaction<'_>,
        each: &mut dyn FnMut(Event<'_>) -> Result<(), E>,
    ) -> Result<(), E> {
        let changes = Changes::new(*transaction, &mut self.known).map_err(failed)?;
        let mut plan = Plan::new(&changes, &mut self.tables)?;
        if !plan.find_rows(&changes, self.max_ranges)? {
            return each(Event::Replaced);
        }
        for definition in &plan.first {
            each(Event::Definition(definition))?;
        }
        let mut emitter = Emitter {
            changes: &changes,
            records: Default::default(),
            each,
        };
        for table in &plan.tables {
            for place in table.rows.gone() {
                emitter.emit(table, Some(place), None)?;
            }
        }
        for table in &plan.tables {
            for (from, to) in table.rows.changed() {
                emitter.emit(table, Some(from), Some(to))?;
            }
        }
        for table in &plan.tables {
            for place in table.rows.come() {
                emitter.emit(table, None, Some(place))?;
            }
        }
        for definition in &plan.last {
            each(Event::Definition(definition))?;
        }
        Ok(())
    }
}

/// What the crate below says is wrong.
fn failed(error: PagerError) -> Error {
    match error.is_io() {
        true => Error::io(&error.to_string()),
        false => Error::statement(code::CORRUPT, error.to_string()),
    }
}

struct Emitter<'t, E> {
    changes: &'t Changes<'t>,
    /// Of the row before and after.
    records: [Vec<u8>; 2],
    each: &'t mut dyn FnMut(Event<'_>) -> Result<(), E>,
}

impl<E: From<Error>> Emitter<'_, E> {
    fn emit(
        &mut self,
        table: &Compared,
        before: Option<Place>,
        after: Option<Place>,
    ) -> Result<(), E> {
        let [old, new] = &mut self.records;
        let read = |when, place: Option<Place>, record| {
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
        // Written anew with the same values, or only in a column that is no more.
        if before.is_some() && before == after {
            return Ok(());
        }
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
