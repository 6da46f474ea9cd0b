//! Crash recovery: opens a data directory and finishes interrupted operations.

use crate::environment::Environment;
use crate::error::Error;
use crate::options::Options;
use crate::storage::initial_state::InitialState;
use crate::storage::snapshot::{self, Install};
use crate::storage::store::Store;

/// Opens or creates the data directory of node `id` in `environment`. On return its database files are consistent,
/// unless the log is corrupt or the disk is full.
pub(crate) fn open(
    environment: Environment,
    id: u64,
    options: &Options,
) -> Result<(Store, InitialState), Error> {
    let (store, hard_state) = Store::open(environment, id, options, true)?;
    if !finish_install(&store)? {
        store.derive_manifest()?;
    }
    store.redo_interrupted_checkpoint()?;
    // Detect unusable files now, and not when a client requests them.
    store.settle(store.mark.done(), |_| true)?;
    store.open_all()?;
    let initial_state = store.initial_state(hard_state)?;
    if initial_state.is_alone() {
        store.refuse_outdated_pages()?;
    }
    store.record_start(&hard_state)?;
    Ok((store, initial_state))
}

/// Installs a completely received snapshot, and returns whether there was one.
pub(super) fn finish_install(store: &Store) -> Result<bool, Error> {
    let install = Install::pending(store)?;
    if let Some(install) = &install {
        log::info!("finishing the installation of a snapshot");
        install.put_in_place(store)?;
        install.finish(store)?;
    }
    // The leader resends an incomplete snapshot from the beginning.
    snapshot::discard(&store.incoming)?;
    Ok(install.is_some())
}

/// Opens the store of node 1 in this directory.
#[cfg(test)]
pub(crate) fn open_for_test(directory: &std::path::Path, options: &Options) -> Store {
    let opened = Environment::system(directory).and_then(|found| open(found, 1, options));
    opened.unwrap_or_else(|error| panic!("{error}")).0
}
