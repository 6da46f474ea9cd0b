//! Encryption at rest.
//!
//! A node that is [given a key](crate::NodeBuilder::encryption_key) encrypts its data directory when it starts. The functions here
//! convert the directory of a stopped node. They need free space for a copy of its largest file, and can be repeated after a crash.
//!
//! ```no_run
//! use ferrolite_node::{Node, encryption::KeySource};
//!
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let builder = Node::builder(1, "127.0.0.1:9001", "/var/lib/app").bootstrap();
//! let node = builder.encryption_key(KeySource::file("/run/credentials/app/key")).start().await?;
//! # Ok(())
//! # }
//! ```

mod files;

use std::path::{Path, PathBuf};

pub use ferrolite_encryption::{Cipher, Error as EncryptionError, KeySource};
use ferrolite_encryption::{KEYRING_FILE, Keyring, Keys, StoredFile};
use ferrolite_wal::backend::{Backend, DirBackend, Layer, ReadOnlyDir};
use parking_lot::Mutex;

use crate::error::Error;

fn failed(directory: &Path) -> impl Fn(EncryptionError) -> Error {
    |source| Error::Encryption {
        directory: directory.to_owned(),
        source,
    }
}

/// Fails if the directory is encrypted.
pub(crate) fn require_plain(directory: &Path) -> Result<(), Error> {
    if directory.join(KEYRING_FILE).exists() {
        return Err(Error::NoEncryptionKey(directory.to_owned()));
    }
    match files::has_encrypted_identity(directory) {
        true => Err(failed(directory)(EncryptionError::NoKeyring)),
        false => Ok(()),
    }
}

/// Returns the keyring of a directory, if it is encrypted. Writes nothing, not even the lock file.
fn keyring(directory: &Path, keys: &Keys) -> Result<Option<Keyring>, Error> {
    if !directory.join(KEYRING_FILE).exists() {
        return require_plain(directory).map(|()| None);
    }
    Keyring::unlock(&ReadOnlyDir::open(directory)?, keys).map_err(failed(directory))
}

/// Returns the layer of a directory as it is, encrypted or not.
pub(crate) fn unlock(directory: &Path, key: &KeySource) -> Result<Layer, Error> {
    let found = keyring(directory, &key.load().map_err(failed(directory))?)?;
    let layer = found.map_or(Ok(Layer::default()), |it| it.layer(0));
    layer.map_err(failed(directory))
}

/// A locked directory whose key has been verified.
struct Conversion {
    root: DirBackend,
    keys: Keys,
    keyring: Option<Keyring>,
    files: Vec<StoredFile>,
}

impl Conversion {
    fn begin(directory: &Path, key: &KeySource) -> Result<Self, Error> {
        let keys = key.load().map_err(failed(directory))?;
        keyring(directory, &keys)?;
        let root = DirBackend::open(directory)?;
        Ok(Self {
            keyring: Keyring::unlock(&root, &keys).map_err(failed(directory))?,
            files: files::list(&root)?,
            root,
            keys,
        })
    }

    fn of_node(directory: &Path, key: &KeySource) -> Result<Self, Error> {
        match directory.join(files::IDENTITY).exists() {
            true => Self::begin(directory, key),
            false => Err(Error::NoDataDirectory(directory.to_owned())),
        }
    }

    fn encrypt(&self, cipher: Cipher) -> Result<Keyring, Error> {
        let encrypted = Keyring::encrypt(&self.root, &self.keys, cipher, &self.files);
        encrypted.map_err(failed(self.root.path()))
    }
}

/// Encrypts a data directory with a new data key for `cipher`, whether or not it is already encrypted.
///
/// # Errors
/// Returns an error if the key is wrong, if `directory` is no data directory or is in use, or if a file cannot be read or written.
pub fn encrypt(directory: &Path, key: &KeySource, cipher: Cipher) -> Result<(), Error> {
    let conversion = Conversion::of_node(directory, key)?;
    let keyring = conversion.encrypt(cipher)?;
    if conversion.keyring.is_some() {
        let replaced = keyring.replace_data_key(&conversion.root, cipher, &conversion.files);
        replaced.map_err(failed(directory))?;
    }
    Ok(())
}

/// Decrypts a data directory. Returns false if it was not encrypted.
///
/// # Errors
/// As for [`encrypt`].
pub fn decrypt(directory: &Path, key: &KeySource) -> Result<bool, Error> {
    let conversion = Conversion::of_node(directory, key)?;
    let Some(keyring) = conversion.keyring else {
        return Ok(false);
    };
    let decrypted = keyring.decrypt(&conversion.root, &conversion.files);
    decrypted.map(|()| true).map_err(failed(directory))
}

/// The encryption options of a node.
#[derive(Debug, Clone, Default)]
pub(crate) struct Settings {
    pub(crate) key: Option<KeySource>,
    pub(crate) cipher: Option<Cipher>,
}

impl Settings {
    /// Encrypts the directory if there is a key. A wrong or missing key changes nothing.
    pub(crate) fn apply(
        &self,
        directory: &Path,
        cache_bytes: impl Fn() -> usize,
    ) -> Result<(Layer, Option<Encryption>), Error> {
        let Some(key) = &self.key else {
            return require_plain(directory).map(|()| (Layer::default(), None));
        };
        let conversion = Conversion::begin(directory, key)?;
        let is_complete = conversion
            .keyring
            .as_ref()
            .is_some_and(|it| it.layer(0).is_ok());
        if !is_complete && !conversion.files.is_empty() {
            log::info!(files = conversion.files.len(); "encrypting the data directory");
        }
        let keyring = conversion.encrypt(self.cipher.unwrap_or_else(Cipher::fastest))?;
        let cipher = keyring.cipher();
        log::info!(cipher = cipher.name(), key_version = keyring.key_version(); "the data directory is encrypted");
        if self.cipher.is_some_and(|chosen| chosen != cipher) {
            log::warn!(
                "the directory keeps its cipher; to change it, stop the node and run `ferrolite encrypt`"
            );
        }
        let layer = keyring.layer(cache_bytes()).map_err(failed(directory))?;
        let encryption = Encryption {
            directory: directory.to_owned(),
            key: key.clone(),
            keyring: Mutex::new(keyring),
            reloading: Mutex::default(),
        };
        Ok((layer, Some(encryption)))
    }
}

/// The keys of a running node.
#[derive(Debug)]
pub(crate) struct Encryption {
    directory: PathBuf,
    key: KeySource,
    keyring: Mutex<Keyring>,
    /// Held during a reload, which must not delay the status.
    reloading: Mutex<()>,
}

impl Encryption {
    /// Loads the key again, and wraps the data key with it. Returns whether it has changed. `root` has no layer.
    pub(crate) fn reload(&self, root: &dyn Backend) -> Result<bool, Error> {
        let _reloading = self.reloading.lock();
        let mut keyring = self.keyring.lock().clone();
        let rotated = self.key.load().and_then(|keys| keyring.rotate(root, &keys));
        let has_changed = rotated.map_err(failed(&self.directory))?;
        if has_changed {
            log::info!(key_version = keyring.key_version(); "switched to the new encryption key; the previous one is no longer needed");
        }
        *self.keyring.lock() = keyring;
        Ok(has_changed)
    }

    pub(crate) fn to_json(&self, has_plain_backup: bool) -> serde_json::Value {
        let keyring = self.keyring.lock();
        serde_json::json!({
            "cipher": keyring.cipher().name(),
            "data_key_id": keyring.data_key_id(),
            "key_version": keyring.key_version(),
            "unencrypted_backup": has_plain_backup,
        })
    }
}
