//! The object codec, for log objects, snapshot parts and end objects.
//!
//! ```text
//! header   magic, version │ type │ salt, key fingerprint │ name │ CRC
//! block    lengths, flags │ data, optionally LZ4-compressed and encrypted │ CRC or authentication tag
//! …
//! block    flagged as the last
//! ```
//!
//! Each object contains its own name, and each block's checksum covers the block number. This detects renamed objects,
//! blocks from other objects and truncation. With encryption, it also holds against an attacker with write access to
//! the bucket: each object's key is derived from the secret and the whole header, and the authentication tag covers the
//! whole block. Log indexes, times and sizes are not hidden.
//!
//! A reader holds one block in memory in addition to the decoded content, and validates all input.
//! `lib/backup/FORMATS.md` specifies the format.

mod content;
mod header;
mod key;
mod reader;
mod writer;

#[cfg(test)]
mod tests;

use bytes::Bytes;

pub use content::{Entry, Summary};
pub use key::Key;

use crate::name::{End, LogRange, MAX_ENTRIES, Name, Part, Snapshot};
use crate::{Cluster, Error, LogObject, Origin};
use header::{CHAINED_VERSION, FIRST_VERSION, Kind};
use reader::read;
use writer::Writer;

/// Maximum uncompressed size of an object's content. A few megabytes is a good size.
pub const MAX_CONTENT_BYTES: usize = 64 << 20;

/// An object that is ready for upload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EncodedObject {
    /// The object's name in the bucket.
    pub name: String,
    /// The encoded bytes.
    pub bytes: Bytes,
}

/// Encodes and decodes objects, with compression, checksums and optional encryption.
#[derive(Debug, Clone, Default)]
pub struct Codec {
    key: Option<Key>,
    /// A second key, which only decrypts.
    former_key: Option<Key>,
    is_plain: bool,
}

impl Codec {
    pub(crate) fn key(&self) -> Option<&Key> {
        self.key.as_ref()
    }

    /// Creates a codec. Without a key, it writes and reads only unencrypted objects.
    #[must_use]
    pub fn new(key: Option<Key>) -> Self {
        Self {
            key,
            former_key: None,
            is_plain: false,
        }
    }

    /// Also reads the objects that were encrypted with `key`.
    pub(crate) fn with_former_key(mut self, key: Key) -> Self {
        self.former_key = Some(key);
        self
    }

    /// Disables compression when encoding. Compressed objects can still be read.
    #[must_use]
    pub fn without_compression(mut self) -> Self {
        self.is_plain = true;
        self
    }

    /// Encodes consecutive log entries in format 1, which does not record their origin.
    ///
    /// # Errors
    /// Returns [`Error::Unfit`] if `entries` is empty, is not consecutive, has more than [`MAX_ENTRIES`] entries, or is
    /// too large for one object.
    pub fn log(&self, cluster: Cluster, entries: &[Entry]) -> Result<EncodedObject, Error> {
        self.write_log(cluster, None, entries)
    }

    /// Encodes consecutive log entries in format 2, which records their origin.
    ///
    /// # Errors
    /// Fails like [`log`](Self::log), and also if the first entry does not follow `origin`.
    pub fn chained_log(
        &self,
        cluster: Cluster,
        origin: Origin,
        entries: &[Entry],
    ) -> Result<EncodedObject, Error> {
        self.write_log(cluster, Some(origin), entries)
    }

