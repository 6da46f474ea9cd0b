//! A backend for a real directory, locked by one process at a time.

use std::fs::{File, TryLockError};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::location::Held;
use super::reserve::with_space;
use super::{Backend, BackendFile, Location, RESERVE_FILE, Space};
use crate::error::Error;
use crate::sys::{self, LockedFile};

/// Name of the file that a process locks while it uses the directory.
pub(super) const LOCK_FILE: &str = "LOCK";

/// A real directory whose files are accessed with positional reads and writes.
///
/// [`DirBackend::open`] locks the directory until the last clone and the last [subdirectory](DirBackend::subdirectory)
/// are dropped. The lock is also released when the process exits for any reason.
///
/// ```
/// use ferrolite_wal::backend::{Backend, BackendFile, DirBackend};
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let dir = tempfile::tempdir()?;
/// let data = DirBackend::open(dir.path())?;
/// assert!(DirBackend::open(dir.path()).unwrap_err().is_in_use());
/// let file = data.subdirectory("log")?.open("a", true)?;
/// file.write_at(0, b"durable")?;
/// file.sync()?;
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone)]
pub struct DirBackend {
    location: Location,
    /// The lock file. Dropping the last reference unlocks the directory.
    lock: Arc<LockedFile>,
}

impl DirBackend {
    /// Opens the directory `path`, creating it if necessary, and locks it.
    ///
    /// # Errors
    /// Returns [`Error::InUse`] if the directory is already locked, [`Error::NoPermission`] if it is not writable, and
    /// [`Error::Io`] for other failures.
    pub fn open(path: impl Into<Location>) -> Result<DirBackend, Error> {
        let location = path.into();
        let directory = location.path().display().to_string();
        let failed = |operation, source: io::Error| Error::at(operation, &directory, source);
        let location = make_directory(&location, sys::create_directory)
            .and_then(|()| location.hold())
            .map_err(|e| failed("create directory", e))?;
        let lock = location.join(LOCK_FILE).open_file(true);
        let mut lock = lock.map_err(|e| failed("open lock file of", e))?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                return Err(Error::InUse {
                    directory,
                    process: holder_pid(&mut lock),
                });
            }
            Err(TryLockError::Error(e)) => return Err(failed("lock", e)),
        }
        // These are only hints, and must not keep a command from a full disk.
        let path = location.path().canonicalize().unwrap_or_default();
        let holder = format!("{}\n{}\n", std::process::id(), path.display());
        drop(
            lock.set_len(0)
                .and_then(|()| lock.write_all(holder.as_bytes())),
        );
        Ok(DirBackend {
            location,
            lock: Arc::new(LockedFile(lock)),
        })
    }

    /// Returns the path that a directory had when it was last opened. In a copy, that is the original's.
    #[must_use]
    pub fn last_path(directory: &Path) -> Option<PathBuf> {
        let holder = std::fs::read_to_string(directory.join(LOCK_FILE)).ok()?;
        let path = Path::new(holder.split_once('\n')?.1.strip_suffix('\n')?);
        path.is_absolute().then(|| path.to_owned())
    }

    /// Opens the subdirectory `name` under the same lock, creating it if necessary.
    ///
    /// # Errors
    /// Returns [`Error::NoPermission`] or [`Error::Io`] if it cannot be created, and [`Error::Io`] if `name` is not a
    /// single path component.
    pub fn subdirectory(&self, name: &str) -> Result<DirBackend, Error> {
        let make = |it| make_directory(&it, Location::create_directory).and_then(|()| it.hold());
        let location = child(&self.location, name).and_then(make);
        Ok(DirBackend {
            location: location.map_err(|e| Error::at("create directory", name, e))?,
            lock: Arc::clone(&self.lock),
        })
    }

    /// Returns the directory's path.
    #[must_use]
    pub fn path(&self) -> &Path {
        self.location.path()
    }

    /// Returns the directory that was opened.
    #[must_use]
    pub fn location(&self) -> &Location {
        &self.location
    }
}

