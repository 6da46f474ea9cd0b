//! The assignment of files to the databases of one directory.

use std::collections::HashMap;

use super::{database_name, file_name, is_device_name, numbered};
use crate::directory::{Directory, SIDECAR_SUFFIXES};
use crate::error::Error;

/// The file names of the databases in one directory. Names that it assigns are distinct on a case-insensitive file
/// system too, and none is a Windows device name.
///
/// ```
/// # fn main() -> Result<(), ferrolite_pager::Error> {
/// let mut names = ferrolite_pager::FileNames::default();
/// assert_eq!(names.assign("Shop")?, "Shop.sqlite");
/// assert_eq!(names.assign("shop")?, "2+shop.sqlite");
/// assert_eq!(names.assign("nul")?, "2+nul.sqlite");
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone, Default)]
pub struct FileNames {
    /// The file name of each database.
    files: HashMap<String, String>,
    /// The number of files with each lowercased name. Only earlier releases created more than one.
    taken: HashMap<String, usize>,
}

impl FileNames {
    /// Reads the names in `directory`, which need not exist.
    ///
    /// # Errors
    /// Returns [`Error::Damaged`] if a database has two files, and [`Error::Io`] if the directory cannot be listed.
    pub fn list(directory: &Directory) -> Result<FileNames, Error> {
        let entries = directory.names()?;
        let mut names = FileNames::default();
        for file in &entries {
            match database_name(file) {
                Some(database) if names.files.contains_key(&database) => {
                    return Err(second_file(directory, file));
                }
                Some(database) => names.insert(database, file.clone()),
                None if sidecar_owner(file).is_some() => {}
                None => names.reserve(file),
            }
        }
        // A crash can leave a sidecar without its database file. It keeps the name, so that no other database gets it.
        for (database, file) in entries.iter().filter_map(|entry| sidecar_owner(entry)) {
            if !names.files.contains_key(&database) && names.is_available(file) {
                names.insert(database, file.to_owned());
            }
        }
        Ok(names)
    }

    /// Returns the file name of `database`, if it has one.
    #[must_use]
    pub fn get(&self, database: &str) -> Option<&str> {
        self.files.get(database).map(String::as_str)
    }

    /// Returns the name that [`assign`](Self::assign) would return, without reserving it.
    ///
    /// # Errors
    /// Returns [`Error::Name`] if the database name is invalid.
    pub fn peek(&self, database: &str) -> Result<String, Error> {
        if let Some(file) = self.get(database) {
            return Ok(file.to_owned());
        }
        let mut file = file_name(database)?;
        let mut number = 1;
        while !self.is_available(&file) {
            number += 1;
            file = numbered(database, number)?;
        }
        Ok(file)
    }

    /// Returns the file name of `database`, and reserves one if it has none. No file is created.
    ///
    /// # Errors
    /// Returns [`Error::Name`] if the database name is invalid.
    pub fn assign(&mut self, database: &str) -> Result<String, Error> {
        let file = self.peek(database)?;
        if !self.files.contains_key(database) {
            self.insert(database.to_owned(), file.clone());
        }
        Ok(file)
    }

    /// Durably removes the files of `database` from `directory`, if there are any, and releases their name.
    ///
    /// # Errors
    /// Returns [`Error::Name`] if the name is invalid, and [`Error::Io`] if the removal fails. It can be retried.
    pub fn remove(&mut self, directory: &Directory, database: &str) -> Result<(), Error> {
        let file = self.peek(database)?;
        // Remove the database file last, so that an interrupted removal is found and repeated.
        for suffix in SIDECAR_SUFFIXES {
            directory.remove(&format!("{file}{suffix}"))?;
        }
        directory.remove(&file)?;
        directory.sync()?;
        self.release(database);
        Ok(())
    }

    /// Renames the files that earlier releases gave a device name, or a name that differs from another only in case,
    /// so that the directory can be copied to any file system. No file may be open. After a crash, the next call
    /// completes the work. Returns the old and the new name of each renamed database file.
    ///
    /// # Errors
    /// See [`list`](Self::list). Also returns [`Error::Io`] if a rename fails.
    pub fn make_portable(directory: &Directory) -> Result<Vec<(String, String)>, Error> {
        let entries = directory.names()?;
        let mut names = FileNames::default();
        let mut conflicting = Vec::new();
        // In reverse order, a lowercase name comes first and keeps its file.
        for file in entries.iter().rev() {
            match database_name(file) {
                Some(database) if names.is_available(file) => names.insert(database, file.clone()),
                Some(database) => conflicting.push((database, file)),
                None => {}
            }
        }
        let mut renamed = Vec::new();
        for (database, old) in conflicting {
            if names.files.contains_key(&database) {
                return Err(second_file(directory, old));
            }
            let new = names.assign(&database)?;
            for suffix in SIDECAR_SUFFIXES {
                let sidecar = format!("{old}{suffix}");
                if entries.binary_search(&sidecar).is_ok() {
                    directory.rename(&sidecar, &format!("{new}{suffix}"))?;
                }
            }
            // The old name of the database file marks the work as unfinished, so it goes last.
            directory.sync()?;
            directory.rename(old, &new)?;
            directory.sync()?;
            renamed.push((old.clone(), new));
        }
        Ok(renamed)
    }

    fn is_available(&self, file: &str) -> bool {
        !is_device_name(file) && !self.taken.contains_key(&file.to_ascii_lowercase())
    }

    fn reserve(&mut self, file: &str) {
        *self.taken.entry(file.to_ascii_lowercase()).or_default() += 1;
    }

    fn insert(&mut self, database: String, file: String) {
        self.reserve(&file);
        self.files.insert(database, file);
    }

    fn release(&mut self, database: &str) {
        let Some(file) = self.files.remove(database) else {
            return;
        };
        let folded = file.to_ascii_lowercase();
        if let Some(count @ 2..) = self.taken.remove(&folded) {
            self.taken.insert(folded, count - 1);
        }
    }
}

/// If `entry` is a sidecar file, returns the name and the file name of its database.
pub(crate) fn sidecar_owner(entry: &str) -> Option<(String, &str)> {
    let file = SIDECAR_SUFFIXES
        .iter()
        .find_map(|suffix| entry.strip_suffix(suffix))?;
    Some((database_name(file)?, file))
}

fn second_file(directory: &Directory, file: &str) -> Error {
    Error::damaged(
        &directory.path_of(file),
        "its database has a second file, whose name differs only in the number before '+'",
    )
}
