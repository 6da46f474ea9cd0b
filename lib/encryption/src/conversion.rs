//! Encrypts, decrypts or re-encrypts files one at a time. A synced copy replaces each file, so that a crash leaves one or the other.

use std::io;
use std::sync::Arc;

use ferrolite_wal::backend::{Backend, BackendFile, Layout};

use crate::blocks::{content_bytes, is_corrupt};
use crate::cipher::fill_random;
use crate::error::Error;
use crate::file::{EncryptedFile, Encryption};
use crate::header::Header;

/// The name of the copy in each directory.
const COPY: &str = ".converting";
const BLOCKS_PER_TRANSFER: usize = 64;

/// A file that a conversion must cover.
#[derive(Debug, Clone)]
pub struct StoredFile {
    /// Its directory, without a layer.
    pub directory: Arc<dyn Backend>,
    /// Its name there.
    pub name: String,
    /// The layout that it gets if it is not encrypted yet.
    pub layout: Layout,
}

impl StoredFile {
    pub(crate) fn is_encrypted(&self) -> Result<bool, Error> {
        let found = self
            .directory
            .open(&self.name, false)
            .and_then(|file| Header::read(&*file));
        found
            .map(|it| it.is_some())
            .map_err(|error| Error::io(format!("reading {}", self.name), error))
    }

    fn convert(
        &self,
        keys: &[Arc<Encryption>],
        target: Option<&Arc<Encryption>>,
    ) -> io::Result<()> {
        let stored = self.directory.open(&self.name, false)?;
        let mut header = Header::read(&*stored)?;
        for key in keys {
            header = header.map_or_else(|| key.lost_header(&*stored), |it| Ok(Some(it)))?;
        }
        // While a data key is replaced, no file is plaintext. One without a header is corrupt, and must not become authentic.
        if header.map(|it| it.key) == target.map(|it| it.id) || header.is_none() && keys.len() > 1 {
            return Ok(());
        }
        let layout = header.map_or(self.layout, |it| it.layout);
        let from: Arc<dyn BackendFile> = match header {
            None => stored,
            Some(header) => {
                let key = keys.iter().find(|it| it.id == header.key);
                Arc::new(Arc::clone(key.ok_or_else(crate::file::foreign_key)?).file(stored, layout))
            }
        };
        let copy = self.directory.open(COPY, true)?;
        let encrypted = target.map(|key| Arc::clone(key).file(Arc::clone(&copy), layout));
        let copied = copy_blocks(&*from, &*copy, encrypted.as_ref(), content_bytes(layout));
        if let Err(error) = copied.and_then(|()| copy.sync()) {
            // The disk may be full.
            drop(self.directory.remove(COPY));
            return Err(error);
        }
        self.directory.rename(COPY, &self.name)?;
        self.directory.sync()
    }
}

/// A corrupt block stays corrupt: it fails authentication, or the checksum of the file's reader.
fn copy_blocks(
    from: &dyn BackendFile,
    stored: &dyn BackendFile,
    encrypted: Option<&EncryptedFile>,
    block_bytes: usize,
) -> io::Result<()> {
    let to = encrypted.map_or(stored, |it| it);
    let (mut buffer, mut offset) = (vec![0; block_bytes * BLOCKS_PER_TRANSFER], 0);
    loop {
        let (read, is_intact) = match from.read_at(offset, &mut buffer) {
            Err(error) if is_corrupt(&error) => {
                let (block, _) = buffer.split_at_mut(block_bytes);
                match from.read_at(offset, block) {
                    Err(error) if is_corrupt(&error) => {
                        fill_random(block).map(|()| (block_bytes, false))?
                    }
                    read => (read?, true),
                }
            }
            read => (read?, true),
        };
        if read == 0 {
            return Ok(());
        }
        to.write_at(offset, buffer.split_at(read).0)?;
        if let Some(encrypted) = encrypted.filter(|_| !is_intact) {
            encrypted.spoil(offset / block_bytes as u64)?;
        }
        offset += read as u64;
    }
}

/// Gives all `files` the key `target`, or none. `keys` are those that they may have now.
pub(crate) fn convert<'a>(
    files: impl Iterator<Item = &'a StoredFile>,
    keys: &[Arc<Encryption>],
    target: Option<&Arc<Encryption>>,
) -> Result<(), Error> {
    for file in files.filter(|it| it.name != COPY) {
        // An interrupted decryption may have left plaintext here.
        let converted = match file.directory.remove(COPY) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => file.convert(keys, target),
        };
        converted.map_err(|error| Error::io(format!("converting {}", file.name), error))?;
    }
    Ok(())
}
