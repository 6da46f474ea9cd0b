//! The disk of a simulated node, and functions with which a checker inspects it.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use ferrolite_encryption::{Cipher, is_encrypted, layer_with_key};
use ferrolite_pager::Directory;
use ferrolite_wal::backend::{Backend, FaultBackend, Layer, Layout};

use crate::environment::{Disk, IDENTITY_FILE, Space};
use crate::error::Error;
use crate::storage::store::LOG_DIRECTORY;

/// A data directory on a simulated disk.
#[derive(Debug)]
pub(super) struct SimDisk {
    path: PathBuf,
    disk: FaultBackend,
    pages: Directory,
    capacity: Arc<AtomicU64>,
}

impl SimDisk {
    pub(super) fn new(path: PathBuf, disk: FaultBackend, capacity: Arc<AtomicU64>) -> Self {
        Self {
            pages: Directory::on(Arc::new(disk.directory(PAGES)), &path),
            path,
            disk,
            capacity,
        }
    }
}

/// The parent of the directories of database files on a simulated disk.
const PAGES: &str = "pages";

/// Reads the file of a database from the disk of a simulated node.
#[must_use]
pub fn database_file(disk: &FaultBackend, database: &str) -> Option<Vec<u8>> {
    let name = ferrolite_pager::file_name(database).ok()?;
    contents(disk, &disk.directory(PAGES), &format!("databases/{name}"))
}

/// The layer of all [encrypted](super::SimNode::start_encrypted) nodes.
pub(super) fn encryption() -> Layer {
    layer_with_key(Cipher::fastest(), &[7; 32])
}

/// Reads a file as its node sees it. A page that fails authentication reads as zeros.
fn contents(disk: &FaultBackend, directory: &FaultBackend, name: &str) -> Option<Vec<u8>> {
    let mut file = directory.open(name, false).ok()?;
    let mut start = [0; 512];
    disk.open(IDENTITY_FILE, false)
        .ok()?
        .read_at(0, &mut start)
        .ok()?;
    if is_encrypted(&start) {
        file = encryption().file(file, Layout::Records);
    }
    let mut bytes = vec![0; usize::try_from(file.len().ok()?).ok()?];
    if file.read_at(0, &mut bytes).is_err() {
        for (offset, page) in (0..).step_by(4096).zip(bytes.chunks_mut(4096)) {
            match file.read_at(offset, page) {
                Err(error) if error.kind() == std::io::ErrorKind::InvalidData => page.fill(0),
                read => drop(read.ok()?),
            }
        }
    }
    Some(bytes)
}

/// The directory and the name of a database's file, for [flipping bits](FaultBackend::flip_bit) in it.
#[must_use]
pub fn database_place(disk: &FaultBackend, database: &str) -> Option<(FaultBackend, String)> {
    let name = ferrolite_pager::file_name(database).ok()?;
    Some((disk.directory(PAGES), format!("databases/{name}")))
}

/// The directory of the log, for [flipping bits](FaultBackend::flip_bit) in its files.
#[must_use]
pub fn log_place(disk: &FaultBackend) -> FaultBackend {
    disk.directory(LOG_DIRECTORY)
}

/// Whether any log file contains these bytes, in a current or a discarded entry.
#[must_use]
pub fn log_has(disk: &FaultBackend, wanted: &[u8]) -> bool {
    let log = log_place(disk);
    log.list().unwrap_or_default().iter().any(|name| {
        let bytes = contents(disk, &log, name).unwrap_or_default();
        bytes.windows(wanted.len()).any(|part| part == wanted)
    })
}

impl Disk for SimDisk {
    fn path(&self) -> &Path {
        &self.path
    }

    fn root(&self) -> Arc<dyn Backend> {
        Arc::new(self.disk.clone())
    }

    fn part(&self, name: &str) -> Result<Arc<dyn Backend>, Error> {
        Ok(Arc::new(self.disk.directory(name)))
    }

    fn pages(&self) -> Directory {
        self.pages.clone()
    }

    fn space(&self) -> std::io::Result<Space> {
        let total = self.capacity.load(Ordering::Relaxed);
        Ok(Space {
            total,
            free: total.saturating_sub(self.disk.used()),
        })
    }
}
