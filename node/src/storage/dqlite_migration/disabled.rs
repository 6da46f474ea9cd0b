//! Replaces the migration in builds without the `dqlite-import` feature.
//!
//! It only recognizes dqlite's files by their names, so that the node does not bootstrap an empty cluster beside them.

use std::io::ErrorKind;
use std::path::Path;

use super::refused;
use crate::error::Error;
use crate::options::Options;

/// Fails if `from` contains a dqlite server's files.
pub(super) fn migrate(
    from: &Path,
    _: &Path,
    _: (u64, &str),
    _: bool,
    _: &Options,
) -> Result<(), Error> {
    let unreadable = |error| Error::io(format!("reading {}", from.display()), error);
    let entries = match std::fs::read_dir(from) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        entries => entries.map_err(unreadable)?,
    };
    for entry in entries {
        let name = entry.map_err(unreadable)?.file_name();
        if let Some(name) = name.to_str().filter(|name| is_dqlite_file(name)) {
            let reason = format!(
                "the directory contains dqlite's file {name}, and this program was built without the `dqlite-import` \
                 feature of ferrolite-node. Start it once with that feature, or use an empty directory"
            );
            return Err(refused(from, reason));
        }
    }
    Ok(())
}

/// Whether this is the name of a metadata file, a log segment or a snapshot.
fn is_dqlite_file(name: &str) -> bool {
    let is_number = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    match name.split('-').collect::<Vec<_>>()[..] {
        ["metadata1" | "metadata2"] => true,
        ["open", number] => is_number(number),
        ["snapshot", term, index, time] => [term, index, time].into_iter().all(is_number),
        [first, last] => is_number(first) && is_number(last),
        _ => false,
    }
}
