//! The data directory: selects the valid segments and reads the log from them.

use std::path::{Path, PathBuf};

use crate::command::Commands;
use crate::databases::{Database, Databases};
use crate::error::{Location, Result};
use crate::listing::{Closed, Listing, Snapshot};
use crate::lock::Lock;
use crate::members::{self, Member};
use crate::metadata::{self, Vote};
use crate::reader::FileReader;
use crate::segment::{Entry, Kind, Segment};

/// The position of a log entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// The term of the leader that created the entry.
    pub term: u64,
    /// The log index, starting at 1.
    pub index: u64,
}

/// The data directory of a stopped dqlite or cowsql node.
///
/// While this value exists, nodes of version 1.16.5 or later cannot start on the directory. Older versions take no
/// lock, so it is impossible to detect whether they are running.
#[derive(Debug)]
pub struct Directory {
    path: PathBuf,
    vote: Option<Vote>,
    snapshot: Option<Snapshot>,
    log: Log,
    /// Held while the directory is read.
    _lock: Option<Lock>,
}

impl Directory {
    /// Returns whether a directory contains dqlite files. The directory may be missing or contain other files too.
    ///
    /// # Errors
    /// Returns [`Io`](crate::Error::Io) if the directory cannot be read.
    pub fn is_at(path: &Path) -> Result<bool> {
        Ok(!Listing::read(path)?.is_empty())
    }

    /// Opens a directory and reads its log. Returns `None` if it contains no dqlite files.
    ///
    /// # Errors
    /// Returns [`Running`](crate::Error::Running) if a node is using the directory, [`Damaged`](crate::Error::Damaged)
    /// if a file is corrupt or missing, and [`Io`](crate::Error::Io) if a read fails.
    pub fn open(path: &Path) -> Result<Option<Self>> {
        if !Self::is_at(path)? {
            return Ok(None);
        }
        let lock = Lock::take(path)?;
        let mut listing = Listing::read(path)?;
        let snapshot = listing.snapshots.pop();
        let covered = snapshot.as_ref().map(|snapshot| Position {
            term: snapshot.term,
            index: snapshot.index,
        });
        let members = snapshot.as_ref().map(Snapshot::members).transpose()?;
        let mut log = Log {
            covered: covered.map_or(0, |covered| covered.index),
            segments: Vec::new(),
            last_entry: covered,
            members: members.unwrap_or_default(),
            torn_write: None,
        };
        log.read(&listing)?;
        Ok(Some(Self {
            path: path.to_owned(),
            vote: metadata::read(&listing.metadata)?,
            snapshot,
            log,
            _lock: lock,
        }))
    }

    /// Returns the directory's path.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the members in the newest configuration. The list is empty if the node has not joined a cluster yet.
    #[must_use]
    pub fn members(&self) -> &[Member] {
        &self.log.members
    }

    /// Returns the last log entry, even if only a snapshot covers it.
    #[must_use]
    pub fn last_entry(&self) -> Option<Position> {
        self.log.last_entry
    }

    /// Returns the node's term and vote, or `None` if it has never seen a term.
    #[must_use]
    pub fn vote(&self) -> Option<Vote> {
        self.vote
    }

    /// Returns the location of a torn write at the end of the log, if one was detected. That write was never
    /// acknowledged and is ignored.
    #[must_use]
    pub fn torn_write(&self) -> Option<&Location> {
        self.log.torn_write.as_ref()
    }

    /// Returns the sorted names of the databases. This reads all databases.
    ///
    /// # Errors
    /// Fails like [`write_databases`](Self::write_databases), except for write errors.
    pub fn database_names(&self) -> Result<Vec<String>> {
        Ok(self.replay(None)?.into_names())
    }

