//! A directory as a whole: which of its segments count, and what they say.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::command::Commands;
use crate::databases::{Database, Databases};
use crate::error::{Location, Result};
use crate::listing::{Closed, Listing, Snapshot};
use crate::lock::Lock;
use crate::members::{self, Member};
use crate::metadata::{self, Vote};
use crate::reader::FileReader;
use crate::segment::{Entry, Kind, Segment};

/// Where an entry is in the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// The term of the leader that has made it.
    pub term: u64,
    /// Its number in the log, from 1.
    pub index: u64,
}

/// The data directory of a dqlite or cowsql node that does not run.
///
/// A node of version 1.16.5 or later cannot start on it as long as this value lives. Of older ones nobody can tell whether they run.
#[derive(Debug)]
pub struct Directory {
    path: PathBuf,
    vote: Option<Vote>,
    snapshot: Option<Snapshot>,
    /// Those with entries after the snapshot.
    segments: Vec<Segment>,
    last_entry: Option<Position>,
    members: Vec<Member>,
    torn_write: Option<Location>,
    /// Held for as long as the directory is read.
    _lock: Option<Lock>,
}

impl Directory {
    /// Whether there are files of dqlite in a directory. It may not exist, and may have other files too.
    ///
    /// # Errors
    /// When it cannot be read.
    pub fn is_at(path: &Path) -> Result<bool> {
        Ok(!Listing::read(path)?.is_empty())
    }

    /// Opens a directory, and reads the log that is in it. There is none where none of dqlite's files are.
    ///
    /// # Errors
    /// [`Running`](crate::Error::Running) when a node is using it, [`Damaged`](crate::Error::Damaged) when something is wrong with a file or missing, and the system's.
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
            segments: log.segments,
            last_entry: log.last_entry,
            members: log.members,
            torn_write: log.torn_write,
            _lock: lock,
        }))
    }

    /// Where the directory is.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The cluster's members, as the newest configuration has them. A node that was not added to a cluster yet knows of none.
    #[must_use]
    pub fn members(&self) -> &[Member] {
        &self.members
    }

    /// The last entry of the log, also if only a snapshot has it.
    #[must_use]
    pub fn last_entry(&self) -> Option<Position> {
        self.last_entry
    }

    /// The node's term, and for whom it has voted. There is none if it has never heard of a term.
    #[must_use]
    pub fn vote(&self) -> Option<Vote> {
        self.vote
    }

    /// Where a crash has cut off the last write, if that is to be seen. What was written there was acknowledged to nobody, and is left
    /// out.
    #[must_use]
    pub fn torn_write(&self) -> Option<&Location> {
        self.torn_write.as_ref()
    }

    // The former name, kept for compatibility.
    #[doc(hidden)]
    #[must_use]
    pub fn cut_off(&self) -> Option<&Location> {
        self.torn_write()
    }

    /// The names of the databases, in order. That reads all of them.
    ///
    /// # Errors
    /// Those of [`write_databases`](Self::write_databases), but for writing.
    pub fn database_names(&self) -> Result<Vec<String>> {
        Ok(self.replay(None)?.into_names())
    }

    /// Writes each database into a new file in the directory `into`, in the order of their names. The files are not synced. If there is
    /// an error, none of them stays.
    ///
    /// The databases are in WAL mode, as SQLite calls it, and complete without a `-wal` file. Their pages are copied as they are: what
    /// was wrong within a database still is.
    ///
    /// # Errors
    /// [`Damaged`](crate::Error::Damaged) when something is wrong with a snapshot or a command of the log, and the system's.
    pub fn write_databases(&self, into: &Path) -> Result<Vec<Database>> {
        Ok(self.replay(Some(into))?.into_files())
    }

    fn replay(&self, into: Option<&Path>) -> Result<Databases> {
        let mut databases = Databases::new(into);
        let mut covered = 0;
        if let Some(snapshot) = &self.snapshot {
            snapshot.restore(&mut databases)?;
            covered = snapshot.index;
        }
        let mut commands = Commands::new(&mut databases);
        for segment in &self.segments {
            segment.read(|entry, reader| match entry.kind {
                Kind::Command if entry.index > covered => commands.apply(reader),
                _ => Ok(()),
            })?;
        }
        Ok(databases)
    }
}

/// What is gathered from the segments.
struct Log {
    /// The index up to which a snapshot has everything, or 0.
    covered: u64,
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
            return Err(begin(&first.path).expected(expected));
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
            // They are written one after the other.
            if let Some(before) = before {
                return Err(
                    before.expected("intact entries, since others follow them in another file")
                );
            }
            next = segment.last + 1;
            newest = Some(begin(&segment.path));
            self.segments.push(segment);
        }
        // Then it cannot be told which entries these are.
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
        // Every log begins with the members. If this one does not, a snapshot is missing, and these are later entries.
        if entry.index == 1 && entry.kind != Kind::Configuration {
            return Err(reader.location().expected("entry 1, a configuration"));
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

/// The closed segments that count: from the last one backwards, as long as they join.
fn chain(closed: &[Closed]) -> &[Closed] {
    let joins = |pair: &[Closed]| matches!(pair, [older, newer] if older.last + 1 == newer.first);
    let joining = closed.windows(2).rev().take_while(|pair| joins(pair));
    let skipped = closed.len().saturating_sub(joining.count() + 1);
    closed.get(skipped..).unwrap_or_default()
}

fn begin(path: &Arc<Path>) -> Location {
    Location {
        path: Arc::clone(path),
        offset: 0,
        unpacked: false,
    }
}
