//! The manifest: which databases exist at the checkpoint, and which state each has. `node/FORMATS.md` has the layout.
//!
//! It is stored twice and overwritten in place, so that a checkpoint can finish on a full disk, and one damaged copy
//! does no harm. A save syncs only the first copy that it writes; the next save starts with the other one.

use std::collections::BTreeMap;
use std::io;

use bytes::{Buf, BufMut};
use ferrolite_consensus::Index;
use ferrolite_wal::backend::{Backend, read_exact_at};
use ferrolite_wal::frames::DatabaseState;

use super::chain::Expected;
use crate::error::Error;

pub(crate) const FILES: [&str; 2] = ["manifest", "manifest-copy"];
const MAGIC: &[u8; 8] = b"FRLTMANI";
const VERSION: u32 = 1;
/// A file grows in steps of this size, so that most saves need no new space.
const STEP_BYTES: usize = 1024;

/// See the [module](self).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Manifest {
    /// The salt of the log to which the indexes refer.
    pub(super) salt: u64,
    pub(super) page_size: u32,
    /// The entry after which the databases have these states.
    pub(super) index: Index,
    /// The states were measured on files with pages up to this entry. That of a database that changed until then is void.
    pub(super) exact_from: Index,
    /// The index and checksum of the configuration at `index`, or zeros.
    pub(super) members: (Index, u32),
    pub(super) databases: BTreeMap<String, Expected>,
}

impl Manifest {
    pub(crate) fn encode(&self, generation: u64) -> Vec<u8> {
        let mut body = Vec::new();
        for number in [
            generation,
            self.salt,
            self.index,
            self.exact_from,
            self.members.0,
        ] {
            body.put_u64_le(number);
        }
        body.put_u32_le(self.members.1);
        body.put_u32_le(self.page_size);
        for (name, state) in &self.databases {
            body.put_u8(u8::try_from(name.len()).unwrap_or(u8::MAX));
            body.put_slice(name.as_bytes());
            body.put_u32_le(state.pages());
            let (is_exact, checksum) = match state {
                Expected::Exact(state) => (1, state.checksum),
                Expected::Size(_) => (0, 0),
            };
            body.put_u8(is_exact);
            body.put_u64_le(checksum);
        }
        let mut bytes = MAGIC.to_vec();
        bytes.put_u32_le(VERSION);
        bytes.put_u32_le(crc32fast::hash(&body));
        bytes.put_u64_le(body.len() as u64);
        bytes.put_slice(&body);
        bytes.resize(bytes.len().next_multiple_of(STEP_BYTES), 0);
        bytes
    }

    /// Returns the generation and the manifest, unless the bytes are corrupt.
    pub(crate) fn decode(bytes: &[u8]) -> Option<(u64, Self)> {
        let mut rest = bytes
            .strip_prefix(MAGIC)?
            .strip_prefix(&VERSION.to_le_bytes())?;
        let (crc, len) = (rest.try_get_u32_le().ok()?, rest.try_get_u64_le().ok()?);
        let body = rest.get(..usize::try_from(len).ok()?);
        let mut body = body.filter(|body| crc32fast::hash(body) == crc)?;
        let generation = body.try_get_u64_le().ok()?;
        let mut manifest = Self {
            salt: body.try_get_u64_le().ok()?,
            index: body.try_get_u64_le().ok()?,
            exact_from: body.try_get_u64_le().ok()?,
            members: (body.try_get_u64_le().ok()?, body.try_get_u32_le().ok()?),
            page_size: body.try_get_u32_le().ok()?,
            databases: BTreeMap::new(),
        };
        while let Ok(len) = body.try_get_u8() {
            let name = std::str::from_utf8(body.split_off(..usize::from(len))?).ok()?;
            let pages = body.try_get_u32_le().ok()?;
            let state = match (body.try_get_u8().ok()?, body.try_get_u64_le().ok()?) {
                (0, _) => Expected::Size(pages),
                (_, checksum) => Expected::Exact(DatabaseState { pages, checksum }),
            };
            manifest.databases.insert(name.to_owned(), state);
        }
        Some((generation, manifest))
    }
}

/// The two files of the manifest.
#[derive(Debug, Default)]
pub(super) struct ManifestFiles {
    generation: u64,
    /// Whether the next save starts with the second file, because the first has the last durable manifest.
    starts_with_copy: bool,
    /// Whether this process has made both names durable.
    has_names: bool,
}

impl ManifestFiles {
    /// Reads the newest intact manifest of the log with this salt.
    pub(super) fn load(root: &dyn Backend, salt: u64) -> Result<(Self, Option<Manifest>), Error> {
        let (mut files, mut newest, mut failure) = (Self::default(), None, None);
        for (name, is_first) in FILES.into_iter().zip([true, false]) {
            let read = root.open(name, false).and_then(|file| {
                let mut bytes = vec![0; usize::try_from(file.len()?).map_err(io::Error::other)?];
                read_exact_at(&*file, 0, &mut bytes).map(|()| Manifest::decode(&bytes))
            });
            match read {
                Ok(Some((generation, it))) if it.salt == salt && generation > files.generation => {
                    (files.generation, files.starts_with_copy) = (generation, is_first);
                    newest = Some(it);
                }
                Err(error)
                    if error.raw_os_error().is_some()
                        && error.kind() != io::ErrorKind::NotFound =>
                {
                    failure = Some(Error::io(format!("reading the file {name}"), error));
                }
                _ => {}
            }
        }
        failure
            .filter(|_| newest.is_none())
            .map_or(Ok((files, newest)), Err)
    }

    /// Durably replaces the manifest with the one that `encode` returns for a generation. Can be repeated after a failure.
    pub(super) fn save(
        &mut self,
        root: &dyn Backend,
        encode: impl FnOnce(u64) -> Vec<u8>,
    ) -> Result<(), Error> {
        self.generation += 1;
        let bytes = encode(self.generation);
        self.write(root, &bytes)
            .map_err(|error| Error::io("saving the manifest", error))
    }

    fn write(&mut self, root: &dyn Backend, bytes: &[u8]) -> io::Result<()> {
        let write = |name| {
            let file = root.open(name, true)?;
            file.write_at(0, bytes)?;
            if file.len()? > bytes.len() as u64 {
                file.set_len(bytes.len() as u64)?;
            }
            io::Result::Ok(file)
        };
        let mut names = FILES;
        names.rotate_left(self.starts_with_copy.into());
        let [first, second] = names;
        if !self.has_names {
            for name in names {
                // A copy that is encrypted with another key cannot be overwritten.
                if root
                    .open(name, true)?
                    .len()
                    .is_err_and(|it| it.raw_os_error().is_none())
                {
                    root.remove(name)?;
                    root.open(name, true)?;
                }
            }
            // The previous process may have left the newest manifest in the page cache.
            root.open(second, false)?.sync()?;
            root.sync()?;
            self.has_names = true;
        }
        write(first)?.sync()?;
        self.starts_with_copy = !self.starts_with_copy;
        write(second).map(drop)
    }
}
