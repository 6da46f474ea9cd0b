//! The data keys of a directory, wrapped by a key-encryption key in a slot file.
//!
//! Every change replaces that file atomically. Before the first file is converted, it records that a conversion is in progress, with all
//! keys that files may have. Any later conversion can therefore continue from a crash, in either direction. A data key is dropped
//! only after every file has been examined and converted.

use std::fmt;
use std::sync::Arc;

use ferrolite_wal::backend::{Backend, Layer};
use ferrolite_wal::{SlotFile, SlotKind};
use zeroize::Zeroizing;

use crate::cipher::{Aead, Cipher, KEY_BYTES, NONCE_BYTES, TAG_BYTES, fill_random};
use crate::conversion::{Plan, StoredFile};
use crate::error::Error;
use crate::file::Encryption;
use crate::header::{Header, KeyId};
use crate::key_source::{Key, Keys};

/// The name of the keyring's file.
pub const KEYRING_FILE: &str = "keys";
const KIND: SlotKind = SlotKind {
    name: KEYRING_FILE,
    magic: *b"FERRKEYS",
    version: 1,
};
const DATA_KEY_BYTES: usize = 8 + 1 + KEY_BYTES;

#[derive(Clone)]
struct DataKey {
    id: KeyId,
    cipher: Cipher,
    key: Key,
}

impl DataKey {
    fn generate(cipher: Cipher) -> Result<Self, Error> {
        let (mut id, mut key) = (KeyId::default(), Key::default());
        let filled = fill_random(&mut id).and_then(|()| fill_random(&mut *key));
        filled.map_err(|error| Error::io("generating a data key", error))?;
        Ok(Self { id, cipher, key })
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let (id, rest) = bytes.split_first_chunk()?;
        let (code, key) = rest.split_first()?;
        let cipher = Cipher::ALL.into_iter().find(|it| *it as u8 == *code)?;
        Some(Self {
            id: *id,
            cipher,
            key: Key::new(key.try_into().ok()?),
        })
    }

    fn encryption(&self) -> Arc<Encryption> {
        Encryption::new(self.id, self.cipher, &self.key)
    }
}

/// The data keys of a directory, wrapped by the node's key. All methods that write need exclusive use of the directory.
#[derive(Clone)]
pub struct Keyring {
    current: DataKey,
    /// The key that is being replaced.
    previous: Option<DataKey>,
    is_converting: bool,
    key_version: u32,
    /// The key-encryption key of the stored keyring.
    wrapping: Key,
}

impl fmt::Debug for Keyring {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Keyring({})", self.data_key_id())
    }
}

impl Keyring {
    /// Reads the keyring of a directory, if it has one. Writes nothing.
    ///
    /// # Errors
    /// Returns [`Error::WrongKey`] if none of `keys` unwraps it, and [`Error::Keyring`] if it is corrupt or cannot be read.
    pub fn unlock(root: &dyn Backend, keys: &Keys) -> Result<Option<Self>, Error> {
        let Some((_, wrapped)) = SlotFile::open(root, KIND)? else {
            return Ok(None);
        };
        let unwrap = |key: &Key| {
            let mut message = Zeroizing::new(wrapped.clone());
            Self::decode(
                Aead::new(Cipher::XChaCha20Poly1305, key).open(&KIND.magic, &mut message)?,
                key,
            )
        };
        let mut all = [&keys.current].into_iter().chain(&keys.previous);
        all.find_map(unwrap).ok_or(Error::WrongKey).map(Some)
    }

    fn decode(text: &[u8], wrapping: &Key) -> Option<Self> {
        let (key_version, rest) = text.split_first_chunk()?;
        let (is_converting, rest) = rest.split_first()?;
        let mut keys = rest.chunks(DATA_KEY_BYTES).map(DataKey::decode);
        Some(Self {
            current: keys.next()??,
            previous: keys.next().flatten(),
            is_converting: *is_converting != 0,
            key_version: u32::from_le_bytes(*key_version),
            wrapping: wrapping.clone(),
        })
    }

