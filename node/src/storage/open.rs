//! Opens a data directory, and finishes what a crash has interrupted.

use crate::environment::Environment;
use crate::error::Error;
use crate::options::Options;
use crate::storage::initial_state::InitialState;
use crate::storage::snapshot::{self, Install};
use crate::storage::store::Store;

/// Opens the data directory of node `id` that `environment` has, or makes one. Its database files are of one state on return,
/// unless the log is damaged or the disk full.
pub(crate) fn open(
    environment: Environment,
    id: u64,
    options: &Options,
) -> Result<(Store, InitialState), Error> {
    let (store, hard_state) = Store::open(environment, id, options)?;
    if let Some(install) = Install::pending(&store)? {
        log::info!("finishing the installation of a snapshot");
        install.put_in_place(&store)?;
        install.finish(&store)?;
    }
    // The leader sends an incomplete one again from the beginning.
    snapshot::discard(&store.incoming)?;
    store.redo_interrupted_checkpoint()?;
    // What cannot be used is to be known now, and not when a client asks for it.
    store.open_all()?;
    let past = store.past(hard_state)?;
    Ok((store, past))
}

/// The store of node 1 in this directory.
#[cfg(test)]
pub(crate) fn open_for_test(directory: &std::path::Path, options: &Options) -> Store {
    let opened = Environment::system(directory).and_then(|found| open(found, 1, options));
    opened.unwrap_or_else(|error| panic!("{error}")).0
}
