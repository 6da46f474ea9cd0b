//! Commit times of log entries, by this node's wall clock.
//!
//! The log does not record them. A [backup](crate::backup) does, for point-in-time recovery. Every node keeps the times
//! of its newest entries, so a new leader knows them for the entries that its predecessor has not uploaded. A sample is
//! also written to a file, for use after a restart; `node/FORMATS.md` describes the format.
//!
//! The wall clock can be set, so these times may go backwards. Durations are measured on the monotonic clock.

use std::collections::VecDeque;
use std::io;
use std::time::Duration;

use bytes::{Buf, BufMut};
use ferrolite_consensus::Index;
use ferrolite_wal::backend::Backend;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::environment::record_file;
use crate::storage::store::Store;
use crate::sys::clock::micros;

const FILE: &str = "commit-times";
const MAGIC: &[u8; 8] = b"FRLTTIME";
const VERSION: u32 = 1;
const HEAD_BYTES: usize = 16;
const NOTE_BYTES: usize = 16;
/// Maximum number of records in the file.
const MAX_PERSISTED: usize = 1024;
/// A clock that goes back by more than this has been set. A restore uses the same bound.
pub(crate) const CLOCK_TOLERANCE: Duration = Duration::from_secs(2);

/// Maximum number of records in memory. Beyond it, every second record of the older half is dropped, so that its
/// entries count as committed slightly later.
const MAX_NOTES: usize = 1 << 16;

/// Records that all entries up to an index were committed at a time.
#[derive(Debug, Clone, Copy)]
struct Note {
    index: Index,
    /// The wall-clock time, in microseconds since the Unix epoch.
    time: u64,
    /// The monotonic time; `None` for a record from before the process started.
    instant: Option<Instant>,
}

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct CommitTimes {
    /// In ascending order of index.
    notes: Mutex<VecDeque<Note>>,
    started: Instant,
}

impl Default for CommitTimes {
    fn default() -> Self {
        Self {
            notes: Mutex::default(),
            started: Instant::now(),
        }
    }
}

impl CommitTimes {
    /// Records that everything up to `index` is committed at the time `now`.
    pub(crate) fn note(&self, index: Index, now: u64) {
        self.push(index, now, Some(Instant::now()));
    }

    fn push(&self, index: Index, time: u64, instant: Option<Instant>) {
        let mut notes = self.notes.lock();
        let (last, previous) = notes.back().map_or((0, 0), |last| (last.index, last.time));
        if last >= index {
            return;
        }
        // A small correction keeps the order. After a larger one the previous time may be the wrong one, and must not spread.
        let is_step = Duration::from_micros(previous.saturating_sub(time)) > CLOCK_TOLERANCE;
        let time = if is_step { time } else { time.max(previous) };
        notes.push_back(Note {
            index,
            time,
            instant,
        });
        if notes.len() > MAX_NOTES {
            let newer = notes.split_off(MAX_NOTES / 2);
            let mut is_kept = false;
            notes.retain(|_| {
                is_kept = !is_kept;
                !is_kept
            });
            notes.extend(newer);
        }
    }

    fn find(&self, index: Index) -> Option<Note> {
        let notes = self.notes.lock();
        let at = notes.partition_point(|note| note.index < index);
        notes.get(at).copied()
    }

    /// An upper bound on the commit time of entry `index`; `None` if it is not known to be committed.
    pub(crate) fn of(&self, index: Index) -> Option<u64> {
        self.find(index).map(|note| note.time)
    }

    /// Like [`of`](Self::of), by the monotonic clock. Also `None` if the entry was committed before the process
    /// started.
    pub(crate) fn instant_of(&self, index: Index) -> Option<Instant> {
        self.find(index)?.instant
    }

    /// A lower bound for the time since the entry `index` was committed, by the monotonic clock alone.
    pub(crate) fn observed_age(&self, index: Index) -> Option<Duration> {
        Some(self.find(index)?.instant.unwrap_or(self.started).elapsed())
    }

    /// How long ago the entry `index` was committed. The wall clock, which shows `now`, is only used for the time before the process
    /// started, and cannot reduce the result.
    pub(crate) fn age(&self, index: Index, now: Duration) -> Option<Duration> {
        let note = self.find(index)?;
        Some(match note.instant {
            Some(instant) => instant.elapsed(),
            None => {
                let by_wall_clock = now.saturating_sub(Duration::from_micros(note.time));
                by_wall_clock.max(self.started.elapsed())
            }
        })
    }
}

impl CommitTimes {
    /// Loads the file. Returns an empty set if it is corrupt or missing.
    pub(crate) fn read(directory: &dyn Backend) -> Self {
        let times = Self::default();
        let max_bytes = HEAD_BYTES + MAX_PERSISTED * NOTE_BYTES + 4;
        let notes = record_file::read_hint(directory, FILE, max_bytes).and_then(|it| decode(&it));
        for (index, time) in notes.unwrap_or_default() {
            times.push(index, time, None);
        }
        times
    }

