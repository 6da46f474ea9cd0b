//! Migration of a dqlite or cowsql server's data into a new cluster.
//!
//! The databases are converted as in an import, and appended to a log after the bootstrap entry. The result is an
//! ordinary data directory, on which the node starts as after a crash. Nothing in the old directory is changed, and the
//! new directory may have the same path.
//!
//! Everything is written to a staging directory. When it is complete it is renamed, and its contents are moved into
//! place one by one, ending with the file that marks a data directory. After a crash before the rename the migration
//! starts over; after a later crash it resumes.
//!
//! **Several servers** cannot each migrate their own data, because each would bootstrap a separate cluster. Nor can
//! they continue as one cluster with their logs and votes converted entry by entry: the old directories remain, and a
//! directory converted a second time would vote again. A node therefore refuses to migrate a cluster with several
//! members until the operator chooses whose data to keep.

#[cfg_attr(not(feature = "dqlite-import"), path = "dqlite_migration/disabled.rs")]
mod import;

use std::path::{Path, PathBuf};

use ferrolite_consensus::Role;

use crate::error::Error;
use crate::options::Options;
use crate::storage::identity::is_data_directory;
use crate::storage::recovered_members::{self, DATA, move_into, remove};

/// The complete staging directory, whose contents only have to be moved.
const FINISHED: &str = "takeover";

/// The migration options of a node.
#[derive(Debug, Clone, Default)]
pub(crate) struct DqliteMigration {
    /// The server's directory. If `None`, the node's own directory is searched for dqlite files.
    pub(crate) from: Option<PathBuf>,
    /// Whether to migrate even though the cluster had other servers, which must then not migrate their data.
    pub(crate) alone: bool,
}

/// Prepares a node's data directory before it is opened: migrates the files of a dqlite server, and claims a directory
/// that was recovered for [several nodes](recovered_members). `joins` means that the node receives its data from
/// others. If the node must receive its data from the bootstrapping node, returns the role that it waits for; it then
/// does not bootstrap a cluster.
pub(crate) fn prepare(
    directory: &Path,
    (id, address): (u64, &str),
    migration: &DqliteMigration,
    (bootstraps, joins): (bool, bool),
    options: &Options,
) -> Result<Option<Role>, Error> {
    finish(directory)?;
    let successors = recovered_members::named(directory)?;
    let decided = successors.map(|members| recovered_members::is_founder(&members, id));
    // A build that cannot migrate also refuses dqlite's files if it only might bootstrap.
    let examines = !joins || bootstraps && cfg!(not(feature = "dqlite-import"));
    if decided.unwrap_or(examines) && !is_data_directory(directory) {
        let from = migration.from.as_deref().unwrap_or(directory);
        let is_chosen = migration.alone || decided.is_some();
        import::migrate(from, directory, (id, address), is_chosen, options)?;
    }
    recovered_members::claim(directory, id)
}

fn refused(from: &Path, reason: String) -> Error {
    Error::NotTakenOver {
        from: from.to_owned(),
        reason,
    }
}

/// Moves a complete staging directory into place, if there is one.
pub(super) fn finish(directory: &Path) -> Result<(), Error> {
    let made = directory.join(FINISHED);
    if is_data_directory(&made) {
        for name in DATA {
            move_into(&made, directory, name)?;
        }
    }
    remove(&made)
}
