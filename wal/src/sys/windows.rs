//! The Windows implementation of the [parent module](super). Files inherit the access control list of their directory.

use std::fs::{self, DirBuilder, DirEntry, File, Metadata, OpenOptions};
use std::io::{self, ErrorKind};
use std::os::windows::fs::{FileExt as _, OpenOptionsExt};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::backend::Space;

/// `ERROR_TOO_MANY_OPEN_FILES`.
pub(crate) const ENFILE: i32 = 4;
/// `WSAEMFILE`.
pub(crate) const EMFILE: i32 = 10024;

/// The prefix of a removed file that is still open.
const REMOVED_PREFIX: &str = ".removed-";

/// The positional I/O of `std::os::unix::fs::FileExt`. Unlike on Unix, each call also moves the file's cursor, so a
/// handle must not be used for sequential I/O as well.
#[allow(clippy::missing_errors_doc)]
pub trait FileExt {
    /// Reads at `offset`. The read may be short.
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize>;

    /// Writes at `offset`. The write may be short.
    fn write_at(&self, buf: &[u8], offset: u64) -> io::Result<usize>;

    /// Fills `buf` from `offset`.
    fn read_exact_at(&self, mut buf: &mut [u8], mut offset: u64) -> io::Result<()> {
        while !buf.is_empty() {
            let len = self.read_at(buf, offset)?;
            if len == 0 {
                return Err(ErrorKind::UnexpectedEof.into());
            }
            buf = buf.get_mut(len..).unwrap_or_default();
            offset += len as u64;
        }
        Ok(())
    }

    /// Writes all of `buf` at `offset`.
    fn write_all_at(&self, mut buf: &[u8], mut offset: u64) -> io::Result<()> {
        while !buf.is_empty() {
            let len = self.write_at(buf, offset)?;
            if len == 0 {
                return Err(ErrorKind::WriteZero.into());
            }
            buf = buf.get(len..).unwrap_or_default();
            offset += len as u64;
        }
        Ok(())
    }
}

impl FileExt for File {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.seek_read(buf, offset)
    }

    fn write_at(&self, buf: &[u8], offset: u64) -> io::Result<usize> {
        self.seek_write(buf, offset)
    }
}

/// Returns the default options.
#[must_use]
pub fn private_file_options() -> OpenOptions {
    OpenOptions::new()
}

/// Returns the default builder.
#[must_use]
pub fn private_directory_builder() -> DirBuilder {
    DirBuilder::new()
}

/// Opens a directory for a sync, which requires the right to add either files or subdirectories.
pub(crate) fn open_directory(path: &Path) -> io::Result<File> {
    const FILE_ADD_FILE: u32 = 2;
    const FILE_ADD_SUBDIRECTORY: u32 = 4;
    const FILE_FLAG_BACKUP_SEMANTICS: u32 = 0x0200_0000;
    let open = |access| {
        OpenOptions::new()
            .access_mode(access)
            .custom_flags(FILE_FLAG_BACKUP_SEMANTICS)
            .open(path)
    };
    open(FILE_ADD_FILE).or_else(|_| open(FILE_ADD_SUBDIRECTORY))
}

/// Removes the name of a file, which is free for reuse at once. Open handles remain valid.
///
/// Except on NTFS under recent versions of Windows, a deleted file keeps its name until its last handle is closed. It
/// is therefore renamed first. Listings must skip such [entries](is_removed).
///
/// # Errors
/// Returns the operating system's error.
pub fn remove_file(path: &Path) -> io::Result<()> {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    let number = NEXT.fetch_add(1, Ordering::Relaxed);
    let removed = path.with_file_name(format!("{REMOVED_PREFIX}{}-{number}", std::process::id()));
    fs::rename(path, &removed)?;
    match fs::remove_file(&removed) {
        // A concurrent listing has deleted it.
        Err(error) if error.kind() == ErrorKind::NotFound || !removed.exists() => Ok(()),
        Err(error) if removed.is_dir() => fs::rename(&removed, path).and(Err(error)),
        deleted => deleted,
    }
}

/// Returns whether `entry` is left over from [`remove_file`]. If a crash interrupted the removal, it is completed.
#[must_use]
pub fn is_removed(entry: &DirEntry) -> bool {
    let name = entry.file_name();
    let is_removed = name.to_string_lossy().starts_with(REMOVED_PREFIX);
    if is_removed {
        // This fails if the deletion is already pending.
        drop(fs::remove_file(entry.path()));
    }
    is_removed
}

pub(crate) fn inherit_owner(_path: &Path) {}

/// Does nothing, because a file inherits the access control list of its directory.
#[allow(clippy::missing_errors_doc)]
pub fn copy_permissions(_model: &Path, _path: &Path) -> io::Result<()> {
    Ok(())
}

pub(crate) fn may_follow(_link: &Metadata, _target: &Metadata) -> bool {
    true
}

/// Returns the size of the volume that contains `path`. Volumes of equal capacity count as one device.
///
/// # Errors
/// Returns the operating system's error.
pub fn space(path: &Path) -> io::Result<Space> {
    let found = fs4::statvfs(path)?;
    let (total, free) = (found.total_space(), found.available_space());
    Ok(Space {
        device: total,
        total,
        free,
    })
}
