//! Checkpoint scheduling: the replica's view of the database files and the log.
//!
//! All nodes apply the same entries, so they would all checkpoint at the same time, and every quorum would wait for a busy
//! disk. Each node therefore shortens its first interval according to its position among the members. It does so again after
//! an entry that makes all nodes checkpoint.
//!
//! Each checkpoint records all databases in its manifest. With many databases, the entries that ask for a prompt one therefore share it.

use std::collections::{BTreeMap, BTreeSet};

use ferrolite_consensus::{Configuration, Entry, EntryKind, Index};
use ferrolite_wal::frames::Assembler;

use super::retention::Sending;
use super::{Phase, Replica};
use crate::databases::checkpoint::Job;
use crate::options::Options;
use crate::storage::capacity::Capacity;

/// The minimum size that an entry counts towards a checkpoint. Small entries have a cost too, as frames of the engine's
/// log and in redo.
const MIN_ENTRY_BYTES: u64 = 512;
/// Prompt checkpoints are a millisecond apart for this many databases, so their manifests take a small, fixed share of the time.
const DATABASES_PER_MS: u64 = 200;

/// See the [module](self).
#[derive(Debug, Default)]
pub(super) struct Files {
    /// A checkpoint is due after this many bytes of entries.
    checkpoint_bytes: u64,
    /// The amount of log [retained](super::retention) for other nodes.
    pub(super) log_bytes: u64,
    /// Bytes of entries applied since the last checkpoint began.
    fresh_bytes: u64,
    /// Whether the other nodes may have begun to count at the same entry.
    is_in_step: bool,
    /// Whether a checkpoint was requested before its interval had passed.
    is_wanted: bool,
    /// Whether an entry asks for a prompt checkpoint, and the earliest time for that.
    is_prompt: bool,
    prompt_at: u64,
    /// The databases that those entries changed, and the number of them at which a checkpoint is due.
    dirty: BTreeSet<String>,
    max_dirty: usize,
    /// The number of running jobs that write all files. There may be several, because a new leader does not wait for an
    /// earlier one.
    checkpoints: u32,
    /// The transactions that are incomplete at the applied index.
    pub(super) open: Assembler,
    /// The applied index at the last [`Replica::verify_files`].
    examined_at: Index,
    /// The entry after which the log writer is about to restart the log.
    pub(super) log_reset_after: Option<Index>,
    /// Configurations by the index of their entry, ascending; those before the log's boundary are dropped.
    pub(super) configurations: Vec<(Index, Configuration)>,
    /// The highest entry that the log writer has been asked to drop.
    pub(super) purge_requested: Index,
    /// Snapshots that are being sent, by their id.
    pub(super) sending: BTreeMap<u64, Sending>,
}

impl Files {
    pub(super) fn new(options: &Options, configurations: Vec<(Index, Configuration)>) -> Self {
        Self {
            checkpoint_bytes: options.checkpoint_bytes,
            log_bytes: options.log_bytes,
            is_in_step: true,
            max_dirty: Capacity::dirty_databases(options),
            configurations,
            ..Self::default()
        }
    }

    /// Records the configurations in appended entries. Raft reports only the last, but the log may later start between two.
    pub(super) fn note_configurations(&mut self, entries: &[Entry]) {
        let first = entries.first().map_or(Index::MAX, |entry| entry.index);
        self.configurations.retain(|(index, _)| *index < first);
        let decode = |it: &Entry| Some((it.index, Configuration::decode(&it.payload).ok()?));
        self.configurations.extend(
            entries
                .iter()
                .filter(|it| it.kind == EntryKind::Config)
                .filter_map(decode),
        );
    }

    /// Counts an applied entry with a payload of this length.
    pub(super) fn count(&mut self, len: usize) {
        self.fresh_bytes += (len as u64).max(MIN_ENTRY_BYTES);
    }

    /// Records that an applied entry has changed this database.
    pub(super) fn note_dirty(&mut self, database: &str) {
        if self.dirty.len() < self.max_dirty && !self.dirty.contains(database) {
            self.dirty.insert(database.to_owned());
        }
        if self.dirty.len() >= self.max_dirty {
            self.want_checkpoint();
        }
    }

    /// Whether a job that writes all files is running.
    pub(super) const fn is_checkpointing(&self) -> bool {
        self.checkpoints > 0
    }

    pub(super) fn checkpoint_begun(&mut self) {
        self.checkpoints += 1;
    }

    pub(super) fn checkpoint_ended(&mut self) {
        debug_assert!(self.is_checkpointing(), "a checkpoint ends once");
        self.checkpoints = self.checkpoints.saturating_sub(1);
    }

    /// Makes the next checkpoint due now.
    pub(super) fn want_checkpoint(&mut self) {
        self.fresh_bytes = self.fresh_bytes.max(self.checkpoint_bytes);
        self.is_wanted = true;
    }

    /// Makes a checkpoint due as soon as the last prompt one is far enough in the past.
    pub(super) const fn want_prompt_checkpoint(&mut self) {
        self.is_prompt = true;
    }

    /// When a prompt checkpoint becomes due, if one is wanted.
    pub(super) fn prompt_at(&self) -> Option<u64> {
        self.is_prompt.then_some(self.prompt_at)
    }

    fn release_prompt(&mut self, now: u64, databases: impl FnOnce() -> usize) {
        if self.prompt_at().is_some_and(|it| it <= now) {
            self.is_prompt = false;
            self.prompt_at = now.saturating_add(databases() as u64 / DATABASES_PER_MS);
            self.want_checkpoint();
        }
    }

