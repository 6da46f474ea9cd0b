//! Creates and replaces real files so that an operator's arrangements last: owners, permissions, symbolic links and mount points.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use super::sync_directory;
use crate::sys;
pub use crate::sys::{copy_permissions, space};

/// Returns the directory that contains `path`.
#[must_use]
pub fn parent(path: &Path) -> &Path {
    let parent = path.parent().filter(|it| !it.as_os_str().is_empty());
    parent.unwrap_or(Path::new("."))
}

/// Opens a file of a data directory for reading and writing. With `create`, a missing file is created, accessible to its owner only.
/// If root creates it, it gets the owner of the data.
///
/// # Errors
/// Returns the operating system's error.
pub fn open_file(path: &Path, create: bool) -> io::Result<File> {
    let mut options = sys::private_file_options();
    options.read(true).write(true);
    if create {
        match options.clone().create_new(true).open(path) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
            created => return created.inspect(|_| sys::inherit_owner(path)),
        }
    }
    options.create(create).truncate(false).open(path)
}

/// Creates a subdirectory of a data directory, with the same owner and access as for [`open_file`].
///
/// # Errors
/// Returns the operating system's error.
pub fn create_directory(path: &Path) -> io::Result<()> {
    sys::create_directory(path).map(|()| sys::inherit_owner(path))
}

/// Returns the target of `path` if that is a symbolic link to an existing file, and otherwise `path`.
///
/// # Errors
/// Fails if another user's link leads to a file that is not that user's. It could direct root to overwrite any file.
pub fn resolve(path: &Path) -> io::Result<PathBuf> {
    let mut path = path.to_owned();
    while let Ok(next) = fs::read_link(&path)
        && let Ok(target) = path.metadata()
    {
        if !sys::may_follow(&path.symlink_metadata()?, &target) {
            let message = format!(
                "the link {} and its target have different owners; change one with `chown -h`",
                path.display()
            );
            return Err(io::Error::new(ErrorKind::PermissionDenied, message));
        }
        path = parent(&path).join(next);
    }
    Ok(path)
}

/// Moves the file `from` to `to`, or to its target if `to` is a link. A replaced file passes on its owner and permissions.
///
/// `to` changes atomically, and durably once the caller has synced its directory. Between file systems the file is copied, so a crash
/// may leave `from` as well.
///
/// # Errors
/// Returns the operating system's error. The call can be repeated.
pub fn replace(from: &Path, to: &Path) -> io::Result<()> {
    let target = resolve(to)?;
    // A link to a device is replaced itself.
    let target = if target.is_file() { &target } else { to };
    copy_permissions(target, from)?;
    match sys::rename(from, target) {
        Err(error) if error.kind() == ErrorKind::CrossesDevices => move_by_copy(from, target),
        Ok(()) if target != to => sync_directory(parent(target)),
        renamed => renamed,
    }
}

fn move_by_copy(from: &Path, to: &Path) -> io::Result<()> {
    let name = to.file_name().unwrap_or_default().as_encoded_bytes();
    let copy = to.with_file_name(format!(".moving-{:08x}", crc32fast::hash(name)));
    let discard = || drop(sys::remove_file(&copy));
    let write = || {
        let mut file = sys::private_file_options()
            .write(true)
            .create_new(true)
            .open(&copy)?;
        io::copy(&mut File::open(from)?, &mut file)?;
        copy_permissions(if to.exists() { to } else { from }, &copy)?;
        sys::sync_file(&file)?;
        sys::rename(&copy, to)
    };
    discard();
    write().inspect_err(|_| discard())?;
    sync_directory(parent(to))?;
    sys::remove_file(from)
}
