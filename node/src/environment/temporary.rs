//! Private directories for temporary files, which the next process removes if theirs is killed.
//!
//! The SQL engine creates the files of temporary tables and sorts by itself, in the default directory of the `tempfile` crate. The only
//! way to choose their place is to change that default for the whole process, which [`claim`] does.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;

use crate::sys::fs::{owner, private_directory_builder, private_file_options};

/// Begins the name of a directory in which all files are Ferrolite's.
const OWN: &str = "ferrolite-tmp-";
/// Begins the name of a directory in which a program that embeds a node may keep files too.
const SHARED: &str = "ferrolite-app-";
/// The file that is locked while a process uses the directory.
const IN_USE: &str = "in-use";
/// The names of the SQL layer's temporary files begin with one of these.
const SQL_FILES: [&str; 2] = ["tursodb", "attached.ferrolite"];

/// The directory of this process, and its lock unless it has been released.
static CLAIMED: Mutex<Option<(PathBuf, Option<TemporaryDirectory>)>> = Mutex::new(None);

/// A directory that only its owner can access. It is removed on drop, or else when the next one is created beside it.
#[derive(Debug)]
pub struct TemporaryDirectory {
    path: PathBuf,
    in_use: Option<File>,
    owner: u32,
}

impl TemporaryDirectory {
    /// Creates a directory in `parent`, and removes those of processes that have ended.
    ///
    /// # Errors
    /// Returns the operating system's error.
    pub fn new(parent: &Path) -> io::Result<Self> {
        Self::with_prefix(parent, OWN)
    }

    fn with_prefix(parent: &Path, prefix: &str) -> io::Result<Self> {
        let mut builder = tempfile::Builder::new();
        let create = |path: &Path| private_directory_builder().create(path);
        let made = builder.prefix(prefix).disable_cleanup(true);
        let made = Self::lock(made.make_in(parent, create)?.path().to_owned())?;
        for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
            let is_own = |about: fs::Metadata| about.is_dir() && owner(&about) == made.owner;
            let is_one = |prefix| entry.file_name().to_string_lossy().starts_with(prefix);
            if (is_one(OWN) || is_one(SHARED)) && entry.metadata().is_ok_and(is_own) {
                remove_if_unused(&entry.path());
            }
        }
        Ok(made)
    }

    fn lock(path: PathBuf) -> io::Result<Self> {
        // The file is locked before it gets its name, so that no other process takes the directory for a leftover.
        let (new, mut options) = (path.join("locking"), private_file_options());
        let in_use = options.write(true).create(true).open(&new)?;
        in_use.lock()?;
        fs::rename(new, path.join(IN_USE))?;
        Ok(Self {
            owner: owner(&in_use.metadata()?),
            in_use: Some(in_use),
            path,
        })
    }

    /// The absolute path of the directory.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for TemporaryDirectory {
    /// A child of `fork` shares the lock, so the directory stays for as long as the child lives.
    fn drop(&mut self) {
        self.in_use = None;
        remove_if_unused(&self.path);
    }
}

fn remove_if_unused(directory: &Path) {
    let in_use = directory.join(IN_USE);
    let lock = File::options().write(true).open(&in_use);
    if !lock.is_ok_and(|lock| lock.try_lock().is_ok()) {
        return;
    }
    let is_shared = starts_with(directory, &[SHARED]);
    let is_of_sql = |path: &Path| {
        let mut files = fs::read_dir(path).into_iter().flatten().flatten();
        files.any(|file| starts_with(&file.path(), &SQL_FILES))
    };
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        let path = entry.path();
        if path != in_use
            && (!is_shared || is_of_sql(&path))
            && let Err(error) = fs::remove_dir_all(&path).or_else(|_| fs::remove_file(&path))
            && error.kind() != io::ErrorKind::NotFound
        {
            log::warn!(error:%, path:% = path.display(); "cannot remove temporary files");
            return;
        }
    }
    // The lock's file goes last, so that the next process finishes an interrupted removal. A program's own files keep the directory.
    drop(fs::remove_file(in_use).and_then(|()| fs::remove_dir(directory)));
}

fn starts_with(path: &Path, prefixes: &[&str]) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    prefixes.iter().any(|prefix| name.starts_with(prefix))
}

/// Moves the temporary files of this process to a directory in `parent`, unless they have one already, and returns its path. The
/// caller must own the process: nothing in that directory is kept.
///
/// # Errors
/// Returns the operating system's error.
pub fn claim(parent: &Path) -> io::Result<PathBuf> {
    claim_with_prefix(parent, OWN)
}

/// Like [`claim`], for a node in any program. Without a temporary directory, only the statements that need one fail.
pub(super) fn claim_for_node() {
    if let Err(error) = claim_with_prefix(&std::env::temp_dir(), SHARED) {
        log::debug!(error:%; "cannot create a directory for temporary files");
    }
}

fn claim_with_prefix(parent: &Path, prefix: &str) -> io::Result<PathBuf> {
    let mut claimed = CLAIMED.lock();
    match &mut *claimed {
        Some((_, Some(_))) => {}
        Some((path, released)) => {
            private_directory_builder().create(&path)?;
            *released = Some(TemporaryDirectory::lock(path.clone())?);
        }
        None => {
            let made = TemporaryDirectory::with_prefix(parent, prefix)?;
            // A program that has chosen a directory for itself keeps it.
            let is_used = tempfile::env::override_temp_dir(made.path()).is_ok();
            *claimed = is_used.then(|| (made.path.clone(), Some(made)));
        }
    }
    Ok(tempfile::env::temp_dir())
}

/// Removes the directory of this process, which is about to end.
pub fn release() {
    if let Some((_, directory)) = &mut *CLAIMED.lock() {
        *directory = None;
    }
}

/// Recreates the directory of this process, if a job that cleans the system's temporary directory has removed it.
pub(crate) fn renew() {
    let mut claimed = CLAIMED.lock();
    let Some((path, Some(directory))) = &mut *claimed else {
        return;
    };
    if path.join(IN_USE).exists() {
        return;
    }
    drop(private_directory_builder().create(&path));
    let is_own = |about: fs::Metadata| about.is_dir() && owner(&about) == directory.owner;
    if path.symlink_metadata().is_ok_and(is_own)
        && let Ok(renewed) = TemporaryDirectory::lock(path.clone())
    {
        *directory = renewed;
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// Returns the directory of a process that was killed with these files in it.
    fn killed(parent: &Path, prefix: &str, files: &[&str]) -> PathBuf {
        let path = parent.join(format!("{prefix}killed"));
        for file in [IN_USE].iter().chain(files).map(|file| path.join(file)) {
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, "rows").unwrap();
        }
        path
    }

    #[test]
    fn only_leftovers_of_ferrolite_are_removed() {
        let parent = tempfile::tempdir().unwrap();
        let running = TemporaryDirectory::new(parent.path()).unwrap();
        let files = ["a/tursodb-temp.db", "b/report", "c"];
        let own = killed(parent.path(), OWN, &files);
        let shared = killed(parent.path(), SHARED, &files);
        let other = killed(parent.path(), "ferrolite-", &files);
        let _next = TemporaryDirectory::new(parent.path()).unwrap();
        let left = |directory: &Path| files.map(|file| directory.join(file).exists());
        assert!(running.path().exists() && !own.exists());
        assert_eq!(left(&shared), [false, true, true]);
        assert_eq!(left(&other), [true; 3]);
    }
}
