//! Page snapshots: a consistent copy of a whole database, read page by page during concurrent writes.

use std::fmt;
use std::sync::Arc;

use ferrolite_sql_runtime::error::{Error, code};
use ferrolite_sql_runtime::value::ValueRef;

use crate::database::Database;
use crate::session::{Session, Step};

/// The pages of a database at one point in time; see [`Database::copy`].
pub struct PageSnapshot {
    from: From,
    pages: u32,
}

enum From {
    /// A session with a snapshot.
    Snapshot(Box<Session>),
    /// The file of a database that the engine cannot read, and that therefore does not change.
    File(Arc<Database>),
}

impl fmt::Debug for PageSnapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PageSnapshot")
            .field("pages", &self.pages)
            .finish_non_exhaustive()
    }
}

impl Database {
    /// Takes a snapshot of the database. Until it is dropped, checkpoints do not overwrite the pages that it needs.
    ///
    /// # Errors
    /// Returns [`Error::Closed`] if the database is closed, or the engine's error.
    pub fn copy(self: &Arc<Self>) -> Result<PageSnapshot, Error> {
        if self.engine().is_err() {
            return self.copy_of_file();
        }
        let session = self.connect()?;
        // A transaction holds a snapshot from its first read on.
        single(&session, "BEGIN")?;
        single(&session, "SELECT count(*) FROM sqlite_schema")?;
        let pages = single(&session, "PRAGMA page_count")?;
        PageSnapshot::new(From::Snapshot(Box::new(session)), pages)
    }

    fn copy_of_file(self: &Arc<Self>) -> Result<PageSnapshot, Error> {
        let len = self.view().while_open(|| self.file().len());
        let len = len.map_err(|_| Error::Closed)?;
        let len = len.map_err(|error| Error::io(&error.to_string()))?;
        let pages = len / u64::from(self.view().page_size());
        PageSnapshot::new(From::File(Arc::clone(self)), pages)
    }
}

fn single(session: &Session, sql: &str) -> Result<i64, Error> {
    let statement = session.prepare(sql)?;
    let mut statement = statement.ok_or_else(|| Error::statement(code::MISUSE, "no statement"))?;
    let mut value = 0;
    while session.step(&mut statement)? == Step::Row {
        if let Some(ValueRef::Integer(integer)) = statement.row().next() {
            value = integer;
        }
    }
    Ok(value)
}

impl PageSnapshot {
    fn new(from: From, pages: impl TryInto<u32>) -> Result<Self, Error> {
        let invalid = |_| Error::statement(code::CORRUPT, "the database has an invalid size");
        let pages = pages.try_into().map_err(invalid)?;
        Ok(Self { from, pages })
    }

    /// Returns the number of pages.
    #[must_use]
    pub fn pages(&self) -> u32 {
        self.pages
    }

    /// Reads page `page_no`, counted from 1, into `page`, which must have the size of one page.
    ///
    /// # Errors
    /// Returns [`Error::Closed`] if the database is closed, `SQLITE_CORRUPT` if there is no such page, or the engine's
    /// error.
    pub fn read(&self, page_no: u32, page: &mut [u8]) -> Result<(), Error> {
        if page_no == 0 || page_no > self.pages || page.len() != self.page_size() {
            return Err(Error::statement(
                code::CORRUPT,
                format!("there is no page {page_no}"),
            ));
        }
        let is_there = match &self.from {
            From::Snapshot(session) => session.read_page(page_no, page)?,
            From::File(database) => {
                let at = u64::from(page_no - 1) * u64::from(database.view().page_size());
                let read = || database.file().read_at(at, page);
                let read = database.view().read_if_open(read);
                let read = read.map_err(|_| Error::Closed)?;
                read.map_err(|error| Error::io(&error.to_string()))? == page.len()
            }
        };
        match is_there {
            true => Ok(()),
            false => Err(Error::statement(
                code::CORRUPT,
                format!("page {page_no} is missing"),
            )),
        }
    }

    fn page_size(&self) -> usize {
        let database = match &self.from {
            From::Snapshot(session) => session.database(),
            From::File(database) => database,
        };
        usize::try_from(database.view().page_size()).unwrap_or(0)
    }
}