    /// Writes an evenly spaced sample of the records, including the last, to the file. The write is not durable.
    pub(crate) fn write(&self, directory: &dyn Backend) -> io::Result<()> {
        let bytes = {
            let notes = self.notes.lock();
            let step = notes.len() / MAX_PERSISTED + 1;
            let kept = notes.iter().rev().step_by(step);
            let kept: Vec<_> = kept.map(|note| (note.index, note.time)).collect();
            encode(&kept)
        };
        directory.open(FILE, true)?.write_at(0, &bytes)
    }
}

/// Encodes `newest_first` in the file format.
fn encode(newest_first: &[(Index, u64)]) -> Vec<u8> {
    let mut bytes = MAGIC.to_vec();
    bytes.put_u32_le(VERSION);
    bytes.put_u32_le(u32::try_from(newest_first.len()).unwrap_or(u32::MAX));
    for (index, time) in newest_first.iter().rev() {
        bytes.put_u64_le(*index);
        bytes.put_u64_le(*time);
    }
    record_file::seal(bytes)
}

fn decode(bytes: &[u8]) -> Option<Vec<(Index, u64)>> {
    let mut head = bytes.strip_prefix(MAGIC)?;
    let version = head.try_get_u32_le().ok()?;
    let count = usize::try_from(head.try_get_u32_le().ok()?).ok()?;
    if version != VERSION || count > MAX_PERSISTED {
        return None;
    }
    let covered = record_file::unseal(bytes.get(..HEAD_BYTES + count * NOTE_BYTES + 4)?)?;
    let mut notes = covered.get(HEAD_BYTES..)?;
    let note = || Some((notes.try_get_u64_le().ok()?, notes.try_get_u64_le().ok()?));
    std::iter::repeat_with(note).take(count).collect()
}

impl Store {
    /// Records that everything up to `index` is committed now.
    pub(crate) fn note_commit(&self, index: Index) {
        if let Some(times) = &self.times {
            times.note(index, micros(self.wall_clock()));
        }
    }

    /// The commit time of entry `index`, if it is recorded.
    pub(crate) fn committed_at(&self, index: Index) -> Option<u64> {
        self.times.as_ref()?.of(index)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use ferrolite_wal::backend::MemBackend;

    use super::*;

    /// Commit times survive a restart, and a corrupt file is ignored.
    #[test]
    fn times_survive_a_restart() {
        let (disk, times) = (MemBackend::new(), CommitTimes::default());
        times.write(&disk).unwrap();
        assert!(CommitTimes::read(&disk).notes.lock().is_empty());
        for index in 1..=5000 {
            times.note(index, index * 10);
        }
        times.write(&disk).unwrap();
        let again = CommitTimes::read(&disk);
        assert_eq!(again.of(5000), Some(50_000));
        assert_eq!(again.of(5001), None);
        for index in 1..=5000 {
            let time = again.of(index).unwrap();
            assert!(
                (index * 10..index * 10 + 100).contains(&time),
                "{index}: {time}"
            );
        }
        let file = disk.open(FILE, false).unwrap();
        for at in 0..file.len().unwrap() {
            let mut byte = [0];
            file.read_at(at, &mut byte).unwrap();
            file.write_at(at, &[byte[0] ^ 1]).unwrap();
            assert!(CommitTimes::read(&disk).notes.lock().is_empty(), "{at}");
            file.write_at(at, &byte).unwrap();
        }
    }

    /// An entry's time is at or after its commit, and never before that of an earlier entry.
    #[test]
    fn times_ascend() {
        let times = CommitTimes::default();
        assert_eq!(times.of(1), None);
        times.note(3, 100);
        times.note(5, 90);
        times.note(4, 200);
        times.note(8, 300);
        let found: Vec<_> = (1..=9).map(|index| times.of(index)).collect();
        let expected = [100, 100, 100, 100, 100, 300, 300, 300].map(Some);
        assert_eq!(found.split_last(), Some((&None, &expected[..])));
    }

    /// A wrong time does not spread to later entries, also across a restart, and does not affect ages.
    #[tokio::test(start_paused = true)]
    async fn clock_steps() {
        const HOUR: u64 = 3_600_000_000;
        let (disk, times) = (MemBackend::new(), CommitTimes::default());
        times.note(1, 9 * HOUR);
        times.note(2, 5 * HOUR);
        times.write(&disk).unwrap();
        let restarted = CommitTimes::read(&disk);
        restarted.note(3, 4 * HOUR);
        let found = [1, 2, 3].map(|index| restarted.of(index).unwrap() / HOUR);
        assert_eq!(found, [9, 5, 4]);
        let age = Duration::from_secs(7);
        tokio::time::advance(age).await;
        assert_eq!(restarted.age(2, Duration::ZERO), Some(age));
        for now in [Duration::ZERO, Duration::from_micros(99 * HOUR)] {
            assert_eq!(restarted.age(3, now), Some(age));
        }
    }

    /// With any number of records, the newest are exact and memory is bounded.
    #[test]
    fn old_ones_are_thinned_out() {
        let times = CommitTimes::default();
        let many = 3 * MAX_NOTES as u64;
        for index in 1..=many {
            times.note(index, index * 10);
            assert!(times.notes.lock().len() <= MAX_NOTES);
        }
        for index in many - MAX_NOTES as u64 / 4..=many {
            assert_eq!(times.of(index), Some(index * 10));
        }
        for index in 1..many {
            assert!(times.of(index).is_some_and(|time| time >= index * 10));
        }
    }
}
