//! The snapshot receiver: verifies a stream and writes it to staging files.

use std::collections::HashSet;
use std::path::Path;

use super::format::{Database, StreamHeader, total_bytes};
use super::install::{self, Complete};
use super::staging::Incoming;
use crate::bytes::Reader;
use crate::directory::Directory;
use crate::error::Error;
use crate::naming::FileNames;

/// Writes a snapshot into a staging directory. See the [module documentation](super).
///
/// The sink keeps the list of databases and one chunk in memory, and a few files open. Dropping it leaves its files,
/// which [`discard`](super::discard) or the next [`begin`](SnapshotSink::begin) removes.
#[derive(Debug)]
pub struct SnapshotSink {
    directory: Directory,
    id: u64,
    /// The log index up to which this node's own files are complete.
    own_base: u64,
    /// The number of bytes received and verified.
    offset: u64,
    /// The stream header, once received.
    header: Option<StreamHeader>,
    /// The database records received so far.
    databases: Vec<Database>,
    names: HashSet<String>,
    /// The names of the staging files.
    files: FileNames,
    /// The database whose pages are expected. `None` before the last database record and at the end of the stream.
    current: Option<Incoming>,
    /// Complete databases that wait to be synced together.
    filled: Vec<Incoming>,
    /// If set, the only database that is kept.
    only: Option<String>,
    /// The first I/O error. All later calls return it.
    failed: Option<Error>,
}

impl SnapshotSink {
    /// Starts receiving a full snapshot, which the caller identifies by `id`. Empties or creates `dir`, whose parent
    /// must exist.
    ///
    /// # Errors
    /// Returns [`Error::InstallPending`] if `dir` contains a committed snapshot, and [`Error::Io`] if it cannot be
    /// prepared.
    pub fn begin(dir: &Path, id: u64) -> Result<SnapshotSink, Error> {
        SnapshotSink::begin_in(&Directory::at(dir), id, 0)
    }

    /// Like [`begin`](SnapshotSink::begin), but also accepts an incremental snapshot whose base is at most `own_base`.
    /// This is the [`done`](crate::CheckpointMark::done) index of the node's mark.
    ///
    /// # Errors
    /// See [`begin`](SnapshotSink::begin).
    pub fn begin_since(dir: &Path, id: u64, own_base: u64) -> Result<SnapshotSink, Error> {
        SnapshotSink::begin_in(&Directory::at(dir), id, own_base)
    }

    /// Like [`begin_since`](SnapshotSink::begin_since), for a [`Directory`].
    ///
    /// # Errors
    /// See [`begin`](SnapshotSink::begin).
    pub fn begin_in(directory: &Directory, id: u64, own_base: u64) -> Result<SnapshotSink, Error> {
        install::discard_in(directory)?;
        directory.make()?;
        Ok(SnapshotSink {
            directory: directory.clone(),
            id,
            own_base,
            offset: 0,
            header: None,
            databases: Vec::new(),
            names: HashSet::new(),
            files: FileNames::default(),
            current: None,
            filled: Vec::new(),
            only: None,
            failed: None,
        })
    }

    /// Keeps only this database, as if the snapshot contained no other. The whole stream must still be received.
    #[must_use]
    pub fn only(self, database: &str) -> SnapshotSink {
        SnapshotSink {
            only: Some(database.to_owned()),
            ..self
        }
    }

    fn is_wanted(&self, database: &Database) -> bool {
        self.only.as_ref().is_none_or(|only| *only == database.name)
    }

    /// Returns the caller's id for the snapshot.
    #[must_use]
    pub fn id(&self) -> u64 {
        self.id
    }

    /// Returns the number of verified bytes, which is the offset of the next chunk. It is always a record boundary.
    #[must_use]
    pub fn offset(&self) -> u64 {
        self.offset
    }

    /// Returns the length of the stream, once its header was received.
    #[must_use]
    pub fn total(&self) -> Option<u64> {
        self.header.map(|header| header.total)
    }

