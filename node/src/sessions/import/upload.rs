//! Import of a file that arrives as a byte stream of unknown length.
//!
//! The file is staged before the import starts, so that a slow upload does not hold the write lock.

use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use ferrolite_pager::format::{HEADER_BYTES, RawHeader};
use ferrolite_sql::convert::ConversionOptions;

use super::staging::StagingFile;
use super::{FileInfo, Import, ImportPreparation, refused};
use crate::replica::handle::Handle;
use crate::sessions::export::run_blocking;
use crate::sessions::failure::Failure;

/// The size of one write or read.
const PART_BYTES: usize = 1 << 20;

/// A staged upload. Its file is deleted on drop.
pub(crate) struct FileUpload {
    handle: Handle,
    staging: StagingFile,
    written: u64,
    waiting: BytesMut,
}

impl FileUpload {
    pub(crate) fn new(handle: &Handle) -> Result<Self, Failure> {
        Ok(Self {
            handle: handle.clone(),
            staging: StagingFile::create(handle)?,
            written: 0,
            waiting: BytesMut::new(),
        })
    }

    /// Appends the next bytes.
    pub(crate) async fn push(&mut self, bytes: &[u8]) -> Result<(), Failure> {
        self.waiting.extend_from_slice(bytes);
        if self.waiting.len() < PART_BYTES {
            return Ok(());
        }
        self.write().await
    }

    async fn write(&mut self) -> Result<(), Failure> {
        let part = self.waiting.split().freeze();
        let (store, bytes) = (Arc::clone(&self.handle.store), part.len() as u64);
        run_blocking(move || store.space.check(bytes)).await??;
        self.staging.write(part, self.written).await?;
        self.written += bytes;
        Ok(())
    }

    /// Replaces the database `name` with the uploaded file, on behalf of `user`. Requires the leader.
    pub(crate) async fn import(
        mut self,
        name: &str,
        user: Option<Arc<str>>,
        busy_timeout: Duration,
    ) -> Result<(), Failure> {
        self.write().await?;
        if self.written < HEADER_BYTES as u64 {
            return Err(refused("it is not an SQLite database"));
        }
        let header = self.staging.read(0, HEADER_BYTES).await?;
        let announced = announced(&header, self.written);
        let announced =
            announced.ok_or_else(|| refused("it is truncated, or not an SQLite database"))?;
        let mut import = Import::begin(&self.handle, name, announced, busy_timeout).await?;
        let page_size = usize::try_from(announced.page_size).unwrap_or(usize::MAX);
        let (mut page, at_once) = (0, PART_BYTES as u64 / announced.page_size);
        while page < announced.pages {
            let count = at_once.min(announced.pages - page);
            let len = usize::try_from(count).unwrap_or(0) * page_size;
            let pages = self.staging.read(page * announced.page_size, len).await?;
            import.take(page + 1, &pages).await?;
            page += count;
        }
        // The import has a copy of its own.
        drop(self);
        let import = ImportPreparation::begin(import, ConversionOptions::default())?;
        import.end().await?.commit(user).await
    }
}

/// Reads the page size and page count from the header of a file of `len` bytes.
fn announced(header: &[u8], len: u64) -> Option<FileInfo> {
    let header = RawHeader::new(header);
    let page_size = u64::from(header.page_size());
    let in_file = len.checked_div(page_size)?;
    let pages = header.valid_database_pages().map_or(in_file, u64::from);
    (pages <= in_file).then_some(FileInfo {
        page_size,
        pages,
        replaces: true,
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing)]
    use super::*;

    /// The page count comes from the header if that is valid, and otherwise from the file size. A truncated file is
    /// rejected.
    #[test]
    fn pages_of_a_file() {
        let mut header = [0; HEADER_BYTES];
        header[16..18].copy_from_slice(&4096_u16.to_be_bytes());
        let pages = |header: &[u8], len| announced(header, len).map(|file| file.pages);
        assert_eq!(pages(&header, 3 * 4096 + 1), Some(3));
        header[31] = 2;
        assert_eq!(pages(&header, 3 * 4096), Some(2));
        assert_eq!(pages(&header, 4096), None);
        header[27] = 1;
        assert_eq!(pages(&header, 4096), Some(1));
        header[16..18].fill(0);
        assert_eq!(pages(&header, 4096), None);
    }
}
