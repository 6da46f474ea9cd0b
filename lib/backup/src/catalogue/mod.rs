//! What a listing says of a backup: which moments it brings back, from which objects, what is missing, and what may go.
//!
//! ```text
//! snapshots    ├───whole───┤        ├─changes─┤                     ├─changes─┤
//! log          ·····├────────┼───┼──────┼────┼──────┤  a hole  ├──────┼──────┼───┤
//! moments           ·········[·······················]               ·········[···]
//! ```
//!
//! A snapshot is *fuzzy*: it claims an index, and has pages as new as its `newest`. So it brings back the moments from `newest` on,
//! as far as the log goes on without a hole from its index. One of changed pages stands on another that claims its base or more, and
//! is no newer than itself. Stretches of the log may overlap, because two nodes have put them away: within one history,
//! committed entries are the same everywhere, so any cover will do. A [`ChainCheck`](crate::ChainCheck) verifies that when they are read.
//!
//! All of this is decided from names alone, by pure functions. What was taken for granted and turns out to be damaged is
//! [taken out](Archive::lose), and the next plan does without it.

mod clock;
mod log;
mod plan;
mod retention;
mod snapshots;

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt;

pub use clock::{ClockStep, TimeSearch};
pub use plan::{Plan, PlanError, Target, Until};

use crate::bucket::{Bucket, MAX_OBJECT_BYTES, Object, each_after};
use crate::name::{Cluster, End, LogRange, MAX_ENTRIES, Name, Part, Snapshot};
use crate::{Error, History, Time};
use log::Log;
use snapshots::Snapshots;

/// All that is in a bucket.
#[derive(Debug, Clone, Default)]
pub struct Catalogue {
    archives: BTreeMap<(Cluster, History), Archive>,
    unknown_objects: usize,
}

/// The backup of one history of a cluster.
#[derive(Debug, Clone)]
pub struct Archive {
    cluster: Cluster,
    history: History,
    log: Log,
    snapshots: Snapshots,
}

/// A state that can be brought back: after the entry with this index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct RestorePoint {
    /// The index of the log entry.
    pub index: u64,
    /// When it was committed.
    pub time: Time,
}

/// Moments that can all be brought back, every entry between them included.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Span {
    /// The first.
    pub from: RestorePoint,
    /// The last.
    pub to: RestorePoint,
}

/// Something in a backup is not as it should be. [`Archive::spans`] says what can be brought back all the same.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Defect {
    /// A snapshot is said to be complete, and lacks parts.
    Parts {
        /// Its end.
        end: End,
        /// How many are missing.
        missing: u32,
        /// The first of them.
        first: Part,
    },
    /// What a snapshot of changed pages stands on is missing.
    Base(End),
    /// Entries of the log are missing between others.
    Hole {
        /// The last entry before them.
        after: RestorePoint,
        /// The first entry that is there again.
        next: u64,
    },
}

/// Where whoever backs up a cluster goes on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Frontier {
    /// The newest snapshot. The next one of changed pages has its index as base.
    pub snapshot: End,
    /// The log is there without a hole from the snapshot's index up to this one. What comes next begins after it.
    pub through: u64,
    /// When the entry with that index was committed.
    pub until: Time,
    /// How many bytes of log there are after the snapshot.
    pub log_bytes: u64,
    /// In how many objects they are.
    pub log_objects: usize,
    /// How many bytes the snapshot and those that it stands on have.
    pub snapshot_bytes: u64,
    /// How many snapshots of changed pages there are on top of a whole one.
    pub changes: u32,
}

impl Catalogue {
    /// Reads the names of objects, in whatever order.
    #[must_use]
    pub fn new(objects: impl IntoIterator<Item = Object>) -> Self {
        let mut builder = CatalogueBuilder::default();
        objects.into_iter().for_each(|object| builder.add(&object));
        builder.finish()
    }

    /// Lists the objects whose names begin with `prefix`.
    ///
    /// # Errors
    /// As the bucket's.
    pub async fn read(bucket: &dyn Bucket, prefix: &str) -> Result<Self, Error> {
        let mut builder = CatalogueBuilder::default();
        each_after(bucket, prefix, "", |object| builder.add(&object)).await?;
        Ok(builder.finish())
    }

    /// What a leader needs to resume: for each history of its cluster, all snapshots and the log after the newest of them. That takes a few
    /// requests where a listing of everything takes hundreds.
    ///
    /// # Errors
    /// As the bucket's.
    pub async fn newest(bucket: &dyn Bucket, cluster: Cluster) -> Result<Self, Error> {
        let mut builder = CatalogueBuilder::default();
        for history in History::list(bucket, cluster).await? {
            let prefix = history.key(&cluster.prefix());
            let snapshots = format!("{prefix}snapshots/");
            each_after(bucket, &snapshots, "", |object| builder.add(&object)).await?;
            let known = builder.clone().finish();
            let frontier = known.history(cluster, history).and_then(Archive::frontier);
            let index = frontier.map_or(0, |frontier| frontier.snapshot.snapshot.index);
            let log = format!("{prefix}log/");
            let after = format!("{log}{:020}", index.saturating_sub(MAX_ENTRIES));
            each_after(bucket, &log, &after, |object| builder.add(&object)).await?;
        }
        Ok(builder.finish())
    }

