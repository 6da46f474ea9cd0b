//! The Unix implementation of the [parent module](super).

use std::fs::{self, DirBuilder, DirEntry, File, Metadata, OpenOptions, Permissions};
use std::io;
pub use std::os::unix::fs::FileExt;
use std::os::unix::fs::{
    DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt, fchown, lchown,
};
use std::path::Path;

use rustix::fs::{Mode, OFlags};
use rustix::process::geteuid;

use crate::backend::paths::parent;
use crate::backend::{Space, wait_for_descriptor};

/// The file whose owner owns a data directory. The directory itself may be a volume that belongs to root.
const OWNER_FILE: &str = "identity";

/// Error number: the system has reached its limit of open files. The same on every Unix.
pub(crate) const ENFILE: i32 = 23;
/// Error number: the process has reached its limit of open files. The same on every Unix.
pub(crate) const EMFILE: i32 = 24;

/// Returns options that create files with mode 0600.
#[must_use]
pub fn private_file_options() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.mode(0o600);
    options
}

/// Returns a builder that creates directories with mode 0700.
#[must_use]
pub fn private_directory_builder() -> DirBuilder {
    let mut builder = DirBuilder::new();
    builder.mode(0o700);
    builder
}

/// Opens a directory for a sync. This is a separate step because it may be retried, unlike the sync.
pub(crate) fn open_directory(path: &Path) -> io::Result<File> {
    File::open(path)
}

/// Removes the name of a file, which is free for reuse at once. Open handles remain valid.
///
/// # Errors
/// Returns the operating system's error.
pub fn remove_file(path: &Path) -> io::Result<()> {
    fs::remove_file(path)
}

/// Returns whether `entry` is left over from [`remove_file`], which happens only on Windows.
#[must_use]
pub fn is_removed(_entry: &DirEntry) -> bool {
    false
}

/// Gives a file that root has just created to the owner of the data around it, if the file system permits.
pub(crate) fn inherit_owner(path: &Path) {
    if !geteuid().is_root() {
        return;
    }
    let directory = parent(path);
    let file = |directory: &Path| directory.join(OWNER_FILE).metadata().ok();
    let is_unshared = |it: &Metadata| it.mode() & 0o022 == 0;
    // Another user may have put the file into a directory such as /tmp.
    let is_sticky = |it: Metadata| it.mode() & 0o1000 != 0;
    let above =
        || file(parent(directory)).filter(|_| !parent(directory).metadata().is_ok_and(is_sticky));
    let model = file(directory)
        .or_else(above)
        .or_else(|| directory.metadata().ok().filter(is_unshared));
    if let Some(model) = model.filter(|it| it.uid() != 0) {
        drop(lchown(path, Some(model.uid()), Some(model.gid())));
    }
}

/// Gives the file `path` the owner, group, mode and access control list of the file `model`, if that exists, as far as this user and the
/// file system permit.
///
/// # Errors
/// Returns an error if `path` cannot be opened or synced.
pub fn copy_permissions(model: &Path, path: &Path) -> io::Result<()> {
    let access = |it: Metadata| {
        it.is_file()
            .then(|| (it.uid(), it.gid(), it.mode() & 0o777))
    };
    let Some(wanted @ (user, group, mut mode)) = model.metadata().ok().and_then(access) else {
        return Ok(());
    };
    if access(path.symlink_metadata()?).is_none_or(|it| it == wanted) {
        return Ok(());
    }
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let file = File::from(wait_for_descriptor(|| {
        Ok(rustix::fs::open(path, flags, Mode::empty())?)
    })?);
    if fchown(&file, None, Some(group)).is_err() {
        mode &= !0o070;
    }
    #[cfg(target_os = "linux")]
    {
        let (name, mut list) = ("system.posix_acl_access", [0; 4096]);
        if let Ok(len) = rustix::fs::getxattr(model, name, &mut list) {
            let _ = rustix::fs::fsetxattr(
                &file,
                name,
                list.split_at(len).0,
                rustix::fs::XattrFlags::empty(),
            );
        }
    }
    drop(file.set_permissions(Permissions::from_mode(mode)));
    drop(fchown(&file, Some(user), None));
    file.sync_all()
}

pub(crate) fn may_follow(link: &Metadata, target: &Metadata) -> bool {
    [0, geteuid().as_raw(), target.uid()].contains(&link.uid())
}

/// Returns the size of the file system that contains `path`.
///
/// # Errors
/// Returns the operating system's error.
pub fn space(path: &Path) -> io::Result<Space> {
    let found = rustix::fs::statvfs(path)?;
    let bytes = |blocks: u64| blocks.saturating_mul(found.f_frsize);
    Ok(Space {
        device: path.metadata()?.dev(),
        total: bytes(found.f_blocks),
        free: bytes(found.f_bavail),
    })
}
