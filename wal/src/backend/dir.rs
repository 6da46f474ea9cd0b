//! A backend for a real directory, locked by one process at a time.

use std::fs::{self, File, TryLockError};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::{Backend, BackendFile, Space, paths, wait_for_descriptor};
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
    path: PathBuf,
    /// The lock file. Dropping the last reference unlocks the directory.
    lock: Arc<LockedFile>,
}

impl DirBackend {
    /// Opens the directory `path`, creating it if necessary, and locks it.
    ///
    /// # Errors
    /// Returns [`Error::InUse`] if the directory is already locked, [`Error::NoPermission`] if it is not writable, and
    /// [`Error::Io`] for other failures.
    pub fn open(path: impl AsRef<Path>) -> Result<DirBackend, Error> {
        let path = path.as_ref().to_path_buf();
        let failed = |operation, source: io::Error| {
            Error::at(operation, &path.display().to_string(), source)
        };
        make_directory(&path, sys::create_directory).map_err(|e| failed("create directory", e))?;
        let lock_path = path.join(LOCK_FILE);
        let mut lock =
            paths::open_file(&lock_path, true).map_err(|e| failed("open lock file of", e))?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                return Err(Error::InUse {
                    directory: path.display().to_string(),
                    process: holder_pid(&mut lock),
                });
            }
            Err(TryLockError::Error(e)) => return Err(failed("lock", e)),
        }
        lock.set_len(0)
            .map_err(|e| failed("write lock file of", e))?;
        // The process ID only serves messages, and must not keep a command from a full disk.
        drop(lock.write_all(format!("{}\n", std::process::id()).as_bytes()));
        Ok(DirBackend {
            path,
            lock: Arc::new(LockedFile(lock)),
        })
    }

    /// Opens the subdirectory `name` under the same lock, creating it if necessary.
    ///
    /// # Errors
    /// Returns [`Error::NoPermission`] or [`Error::Io`] if it cannot be created, and [`Error::Io`] if `name` is not a
    /// single path component.
    pub fn subdirectory(&self, name: &str) -> Result<DirBackend, Error> {
        let path = child_path(&self.path, name)
            .and_then(|path| make_directory(&path, paths::create_directory).map(|()| path))
            .map_err(|e| Error::at("create directory", name, e))?;
        Ok(DirBackend {
            path,
            lock: Arc::clone(&self.lock),
        })
    }

    /// Returns the directory's path.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }
}

/// Reads the process ID that the lock's holder wrote to the lock file. Used only in error messages.
pub(super) fn holder_pid(lock: &mut File) -> Option<u32> {
    let mut text = String::new();
    let read = Read::by_ref(lock).take(32).read_to_string(&mut text);
    read.ok().and_then(|_| text.trim().parse().ok())
}

/// Returns the path of `name` in `directory`. Fails unless `name` is a single path component.
pub(super) fn child_path(directory: &Path, name: &str) -> io::Result<PathBuf> {
    if name.is_empty() || name == "." || name == ".." || name.contains(['/', '\0']) {
        return Err(io::Error::new(
            io::ErrorKind::InvalidInput,
            format!("{name:?} is not a plain file name"),
        ));
    }
    Ok(directory.join(name))
}

/// Returns the names of all regular files except the lock file. A link counts as its target, and as a file if that is missing.
pub(super) fn list(directory: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let kind = entry.file_type()?;
        let is_linked_file =
            kind.is_symlink() && !entry.path().metadata().is_ok_and(|it| !it.is_file());
        if sys::is_removed(&entry) || !(kind.is_file() || is_linked_file) {
            continue;
        }
        // This crate never creates names that are not valid UTF-8.
        if let Ok(name) = entry.file_name().into_string()
            && name != LOCK_FILE
        {
            names.push(name);
        }
    }
    Ok(names)
}

/// Creates the directory `path` and any missing parents, and makes each new entry durable.
fn make_directory(path: &Path, create: fn(&Path) -> io::Result<()>) -> io::Result<()> {
    if path.is_dir() {
        return Ok(());
    }
    let parent = match path.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => {
            make_directory(parent, create)?;
            parent
        }
        _ => Path::new("."),
    };
    match create(path) {
        Err(e) if e.kind() != io::ErrorKind::AlreadyExists => return Err(e),
        _ => {}
    }
    sync_directory(parent)
}

/// Makes the entries of the directory `path` durable.
///
/// # Errors
/// Returns the operating system's error.
pub fn sync_directory(path: &Path) -> io::Result<()> {
    sys::sync_directory(&wait_for_descriptor(|| sys::open_directory(path))?)
}

impl Backend for DirBackend {
    fn list(&self) -> io::Result<Vec<String>> {
        list(&self.path)
    }

    fn open(&self, name: &str, create: bool) -> io::Result<Arc<dyn BackendFile>> {
        let path = child_path(&self.path, name)?;
        let file = paths::open_file(&path, create)?;
        Ok(Arc::new(DirFile { file }))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        paths::replace(&child_path(&self.path, from)?, &child_path(&self.path, to)?)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        sys::remove_file(&child_path(&self.path, name)?)
    }

    fn sync(&self) -> io::Result<()> {
        sync_directory(&self.path)
    }

    fn link_target(&self, name: &str) -> io::Result<Option<(Arc<dyn Backend>, String)>> {
        let link = child_path(&self.path, name)?;
        let target = paths::resolve(&link)?;
        if target == link {
            return Ok(None);
        }
        let name = target.file_name().and_then(|it| it.to_str());
        let name = name.ok_or(io::ErrorKind::InvalidFilename)?.to_owned();
        let (path, lock) = (paths::parent(&target).to_owned(), Arc::clone(&self.lock));
        Ok(Some((Arc::new(DirBackend { path, lock }), name)))
    }

    fn space(&self) -> Option<Space> {
        // Some network file systems report zeros.
        paths::space(&self.path).ok().filter(|it| it.total > 0)
    }
}

#[derive(Debug)]
struct DirFile {
    file: File,
}

impl BackendFile for DirFile {
    fn len(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn read_at(&self, offset: u64, buf: &mut [u8]) -> io::Result<usize> {
        sys::read_fully(&self.file, offset, buf)
    }

    fn write_at(&self, offset: u64, buf: &[u8]) -> io::Result<()> {
        sys::write_all_at(&self.file, offset, buf)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.file.set_len(len)
    }

    fn sync(&self) -> io::Result<()> {
        sys::sync_file(&self.file)
    }
}
