//! A fallback directory for temporary files on systems that have none.
//!
//! The SQL engine spills sorts and transient indexes of more than a few megabytes to a temporary directory. A static
//! program in a chroot or a device with a minimal image may have no `/tmp`, and in a container it may be read-only.
//! Temporary files then go into a per-run directory below the data directory, which is removed on exit. The next run
//! removes the leftovers of a killed one, once it has locked the data directory.

use std::io;
use std::path::{Path, PathBuf};

use tempfile::TempDir;

const NAME: &str = "temporary";

/// The fallback directory for temporary files. It is removed on drop.
#[derive(Debug)]
pub(super) struct Temporary {
    all: PathBuf,
    own: TempDir,
}

impl Temporary {
    /// Creates a directory below `data_dir` and makes it the default for temporary files, if the system's directory is
    /// unusable.
    ///
    /// # Errors
    /// Fails if the directory cannot be created.
    pub(super) fn replace_missing(data_dir: &Path) -> io::Result<Option<Temporary>> {
        let system = std::env::temp_dir();
        let Err(why) = tempfile::tempfile_in(&system) else {
            return Ok(None);
        };
        let all = data_dir.join(NAME);
        std::fs::create_dir_all(&all)?;
        let own = tempfile::Builder::new().tempdir_in(&all)?;
        tempfile::env::override_temp_dir(own.path()).map_err(|other| {
            let other = other.display();
            io::Error::other(format!("{other} is already used for temporary files"))
        })?;
        let (system, all_of_them) = (system.display(), all.display());
        log::info!(
            "using {all_of_them} for temporary files because {system} is not writable: {}",
            why.kind()
        );
        Ok(Some(Temporary { all, own }))
    }

    /// Removes the leftovers of killed runs. This process must have exclusive use of the data directory.
    ///
    /// # Errors
    /// Fails if a leftover cannot be removed.
    pub(super) fn remove_leftovers(&self) -> io::Result<()> {
        for entry in std::fs::read_dir(&self.all)? {
            let path = entry?.path();
            if path != self.own.path() {
                std::fs::remove_dir_all(path)?;
            }
        }
        Ok(())
    }
}