    fn save(&self, root: &dyn Backend) -> Result<(), Error> {
        let mut nonce = [0; NONCE_BYTES];
        let mut message = Zeroizing::new(Vec::with_capacity(256));
        message.extend(
            nonce
                .iter()
                .chain(&self.key_version.to_le_bytes())
                .chain(&[self.is_converting.into()]),
        );
        for key in self.data_keys() {
            message.extend(key.id.iter().chain(&[key.cipher as u8]).chain(&*key.key));
        }
        message.extend([0; TAG_BYTES]);
        let aead = Aead::new(Cipher::XChaCha20Poly1305, &self.wrapping);
        let sealed =
            fill_random(&mut nonce).and_then(|()| aead.seal(&nonce, &KIND.magic, &mut message));
        sealed.map_err(|error| Error::io("wrapping the data key", error))?;
        match SlotFile::create(root, KIND, &message) {
            Err(full) if full.is_full() => {
                // This needs no space. The second write erases the previous value.
                let Some((slots, _)) = SlotFile::open(root, KIND)? else {
                    return Err(full.into());
                };
                slots
                    .save(&message)
                    .and_then(|()| slots.save(&message))
                    .map_err(|_| full)?;
            }
            created => drop(created?),
        }
        Ok(())
    }

    fn data_keys(&self) -> impl Iterator<Item = &DataKey> {
        [&self.current].into_iter().chain(&self.previous)
    }

    /// Unlocks a directory, switches it to the current key, and completes any conversion. A directory without a keyring gets one, with
    /// a data key for `cipher`, and its `files` are encrypted in their order. A replacement of the data key that cannot
    /// continue, as on a full disk, is undone.
    ///
    /// # Errors
    /// Fails like [`unlock`](Self::unlock) or [`check`](Self::check), with [`Error::NoKeyring`], [`Error::NoSpace`] or
    /// [`Error::WeakKey`], or if a write fails. The call can be repeated.
    pub fn encrypt(
        root: &dyn Backend,
        keys: &Keys,
        cipher: Cipher,
        files: &[StoredFile],
    ) -> Result<Self, Error> {
        if let Some(mut keyring) = Self::unlock(root, keys)? {
            keyring.check(files)?;
            keyring.finish_conversion(root, files)?;
            keyring.rotate(root, keys)?;
            return Ok(keyring);
        }
        let current = DataKey::generate(cipher)?;
        let plan = Plan::new(files.iter(), &[], Some(&current.encryption()))?;
        let mut keyring = Self {
            current,
            previous: None,
            is_converting: true,
            key_version: 1,
            wrapping: keys.new_key()?,
        };
        keyring.save(root)?;
        keyring.complete(root, plan)?;
        Ok(keyring)
    }

    /// Checks that the keyring belongs to `files`, by the first of them that is encrypted. Writes nothing.
    ///
    /// # Errors
    /// Returns [`Error::ForeignKeyring`] or [`Error::StrayKeyring`] if it does not, or the error of a read.
    pub fn check(&self, files: &[StoredFile]) -> Result<(), Error> {
        let (keys, mut has_plaintext) = (self.encryptions(), false);
        for file in files {
            match file.examine(&keys)? {
                (_, Some(_)) => return Ok(()),
                (len, None) => has_plaintext |= len > 0,
            }
        }
        match has_plaintext && (!self.is_converting || self.previous.is_some()) {
            true => Err(Error::StrayKeyring),
            false => Ok(()),
        }
    }

    /// Whether a file that begins with these 512 or more bytes needs one of the data keys.
    #[must_use]
    pub fn is_needed_by(&self, start: &[u8]) -> bool {
        matches!(Header::find(start), Ok(Some(header)) if self.data_keys().any(|it| it.id == header.key))
    }