    /// Lists the log objects of one history that begin at the index `first` or later.
    ///
    /// # Errors
    /// As the bucket's.
    pub async fn log_from(
        bucket: &dyn Bucket,
        cluster: Cluster,
        history: History,
        first: u64,
    ) -> Result<Self, Error> {
        let mut builder = CatalogueBuilder::default();
        let log = history.key(&format_args!("{cluster}/log/"));
        let after = format!("{log}{first:020}");
        each_after(bucket, &log, &after, |object| builder.add(&object)).await?;
        Ok(builder.finish())
    }

    /// The backup of this cluster. Of several histories, the one that was written to last.
    #[must_use]
    pub fn cluster(&self, cluster: Cluster) -> Option<&Archive> {
        self.histories(cluster).first().copied()
    }

    /// One history of a cluster.
    #[must_use]
    pub fn history(&self, cluster: Cluster, history: History) -> Option<&Archive> {
        self.archives.get(&(cluster, history))
    }

    /// All histories of a cluster, the one that was written to last first.
    #[must_use]
    pub fn histories(&self, cluster: Cluster) -> Vec<&Archive> {
        let mut archives = self.archives();
        archives.retain(|archive| archive.cluster == cluster);
        archives
    }

    /// All backups, the one that was written to last first. A cluster that was restored goes on as another.
    #[must_use]
    pub fn archives(&self) -> Vec<&Archive> {
        let mut archives: Vec<_> = self.archives.values().collect();
        archives.sort_by_cached_key(|archive| {
            std::cmp::Reverse((archive.latest(), archive.cluster, archive.history))
        });
        archives
    }

    /// How many objects there are that no backup knows.
    #[must_use]
    pub fn unknown_objects(&self) -> usize {
        self.unknown_objects
    }
}

/// The log objects with their lengths, and the snapshots.
type Listed = (Vec<(LogRange, u64)>, Snapshots);

/// What a catalogue is made of while names come: a name is several times as long as what it says, and there may be many.
#[derive(Debug, Clone, Default)]
struct CatalogueBuilder {
    archives: BTreeMap<(Cluster, History), Listed>,
    unknown_objects: usize,
}

impl CatalogueBuilder {
    fn add(&mut self, object: &Object) {
        let (history, name) = History::split(&object.name);
        let name = match name.parse::<Name>() {
            // A file that a crash has emptied is no object, and neither is one that is too large.
            Ok(name) if (1..=MAX_OBJECT_BYTES as u64).contains(&object.bytes) => name,
            Ok(_) => return,
            Err(_) => {
                self.unknown_objects += 1;
                return;
            }
        };
        let (log, snapshots) = self.archives.entry((name.cluster(), history)).or_default();
        match name {
            Name::Log(range) => log.push((range, object.bytes)),
            Name::Part(part) => snapshots.add_part(part, object.bytes),
            Name::End(end) => snapshots.add_end(end),
        }
    }

    fn finish(self) -> Catalogue {
        let archive = |((cluster, history), (log, mut snapshots)): (_, Listed)| {
            snapshots.connect();
            let log = Log::new(log);
            let archive = Archive {
                cluster,
                history,
                log,
                snapshots,
            };
            ((cluster, history), archive)
        };
        Catalogue {
            archives: self.archives.into_iter().map(archive).collect(),
            unknown_objects: self.unknown_objects,
        }
    }
}

impl Archive {
    /// Whose backup it is.
    #[must_use]
    pub fn cluster(&self) -> Cluster {
        self.cluster
    }

    /// Which history of the cluster it is.
    #[must_use]
    pub fn history(&self) -> History {
        self.history
    }

    /// The key of one of its objects in the bucket.
    #[must_use]
    pub fn key(&self, name: &Name) -> String {
        self.history.key(name)
    }

    /// When the last entry was committed of which anything is known.
    #[must_use]
    pub fn latest(&self) -> Time {
        let log = self.log_ranges().map(|it| (it.last, it.until));
        let last = log.chain(self.snapshots.latest()).max();
        last.map(|(_, time)| time).unwrap_or_default()
    }

    /// All log objects, in no particular order.
    pub fn log_ranges(&self) -> impl Iterator<Item = LogRange> {
        self.log.all().iter().map(|found| found.range)
    }

