//! Reconstruction of database files, transaction by transaction.
//!
//! Pages are written directly to their offsets. After each transaction, the file is truncated to the page count in page
//! 1, because dqlite does not always do so. SQLite writes every new page in the transaction that grows the database. An
//! output file is therefore never much larger than its input, whatever page numbers the input claims.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io::{self, BufWriter, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::error::{Error, Location, Result};
use crate::sys;

const BUFFER_BYTES: usize = 256 << 10;

/// Maximum number of databases in a directory. Each becomes a file.
const MAX_DATABASES: usize = 1 << 16;

/// Position of the page count in page 1.
const SIZE: std::ops::Range<usize> = 28..32;

/// A database that was written to a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Database {
    /// The database's name in the cluster.
    pub name: String,
    /// The path of a self-contained SQLite file.
    pub path: PathBuf,
    /// The file's size in bytes.
    pub bytes: u64,
}

/// The state of all databases after the input read so far.
#[derive(Debug)]
pub(crate) struct Databases {
    /// The output directory, or `None` to track only names and sizes.
    into: Option<PathBuf>,
    files: u64,
    found: BTreeMap<String, State>,
}

#[derive(Debug, Clone)]
struct State {
    file: Option<Arc<Path>>,
    /// 0 until the first page is written.
    page_bytes: usize,
    pages: u64,
}

/// A set of page writes. The database's state is updated on commit.
#[derive(Debug)]
pub(crate) struct Transaction<'d> {
    databases: &'d mut Databases,
    name: String,
    state: State,
    file: Option<BufWriter<File>>,
    /// The current write offset in the file.
    position: u64,
    /// The number of pages in the file.
    present: u64,
    /// The highest permitted page number.
    max_page: u64,
    /// The page count in page 1, and the location it was read from.
    declared_size: Option<(u64, Location)>,
}

impl Databases {
    pub fn new(into: Option<&Path>) -> Self {
        Self {
            into: into.map(Path::to_owned),
            files: 0,
            found: BTreeMap::new(),
        }
    }

    pub fn into_names(mut self) -> Vec<String> {
        std::mem::take(&mut self.found).into_keys().collect()
    }

    /// Returns the files, which are then no longer removed on drop.
    pub fn into_files(mut self) -> Vec<Database> {
        let found = std::mem::take(&mut self.found);
        let files = found.into_iter().map(|(name, state)| Database {
            name,
            bytes: state.bytes(),
            path: state
                .file
                .as_deref()
                .map(Path::to_owned)
                .unwrap_or_default(),
        });
        files.collect()
    }

    /// Begins a transaction of at most `pages` pages. `place` is its input location, for errors.
    pub fn begin(&mut self, name: &str, pages: u64, place: &Location) -> Result<Transaction<'_>> {
        let state = match self.found.get(name) {
            Some(state) => state.clone(),
            None if self.found.len() == MAX_DATABASES => {
                return Err(place.expected(format!("at most {MAX_DATABASES} databases")));
            }
            None => self.create(name)?,
        };
        let file = state.file.as_ref().map(|path| {
            let file = OpenOptions::new().write(true).open(path);
            file.map_err(Error::io("write", path))
        });
        Ok(Transaction {
            name: name.to_owned(),
            file: file
                .transpose()?
                .map(|file| BufWriter::with_capacity(BUFFER_BYTES, file)),
            position: 0,
            present: state.pages,
            // Add one for the lock-byte page, which SQLite never writes.
            max_page: state.pages + pages + 1,
            declared_size: None,
            state,
            databases: self,
        })
    }

    fn create(&mut self, name: &str) -> Result<State> {
        let file = match &self.into {
            Some(into) => {
                self.files += 1;
                // The database name may not be a safe file name.
                let path: Arc<Path> = into.join(format!("{}.sqlite", self.files)).into();
                let mut options = sys::private_file_options();
                let created = options.write(true).create_new(true).open(&path);
                created.map_err(Error::io("write", &path))?;
                Some(path)
            }
            None => None,
        };
        let state = State {
            file,
            page_bytes: 0,
            pages: 0,
        };
        self.found.insert(name.to_owned(), state.clone());
        Ok(state)
    }

    fn remove(&mut self, name: &str) -> Result<()> {
        match self.found.remove(name).and_then(|state| state.file) {
            Some(path) => fs::remove_file(&path).map_err(Error::io("remove", &path)),
            None => Ok(()),
        }
    }
}

impl Drop for Databases {
    /// Removes the files of an unfinished conversion.
    fn drop(&mut self) {
        for path in self.found.values().filter_map(|state| state.file.as_ref()) {
            // Ignore errors: the caller owns the directory and removes any leftovers.
            let _ = fs::remove_file(path);
        }
    }
}

impl State {
    fn bytes(&self) -> u64 {
        self.pages * self.page_bytes as u64
    }
}

impl Transaction<'_> {
    /// Raises the transaction's page limit by `pages`.
    pub fn allow(&mut self, pages: u64) {
        self.max_page += pages;
    }

    /// Writes a page. `place` is its input location, for errors.
    pub fn write(&mut self, number: u64, page: &[u8], place: &Location) -> Result<()> {
        if self.state.page_bytes == 0 {
            self.state.page_bytes = page.len();
        }
        if self.state.page_bytes != page.len() {
            let (expected, found) = (self.state.page_bytes, page.len());
            let expected = format!("pages of {expected} bytes as before, not of {found}");
            return Err(place.expected(expected));
        }
        if !(1..=self.max_page).contains(&number) {
            let expected = format!("a page from 1 to {}, not {number}", self.max_page);
            return Err(place.expected(expected));
        }
        if number == 1
            && let Some(size) = page.get(SIZE).and_then(|size| size.first_chunk())
        {
            self.declared_size = Some((u32::from_be_bytes(*size).into(), place.clone()));
        }
        let at = (number - 1) * page.len() as u64;
        if let Some(file) = &mut self.file {
            let written = write_at(file, &mut self.position, at, page);
            written.map_err(|source| self.failed(source))?;
        }
        self.present = self.present.max(number);
        Ok(())
    }

    /// Commits the transaction. `place` is its input location, for errors.
    pub fn commit(mut self, place: &Location) -> Result<()> {
        if let Some((pages, place)) = self.declared_size.take() {
            if pages == 0 {
                return self.databases.remove(&self.name);
            }
            if pages > self.present {
                let expected = format!(
                    "a page 1 that counts the {} pages that {} has, not {pages}",
                    self.present, self.name
                );
                return Err(place.expected(expected));
            }
            self.state.pages = pages;
        } else if self.state.pages == 0 {
            return Err(place.expected(format!("a page 1 of {}", self.name)));
        }
        if let Some(mut file) = self.file.take() {
            let bytes = self.state.bytes();
            let cut = file
                .flush()
                .and_then(|()| match self.present > self.state.pages {
                    true => file.get_ref().set_len(bytes),
                    false => Ok(()),
                });
            cut.map_err(|source| self.failed(source))?;
        }
        self.databases.found.insert(self.name, self.state);
        Ok(())
    }

    fn failed(&self, source: io::Error) -> Error {
        let mut place = Location::start(self.state.file.as_deref().unwrap_or(Path::new("")));
        place.offset = self.position;
        place.failed("write", source)
    }
}

fn write_at(
    file: &mut BufWriter<File>,
    position: &mut u64,
    at: u64,
    page: &[u8],
) -> io::Result<()> {
    if *position != at {
        file.seek(SeekFrom::Start(at))?;
        *position = at;
    }
    file.write_all(page)?;
    *position += page.len() as u64;
    Ok(())
}
