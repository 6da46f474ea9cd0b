//! An in-memory backend, for tests and simulations that need no faults.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use parking_lot::Mutex;

use super::{Backend, BackendFile};
use crate::bytes_le::copy_prefix;

/// An in-memory directory. Clones share the files, so a test can close and reopen a log.
#[derive(Debug, Clone, Default)]
pub struct MemBackend {
    files: Arc<Mutex<BTreeMap<String, Arc<MemFile>>>>,
}

impl MemBackend {
    /// Creates an empty directory.
    #[must_use]
    pub fn new() -> MemBackend {
        MemBackend::default()
    }
}

pub(super) fn not_found(name: &str) -> io::Error {
    io::Error::new(io::ErrorKind::NotFound, format!("no file {name:?}"))
}

impl Backend for MemBackend {
    fn list(&self) -> io::Result<Vec<String>> {
        Ok(self.files.lock().keys().cloned().collect())
    }

    fn open(&self, name: &str, create: bool) -> io::Result<Arc<dyn BackendFile>> {
        let mut files = self.files.lock();
        if let Some(file) = files.get(name) {
            return Ok(Arc::clone(file) as Arc<dyn BackendFile>);
        }
        if !create {
            return Err(not_found(name));
        }
        let file = Arc::new(MemFile::default());
        files.insert(name.to_owned(), Arc::clone(&file));
        Ok(file)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut files = self.files.lock();
        let file = files.remove(from).ok_or_else(|| not_found(from))?;
        files.insert(to.to_owned(), file);
        Ok(())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.files
            .lock()
            .remove(name)
            .map(|_| ())
            .ok_or_else(|| not_found(name))
    }

    fn sync(&self) -> io::Result<()> {
        Ok(())
    }
}

#[derive(Debug, Default)]
struct MemFile {
    bytes: Mutex<Vec<u8>>,
}

impl BackendFile for MemFile {
    fn len(&self) -> io::Result<u64> {
        Ok(self.bytes.lock().len() as u64)
    }

    fn read_at(&self, offset: u64, buf: &mut [u8]) -> io::Result<usize> {
        Ok(read_from(&self.bytes.lock(), offset, buf))
    }

    fn write_at(&self, offset: u64, buf: &[u8]) -> io::Result<()> {
        write_into(&mut self.bytes.lock(), offset, buf)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        resize(&mut self.bytes.lock(), memory_len(len)?);
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        Ok(())
    }
}

/// Converts a file length to a `usize`.
pub(super) fn memory_len(len: u64) -> io::Result<usize> {
    usize::try_from(len)
        .map_err(|_| io::Error::new(io::ErrorKind::FileTooLarge, "file too large for memory"))
}

/// Truncates `bytes`, or extends it with zeros. In a test build, `Vec::resize` would write them one by one.
pub(super) fn resize(bytes: &mut Vec<u8>, len: usize) {
    bytes.truncate(len);
    bytes.extend_from_slice(&vec![0; len - bytes.len()]);
}

/// Copies as much of `bytes` from `offset` as fits into `buf`. Returns the number of bytes copied.
pub(super) fn read_from(bytes: &[u8], offset: u64, buf: &mut [u8]) -> usize {
    let start = usize::try_from(offset).unwrap_or(usize::MAX);
    copy_prefix(bytes.get(start..).unwrap_or_default(), buf)
}

/// Writes `buf` into `bytes` at `offset`, extending it with zeros if necessary.
pub(super) fn write_into(bytes: &mut Vec<u8>, offset: u64, buf: &[u8]) -> io::Result<()> {
    let end = memory_len(offset.saturating_add(buf.len() as u64))?;
    if bytes.len() < end {
        resize(bytes, end);
    }
    if let Some(target) = bytes.get_mut(end - buf.len()..end) {
        target.copy_from_slice(buf);
    }
    Ok(())
}
