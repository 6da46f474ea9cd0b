//! VACUUM: replaces the database with a [compacted copy](Content::compact) in one transaction.
//!
//! The engine's own VACUUM is not used: it builds the copy in memory, rewrites the schema text, and excludes readers.
//! Here one connection reads the pages of the current snapshot, and another appends the pages of the copy to the WAL as
//! they are produced. No SQL runs for any row or schema object, and the only temporary file is the view's spill file.
//! Most pages of a large copy are [unindexed](ferrolite_wal::view::WalView::write_unindexed), so the memory that it
//! needs does not depend on its size.
//!
//! The writing connection then loads the new schema and commits. For all sessions, including the one that runs VACUUM,
//! this is an ordinary schema change by another session. Readers keep their snapshots, and any failure before the
//! commit is a rollback.

use std::io;

use ferrolite_pager::content::Content;
use ferrolite_pager::validate::PageReader;
use ferrolite_sql_dialect as dialect;
use ferrolite_sql_runtime::budget;
use ferrolite_sql_runtime::engine::io::from_view;
use ferrolite_sql_runtime::engine::reader;
use ferrolite_sql_runtime::error::{Error, code};
use ferrolite_sql_schema::schema_rows::{begun, reload_schema};

use super::{Session, Step};
use crate::apply::FrameWriter;
use crate::page_snapshot::PageSnapshot;

impl Session {
    /// Runs VACUUM. The session holds the write lock.
    pub(super) fn vacuum(&self) -> Result<Step, Error> {
        if self.in_transaction() {
            let message = "cannot VACUUM from within a transaction";
            return Err(Error::statement(code::ERROR, message));
        }
        if self.connection.has_active_root_statement() {
            let message = "cannot VACUUM - SQL statements in progress";
            return Err(Error::statement(code::ERROR, message));
        }
        let writer = budget::unstoppable(|| self.database.connect())?;
        let _reader = reader::enter(&writer.connection);
        let rewrite = || {
            begun(&writer.connection, "BEGIN IMMEDIATE", || {
                self.write_copy(&writer)?;
                let load_schema = || {
                    reload_schema(&writer.connection)?;
                    dialect::after_change(&writer.client)
                };
                budget::unstoppable(load_schema).map_err(|error| self.explain_write(error))
            })
        };
        match self.database.view().rewrite_database(rewrite) {
            Ok(()) => {
                // This frees the old schema.
                self.connection.maybe_update_schema();
                Ok(Step::Done)
            }
            Err(_) if self.database.is_closed() => Err(Error::Closed),
            Err(error) => Err(error),
        }
    }

    /// Appends the pages of the copy to the open transaction of `writer`.
    fn write_copy(&self, writer: &Session) -> Result<(), Error> {
        let original = Original {
            snapshot: budget::unstoppable(|| self.database.copy())?,
            page_size: self.database.view().page_size(),
        };
        // The engine updates its cache only for frames.
        writer.connection.get_pager().clear_page_cache(false);
        let mut frames = FrameWriter::new(&writer.connection)?;
        let write = |page_no, page: &[u8]| {
            let written = match self.database.view().write_unindexed(page_no, page) {
                Ok(true) => Ok(()),
                Ok(false) => frames.append(page_no, 0, page),
                Err(error) => Err(from_view(&error)),
            };
            written.map_err(|error| io::Error::other(self.explain_write(error)))
        };
        let original: &dyn PageReader = &original;
        let copied = Content::open(original).and_then(|content| content.compact(write));
        copied.map_err(|error| explain(&error))
    }
}

/// The database before VACUUM. Each page that is read counts against the statement's budget.
#[derive(Debug)]
struct Original {
    snapshot: PageSnapshot,
    page_size: u32,
}

impl PageReader for Original {
    fn page_size(&self) -> u32 {
        self.page_size
    }

    fn pages(&self) -> u32 {
        self.snapshot.pages()
    }

    fn read_page(&self, page_no: u32, page: &mut [u8]) -> io::Result<()> {
        if budget::tick() {
            return Err(io::Error::other(Error::Interrupted));
        }
        // Values are copied in parts, so they need no memory reservation.
        budget::unstoppable(|| self.snapshot.read(page_no, page)).map_err(io::Error::other)
    }
}

/// Returns the error of the read or write that has failed. Any other failure of the copy is due to corruption.
fn explain(error: &ferrolite_pager::Error) -> Error {
    let ferrolite_pager::Error::Io { source, .. } = error else {
        let message = format!("database disk image is malformed: {error}");
        return Error::statement(code::CORRUPT, message);
    };
    let cause = source.get_ref().and_then(|it| it.downcast_ref::<Error>());
    cause.map_or_else(|| Error::io(&error.to_string()), Error::clone)
}
