//! Applying transactions from another node's engine to this one.
//!
//! A follower needs no engine to keep an identical file. A follower that serves queries opens the database, and from
//! then on every transaction in the log passes through its engine as WAL frames. Open readers keep their snapshots, and
//! new readers see the applied transactions. No SQL is executed.
//!
//! The caller holds the [write lock](crate::WriteLock) like any other writer, and should be the only writer.

use std::fmt;
use std::sync::Arc;

use ferrolite_pager::format::RawHeader;
use ferrolite_sql_dialect::connections::connect;
use ferrolite_sql_runtime::engine::io::from_view;
use ferrolite_sql_runtime::engine::reader;
use ferrolite_sql_runtime::engine::write_lock::WriteLock;
use ferrolite_sql_runtime::error::Error;
use ferrolite_wal::view::{FRAME_HEADER_BYTES, TakenTransaction};
use limbo_core::{Connection, LimboError};

use crate::database::Database;

/// The maximum number of attempts to begin when checkpoints interfere.
const ATTEMPTS: u32 = 100;
/// The position in page 1 of the number that changes with the schema:
/// <https://www.sqlite.org/fileformat2.html#schema_cookie>.
pub const SCHEMA_COOKIE: std::ops::Range<usize> = 40..44;
/// The position in page 1 of the schema format number: <https://www.sqlite.org/fileformat2.html#schema_format>.
pub const SCHEMA_FORMAT: std::ops::Range<usize> = 44..48;
/// The newest schema format, which all files written by this crate use.
pub const NEWEST_SCHEMA_FORMAT: u32 = 4;

/// Applies replicated transactions to a database; see the [crate documentation](crate).
pub struct Applier {
    database: Arc<Database>,
    connection: Arc<Connection>,
}

impl fmt::Debug for Applier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Applier").field(&self.database).finish()
    }
}

/// Returns the schema cookie in page 1 of a database, which increases with each schema change. Returns `None` if the
/// page is too short.
#[must_use]
pub fn schema_cookie(first_page: &[u8]) -> Option<u32> {
    (first_page.len() >= SCHEMA_COOKIE.end).then(|| RawHeader::new(first_page).schema_cookie())
}

/// Returns the schema format number in page 1 of a database. It is 0 for an empty database, and if the page is too
/// short.
#[must_use]
pub fn schema_format(first_page: &[u8]) -> u32 {
    RawHeader::new(first_page).schema_format()
}

impl Database {
    /// Creates an [`Applier`] for the transactions of another node.
    ///
    /// # Errors
    /// Returns [`Error::Closed`] if the database is closed, or the engine's error.
    pub fn applier(self: &Arc<Self>) -> Result<Applier, Error> {
        let connection = connect(self.engine()?).map_err(|error| self.explain(error))?;
        Ok(Applier {
            database: Arc::clone(self),
            connection,
        })
    }
}

impl Applier {
    /// Applies a transaction: the final image of each changed page, and the database size in pages afterwards. The
    /// frames of the returned transaction correspond to `pages`, in order; no other caller receives it.
    ///
    /// # Errors
    /// Returns the first error of `pages`, [`Error::Closed`] if the database is closed, or the engine's error. No part
    /// of the transaction is visible then, and it must be applied before any later transaction.
    pub fn apply<E: From<Error>>(
        &mut self,
        _lock: &WriteLock,
        db_size: u32,
        pages: impl Iterator<Item = Result<(u32, Vec<u8>), E>>,
    ) -> Result<TakenTransaction, E> {
        self.commit(db_size, pages, false)
    }

    /// Like [`apply`](Self::apply), in bounded memory. Most pages of a large transaction become
    /// [unindexed](ferrolite_wal::view::WalView::has_unindexed), and its frames then do not correspond to `pages`.
    ///
    /// # Errors
    /// The same as for [`apply`](Self::apply).
    pub fn apply_bounded<E: From<Error>>(
        &mut self,
        _lock: &WriteLock,
        db_size: u32,
        pages: impl Iterator<Item = Result<(u32, Vec<u8>), E>>,
    ) -> Result<TakenTransaction, E> {
        self.commit(db_size, pages, true)
    }

    fn commit<E: From<Error>>(
        &self,
        db_size: u32,
        pages: impl Iterator<Item = Result<(u32, Vec<u8>), E>>,
        is_bounded: bool,
    ) -> Result<TakenTransaction, E> {
        let _reader = reader::enter(&self.connection);
        self.begin()?;
        self.database.view().discard_uncommitted();
        let inserted = self.insert(db_size, pages, is_bounded);
        // After a failure, frames after the last commit are discarded. After a success there are none, and looking for
        // them would take longer than applying the transaction.
        let ended = self.connection.wal_insert_end(inserted.is_ok());
        inserted?;
        ended.map_err(|error| self.database.explain(error))?;
        let taken = self.database.view().take();
        Ok(taken.ok_or_else(|| Error::io("the engine has not taken a transaction"))?)
    }

    fn begin(&self) -> Result<(), Error> {
        for _ in 0..ATTEMPTS {
            match self.connection.wal_insert_begin() {
                Err(LimboError::Busy | LimboError::BusySnapshot) => std::thread::yield_now(),
                begun => return begun.map_err(|error| self.database.explain(error)),
            }
        }
        Err(Error::Busy)
    }

    fn insert<E: From<Error>>(
        &self,
        db_size: u32,
        pages: impl Iterator<Item = Result<(u32, Vec<u8>), E>>,
        is_bounded: bool,
    ) -> Result<(), E> {
        let explain = |error| self.database.explain(error);
        let mut frames = FrameWriter::new(&self.connection).map_err(explain)?;
        let mut pages = pages.peekable();
        while let Some(page) = pages.next() {
            let (page_no, image) = page?;
            // The last frame marks the commit, so it must be recognized as the last.
            let db_size = if pages.peek().is_none() { db_size } else { 0 };
            let view = self.database.view();
            let unindexed =
                (is_bounded && db_size == 0).then(|| view.write_unindexed(page_no, &image));
            match unindexed.unwrap_or(Ok(false)) {
                // The engine updates its cache only for frames.
                Ok(true) => self.connection.get_pager().clear_page_cache(false),
                Ok(false) => frames.append(page_no, db_size, &image).map_err(explain)?,
                Err(error) => return Err(explain(from_view(&error)).into()),
            }
        }
        Ok(())
    }
}

/// Appends frames to the WAL, within the write transaction of a connection.
pub(crate) struct FrameWriter<'c> {
    connection: &'c Connection,
    /// The number of the last frame.
    frame_no: u64,
    /// The buffer for the current frame.
    frame: Vec<u8>,
}

impl<'c> FrameWriter<'c> {
    pub(crate) fn new(connection: &'c Connection) -> Result<Self, LimboError> {
        Ok(Self {
            connection,
            frame_no: connection.wal_state()?.max_frame,
            frame: Vec::new(),
        })
    }

    /// Appends a page. A `db_size` other than 0 commits the transaction.
    pub(crate) fn append(
        &mut self,
        page_no: u32,
        db_size: u32,
        image: &[u8],
    ) -> Result<(), LimboError> {
        // The engine reads these two header fields and computes the others.
        self.frame.clear();
        self.frame.extend_from_slice(&page_no.to_be_bytes());
        self.frame.extend_from_slice(&db_size.to_be_bytes());
        self.frame.resize(FRAME_HEADER_BYTES, 0);
        self.frame.extend_from_slice(image);
        self.frame_no += 1;
        let inserted = self.connection.wal_insert_frame(self.frame_no, &self.frame);
        inserted.map(drop)
    }
}
