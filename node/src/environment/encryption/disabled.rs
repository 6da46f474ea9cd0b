//! Replaces encryption at rest in builds without the `encryption` feature. It only refuses an encrypted directory.

mod keyring_file;

use std::path::Path;

use ferrolite_wal::backend::Layer;

use crate::error::Error;

pub(crate) fn require_plain(directory: &Path) -> Result<(), Error> {
    match keyring_file::exists_in(directory) {
        true => Err(Error::Options(format!(
            "{} is encrypted, but this program was built without the `encryption` feature of ferrolite-node",
            directory.display()
        ))),
        false => Ok(()),
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Settings;

impl Settings {
    #[allow(clippy::unused_self)]
    pub(crate) const fn has_key(&self) -> bool {
        false
    }

    #[allow(clippy::unused_self)]
    pub(crate) fn apply(&self, directory: &Path) -> Result<(Layer, Option<Encryption>), Error> {
        require_plain(directory).map(|()| (Layer::default(), None))
    }
}

#[derive(Debug)]
pub(crate) enum Encryption {}

impl Encryption {
    pub(crate) fn to_json(&self, _: bool) -> serde_json::Value {
        match *self {}
    }
}
