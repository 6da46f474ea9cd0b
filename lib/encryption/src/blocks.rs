//! Maps the bytes of a file to encrypted blocks.
//!
//! A block holds its file's ID, a nonce, its content, the number of bytes in use, and a tag. That number matters only in the last block, where it gives
//! the length of the file; the bytes after it are zeros. A block is always stored whole, so that appending to it changes one sector and
//! not also the stored length. A stored block of zeros is a hole.

use std::io;
use std::ops::Range;

use ferrolite_wal::backend::{BackendFile, Layout};

use crate::cipher::{Aead, NONCE_BYTES, TAG_BYTES, fill_random};
use crate::header::{FileId, SECTOR_BYTES, layout_code};

const ID_BYTES: usize = size_of::<FileId>();
const CONTENT_AT: usize = ID_BYTES + NONCE_BYTES;
const OVERHEAD_BYTES: usize = CONTENT_AT + 4 + TAG_BYTES;
/// How much of a file is searched for an authentic block if its header is lost.
const SEARCHED_BYTES: u64 = 256 << 10;
/// The size of the buffer for a large transfer.
const BUFFER_BYTES: usize = 256 << 10;

/// The stored offset and bytes of each block that a write changes only in part.
type Originals = Vec<(u64, Vec<u8>)>;

/// The blocks of one file. The caller excludes concurrent writers.
#[derive(Clone, Copy)]
pub(crate) struct Blocks<'a> {
    pub(crate) stored: &'a dyn BackendFile,
    pub(crate) aead: &'a Aead,
    pub(crate) file: FileId,
    pub(crate) layout: Layout,
    /// Whether a write may be in progress, so that a block which fails authentication need not be corrupt. It is then always an error.
    pub(crate) may_race: bool,
}

/// The number of bytes of the file in each block.
pub(crate) fn content_bytes(layout: Layout) -> usize {
    match layout {
        Layout::Records => SECTOR_BYTES - OVERHEAD_BYTES,
        Layout::Pages(bytes) => bytes as usize,
    }
}

/// The stored size of a file of `len` bytes.
pub(crate) fn stored_bytes(layout: Layout, len: u64) -> u64 {
    let size = content_bytes(layout) as u64;
    SECTOR_BYTES as u64 + len.div_ceil(size) * (size + OVERHEAD_BYTES as u64)
}

fn corrupt(index: u64) -> io::Error {
    let message = format!("block {index} fails authentication");
    io::Error::new(io::ErrorKind::InvalidData, message)
}

pub(crate) fn is_corrupt(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::InvalidData
}

/// A range of the content of a decrypted block.
fn content(block: &mut [u8], range: Range<usize>) -> &mut [u8] {
    let range = CONTENT_AT + range.start..CONTENT_AT + range.end;
    block.get_mut(range).unwrap_or_default()
}