    /// Wraps the data key with the current one of `keys`. Returns false if it already is.
    ///
    /// # Errors
    /// Returns [`Error::WrongKey`] unless `keys` includes the present key, [`Error::WeakKey`], or the error of a write. After the last,
    /// the stored keyring has either key.
    pub fn rotate(&mut self, root: &dyn Backend, keys: &Keys) -> Result<bool, Error> {
        if self.wrapping == keys.current {
            return Ok(false);
        }
        if !keys.previous.contains(&self.wrapping) {
            return Err(Error::WrongKey);
        }
        let rotated = Self {
            key_version: self.key_version.saturating_add(1),
            wrapping: keys.new_key()?,
            ..self.clone()
        };
        rotated.save(root)?;
        *self = rotated;
        Ok(true)
    }

    /// Encrypts all `files` again, with a new data key for `cipher`.
    ///
    /// # Errors
    /// Returns an error if a file cannot be read or written. [`encrypt`](Self::encrypt) then completes or undoes the change.
    /// [`Error::NoSpace`] and [`Error::ForeignKeyring`] are detected before it begins.
    pub fn replace_data_key(
        mut self,
        root: &dyn Backend,
        cipher: Cipher,
        files: &[StoredFile],
    ) -> Result<Self, Error> {
        self.finish_conversion(root, files)?;
        self.previous = Some(std::mem::replace(
            &mut self.current,
            DataKey::generate(cipher)?,
        ));
        let plan = self.plan(files)?;
        self.is_converting = true;
        self.save(root)?;
        self.complete(root, plan)?;
        Ok(self)
    }

    /// Decrypts all `files` in reverse order, and removes the keyring.
    ///
    /// # Errors
    /// Returns an error if a file cannot be read or written. The call can be repeated, or undone by [`encrypt`](Self::encrypt).
    pub fn decrypt(mut self, root: &dyn Backend, files: &[StoredFile]) -> Result<(), Error> {
        self.check(files)?;
        if self.previous.is_some() {
            self.finish_conversion(root, files)?;
        }
        let plan = Plan::new(files.iter().rev(), &self.encryptions(), None)?;
        self.is_converting = true;
        self.save(root)?;
        plan.run()?;
        let removed = root.remove(KEYRING_FILE).and_then(|()| root.sync());
        removed.map_err(|error| Error::io("removing the keyring", error))
    }

    fn encryptions(&self) -> Vec<Arc<Encryption>> {
        self.data_keys().map(|it| it.encryption()).collect()
    }

    fn finish_conversion(&mut self, root: &dyn Backend, files: &[StoredFile]) -> Result<(), Error> {
        if !self.is_converting {
            return Ok(());
        }
        let finished = self.plan(files).and_then(|it| self.complete(root, it));
        match (finished, &mut self.previous) {
            // The stored keyring has both keys, so the files may return to the previous one.
            (Err(error), Some(previous)) => {
                std::mem::swap(&mut self.current, previous);
                self.plan(files)
                    .and_then(|it| self.complete(root, it))
                    .or(Err(error))
            }
            (finished, _) => finished,
        }
    }

    fn plan(&self, files: &[StoredFile]) -> Result<Plan, Error> {
        let keys = self.encryptions();
        Plan::new(files.iter(), &keys, keys.first())
    }

    fn complete(&mut self, root: &dyn Backend, plan: Plan) -> Result<(), Error> {
        plan.run()?;
        (self.previous, self.is_converting) = (None, false);
        self.save(root)
    }

    /// Returns the layer for the directory's files. Handles of one file must come from clones of one layer.
    ///
    /// # Errors
    /// Returns [`Error::Interrupted`] if a conversion is unfinished.
    pub fn file_layer(&self) -> Result<Layer, Error> {
        match self.is_converting {
            true => Err(Error::Interrupted),
            false => Ok(Layer::new(self.current.encryption())),
        }
    }

    /// The cipher of the data key.
    #[must_use]
    pub fn cipher(&self) -> Cipher {
        self.current.cipher
    }

    /// A random name of the data key, in hexadecimal. It reveals nothing about the key.
    #[must_use]
    pub fn data_key_id(&self) -> String {
        format!("{:016x}", u64::from_be_bytes(self.current.id))
    }

    /// The number of key-encryption keys that the directory has had.
    #[must_use]
    pub fn key_version(&self) -> u32 {
        self.key_version
    }
}
