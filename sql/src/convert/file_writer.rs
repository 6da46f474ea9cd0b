//! Runs statements on a database file that is in no cluster.

use std::sync::Arc;

use ferrolite_pager::{PageFile, ScratchPath, write_transaction};
use ferrolite_sql_runtime::error::Error;
use ferrolite_wal::view::{NoPages, TakenTransaction, WalView};

use crate::database::Database;
use crate::session::Step;

/// The maximum total size of the changed pages. They stay in memory until all statements have run.
const MAX_CHANGED_BYTES: u64 = 256 << 20;

/// Changes a database file. The file is written only by [`finish`](Self::finish).
#[derive(Debug)]
pub struct FileWriter {
    file: Arc<PageFile>,
    database: Arc<Database>,
    transactions: Vec<TakenTransaction>,
}

fn failed(error: impl ToString) -> Error {
    Error::io(&error.to_string())
}

impl FileWriter {
    /// Opens the file, whose header must be in WAL mode.
    ///
    /// # Errors
    /// Returns an error if the engine cannot read it.
    pub fn open(path: &ScratchPath, page_size: u32) -> Result<Self, Error> {
        let file = Arc::new(path.page_file().map_err(failed)?);
        let view = WalView::new(page_size, MAX_CHANGED_BYTES, Box::new(NoPages));
        let name = path.path().display().to_string();
        Ok(Self {
            database: Database::open(&name, Arc::clone(&file), Arc::new(view))?,
            file,
            transactions: Vec::new(),
        })
    }

    /// Runs one statement in a transaction of its own.
    ///
    /// # Errors
    /// Returns the statement's error.
    pub fn execute(&mut self, sql: &str) -> Result<(), Error> {
        let mut session = self.database.connect()?;
        session.take_write_lock(self.database.write_queue().try_take().ok_or(Error::Busy)?);
        if let Some(mut statement) = session.prepare(sql)? {
            while session.step(&mut statement)? == Step::Row {}
        }
        session.settle(|transaction| self.transactions.push(transaction));
        Ok(())
    }

    /// Writes the changes to the file, and returns whether there were any.
    ///
    /// # Errors
    /// Returns an error if the file cannot be written.
    pub fn finish(self) -> Result<bool, Error> {
        let view = self.database.view();
        for transaction in &self.transactions {
            let pages: Result<Vec<_>, _> = view.pages_of(transaction).collect();
            let pages = pages.map_err(failed)?;
            let pages = pages.iter().map(|page| (page.page_no, page.image.as_ref()));
            write_transaction(&self.file, view.page_size(), pages, transaction.db_size)
                .map_err(failed)?;
        }
        self.database.close();
        Ok(!self.transactions.is_empty())
    }
}
