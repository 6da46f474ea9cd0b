//! Reads entries from the log and encodes them as one object.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use ferrolite_backup::{Codec, EncodedObject, Entry, Link, LogRange, MAX_ENTRIES, Origin, Time};
use ferrolite_consensus::{Configuration, EntryKind, Index, Term};
use ferrolite_wal::Record;
use ferrolite_wal::frames::PartHeader;
use tokio::time::Instant;

use super::upload_record::{UploadRecord, Uploaded};
use crate::settings::ledger::Ledger;
use crate::storage::pages::TransactionIds;
use crate::storage::store::Store;

/// A log object is uploaded immediately when it reaches this size. Only a single large entry can exceed it.
pub(super) const PIECE_BYTES: u64 = 2 << 20;

/// Reduces a configuration to the cluster's settings, because its other records have private keys. Every release must upload the same
/// bytes for an entry, so one of the first cluster version, which has no records, stays as it is.
fn without_keys(payload: Bytes) -> Bytes {
    match Configuration::decode(&payload).ok() {
        Some(it) if it.cluster_version() == Configuration::FIRST_CLUSTER_VERSION => payload,
        members => serde_json::json!(Ledger::new(members.as_ref()).values())
            .to_string()
            .into(),
    }
}

/// A point in time on both the wall clock and the monotonic clock.
#[derive(Debug, Clone, Copy)]
pub(super) struct Timestamp {
    pub(super) time: Time,
    pub(super) instant: Instant,
}

impl Timestamp {
    /// Returns the commit time of entry `index`, if it was committed since the process started.
    pub(super) fn of_commit(store: &Store, index: Index) -> Option<Self> {
        let times = store.times.as_ref()?;
        Some(Self {
            time: Time::from_micros(times.of(index)?),
            instant: times.instant_of(index)?,
        })
    }

    /// Returns this time on the wall clock as it is set at `later`, if the clock was stepped in between.
    pub(super) fn after_step(self, later: Self) -> Option<Time> {
        let time = later.time.before(later.instant - self.instant);
        (time.is_step_after(self.time) || self.time.is_step_after(time)).then_some(time)
    }
}

/// The entries to read.
#[derive(Debug)]
pub(super) struct Request {
    pub(super) store: Arc<Store>,
    pub(super) codec: Arc<Codec>,
    pub(super) record: Arc<UploadRecord>,
    /// The history, and the entry after which the object begins.
    pub(super) after: Uploaded,
    /// The link after that entry; `None` starts a chain.
    pub(super) follows: Option<Link>,
    /// The last entry that may be included.
    pub(super) last: Index,
    pub(super) times: Times,
}

/// The source of the entries' timestamps.
#[derive(Debug, Clone, Copy)]
pub(super) enum Times {
    /// The recorded commit times, or `now` where there is none. `previous` is the time of the preceding entry, and `term` is this
    /// leader's.
    Recorded {
        previous: Option<Time>,
        now: Time,
        term: Term,
    },
    /// A time that was converted after a clock step.
    Corrected(Time),
}

/// Entries that are uploaded together.
#[derive(Debug)]
pub(super) struct Batch {
    pub(super) piece: EncodedObject,
    pub(super) name: LogRange,
    /// The links before and after the last entry.
    pub(super) before_last: Link,
    pub(super) end: Link,
    /// The length of the payloads.
    pub(super) bytes: u64,
}