    /// Writes each database to a new file in the directory `into`, and returns them sorted by name. The files are not
    /// synced. On error, all of them are removed.
    ///
    /// The databases are in SQLite's WAL mode and complete without a `-wal` file. Pages are copied verbatim, so any
    /// corruption within a database is preserved.
    ///
    /// # Errors
    /// Returns [`Damaged`](crate::Error::Damaged) if a snapshot or a command in the log is corrupt, and
    /// [`Io`](crate::Error::Io) if a read or write fails.
    pub fn write_databases(&self, into: &Path) -> Result<Vec<Database>> {
        Ok(self.replay(Some(into))?.into_files())
    }

    fn replay(&self, into: Option<&Path>) -> Result<Databases> {
        let mut databases = Databases::new(into);
        if let Some(snapshot) = &self.snapshot {
            snapshot.restore(&mut databases)?;
        }
        let mut commands = Commands::new(&mut databases);
        for segment in &self.log.segments {
            segment.read(|entry, reader| match entry.kind {
                Kind::Command if entry.index > self.log.covered => commands.apply(reader),
                _ => Ok(()),
            })?;
        }
        Ok(databases)
    }
}

/// The state accumulated while reading the segments.
#[derive(Debug)]
struct Log {
    /// The snapshot's index, or 0 without a snapshot.
    covered: u64,
    /// The segments with entries after the snapshot.
    segments: Vec<Segment>,
    last_entry: Option<Position>,
    members: Vec<Member>,
    torn_write: Option<Location>,
}

impl Log {
    fn read(&mut self, listing: &Listing) -> Result<()> {
        let chain = chain(&listing.closed);
        if let Some(first) = chain.first().filter(|first| first.first > self.covered + 1) {
            let expected = format!("entry {}, which is in no file", self.covered + 1);
            return Err(Location::start(&*first.path).expected(expected));
        }
        let mut next = self.covered + 1;
        for closed in chain {
            let segment = Segment {
                path: closed.path.clone(),
                first: closed.first,
                last: closed.last,
                is_closed: true,
            };
            next = closed.last + 1;
            if closed.last > self.covered {
                segment.read(|entry, reader| self.visit(entry, reader))?;
                self.segments.push(segment);
            }
        }
        let mut newest = None;
        for open in &listing.open {
            let before = self.torn_write.take();
            let visit = |entry, reader: &mut FileReader| self.visit(entry, reader);
            let (segment, torn_write) = Segment::recover(&open.path, next, visit)?;
            self.torn_write = torn_write.or_else(|| before.clone());
            let Some(segment) = segment else { continue };
            // Segments are written sequentially, so only the last one can end in a torn write.
            if let Some(before) = before {
                return Err(
                    before.expected("intact entries, since others follow them in another file")
                );
            }
            next = segment.last + 1;
            newest = Some(Location::start(&*segment.path));
            self.segments.push(segment);
        }
        // The indexes of these entries cannot be determined.
        if let Some(place) = newest.filter(|_| next <= self.covered) {
            let expected = format!("entries up to {}, which the snapshot has", self.covered);
            return Err(place.expected(expected));
        }
        Ok(())
    }

    fn visit(&mut self, entry: Entry, reader: &mut FileReader) -> Result<()> {
        if entry.index <= self.covered {
            return Ok(());
        }
        // Every log starts with a configuration. Otherwise a snapshot is missing, and these are later entries.
        if entry.index == 1 && entry.kind != Kind::Configuration {
            return Err(reader.expected("entry 1, a configuration"));
        }
        self.last_entry = Some(Position {
            term: entry.term,
            index: entry.index,
        });
        if entry.kind == Kind::Configuration {
            self.members = members::read(reader)?;
        }
        Ok(())
    }
}

/// Returns the longest contiguous suffix of the closed segments.
fn chain(closed: &[Closed]) -> &[Closed] {
    let joins = |pair: &[Closed]| matches!(pair, [older, newer] if older.last + 1 == newer.first);
    let joining = closed.windows(2).rev().take_while(|pair| joins(pair));
    let skipped = closed.len().saturating_sub(joining.count() + 1);
    closed.get(skipped..).unwrap_or_default()
}