/// Reads the process ID that the lock's holder wrote to the lock file. Used only in error messages.
pub(super) fn holder_pid(lock: &mut File) -> Option<u32> {
    let mut line = String::new();
    BufReader::new(lock.take(32)).read_line(&mut line).ok()?;
    line.trim().parse().ok()
}

/// Returns the location of `name` in `directory`. Fails unless `name` is a single path component.
pub(super) fn child(directory: &Location, name: &str) -> io::Result<Location> {
    if name.is_empty() || name == "." || name == ".." || name.contains(['/', '\0']) {
        return Err(io::Error::new(
            io::ErrorKind::InvalidInput,
            format!("{name:?} is not a plain file name"),
        ));
    }
    Ok(directory.join(name))
}

/// Returns the names of all regular files except the lock file and the reserve. A link counts as its target, and as a file if that is
/// missing.
pub(super) fn list(directory: &Location) -> io::Result<Vec<String>> {
    let is_file = |entry: Location| entry.is_file() || !entry.exists();
    // This crate never creates names that are not valid UTF-8.
    let names = directory.names()?.into_iter();
    Ok(names
        .filter_map(|name| name.into_string().ok())
        .filter(|name| name != LOCK_FILE && name != RESERVE_FILE && is_file(directory.join(name)))
        .collect())
}

/// Creates a directory and any missing parents, and makes each new entry durable.
fn make_directory(location: &Location, create: fn(&Location) -> io::Result<()>) -> io::Result<()> {
    if location.is_dir() {
        return Ok(());
    }
    let parent = location.parent();
    if parent.path() != location.path() {
        make_directory(&parent, create)?;
    }
    match create(location) {
        Err(e) if e.kind() != io::ErrorKind::AlreadyExists => return Err(e),
        _ => {}
    }
    parent.sync_directory()
}

impl Backend for DirBackend {
    fn list(&self) -> io::Result<Vec<String>> {
        list(&self.location)
    }

    fn open(&self, name: &str, create: bool) -> io::Result<Arc<dyn BackendFile>> {
        child(&self.location, name)?.open(create)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        child(&self.location, from)?.replace(&child(&self.location, to)?)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        child(&self.location, name)?.remove_file()
    }

    fn sync(&self) -> io::Result<()> {
        self.location.sync_directory()
    }

    fn link_target(&self, name: &str) -> io::Result<Option<(Arc<dyn Backend>, String)>> {
        let link = child(&self.location, name)?;
        let target = link.resolve()?;
        if target.path() == link.path() {
            return Ok(None);
        }
        let name = target.path().file_name().and_then(|it| it.to_str());
        let name = name.ok_or(io::ErrorKind::InvalidFilename)?.to_owned();
        let (location, lock) = (target.parent().hold()?, Arc::clone(&self.lock));
        Ok(Some((Arc::new(DirBackend { location, lock }), name)))
    }

    fn space(&self) -> Option<Space> {
        // Some network file systems report zeros.
        self.location.space().ok().filter(|it| it.total > 0)
    }
}

/// A file of the operating system.
#[derive(Debug)]
pub struct RealFile {
    file: Arc<File>,
    /// The directory whose reserve it may use.
    directory: Option<Arc<Held>>,
}

impl RealFile {
    pub(super) fn new(file: Arc<File>, directory: Option<Arc<Held>>) -> Self {
        Self { file, directory }
    }
}

impl From<Arc<File>> for RealFile {
    fn from(file: Arc<File>) -> Self {
        Self::new(file, None)
    }
}

impl BackendFile for RealFile {
    fn len(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn read_at(&self, offset: u64, buf: &mut [u8]) -> io::Result<usize> {
        sys::read_fully(&self.file, offset, buf)
    }

    fn write_at(&self, offset: u64, buf: &[u8]) -> io::Result<()> {
        let range = offset..offset.saturating_add(buf.len() as u64);
        with_space(self.directory.as_ref(), range, || {
            sys::write_all_at(&self.file, offset, buf)
        })
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        with_space(self.directory.as_ref(), len..len, || self.file.set_len(len))
    }

    fn sync(&self) -> io::Result<()> {
        sys::sync_file(&self.file)
    }
}
