//! Atomic creation of an export's file.

use std::fs::{self, File};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use ferrolite_wal::backend::paths;

use crate::error::{Error, Result};
use crate::sys::sync_directory;
use crate::transfer::file_type::shell_word;

/// A temporary file that gets its final name only when it is complete. It is removed if it is dropped before that.
pub(super) struct PartialFile {
    pub(super) file: File,
    pub(super) path: PathBuf,
    pub(super) target: PathBuf,
    is_finished: bool,
}

impl PartialFile {
    /// Creates the temporary file next to its target.
    pub(super) fn create(target: &Path, force: bool) -> Result<Self> {
        if target.metadata().is_ok_and(|it| !it.is_file()) {
            return Err(Error::advised(
                format!("{} exists and is not a regular file", target.display()),
                "give a file name, or - for standard output",
            ));
        }
        if !force && target.symlink_metadata().is_ok() {
            return Err(exists(target));
        }
        let name = target
            .file_name()
            .ok_or_else(|| Error::input(format!("{} is not a file name", target.display())))?;
        let mut unfinished = std::ffi::OsString::from(".");
        unfinished.push(name);
        unfinished.push(format!(".{}.unfinished", std::process::id()));
        let resolved = paths::resolve(target).map_err(Error::file("cannot write", target))?;
        let path = resolved.with_file_name(unfinished);
        let file = crate::private::file()
            .read(true)
            .write(true)
            .create_new(true)
            .open(&path);
        let file = file.map_err(|source| match source.kind() {
            ErrorKind::NotFound => missing_directory(target),
            _ => Error::file("cannot create", target)(source),
        })?;
        Ok(Self {
            file,
            path,
            target: target.to_owned(),
            is_finished: false,
        })
    }

    /// Syncs the file and gives it its final name.
    pub(super) fn finish(mut self, force: bool) -> Result<()> {
        let failed = |doing| Error::file(doing, &self.target);
        self.file.sync_all().map_err(failed("cannot write"))?;
        if force {
            paths::replace(&self.path, &self.target).map_err(failed("cannot rename to"))?;
            self.is_finished = true;
        } else {
            // Unlike a rename, a link does not replace a file that has appeared in the meantime.
            match fs::hard_link(&self.path, &self.target) {
                Ok(()) => {}
                Err(error) if error.kind() == ErrorKind::AlreadyExists => {
                    return Err(exists(&self.target));
                }
                // The file system does not support hard links.
                Err(_) => {
                    fs::rename(&self.path, &self.target).map_err(failed("cannot rename to"))?;
                    self.is_finished = true;
                }
            }
        }
        sync_directory(&self.target).map_err(failed("cannot sync the directory of"))
    }
}

impl Drop for PartialFile {
    fn drop(&mut self) {
        if !self.is_finished
            && let Err(error) = fs::remove_file(&self.path)
        {
            eprintln!("-- cannot remove {}: {error}", self.path.display());
        }
    }
}

/// Fails if an earlier database of that name has left a WAL or journal file.
///
/// # Errors
/// The error names that file.
pub fn refuse_leftovers(target: &Path) -> Result<()> {
    let target = paths::resolve(target).map_err(Error::file("cannot write", target))?;
    for suffix in ["-wal", "-journal"] {
        let mut beside = target.as_os_str().to_owned();
        beside.push(suffix);
        if Path::new(&beside)
            .symlink_metadata()
            .is_ok_and(|it| it.len() > 0)
        {
            return Err(Error::advised(
                format!("{} exists", Path::new(&beside).display()),
                format!(
                    "SQLite would apply it to the new file and corrupt it: remove it, or choose a name \
                         other than {}",
                    target.display()
                ),
            ));
        }
    }
    Ok(())
}

fn missing_directory(target: &Path) -> Error {
    let parent = target.parent().unwrap_or(target).display().to_string();
    Error::advised(
        format!("there is no directory {parent}"),
        format!("mkdir -p {}", shell_word(&parent)),
    )
}

fn exists(target: &Path) -> Error {
    Error::advised(
        format!("{} exists", target.display()),
        "choose another name, or replace it with --force",
    )
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]
    use std::io::Write;

    use super::*;

    fn names(directory: &Path) -> Vec<String> {
        let entries = fs::read_dir(directory).unwrap();
        let mut names: Vec<_> = entries
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .collect();
        names.sort_unstable();
        names
    }

    /// Existing files are preserved, and no partial file is left.
    #[test]
    fn a_file_appears_whole_or_not_at_all() {
        let directory = tempfile::tempdir().unwrap();
        let target = directory.path().join("a.db");
        drop(PartialFile::create(&target, false).unwrap());
        assert_eq!(names(directory.path()), [""; 0]);

        for (force, content) in [(false, "one"), (true, "two")] {
            let unfinished = PartialFile::create(&target, force).unwrap();
            (&unfinished.file).write_all(content.as_bytes()).unwrap();
            assert_eq!(target.exists(), force);
            unfinished.finish(force).unwrap();
            assert_eq!(fs::read_to_string(&target).unwrap(), content);
            assert_eq!(names(directory.path()), ["a.db"]);
        }
        assert!(
            PartialFile::create(&target, false).is_err_and(|e| e.to_string().contains("exists"))
        );
        let nowhere = directory.path().join("new folder/a.db");
        let error = PartialFile::create(&nowhere, false).err().unwrap();
        assert!(
            error.advice().unwrap().starts_with("mkdir -p '/"),
            "{error}"
        );

        // The target appears between the check and the rename.
        let late = directory.path().join("b.db");
        let unfinished = PartialFile::create(&late, false).unwrap();
        fs::write(&late, "theirs").unwrap();
        assert!(unfinished.finish(false).is_err());
        assert_eq!(fs::read_to_string(&late).unwrap(), "theirs");
        assert_eq!(names(directory.path()), ["a.db", "b.db"]);
    }

    /// A leftover WAL file blocks the export, because SQLite would apply it to the new database.
    #[test]
    fn a_log_of_another_file_is_in_the_way() {
        let directory = tempfile::tempdir().unwrap();
        let target = directory.path().join("a.db");
        fs::write(directory.path().join("a.db-wal"), "old").unwrap();
        assert!(refuse_leftovers(&target).is_err_and(|e| e.advice().unwrap().contains("corrupt")));
    }
}