    /// Returns whether the whole stream was received.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.complete_header().is_some()
    }

    /// Returns the header once everything that it announces was received. The length alone is not enough, because it
    /// may be wrong.
    fn complete_header(&self) -> Option<StreamHeader> {
        self.header.filter(|header| {
            header.total == self.offset
                && u32::try_from(self.databases.len()) == Ok(header.databases)
                && self.current.is_none()
        })
    }

    /// Processes the next chunk, which starts at `offset` in the stream and consists of whole records.
    ///
    /// # Errors
    /// Returns [`Error::OutOfOrder`] if this is not the next chunk. Returns [`Error::Stream`] or [`Error::NewerFormat`]
    /// if a record is invalid; the preceding records are kept, and the rest can be requested again from
    /// [`offset`](Self::offset). Returns [`Error::Io`] if writing fails, and all later calls return the same error.
    pub fn write(&mut self, offset: u64, data: &[u8]) -> Result<(), Error> {
        if let Some(error) = &self.failed {
            return Err(error.clone());
        }
        if offset != self.offset {
            return Err(Error::OutOfOrder {
                offset,
                expected: self.offset,
            });
        }
        let mut reader = Reader::new(data);
        while !reader.is_empty() {
            let before = reader.len();
            let result = self.record(&mut reader);
            if let Err(error) = result {
                if error.is_io() {
                    self.failed = Some(error.clone());
                }
                return Err(error);
            }
            self.offset += (before - reader.len()) as u64;
        }
        Ok(())
    }

    /// Processes one record or a run of page records.
    fn record(&mut self, reader: &mut Reader<'_>) -> Result<(), Error> {
        let offset = self.offset;
        let refuse = |reason| Err(Error::Stream { offset, reason });
        let Some(header) = self.header else {
            let header = StreamHeader::decode(reader)?;
            if header.base > self.own_base {
                return refuse("it is incremental from an index that this node does not have");
            }
            if header.databases == 0 {
                check_total(&[], header, offset)?;
            }
            self.header = Some(header);
            return Ok(());
        };
        if let Some(current) = &mut self.current {
            let result = current.pages(&header, reader, &mut self.offset);
            if current.is_filled() {
                self.open_next(&header)?;
            }
            return result;
        }
        if self.databases.len() == header.databases as usize {
            return refuse("unexpected trailing bytes");
        }
        let ordinal = u32::try_from(self.databases.len()).unwrap_or(u32::MAX);
        let database = Database::decode(reader, &header, ordinal, offset)?;
        if self.names.contains(&database.name) {
            return refuse("two databases have the same name");
        }
        let name = database.name.clone();
        self.databases.push(database);
        if self.databases.len() == header.databases as usize {
            if let Err(error) = check_total(&self.databases, header, offset) {
                self.databases.pop();
                return Err(error);
            }
            self.open_next(&header)?;
        }
        self.names.insert(name);
        Ok(())
    }

    /// Queues the completed file for syncing and moves to the next database that has pages. After the last database,
    /// all files are durable.
    fn open_next(&mut self, header: &StreamHeader) -> Result<(), Error> {
        let mut ordinal = 0;
        if let Some(filled) = self.current.take() {
            ordinal = filled.ordinal() + 1;
            self.queue_for_sync(filled)?;
        }
        while let Some(database) = self.databases.get(ordinal as usize) {
            let incoming = if self.is_wanted(database) {
                let name = self.files.assign(&database.name)?;
                Incoming::create(&self.directory, &name, header, ordinal, database)?
            } else {
                Incoming::discarding(&self.directory, ordinal, database)
            };
            if !incoming.is_filled() {
                self.current = Some(incoming);
                return Ok(());
            }
            self.queue_for_sync(incoming)?;
            ordinal += 1;
        }
        self.sync_filled()
    }

    fn queue_for_sync(&mut self, mut filled: Incoming) -> Result<(), Error> {
        filled.free_buffer();
        self.filled.push(filled);
        if self.filled.len() < self.directory.concurrency() {
            return Ok(());
        }
        self.sync_filled()
    }

    fn sync_filled(&mut self) -> Result<(), Error> {
        let filled = std::mem::take(&mut self.filled);
        let synced = self.directory.in_parallel(filled, Incoming::finish);
        synced.into_iter().collect()
    }

    /// Durably commits the snapshot, which will then be installed. `meta` is opaque to this crate. It typically holds
    /// the snapshot's index, term and configuration, and how far the log must be replayed.
    ///
    /// # Errors
    /// Returns [`Error::Incomplete`] if bytes are missing, and [`Error::TooLarge`] if `meta` exceeds
    /// [`MAX_META_BYTES`](super::MAX_META_BYTES). Returns [`Error::Io`] if writing fails;
    /// [`pending_install`](super::pending_install) then shows on the next start whether the snapshot was committed.
    pub fn finish(self, meta: &[u8]) -> Result<(), Error> {
        if let Some(error) = &self.failed {
            return Err(error.clone());
        }
        let Some(header) = self.complete_header() else {
            return Err(Error::Incomplete {
                received: self.offset,
                total: self.header.map(|header| header.total),
            });
        };
        // The files were synced after the last page arrived, but the directory was not.
        self.directory.sync()?;
        let kept = self
            .databases
            .iter()
            .filter(|database| self.is_wanted(database));
        let databases = kept.cloned().collect();
        let complete = Complete {
            has_checksums: true,
            id: self.id,
            page_size: header.page_size,
            base: header.base,
            meta: meta.to_vec(),
            databases,
        };
        complete.save(&self.directory)
    }
}

/// Checks that the header's length matches the database records. `offset` is the position of the last record, for the
/// error.
fn check_total(databases: &[Database], header: StreamHeader, offset: u64) -> Result<(), Error> {
    if total_bytes(databases, header.version, header.page_size) == Some(header.total) {
        return Ok(());
    }
    Err(Error::Stream {
        offset,
        reason: "its length does not match its databases",
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::snapshot::format::STREAM_VERSION;

    /// A header that announces databases but ends the stream must not count as an empty snapshot. Installing that would
    /// remove every database.
    #[test]
    fn a_head_alone_is_not_complete() {
        let directory = tempfile::tempdir().unwrap();
        for databases in [1, 7] {
            let mut header = StreamHeader {
                version: STREAM_VERSION,
                page_size: 4096,
                databases,
                total: 0,
                base: 0,
            };
            header.total = header.encode().len() as u64;
            let mut sink = SnapshotSink::begin(directory.path(), 1).unwrap();
            // The sink may reject it now or at the end.
            let taken = sink.write(0, &header.encode());
            assert!(taken.is_err() || !sink.is_complete());
            assert!(sink.finish(b"").is_err());
        }
    }
}
