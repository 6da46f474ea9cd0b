//! The bytes of objects: entries of the log, parts of snapshots, and what makes a snapshot complete.
//!
//! ```text
//! header   magic, version │ what it is │ salt, fingerprint of the key │ its own name │ CRC
//! block    lengths, flags │ the bytes, or an LZ4 block of them, encrypted or not │ CRC, or the cipher's tag
//! …
//! block    the last one says that it is
//! ```
//!
//! An object carries its own name, and every block its number, so that nothing is taken for something else: an object under another's
//! name, a block of another object, or an object whose end is missing. With a key that holds against somebody who may change the
//! bucket: each object has a key of its own, made of the secret and the whole header, and the cipher's tag covers all of a block. What
//! the names say, log indexes, times and lengths, is not hidden.
//!
//! A reader has one block in memory besides what it has read, and takes nothing for granted that it was not shown. The bytes are
//! in `docs/formats-backup.md`.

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

/// More than anybody puts into one object, in bytes before it is compressed. Some megabytes are a good size.
pub const MAX_CONTENT_BYTES: usize = 64 << 20;

/// An object that is ready to be put away.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EncodedObject {
    /// Its name in the bucket.
    pub name: String,
    /// What is in it.
    pub bytes: Bytes,
}

/// Makes objects and reads them: compressed, checked, and encrypted where there is a key.
#[derive(Debug, Clone, Default)]
pub struct Codec {
    key: Option<Key>,
    is_plain: bool,
}

impl Codec {
    /// Without a key it makes objects that everybody can read, and reads only such.
    #[must_use]
    pub fn new(key: Option<Key>) -> Self {
        Self {
            key,
            is_plain: false,
        }
    }

    /// Leaves objects as large as they are. It reads them in any case.
    #[must_use]
    pub fn without_compression(mut self) -> Self {
        self.is_plain = true;
        self
    }

    /// Entries of a cluster's log, in order and without a gap, in format 1, which does not name what they follow.
    ///
    /// # Errors
    /// If they are not, or are none, more than [`MAX_ENTRIES`], or too large for one object.
    pub fn log(&self, cluster: Cluster, entries: &[Entry]) -> Result<EncodedObject, Error> {
        self.write_log(cluster, None, entries)
    }

    /// The same in format 2, which names what the entries follow.
    ///
    /// # Errors
    /// As [`log`](Self::log), or if the first entry does not follow `origin`.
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
            return Err(unfit(name, "its entries are not in order"));
        }
        if entries.len() as u64 > MAX_ENTRIES {
            return Err(unfit(name, "it has too many entries"));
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

    /// The entries in an object of the log.
    ///
    /// # Errors
    /// If it is damaged, or is encrypted with another key.
    pub fn read_log(&self, name: &LogRange, bytes: &[u8]) -> Result<Vec<Entry>, Error> {
        Ok(self.read_log_object(name, bytes)?.entries)
    }

    /// The entries in an object of the log, and what they follow.
    ///
    /// # Errors
    /// As [`read_log`](Self::read_log).
    pub fn read_log_object(&self, name: &LogRange, bytes: &[u8]) -> Result<LogObject, Error> {
        let (version, content) = read(self, Kind::Log, Name::Log(*name), bytes)?;
        let object = content::read_log(name, version >= CHAINED_VERSION, &content);
        object.ok_or_else(|| damaged(Name::Log(*name)))
    }

    /// A part of a snapshot: as much of its bytes as the caller likes.
    ///
    /// # Errors
    /// If that is too much for one object.
    pub fn part(
        &self,
        snapshot: &Snapshot,
        number: u32,
        bytes: &[u8],
    ) -> Result<EncodedObject, Error> {
        let snapshot = *snapshot;
        let mut writer = Writer::begin(
            self,
            Kind::Part,
            FIRST_VERSION,
            Name::Part(Part { snapshot, number }),
        )?;
        writer.write(bytes)?;
        writer.finish()
    }

    /// The bytes of a part of a snapshot.
    ///
    /// # Errors
    /// As [`read_log`](Self::read_log).
    pub fn read_part(&self, name: &Part, bytes: &[u8]) -> Result<Bytes, Error> {
        Ok(read(self, Kind::Part, Name::Part(*name), bytes)?.1)
    }

    /// The object that makes a snapshot complete. It is put away when all parts are.
    ///
    /// # Errors
    /// If a database has an impossible name, or the summary is too large.
    pub fn end(&self, end: &End, summary: &Summary) -> Result<EncodedObject, Error> {
        let mut writer = Writer::begin(self, Kind::End, FIRST_VERSION, Name::End(*end))?;
        content::write_summary(&mut writer, summary)?;
        writer.finish()
    }

    /// What is said of a snapshot as a whole.
    ///
    /// # Errors
    /// As [`read_log`](Self::read_log).
    pub fn read_end(&self, name: &End, bytes: &[u8]) -> Result<Summary, Error> {
        let (_, content) = read(self, Kind::End, Name::End(*name), bytes)?;
        content::read_summary(&content).ok_or_else(|| damaged(Name::End(*name)))
    }

    /// Checks an object of whatever kind from its first byte to its last.
    ///
    /// # Errors
    /// As [`read_log`](Self::read_log).
    pub fn verify(&self, name: &Name, bytes: &[u8]) -> Result<(), Error> {
        match name {
            Name::Log(name) => self.read_log(name, bytes).map(drop),
            Name::Part(name) => self.read_part(name, bytes).map(drop),
            Name::End(name) => self.read_end(name, bytes).map(drop),
        }
    }
}

/// Its checksums are right, and yet it is not what its name says.
fn damaged(name: Name) -> Error {
    Error::Damaged {
        name: name.to_string(),
        why: "it does not hold what its name says",
    }
}

fn unfit(name: Name, why: &'static str) -> Error {
    Error::Unfit {
        name: name.to_string(),
        why,
    }
}
