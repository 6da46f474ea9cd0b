//! The spill file, for the pages of a large transaction that do not fit into memory.
//!
//! Most databases never need one, so it is created by the first write. It is unlinked immediately, so a crash leaves
//! nothing behind.

use std::io;
use std::sync::Arc;

use ferrolite_wal::backend::{Backend, BackendFile, is_out_of_descriptors};
use parking_lot::Mutex;

/// See the [module](self).
#[derive(Debug)]
pub(super) struct SpillFile {
    directory: Arc<dyn Backend>,
    /// The name under which the file is created.
    name: String,
    file: Mutex<Option<Arc<dyn BackendFile>>>,
}

impl SpillFile {
    pub(super) fn new(directory: Arc<dyn Backend>, name: String) -> Self {
        Self {
            directory,
            name,
            file: Mutex::default(),
        }
    }

    fn existing(&self) -> Option<Arc<dyn BackendFile>> {
        self.file.lock().clone()
    }

    fn created(&self) -> io::Result<Arc<dyn BackendFile>> {
        let mut slot = self.file.lock();
        if let Some(file) = &*slot {
            return Ok(Arc::clone(file));
        }
        let file = self.directory.open(&self.name, true).map_err(|error| {
            // As on a full disk, only this transaction fails.
            if is_out_of_descriptors(&error) {
                io::Error::new(io::ErrorKind::StorageFull, error)
            } else {
                error
            }
        })?;
        self.directory.remove(&self.name)?;
        Ok(Arc::clone(slot.insert(file)))
    }
}

impl BackendFile for SpillFile {
    fn len(&self) -> io::Result<u64> {
        self.existing().map_or(Ok(0), |file| file.len())
    }

    fn read_at(&self, offset: u64, buf: &mut [u8]) -> io::Result<usize> {
        let file = self.existing();
        file.map_or(Ok(0), |file| file.read_at(offset, buf))
    }

    fn write_at(&self, offset: u64, buf: &[u8]) -> io::Result<()> {
        self.created()?.write_at(offset, buf)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        if len == 0 && self.existing().is_none() {
            return Ok(());
        }
        self.created()?.set_len(len)
    }

    fn sync(&self) -> io::Result<()> {
        self.existing().map_or(Ok(()), |file| file.sync())
    }
}