    /// Whether a checkpoint is due on the node at `position`, from 0, among this many `members`.
    fn is_due(&self, position: usize, members: usize) -> bool {
        let share = self.checkpoint_bytes / members.max(1) as u64;
        let early_bytes = if self.is_in_step {
            share * position as u64
        } else {
            0
        };
        self.fresh_bytes >= self.checkpoint_bytes - early_bytes
    }

    /// Starts to count towards the next checkpoint.
    fn begin_interval(&mut self) {
        self.fresh_bytes = 0;
        self.dirty.clear();
        self.is_in_step = std::mem::take(&mut self.is_wanted);
    }

    /// Whether anything was applied since the last checkpoint began.
    pub(super) const fn is_behind(&self) -> bool {
        self.fresh_bytes > 0
    }

    /// Records that a snapshot replaces the log up to `index`, where `configuration` was in force.
    pub(super) fn reset(&mut self, index: Index, configuration: (Index, Configuration)) {
        self.open.new_leader();
        self.configurations = vec![configuration];
        self.begin_interval();
        self.log_reset_after = Some(index);
    }
}

impl Replica {
    pub(super) fn checkpoint_if_due(&mut self, now: u64) {
        let chain = &self.node.store.proof.chain;
        self.files.release_prompt(now, || chain.lock().databases());
        let configuration = self.raft.configuration();
        let members = || {
            configuration
                .into_iter()
                .flat_map(Configuration::replicating)
        };
        let position = members().position(|member| member.id == self.node.id);
        if self.files.is_due(position.unwrap_or(0), members().count()) {
            self.checkpoint();
        }
    }

    /// Prepares a snapshot for the backup. A snapshot's index is the entry before the last anchor that the files fully
    /// contain. With few writes, neither the files nor the anchor advance for hours, so this checkpoints the files and
    /// creates an anchor for the next snapshot.
    pub(super) fn prepare_backup(&mut self) {
        self.checkpoint();
        if let Some(leadership) = &mut self.leadership {
            leadership.reach.end();
        }
    }

    /// Starts a checkpoint, unless one is running or this node is taking over, which has the same effect.
    pub(super) fn checkpoint(&mut self) {
        if self.files.is_checkpointing() || self.halted.is_some() {
            return;
        }
        let job = match self.phase() {
            None => Job::Redo {
                to: self.applied_in_log(),
            },
            Some(Phase::Serving) => Job::Checkpoint {
                databases: self.node.registry.for_checkpoint(),
                applied: self.applied,
                open_from: self.files.open.oldest_open(),
            },
            Some(Phase::Settling | Phase::TakingOver) => return,
        };
        let store = &self.node.store;
        store.counters.sizes.forget(store.mark.done());
        self.files.begin_interval();
        self.files.checkpoint_begun();
        self.send_job(job);
    }

    /// Finishes a checkpoint that a crash interrupted, and validates an installed snapshot, as soon as the necessary
    /// entries are applied. Before that, corruption cannot be distinguished from a torn page.
    pub(super) fn verify_files(&mut self) {
        if self.phase().is_some() || self.files.is_checkpointing() {
            return;
        }
        let through = self.applied_in_log();
        let due = |newest| newest <= through;
        let mark = &self.node.store.mark;
        let is_due = self.node.store.unexamined().is_some_and(due)
            || (mark.is_interrupted() && due(mark.target()));
        if is_due && through > self.files.examined_at {
            // Only once per applied index, because an incomplete transaction may keep the files from reaching it.
            self.files.examined_at = through;
            self.checkpoint();
        }
    }

    /// The applied index, capped at the end of the log. After corruption the log may end before the applied index,
    /// until the lost entries are received again.
    pub(super) fn applied_in_log(&self) -> Index {
        let end = self.files.log_reset_after;
        self.applied
            .min(end.unwrap_or_else(|| self.node.store.log.last_index()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The manifests of a second have a bounded size together, and the last change gets its checkpoint.
    #[test]
    fn many_databases_share_prompt_checkpoints() {
        let checkpoints = |databases| {
            let mut files = Files::new(&Options::default(), Vec::new());
            let mut times = Vec::new();
            for now in 0..2000 {
                if now < 1000 {
                    files.want_prompt_checkpoint();
                }
                files.release_prompt(now, || databases);
                if files.is_due(0, 3) {
                    files.begin_interval();
                    times.push(now);
                }
            }
            (times.len(), times.last().copied(), files.prompt_at())
        };
        assert_eq!(checkpoints(100), (1000, Some(999), None));
        assert_eq!(checkpoints(10_000), (21, Some(1000), None));
        assert_eq!(checkpoints(100_000), (3, Some(1000), None));
    }

    /// Nodes take turns at the full interval, also after a checkpoint on all of them.
    #[test]
    fn checkpoints_are_staggered() {
        let options = Options {
            checkpoint_bytes: 30 * MIN_ENTRY_BYTES,
            ..Options::default()
        };
        let checkpoints = |position| {
            let mut files = Files::new(&options, Vec::new());
            let mut entries = Vec::new();
            for entry in 1..=125 {
                files.count(1);
                if entry == 65 {
                    files.want_checkpoint();
                }
                if files.is_due(position, 3) {
                    files.begin_interval();
                    entries.push(entry);
                }
            }
            entries
        };
        assert_eq!(checkpoints(0), [30, 60, 65, 95, 125]);
        assert_eq!(checkpoints(1), [20, 50, 65, 85, 115]);
        assert_eq!(checkpoints(2), [10, 40, 65, 75, 105]);
    }
}