impl Blocks<'_> {
    fn size(&self) -> usize {
        content_bytes(self.layout)
    }

    fn stride(&self) -> usize {
        self.size() + OVERHEAD_BYTES
    }

    /// The stored offset of a block.
    pub(crate) fn position(&self, index: u64) -> io::Result<u64> {
        let position = index
            .checked_mul(self.stride() as u64)
            .and_then(|it| it.checked_add(SECTOR_BYTES as u64));
        position.ok_or_else(|| io::ErrorKind::FileTooLarge.into())
    }

    /// Returns the block with the byte at `offset`, the offset in that block, and how many blocks of these `len` bytes fit the buffer.
    fn span(&self, offset: u64, len: usize) -> (u64, usize, usize) {
        let size = self.size();
        let skip = usize::try_from(offset % size as u64).unwrap_or(0);
        let count = skip.saturating_add(len).div_ceil(size);
        (
            offset / size as u64,
            skip,
            count.min(BUFFER_BYTES / self.stride()),
        )
    }

    /// The associated data, which binds a block to its file and position.
    fn context(&self, index: u64) -> [u8; 20] {
        let mut context = [0; 20];
        context[..8].copy_from_slice(&self.file);
        context[8..12].copy_from_slice(&layout_code(self.layout).to_le_bytes());
        context[12..].copy_from_slice(&index.to_le_bytes());
        context
    }

    fn decrypt<'b>(&self, index: u64, block: &'b mut [u8]) -> Option<&'b mut [u8]> {
        let (_, message) = block
            .split_first_chunk_mut()
            .filter(|(id, _)| **id == self.file)?;
        self.aead.open(&self.context(index), message)
    }

    /// Finds the ID and layout of a file that has lost its header, in a block that is authentic with them.
    pub(crate) fn identify(
        stored: &dyn BackendFile,
        aead: &Aead,
    ) -> io::Result<Option<(FileId, Layout)>> {
        let len = stored.len()?.saturating_sub(SECTOR_BYTES as u64);
        let mut start = vec![0; usize::try_from(len.min(SEARCHED_BYTES)).unwrap_or(0)];
        stored.read_at(SECTOR_BYTES as u64, &mut start)?;
        let pages = (9..=16).map(|bits| Layout::Pages(1 << bits));
        Ok([Layout::Records]
            .into_iter()
            .chain(pages)
            .find_map(|layout| {
                let mut blocks =
                    (0..).zip(start.chunks_exact(content_bytes(layout) + OVERHEAD_BYTES));
                blocks.find_map(|(index, block)| {
                    let file = *block.first_chunk()?;
                    let candidate = Blocks {
                        stored,
                        aead,
                        file,
                        layout,
                        may_race: false,
                    };
                    candidate
                        .decrypt(index, &mut block.to_vec())
                        .map(|_| (file, layout))
                })
            }))
    }

    /// Decrypts a block in place, and returns the number of bytes in use.
    fn open(&self, index: u64, block: &mut [u8]) -> io::Result<usize> {
        if block.iter().all(|byte| *byte == 0) {
            return Ok(self.size());
        }
        let text = self.decrypt(index, block);
        let used = text
            .and_then(|it| it.last_chunk().copied())
            .map(|it| u32::from_le_bytes(it) as usize);
        match used.filter(|used| *used <= self.size()) {
            Some(used) => Ok(used),
            // Unpredictable bytes pass the reader's checksum only by chance.
            None if self.layout == Layout::Records && !self.may_race => {
                fill_random(block).map(|()| self.size())
            }
            None => Err(corrupt(index)),
        }
    }

    fn seal(
        &self,
        index: u64,
        used: usize,
        nonce: &[u8; NONCE_BYTES],
        block: &mut [u8],
    ) -> io::Result<()> {
        let used = u32::try_from(used).unwrap_or(u32::MAX);
        content(block, self.size()..self.size() + 4).copy_from_slice(&used.to_le_bytes());
        let (id, message) = block.split_at_mut(ID_BYTES);
        id.copy_from_slice(&self.file);
        self.aead.seal(nonce, &self.context(index), message)
    }

    /// Reads and decrypts a block, and adds its stored form to `originals`. Returns the number of bytes in use, which is 0 beyond the end
    /// of the file.
    fn load(&self, index: u64, block: &mut [u8], originals: &mut Originals) -> io::Result<usize> {
        let position = self.position(index)?;
        block.fill(0);
        if self.stored.read_at(position, block)? == 0 {
            return Ok(0);
        }
        originals.push((position, block.to_vec()));
        self.open(index, block)
    }

    pub(crate) fn len(&self) -> io::Result<u64> {
        let stored = self.stored.len()?.saturating_sub(SECTOR_BYTES as u64);
        let Some(last) = stored.div_ceil(self.stride() as u64).checked_sub(1) else {
            return Ok(0);
        };
        let used = match self.load(last, &mut vec![0; self.stride()], &mut Vec::new()) {
            Ok(0) if self.may_race => return Err(corrupt(last)),
            Err(error) if is_corrupt(&error) && !self.may_race => self.size(),
            used => used?,
        };
        Ok(last * self.size() as u64 + used as u64)
    }

    pub(crate) fn read_at(&self, offset: u64, buf: &mut [u8]) -> io::Result<usize> {
        let (mut done, mut buffer) = (0, Vec::new());
        while let Some(rest @ [_, ..]) = buf.get_mut(done..) {
            let (first, mut skip, count) =
                self.span(offset.saturating_add(done as u64), rest.len());
            let Ok(position) = self.position(first) else {
                break;
            };
            // One more byte shows whether the file continues.
            buffer.clear();
            buffer.resize(count * self.stride() + 1, 0);
            let mut unread = self.stored.read_at(position, &mut buffer)?;
            if unread == 0 {
                break;
            }
            for (index, block) in (first..).zip(buffer.chunks_exact_mut(self.stride())) {
                let used = self.open(index, block)?;
                unread = unread.saturating_sub(self.stride());
                let end = if unread == 0 { used } else { self.size() };
                let mut source: &[u8] = content(block, std::mem::take(&mut skip)..end);
                done += io::Read::read(&mut source, buf.get_mut(done..).unwrap_or_default())?;
                if unread == 0 {
                    return Ok(done);
                }
            }
        }
        Ok(done)
    }

    pub(crate) fn write_at(&self, mut offset: u64, mut buf: &[u8]) -> io::Result<()> {
        let (mut buffer, mut nonces) = (Vec::new(), Vec::new());
        while !buf.is_empty() {
            let (first, mut skip, count) = self.span(offset, buf.len());
            buffer.resize(count * self.stride(), 0);
            nonces.resize(count, [0; NONCE_BYTES]);
            let mut originals = Vec::new();
            fill_random(nonces.as_flattened_mut())?;
            for ((index, block), nonce) in (first..)
                .zip(buffer.chunks_exact_mut(self.stride()))
                .zip(&nonces)
            {
                let start = std::mem::take(&mut skip);
                let (part, rest) = buf.split_at(buf.len().min(self.size() - start));
                let used = if part.len() < self.size() {
                    self.load(index, block, &mut originals)?
                } else {
                    0
                };
                let end = start + part.len();
                content(block, start..end).copy_from_slice(part);
                self.seal(index, used.max(end), nonce, block)?;
                (offset, buf) = (offset.saturating_add(part.len() as u64), rest);
            }
            self.store(first, &buffer, &originals)?;
        }
        Ok(())
    }

    /// Writes the stored blocks of these bytes again, unchanged.
    pub(crate) fn rewrite(&self, offset: u64, len: usize) -> io::Result<()> {
        let size = self.size() as u64;
        let end = self.position(offset.saturating_add(len as u64).div_ceil(size))?;
        for at in (self.position(offset / size)?..end).step_by(BUFFER_BYTES) {
            let mut buffer =
                vec![0; usize::try_from(end - at).map_or(BUFFER_BYTES, |it| it.min(BUFFER_BYTES))];
            let read = self.stored.read_at(at, &mut buffer)?;
            self.stored.write_at(at, buffer.split_at(read).0)?;
        }
        Ok(())
    }

    /// A write that fails, as on a full disk, may end inside a block. That must not destroy the bytes which the block had before.
    fn store(&self, first: u64, blocks: &[u8], originals: &Originals) -> io::Result<()> {
        let Err(error) = self.stored.write_at(self.position(first)?, blocks) else {
            return Ok(());
        };
        for (position, block) in originals {
            drop(self.stored.write_at(*position, block));
        }
        if let Ok(len) = self.stored.len()
            && let excess @ 1.. = len.saturating_sub(SECTOR_BYTES as u64) % self.stride() as u64
        {
            drop(self.stored.set_len(len - excess));
        }
        Err(error)
    }

    pub(crate) fn set_len(&self, len: u64) -> io::Result<()> {
        let Some(last_byte) = len.checked_sub(1) else {
            return self.stored.set_len(self.position(0)?);
        };
        let (last, before, _) = self.span(last_byte, 1);
        let (wanted, mut block) = (before + 1, vec![0; self.stride()]);
        let mut originals = Vec::new();
        // A page that stays whole is not rewritten, because a crash could destroy it.
        let stays = match self.load(last, &mut block, &mut originals) {
            Err(error) if is_corrupt(&error) && wanted == self.size() => true,
            Ok(0) => wanted == self.size(),
            used => used? == wanted,
        };
        if !stays {
            let mut nonce = [0; NONCE_BYTES];
            fill_random(&mut nonce)?;
            content(&mut block, wanted..self.size()).fill(0);
            self.seal(last, wanted, &nonce, &mut block)?;
            self.store(last, &block, &originals)?;
        }
        self.stored.set_len(self.position(last + 1)?)
    }
}
