//! Distinguishes a keyring from an operator's file or directory of the same name.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

/// Reads the start of a regular file. Anything else counts as empty.
pub(super) fn start_of(path: &Path, len: u64) -> io::Result<Vec<u8>> {
    let mut start = Vec::new();
    if path.is_file() {
        File::open(path)?.take(len).read_to_end(&mut start)?;
    }
    Ok(start)
}

/// Whether any copy in the slot file `keys` has its magic. If the file is unreadable, `identity` decides.
pub(super) fn exists_in(directory: &Path) -> bool {
    match start_of(&directory.join("keys"), 4 * 4096) {
        Ok(bytes) => bytes.chunks(4096).any(|it| it.starts_with(b"FERRKEYS")),
        Err(_) => start_of(&directory.join("identity"), 8).is_ok_and(|it| it == b"FERRCRYP"),
    }
}
