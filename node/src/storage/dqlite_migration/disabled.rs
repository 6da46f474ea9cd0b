//! Replaces the migration in builds without the `dqlite-import` feature.
//!
//! It only recognizes dqlite's files by their names, so that the node does not bootstrap an empty cluster beside them.

use std::path::Path;

use super::refuse_dqlite_files;
use crate::environment::data_directory::DataDirectory;
use crate::error::Error;
use crate::options::Options;

/// Fails if `from` contains a dqlite server's files.
pub(super) fn migrate(
    from: &Path,
    _: &DataDirectory,
    _: (u64, &str),
    _: bool,
    _: &Options,
) -> Result<(), Error> {
    refuse_dqlite_files(
        from,
        "this program was built without the `dqlite-import` feature of ferrolite-node. Start it once with that feature, \
         or use an empty directory",
    )
}
