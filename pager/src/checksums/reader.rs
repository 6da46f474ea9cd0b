//! Sequential, read-only access to a checksum file.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use ferrolite_wal::backend::BackendFile;

use super::cache::position;
use super::{
    BLOCK_BYTES, BLOCK_PAGES, Block, CHECKSUMS_SUFFIX, CHECKSUMS_VERSION, Header, Identity,
    PageChecksum, locate, read_header,
};
use crate::directory::Directory;
use crate::error::Error;

/// A reader for scanning all checksums of a database file.
#[derive(Debug)]
pub(crate) struct ChecksumReader {
    path: PathBuf,
    file: Arc<dyn BackendFile>,
    /// The page size, or `None` if the header is corrupt.
    page_size: Option<u32>,
    /// The number and content of the last block read. The content is `None` if the block is corrupt.
    block: Option<(u32, Option<Block>)>,
    /// Number of blocks in the file.
    blocks: u32,
}

impl ChecksumReader {
    /// Opens the checksum file of the database file `name`. Returns `None` if it is missing or was never written.
    pub(crate) fn open(directory: &Directory, name: &str) -> Result<Option<ChecksumReader>, Error> {
        let name = format!("{name}{CHECKSUMS_SUFFIX}");
        let path = directory.path_of(&name);
        let Some(file) = directory.open(&name)? else {
            return Ok(None);
        };
        let page_size = match read_header(&file, &path)? {
            Header::Blank => return Ok(None),
            Header::Good(page_size) => Some(page_size),
            Header::Damaged => None,
        };
        let len = file.len().map_err(|e| Error::io("measure", &path, e))?;
        let blocks = len.div_ceil(BLOCK_BYTES as u64).saturating_sub(1);
        Ok(Some(ChecksumReader {
            path,
            file,
            page_size,
            block: None,
            blocks: u32::try_from(blocks).unwrap_or(u32::MAX),
        }))
    }

    pub(crate) fn path(&self) -> &std::path::Path {
        &self.path
    }

    /// Returns the page size, or `None` if the header is corrupt.
    pub(crate) fn page_size(&self) -> Option<u32> {
        self.page_size
    }

    /// Supplies the page size if the header is corrupt.
    pub(crate) fn assume_page_size(&mut self, page_size: u32) {
        self.page_size.get_or_insert(page_size);
    }

    /// Returns the number of pages that the file's blocks cover.
    pub(crate) fn pages(&self) -> u32 {
        self.blocks.saturating_mul(BLOCK_PAGES)
    }

    /// Returns the entry of a page. The inner error is the offset of the page's block, if that is corrupt.
    pub(crate) fn get(&mut self, page_no: u32) -> Result<Result<Option<PageChecksum>, u64>, Error> {
        let (number, slot) = locate(page_no);
        if self.block.as_ref().is_none_or(|(read, _)| *read != number) {
            let block = self
                .read(number)
                .map_err(|e| Error::io("read", &self.path, e))?;
            self.block = Some((number, block));
        }
        Ok(match &self.block {
            Some((_, Some(block))) => Ok(block.get(slot)),
            _ => Err(position(number.into())),
        })
    }

    fn read(&self, number: u32) -> io::Result<Option<Block>> {
        if number >= self.blocks {
            return Ok(Some(Block::EMPTY));
        }
        let mut bytes = [0; BLOCK_BYTES];
        self.file.read_at(position(number.into()), &mut bytes)?;
        let identity = Identity {
            version: CHECKSUMS_VERSION,
            page_size: self.page_size.unwrap_or_default(),
            number,
        };
        Ok(Block::decode(identity, &bytes))
    }
}
