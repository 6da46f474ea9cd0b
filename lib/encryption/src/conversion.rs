//! Encrypts, decrypts or re-encrypts files one at a time. A synced copy replaces each file, so that a crash leaves one or the other.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;

use ferrolite_wal::backend::{Backend, BackendFile, Layout};

use crate::blocks::{content_bytes, is_corrupt, stored_bytes};
use crate::cipher::fill_random;
use crate::error::Error;
use crate::file::{EncryptedFile, Encryption};
use crate::header::Header;

/// The start of the name of a copy, and its whole name in 0.2.0.
const COPY: &str = ".converting";
const BLOCKS_PER_TRANSFER: usize = 64;
/// Space for the keyring, its replacement and the file system's own records.
const RESERVE_BYTES: u64 = 64 << 10;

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
    fn failed(&self, doing: &str) -> impl Fn(io::Error) -> Error {
        move |error| Error::io(format!("{doing} {}", self.name), error)
    }

    /// Returns the stored length, and the header if the file is encrypted. Fails unless that is with one of `keys`.
    pub(crate) fn examine(&self, keys: &[Arc<Encryption>]) -> Result<(u64, Option<Header>), Error> {
        let read = |stored: Arc<dyn BackendFile>| {
            let mut header = Header::read(&*stored)?;
            for key in keys {
                header = header.map_or_else(|| key.lost_header(&*stored), |it| Ok(Some(it)))?;
            }
            Ok((stored.len()?, header))
        };
        match self
            .directory
            .open(&self.name, false)
            .and_then(read)
            .map_err(self.failed("opening"))?
        {
            (_, Some(_)) if keys.is_empty() => Err(Error::NoKeyring),
            (_, Some(header)) if keys.iter().all(|it| it.id != header.key) => {
                Err(Error::ForeignKeyring(self.name.clone()))
            }
            found => Ok(found),
        }
    }

    /// The links of several nodes may lead into one directory.
    fn copy_name(&self) -> String {
        format!("{COPY}-{:08x}", crc32fast::hash(self.name.as_bytes()))
    }

    /// Follows a link, and removes the copy of an interrupted conversion, which may be plaintext.
    fn prepare(&self) -> io::Result<Self> {
        let mut file = self.clone();
        if let Some(target) = self.directory.link_target(&self.name)? {
            (file.directory, file.name) = target;
        }
        for name in [COPY, &file.copy_name()] {
            match file.directory.remove(name) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                _ => {}
            }
        }
        Ok(file)
    }

    fn convert(
        &self,
        key: Option<&Arc<Encryption>>,
        target: Option<&Arc<Encryption>>,
    ) -> io::Result<()> {
        let mut from = self.directory.open(&self.name, false)?;
        let mut header = Header::read(&*from)?;
        if let (None, Some(key)) = (header, key) {
            header = key.lost_header(&*from)?;
        }
        // Another name of this file came first.
        if header.map(|it| it.key) == target.map(|it| it.id) {
            return Ok(());
        }
        if let Some(key) = key {
            from = Arc::new(Arc::clone(key).file(from, self.layout));
        }
        let name = self.copy_name();
        let copy = self.directory.open(&name, true)?;
        let encrypted = target.map(|key| Arc::clone(key).file(Arc::clone(&copy), self.layout));
        copy_blocks(
            &*from,
            &*copy,
            encrypted.as_ref(),
            content_bytes(self.layout),
        )
        .and_then(|()| copy.sync())
        .and_then(|()| self.directory.rename(&name, &self.name))
        .inspect_err(|_| drop(self.directory.remove(&name)))?;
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

/// A conversion for which all files are writable, all keys are at hand, and the disks have room.
pub(crate) struct Plan {
    /// The files, with their present keys.
    steps: Vec<(StoredFile, Option<Arc<Encryption>>)>,
    target: Option<Arc<Encryption>>,
    /// The files that need no conversion. A failed or killed run may not have synced their directories.
    done: Vec<StoredFile>,
}

impl Plan {
    /// Plans to give all `files` the key `target`, or none. `keys` are those that they may have now.
    pub(crate) fn new<'a>(
        files: impl Iterator<Item = &'a StoredFile>,
        keys: &[Arc<Encryption>],
        target: Option<&Arc<Encryption>>,
    ) -> Result<Self, Error> {
        let files = files.filter(|it| !it.name.starts_with(COPY));
        let found = files
            .map(|it| Ok((it, it.examine(keys)?)))
            .collect::<Result<Vec<_>, Error>>()?;
        let (mut steps, mut sizes, mut done) = (Vec::new(), Vec::new(), Vec::new());
        for (file, (len, header)) in found {
            let mut file = file.prepare().map_err(file.failed("converting"))?;
            let id = header.map(|it| it.key);
            // While a data key is replaced, no file is plaintext. One without a header is corrupt, and must not become authentic.
            if id == target.map(|it| it.id) || id.is_none() && keys.len() > 1 {
                done.push(file);
                continue;
            }
            file.layout = header.map_or(file.layout, |it| it.layout);
            sizes.push((
                len,
                header.map_or_else(|| stored_bytes(file.layout, len), |_| len),
            ));
            steps.push((file, keys.iter().find(|it| Some(it.id) == id).cloned()));
        }
        check_space(steps.iter().map(|(file, _)| file).zip(sizes))?;
        done.dedup_by(|a, b| Arc::ptr_eq(&a.directory, &b.directory));
        Ok(Self {
            steps,
            done,
            target: target.cloned(),
        })
    }

    pub(crate) fn run(self) -> Result<(), Error> {
        for file in &self.done {
            file.directory.sync().map_err(file.failed("converting"))?;
        }
        self.steps.iter().try_for_each(|(file, key)| {
            file.convert(key.as_ref(), self.target.as_ref())
                .map_err(file.failed("converting"))
        })
    }
}

/// Each file system needs room for a copy, after the growth of the files before it. The sizes are those before and after.
fn check_space<'a>(files: impl Iterator<Item = (&'a StoredFile, (u64, u64))>) -> Result<(), Error> {
    let mut growth = HashMap::new();
    let missing = files.filter_map(|(file, (before, after))| {
        let [before, after] = [before, after].map(|it| it.next_multiple_of(4096));
        let space = file.directory.space()?;
        let grown = growth.entry(space.device).or_insert(RESERVE_BYTES);
        let needed = *grown + after;
        *grown = needed - before;
        Some((needed.saturating_sub(space.free), &file.name))
    });
    match missing.max() {
        Some((missing_bytes @ 1.., file)) => Err(Error::NoSpace {
            file: file.clone(),
            missing_bytes,
        }),
        _ => Ok(()),
    }
}
