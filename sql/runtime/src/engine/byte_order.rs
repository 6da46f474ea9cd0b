//! Detection of an engine that does not work in this machine's byte order.
//!
//! When the published engine balances a b-tree, it swaps the bytes of one page number even on a big-endian machine.
//! That happens between two pages in its cache, where no I/O layer can correct it, and from 65,536 pages on the wrong
//! number can name a real page. A build must therefore use a patched copy, and a page split shows whether it does.

use std::io::ErrorKind;
use std::sync::{Arc, LazyLock};

use limbo_core::io::FileSyncType;
use limbo_core::storage::database::DatabaseFile;
use limbo_core::{
    Buffer, Completion, ConnectOpts, Database, File, IO, MemoryIO, OpenFlags, OpenOptions, Result,
    SqliteDialect,
};

use super::io::{failed, failure};
use crate::error::Error;

/// Checks that the engine works in this machine's byte order. No database can be opened otherwise.
///
/// # Errors
/// Returns [`Error::Refused`] on a big-endian machine if the engine was built without its patch.
pub fn check_engine() -> Result<(), Error> {
    static FAILURE: LazyLock<Option<String>> =
        LazyLock::new(|| split_pages().err().map(|error| error.to_string()));
    if cfg!(target_endian = "little") {
        return Ok(());
    }
    match &*FAILURE {
        None => Ok(()),
        Some(failure) => Err(Error::Refused(format!(
            "the SQL engine in this build would corrupt databases on a big-endian machine; rebuild with the patched \
             copy that products/c-library/patch-engine creates, as docs/platforms.md describes. The check reported: \
             {failure}"
        ))),
    }
}

/// Splits pages of a database in memory.
fn split_pages() -> Result<()> {
    const PATH: &str = "byte order";
    let io = Arc::new(MemoryIO::new());
    let file = Small(io.open_file(PATH, OpenFlags::Create, false)?);
    let options = OpenOptions::new(Arc::new(SqliteDialect))
        .flags(OpenFlags::Create)
        .storage(Arc::new(DatabaseFile::new(Arc::new(file))));
    let connection = Database::do_open(io, PATH, options)?.connect(ConnectOpts::new())?;
    connection.execute("CREATE TABLE t(a)")?;
    // Appending a row would split a page without reading its siblings.
    for row_id in (0..8).rev() {
        connection.execute(format!(
            "INSERT INTO t(rowid, a) VALUES ({row_id}, zeroblob(1500))"
        ))?;
    }
    Ok(())
}

/// A file that rejects a read far beyond its end. The engine would panic if it got no bytes instead.
struct Small(Arc<dyn File>);

impl File for Small {
    fn pread(&self, pos: u64, c: Completion) -> Result<Completion> {
        if pos > u64::from(u32::MAX) {
            let error = failure(ErrorKind::UnexpectedEof, "test of a page split");
            return Err(failed(&c, error));
        }
        self.0.pread(pos, c)
    }

    fn pwrite(&self, pos: u64, buffer: Arc<Buffer>, c: Completion) -> Result<Completion> {
        self.0.pwrite(pos, buffer, c)
    }

    fn lock_file(&self, exclusive: bool) -> Result<()> {
        self.0.lock_file(exclusive)
    }

    fn unlock_file(&self) -> Result<()> {
        self.0.unlock_file()
    }

    fn sync(&self, c: Completion, kind: FileSyncType) -> Result<Completion> {
        self.0.sync(c, kind)
    }

    fn size(&self) -> Result<u64> {
        self.0.size()
    }

    fn truncate(&self, len: u64, c: Completion) -> Result<Completion> {
        self.0.truncate(len, c)
    }
}

#[cfg(test)]
mod tests {
    /// Otherwise no big-endian node could start, even with the patch.
    #[test]
    fn a_correct_engine_passes() {
        assert_eq!(super::split_pages().map_err(|it| it.to_string()), Ok(()));
    }
}
