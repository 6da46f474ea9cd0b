//! A data directory together with the layer through which its files are stored.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use ferrolite_pager::Directory;
use ferrolite_wal::backend::{Backend, Layer, Layout};

use super::monitor::DiskMonitor;
use super::{Disk, Environment, Space};
use crate::environment::encryption;
use crate::environment::lock::lock_stopped;
use crate::error::Error;

/// The data directory of a stopped node, with its key if it is encrypted. It holds no lock.
///
/// Its methods are the functions of [`inspection`](crate::inspection) and [`recovery`](crate::recovery), which refuse an encrypted
/// directory.
#[derive(Debug, Clone)]
pub struct DataDirectory {
    pub(crate) path: PathBuf,
    pub(crate) layer: Layer,
}

impl DataDirectory {
    /// Refers to an unencrypted directory, which need not exist.
    ///
    /// # Errors
    /// Returns an error if it is encrypted.
    pub fn plain(path: impl Into<PathBuf>) -> Result<Self, Error> {
        let (path, layer) = (path.into(), Layer::default());
        encryption::require_plain(&path)?;
        Ok(Self { path, layer })
    }

    /// Unlocks a directory, and changes nothing. An unencrypted directory stays unencrypted.
    ///
    /// # Errors
    /// Returns an error if the key is wrong or cannot be loaded, if the directory is in use, or if its conversion was interrupted.
    #[cfg(feature = "encryption")]
    pub fn with_key(path: impl Into<PathBuf>, key: &encryption::KeySource) -> Result<Self, Error> {
        let path = path.into();
        let layer = encryption::unlock(&path, key)?;
        Ok(Self { path, layer })
    }

    /// The path of the directory.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Whether its files are encrypted.
    #[must_use]
    pub fn is_encrypted(&self) -> bool {
        self.layer.is_active()
    }

    /// A data directory inside this one.
    pub(crate) fn nested(&self, name: &str) -> Self {
        let (path, layer) = (self.path.join(name), self.layer.clone());
        Self { path, layer }
    }

    /// The files of this directory or of a subdirectory, as the node sees them.
    pub(crate) fn files(&self, stored: impl Backend + 'static) -> Arc<dyn Backend> {
        self.layer.directory(Arc::new(stored), Layout::Records)
    }

    /// Locks the directory, which is created if it does not exist.
    pub(crate) fn lock(&self) -> Result<Arc<dyn Backend>, Error> {
        Ok(self.files(lock_stopped(&self.path)?))
    }

    /// Like [`lock`](Self::lock), but returns a subdirectory.
    pub(crate) fn lock_part(&self, name: &str) -> Result<Arc<dyn Backend>, Error> {
        Ok(self.files(lock_stopped(&self.path)?.subdirectory(name)?))
    }

    pub(crate) fn environment(&self) -> Result<Environment, Error> {
        Ok(Environment::system(&self.path)?.through(&self.layer))
    }
}

/// Whether this is the name of a metadata file, a log segment or a snapshot of dqlite.
pub(crate) fn is_dqlite_file(name: &str) -> bool {
    let is_number = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    match name.split('-').collect::<Vec<_>>()[..] {
        ["metadata1" | "metadata2"] => true,
        ["open", number] => is_number(number),
        ["snapshot", term, index, time] => [term, index, time].into_iter().all(is_number),
        [first, last] => is_number(first) && is_number(last),
        _ => false,
    }
}

impl Environment {
    /// Stores all files through `layer`. This is the only place where a node's files get their encryption.
    pub(crate) fn through(mut self, layer: &Layer) -> Self {
        self.disk = Arc::new(LayeredDisk {
            stored: self.disk,
            monitor: Arc::default(),
            layer: layer.clone(),
        });
        self
    }
}

#[derive(Debug)]
struct LayeredDisk {
    stored: Arc<dyn Disk>,
    monitor: Arc<DiskMonitor>,
    layer: Layer,
}

impl LayeredDisk {
    fn observer(&self) -> Layer {
        Layer::new(self.monitor())
    }

    fn layered(&self, stored: Arc<dyn Backend>, layout: Layout) -> Arc<dyn Backend> {
        let observed = self.observer().directory(stored, layout);
        self.layer.directory(observed, layout)
    }
}

impl Disk for LayeredDisk {
    fn path(&self) -> &Path {
        self.stored.path()
    }

    fn root(&self) -> Arc<dyn Backend> {
        self.layered(self.stored.root(), Layout::Records)
    }

    fn part(&self, name: &str) -> Result<Arc<dyn Backend>, Error> {
        Ok(self.layered(self.stored.part(name)?, Layout::Records))
    }

    fn temporary_part(&self, name: &str) -> Result<Arc<dyn Backend>, Error> {
        Ok(self.layered(self.stored.part(name)?, Layout::TEMPORARY))
    }

    fn pages(&self) -> Directory {
        let observed = self.stored.pages().observed_by(self.observer());
        observed.through(self.layer.clone())
    }

    fn monitor(&self) -> Arc<DiskMonitor> {
        Arc::clone(&self.monitor)
    }

    fn layer(&self) -> Layer {
        self.layer.clone()
    }

    fn exists(&self) -> bool {
        self.stored.exists()
    }

    fn space(&self) -> std::io::Result<Space> {
        self.stored.space()
    }
}