    fn write_log(
        &self,
        cluster: Cluster,
        origin: Option<Origin>,
        entries: &[Entry],
    ) -> Result<EncodedObject, Error> {
        let first = entries.first().map_or(0, |entry| entry.index);
        let last = entries.last().map_or(0, |entry| entry.index);
        let until = entries.iter().map(|entry| entry.time).max();
        let name = Name::Log(LogRange {
            cluster,
            first,
            last,
            until: until.unwrap_or_default(),
        });
        let is_in_order = (first..)
            .zip(entries)
            .all(|(index, entry)| entry.index == index);
        if first == 0 || !is_in_order || origin.is_some_and(|it| it.follows.index != first - 1) {
            return Err(Error::unfit(name, "its entries are not in order"));
        }
        if entries.len() as u64 > MAX_ENTRIES {
            return Err(Error::unfit(name, "it has too many entries"));
        }
        let version = origin.map_or(FIRST_VERSION, |_| CHAINED_VERSION);
        let mut writer = Writer::begin(self, Kind::Log, version, name)?;
        if let Some(origin) = origin {
            content::write_origin(&mut writer, origin)?;
        }
        for entry in entries {
            content::write_entry(&mut writer, entry)?;
        }
        writer.finish()
    }

    /// Decodes the entries of a log object.
    ///
    /// # Errors
    /// Returns [`Error::Damaged`] if the object is corrupt, and [`Error::Locked`] if the codec's key does not match it.
    /// Also fails if its format is too new.
    pub fn read_log(&self, name: &LogRange, bytes: &[u8]) -> Result<Vec<Entry>, Error> {
        Ok(self.read_log_object(name, bytes)?.entries)
    }

    /// Decodes the entries of a log object and their origin.
    ///
    /// # Errors
    /// Fails like [`read_log`](Self::read_log).
    pub fn read_log_object(&self, name: &LogRange, bytes: &[u8]) -> Result<LogObject, Error> {
        let (version, content) = read(self, Kind::Log, Name::Log(*name), bytes)?;
        let object = content::read_log(name, version >= CHAINED_VERSION, &content);
        object.ok_or_else(|| damaged(Name::Log(*name)))
    }

    /// Encodes one part of a snapshot. The caller chooses the size of the parts.
    ///
    /// # Errors
    /// Returns [`Error::Unfit`] if `bytes` is too large for one object.
    pub fn part(
        &self,
        snapshot: &Snapshot,
        number: u32,
        bytes: &[u8],
    ) -> Result<EncodedObject, Error> {
        let snapshot = *snapshot;
        let name = Name::Part(Part { snapshot, number });
        let mut writer = Writer::begin(self, Kind::Part, FIRST_VERSION, name)?;
        writer.write(bytes)?;
        writer.finish()
    }

    /// Decodes one part of a snapshot.
    ///
    /// # Errors
    /// Fails like [`read_log`](Self::read_log).
    pub fn read_part(&self, name: &Part, bytes: &[u8]) -> Result<Bytes, Error> {
        Ok(read(self, Kind::Part, Name::Part(*name), bytes)?.1)
    }

    /// Encodes the end object, which completes a snapshot. Upload it after all parts.
    ///
    /// # Errors
    /// Returns [`Error::Unfit`] if the summary is too large.
    pub fn end(&self, end: &End, summary: &Summary) -> Result<EncodedObject, Error> {
        let mut writer = Writer::begin(self, Kind::End, FIRST_VERSION, Name::End(*end))?;
        content::write_summary(&mut writer, summary)?;
        writer.finish()
    }

    /// Decodes the summary in an end object.
    ///
    /// # Errors
    /// Fails like [`read_log`](Self::read_log).
    pub fn read_end(&self, name: &End, bytes: &[u8]) -> Result<Summary, Error> {
        let (_, content) = read(self, Kind::End, Name::End(*name), bytes)?;
        content::read_summary(&content).ok_or_else(|| damaged(Name::End(*name)))
    }

    /// Verifies a whole object of any type.
    ///
    /// # Errors
    /// Fails like [`read_log`](Self::read_log).
    pub fn verify(&self, name: &Name, bytes: &[u8]) -> Result<(), Error> {
        match name {
            Name::Log(name) => self.read_log(name, bytes).map(drop),
            Name::Part(name) => self.read_part(name, bytes).map(drop),
            Name::End(name) => self.read_end(name, bytes).map(drop),
        }
    }
}

/// Returns the error for an object whose checksums are valid but whose content does not match its name.
fn damaged(name: Name) -> Error {
    Error::damaged(name, "its content does not match its name")
}
