//! Finds the bytes of a snapshot that no client receives, because they may hold deleted rows.

use std::fmt;
use std::io;

use ferrolite_pager::validate::{PageReader, Unused};
use ferrolite_sql::Error;

use super::Export;

struct Reader<'a> {
    export: &'a Export,
    is_cancelled: &'a (dyn Fn() -> bool + Sync),
}

impl fmt::Debug for Reader<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.export.copy.fmt(f)
    }
}

impl PageReader for Reader<'_> {
    fn page_size(&self) -> u32 {
        self.export.page_size
    }

    fn pages(&self) -> u32 {
        self.export.copy.pages()
    }

    fn read_page(&self, page_no: u32, page: &mut [u8]) -> io::Result<()> {
        if (self.is_cancelled)() {
            return Err(io::Error::other(Error::Interrupted));
        }
        let read = self.export.copy.read(page_no, page);
        read.map_err(io::Error::other)
    }
}

impl Export {
    /// The unused bytes of all pages. Reads the whole database.
    pub(super) fn unused(&self, is_cancelled: &(dyn Fn() -> bool + Sync)) -> Result<Unused, Error> {
        let reader: &dyn PageReader = &Reader {
            export: self,
            is_cancelled,
        };
        Unused::of_database(reader).map_err(cause)
    }

    /// The unused bytes of the pages that transactions have written. Blocks on the disk.
    #[cfg(feature = "http")]
    pub(crate) fn unused_of_written_pages(&self) -> Result<Unused, Error> {
        let reader: &dyn PageReader = &Reader {
            export: self,
            is_cancelled: &|| false,
        };
        Unused::of_written_pages(reader).map_err(cause)
    }
}

/// The error of the read that has failed.
fn cause(error: ferrolite_pager::Error) -> Error {
    if let ferrolite_pager::Error::Io { source, .. } = &error
        && let Some(cause) = source.get_ref().and_then(|it| it.downcast_ref::<Error>())
    {
        return cause.clone();
    }
    Error::io(&error.to_string())
}
