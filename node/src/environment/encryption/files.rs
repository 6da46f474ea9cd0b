//! The files of a data directory that a conversion covers. The directory may also hold an operator's files, or a dqlite server's.

use std::fs::File;
use std::io::Read;
use std::path::Path;
use std::sync::Arc;

use ferrolite_encryption::{StoredFile, is_encrypted};
use ferrolite_pager::validate;
use ferrolite_wal::backend::{Backend, DirBackend, Layout};

use crate::error::Error;

/// Converted first and restored last, so that a release without encryption refuses a directory with any encrypted file.
pub(super) const IDENTITY: &str = "identity";
const FILES: [&str; 11] = [
    IDENTITY,
    "hard-state",
    "checkpoint",
    "membership",
    "commit-times",
    "backup-position",
    "settings",
    "spare",
    "terms",
    "upgraded",
    "fenced",
];
const DIRECTORIES: [&str; 8] = [
    "log",
    "databases",
    "incoming",
    "changes",
    "imports",
    "spill",
    "successors",
    "promised",
];
/// These are laid out like a data directory.
const NESTED: [&str; 2] = ["superseded", "takeover"];
/// It divides every page size, so a torn write of one page cannot affect another.
const MIN_PAGE_BYTES: u32 = 512;

pub(super) fn list(root: &DirBackend) -> Result<Vec<StoredFile>, Error> {
    let stored = |directory: &DirBackend, name: String| StoredFile {
        layout: layout(directory.path(), &name),
        directory: Arc::new(directory.clone()),
        name,
    };
    let exists = |name: &&str| root.path().join(name).exists();
    let own = FILES.into_iter().filter(exists);
    let mut files: Vec<_> = own.map(|name| stored(root, name.to_owned())).collect();
    for name in DIRECTORIES.into_iter().filter(exists) {
        let directory = root.subdirectory(name)?;
        let names = directory.list();
        let names = names.map_err(|error| Error::io(format!("listing {name}"), error))?;
        files.extend(names.into_iter().map(|name| stored(&directory, name)));
    }
    for name in NESTED.into_iter().filter(exists) {
        files.extend(list(&root.subdirectory(name)?)?);
    }
    Ok(files)
}

fn layout(directory: &Path, name: &str) -> Layout {
    if ferrolite_pager::database_name(name).is_none() {
        return Layout::Records;
    }
    let header = validate::header(&directory.join(name));
    Layout::Pages(header.map_or(MIN_PAGE_BYTES, |it| it.page_size))
}

/// Takes no lock. Whoever opens the directory next reports any error.
pub(super) fn has_encrypted_identity(directory: &Path) -> bool {
    let mut start = Vec::new();
    let read = File::open(directory.join(IDENTITY))
        .and_then(|file| file.take(512).read_to_end(&mut start));
    read.is_ok() && is_encrypted(&start)
}