    /// All objects that count: not those of snapshots without an end.
    pub fn objects(&self) -> impl Iterator<Item = Name> {
        let snapshots = self.snapshots.all();
        let ended = snapshots.filter(|snapshot| self.snapshots.has_end(snapshot));
        let snapshots = ended.flat_map(|snapshot| self.snapshots.names(snapshot));
        let log = self.log.all().iter().map(|found| Name::Log(found.range));
        snapshots.chain(log)
    }

    /// How long an object is; nothing if it is not there, or has no length of interest.
    #[must_use]
    pub fn bytes(&self, name: &Name) -> Option<u64> {
        match name {
            Name::Log(range) => self.log.bytes(range),
            Name::Part(part) => self.snapshots.part_bytes(part),
            Name::End(_) => None,
        }
    }

    /// Which moments can be brought back, from the first to the last.
    #[must_use]
    pub fn spans(&self) -> Vec<Span> {
        let mut spans: Vec<Span> = Vec::new();
        for basis in self.usable() {
            let (from, to) = (basis.from, basis.to);
            match spans.last_mut() {
                Some(last) if from.index <= last.to.index + 1 => {
                    if to.index > last.to.index {
                        last.to = to;
                    }
                }
                _ => spans.push(Span { from, to }),
            }
        }
        spans
    }

    /// What is not as it should be.
    #[must_use]
    pub fn defects(&self) -> Vec<Defect> {
        let mut defects = self.snapshots.defects();
        defects.extend(self.log.holes());
        defects
    }

    /// How far the cluster is known to have come. Where objects are missing, that may lie behind all [spans](Self::spans).
    #[must_use]
    pub fn last_index(&self) -> Option<u64> {
        let restorable = self.usable().into_iter().map(|basis| basis.to.index);
        restorable.chain(self.log.last_index()).max()
    }

    /// Where to go on; nothing if there is no complete snapshot.
    #[must_use]
    pub fn frontier(&self) -> Option<Frontier> {
        let newest = self
            .snapshots
            .complete()
            .max_by_key(|found| found.end.snapshot)?;
        let index = newest.end.snapshot.index;
        let log = self.log.after(index);
        let last = log.last().map(|found| found.range);
        Some(Frontier {
            snapshot: newest.end,
            through: last.map_or(index, |last| last.last),
            until: last.map_or(newest.end.time, |last| last.until),
            log_objects: log.len(),
            log_bytes: log.iter().map(|found| found.bytes).sum(),
            snapshot_bytes: newest.bytes,
            changes: newest.changes,
        })
    }

    /// Takes an object out that has turned out to be missing or damaged: what is said from now on does without it.
    pub fn lose(&mut self, name: &Name) {
        match name {
            Name::Log(range) => self.log.lose(range),
            Name::Part(part) => self.snapshots.lose_part(part),
            Name::End(end) => self.snapshots.lose_end(end),
        }
    }

    /// Snapshots from which something can be brought back, and what, by the first moment.
    fn usable(&self) -> Vec<Basis> {
        let complete = self.snapshots.complete();
        let mut usable: Vec<Basis> = complete
            .filter_map(|found| {
                let from = found.newest;
                let index = found.end.snapshot.index;
                let to = match self.log.after(index).last() {
                    None => RestorePoint { index, ..from },
                    Some(last) => RestorePoint {
                        index: last.range.last,
                        time: last.range.until.max(from.time),
                    },
                };
                let snapshot = found.end.snapshot;
                (from.index <= to.index).then_some(Basis { snapshot, from, to })
            })
            .collect();
        usable.sort_by_key(|basis| (basis.from.index, basis.snapshot));
        usable
    }
}

/// A snapshot from which moments can be brought back.
#[derive(Debug, Clone, Copy)]
struct Basis {
    snapshot: Snapshot,
    from: RestorePoint,
    to: RestorePoint,
}

impl fmt::Display for RestorePoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (log index {})", self.time, self.index)
    }
}

impl fmt::Display for Defect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Parts {
                end,
                missing,
                first,
            } => {
                let (time, parts) = (end.time, end.parts);
                write!(
                    f,
                    "the snapshot of {time} lacks {missing} of {parts} parts, the first being {first}"
                )
            }
            Self::Base(end) => write!(
                f,
                "the snapshot of {} has only what changed after log index {}, and what it stands on is missing",
                end.time, end.snapshot.base
            ),
            Self::Hole { after, next } => write!(
                f,
                "the log entries {} to {} are missing, which came after {}",
                after.index + 1,
                next - 1,
                after.time
            ),
        }
    }
}

impl Error {
    /// The name of the object that is missing, damaged or locked, for [`Archive::lose`].
    #[must_use]
    pub fn lost(&self) -> Option<Name> {
        History::split(self.object()?).1.parse().ok()
    }
}