impl Request {
    /// Returns `None` if the entries are not in the log.
    pub(super) fn read(self) -> Result<Option<Batch>, String> {
        let before = self.after.through;
        let read = || {
            let start = || {
                self.store
                    .log
                    .term(before)
                    .map(|term| Link::start(before, term))
            };
            let follows = self.follows.map_or_else(start, Ok)?;
            Ok((follows, self.entries(before + 1..self.last + 1)?))
        };
        let read: Result<_, ferrolite_wal::Error> = read();
        let (follows, entries) = match read {
            Ok(read) => read,
            Err(error) if error.is_compacted() => return Ok(None),
            Err(error) => return Err(error.to_string()),
        };
        let Some((last, others)) = entries.split_last() else {
            return Ok(None);
        };
        let cluster = self.after.cluster;
        let writer = self.record_upload(last.index);
        let piece = self
            .codec
            .chained_log(cluster, Origin { follows, writer }, &entries);
        let before_last = others.iter().fold(follows, Link::then);
        Ok(Some(Batch {
            piece: piece.map_err(|error| error.to_string())?,
            name: LogRange {
                cluster,
                first: before + 1,
                last: last.index,
                until: last.time,
            },
            before_last,
            end: before_last.then(last),
            bytes: entries.iter().map(|it| it.payload.len() as u64).sum(),
        }))
    }

    /// Reads entries with ascending times. The batch ends at a clock step, so that object names reveal the step.
    fn entries(&self, indexes: Range<Index>) -> Result<Vec<Entry>, ferrolite_wal::Error> {
        let most = usize::try_from(PIECE_BYTES).unwrap_or(usize::MAX);
        let mut records = self.store.log.read(indexes.start, indexes.end, most)?;
        records.truncate(usize::try_from(MAX_ENTRIES).unwrap_or(usize::MAX));
        let mut entries: Vec<Entry> = Vec::with_capacity(records.len());
        let mut previous_commit: Option<Timestamp> = None;
        let (times, previous) = match self.times {
            Times::Recorded {
                previous,
                now,
                term,
            } => (self.commit_times(&records, term, now), previous),
            Times::Corrected(time) => (vec![time; records.len()], None),
        };
        for (record, noted) in records.into_iter().zip(times) {
            let previous = entries
                .last()
                .map(|it| it.time)
                .or(previous)
                .unwrap_or(noted);
            let went_back = previous.is_step_after(noted);
            let commit = Timestamp::of_commit(&self.store, record.index);
            let commits = std::mem::replace(&mut previous_commit, commit).zip(commit);
            let step = commits.and_then(|(previous, commit)| previous.after_step(commit));
            if (went_back || step.is_some()) && !entries.is_empty() {
                break;
            }
            entries.push(Entry {
                index: record.index,
                term: record.term,
                kind: record.kind,
                // Small differences between the clocks of leaders do not change the order.
                time: if went_back {
                    noted
                } else {
                    noted.max(previous)
                },
                payload: if record.kind == EntryKind::Config.to_byte() {
                    without_keys(record.payload)
                } else {
                    record.payload
                },
            });
            if went_back {
                break;
            }
        }
        Ok(entries)
    }

    /// The commit time of each record. This node learned of commits before its `term` only after the clients did, possibly after an
    /// election or a restart. Those transactions therefore get the time that their leader wrote into them, and other entries are no later
    /// than the next transaction.
    fn commit_times(&self, records: &[Record], term: Term, now: Time) -> Vec<Time> {
        let mut next: Option<Time> = None;
        let time = |record: &Record| {
            let noted = self.store.committed_at(record.index);
            let noted = noted.map_or(now, Time::from_micros);
            if record.term >= term {
                return noted;
            }
            let written = written_time(record);
            next = written.or(next);
            written.unwrap_or_else(|| next.map_or(noted, |next| next.min(noted)))
        };
        let mut times: Vec<Time> = records.iter().rev().map(time).collect();
        times.reverse();
        times
    }

    /// Returns the writer id for the object. An upload that cannot be recorded is anonymous.
    fn record_upload(&self, through: Index) -> u64 {
        let upload = Uploaded {
            through,
            ..self.after
        };
        match self.record.advance(self.store.directory(), upload) {
            Ok(()) => self.store.incarnation(),
            Err(error) => {
                log::debug!(error:%; "cannot record the backup position");
                0
            }
        }
    }
}

/// The commit time in the id of a record's transaction.
fn written_time(record: &Record) -> Option<Time> {
    if record.kind != EntryKind::Normal.to_byte() {
        return None;
    }
    TransactionIds::time_of(PartHeader::decode(&record.payload).ok()?.id).map(Time::from_micros)
}
