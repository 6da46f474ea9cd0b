//! The pages of [deleted databases](crate::storage::deletion) leave the log, too, and soon.
//!
//! By itself the log lets go of old entries when there are too many, which may be never where little is written. So every node
//! that has applied a deletion has a checkpoint made a moment later, and then drops the log before the deletion as
//! [far](super::retention) as it is not needed: the database files have it, no transaction or reader refers to it, no snapshot
//! that is being sent needs it, and the members that are in touch have it. One that is away gets a snapshot when it is back. What
//! else lies in the log's files goes with it ([`Log::erase_prefix`](ferrolite_wal::Log::erase_prefix)), and so does a snapshot
//! that was received in part.
//!
//! With a backup, erasure also waits until the deletion is [uploaded](crate::storage::backup_hold), so that the last state of the database
//! can be restored. A backup that stays unavailable is reported, and after an hour the log is erased without it.
//!
//! Each node does so by itself, and nothing is said about it. It costs a new segment, so deletions that come one after the other
//! share one.

use ferrolite_consensus::Index;

use super::{Phase, Replica};
use crate::databases::checkpoint::Job;

/// After a deletion, so that those who are about to get the same entries get them from the log.
const MOMENT_MS: u64 = 1000;
/// From one try to the next.
const PAUSE_MS: u64 = 2000;
/// From one that was a success to the next.
const LONG_PAUSE_MS: u64 = 5000;
/// How long erasure waits for the backup before it logs a warning.
const BACKUP_WARNING_MS: u64 = 30_000;
/// How long erasure waits for the backup at most.
const BACKUP_TIMEOUT_MS: u64 = 3_600_000;

/// The state of an erasure that waits for the backup.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum BackupWait {
    #[default]
    None,
    Since(u64),
    ReportedSince(u64),
    TimedOut,
}

/// What is still to go.
#[derive(Debug, Default)]
pub(super) struct Purge {
    /// The first and the last of the entries that delete a database and may have something of it before them.
    deletions: Option<(Index, Index)>,
    /// Nothing is done about it before.
    due_at: u64,
    /// A checkpoint was asked for, and the log is to go when it is done.
    is_asked: bool,
    backup: BackupWait,
}

impl Purge {
    /// `deletion` is the last in the log that was applied in an earlier life of the node, if something may be before it.
    pub(super) fn new(deletion: Option<Index>) -> Self {
        Self {
            deletions: deletion.map(|index| (index, index)),
            ..Self::default()
        }
    }

    /// When something is to be done about it, if there is anything to erase.
    pub(super) fn due_at(&self) -> Option<u64> {
        self.deletions.map(|_| self.due_at)
    }

    /// A deletion was applied.
    pub(super) fn note(&mut self, now: u64, deletion: Index) {
        let first = self.deletions.map_or(deletion, |(first, _)| first);
        if self.deletions.is_none() {
            self.due_at = self.due_at.max(now.saturating_add(MOMENT_MS));
        }
        self.deletions = Some((first, deletion));
    }

    /// Whether the log's front is to be erased, now that it can begin with entry `can`, and begins with entry `will` in any case.
    /// Only the entry of the deletion tells, after a crash, that there is something to erase.
    pub(super) fn wants(&self, can: Index, will: Index) -> bool {
        let first = self.deletions.map(|(first, _)| first);
        first.is_some_and(|first| self.is_asked && first <= can || first < will)
    }

    /// Whether the backup was unavailable for so long that erasure proceeds without it.
    pub(super) fn ignores_backup(&self) -> bool {
        self.backup == BackupWait::TimedOut
    }

    /// Whether erasure has to wait for a backup that has the log up to `through`.
    fn waits_for_backup(&mut self, now: u64, through: Index) -> bool {
        let missing = self.deletions.filter(|(first, _)| *first > through);
        let Some((index, _)) = missing else {
            self.backup = BackupWait::None;
            return false;
        };
        self.backup = match self.backup {
            BackupWait::None => BackupWait::Since(now),
            BackupWait::Since(since) if now.saturating_sub(since) >= BACKUP_WARNING_MS => {
                log::warn!(
                    index;
                    "a dropped database stays in the log, for up to an hour, because the backup lacks its last writes; \
                     `ferrolite status` shows why the backup is behind"
                );
                BackupWait::ReportedSince(since)
            }
            BackupWait::ReportedSince(since) if now.saturating_sub(since) >= BACKUP_TIMEOUT_MS => {
                log::error!(
                    index;
                    "erasing a dropped database from the log after waiting an hour for the backup; the backup will have a gap"
                );
                BackupWait::TimedOut
            }
            unchanged => unchanged,
        };
        !self.ignores_backup()
    }

    /// The log writer has been told.
    pub(super) fn begun(&mut self) {
        self.is_asked = false;
    }

    /// Nothing is left of what was before `first`.
    pub(super) fn erased(&mut self, now: u64, first: Index) {
        let left = self.deletions.filter(|(_, last)| *last > first);
        // Those between the two are not known one by one.
        self.deletions = left.map(|(_, last)| (last, last));
        self.due_at = now.saturating_add(LONG_PAUSE_MS);
        if self.deletions.is_none() {
            self.backup = BackupWait::None;
        }
    }
}

impl Replica {
    /// Has a checkpoint made if something is to be erased, after which it [can be](Self::purge).
    pub(super) fn pursue_erasure(&mut self, now: u64) {
        let Some((_, last)) = self.erasure.deletions else {
            return;
        };
        let hold = &self.node.store.backup_hold;
        let ignores_backup = self.erasure.ignores_backup();
        hold.set_awaited(if ignores_backup { 0 } else { last });
        let is_at_rest = matches!(self.phase(), None | Some(Phase::Serving));
        if now < self.erasure.due_at
            || self.files.is_checkpointing()
            || !is_at_rest
            || self.halted.is_some()
        {
            return;
        }
        if self.erasure.waits_for_backup(now, hold.through()) {
            self.erasure.due_at = now.saturating_add(MOMENT_MS);
            return;
        }
        self.erasure.due_at = now.saturating_add(PAUSE_MS);
        self.erasure.is_asked = true;
        self.send_job(Job::ForgetSnapshot { before: last });
        self.checkpoint();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Erasure waits for the backup, but not for ever.
    #[test]
    fn waits_for_the_backup() {
        let mut erasure = Purge::new(Some(10));
        assert!(erasure.waits_for_backup(0, 9));
        assert!(!erasure.waits_for_backup(1000, 10) && !erasure.ignores_backup());
        assert!(erasure.waits_for_backup(2000, 9));
        assert!(erasure.waits_for_backup(2000 + BACKUP_WARNING_MS, 9));
        assert_eq!(erasure.backup, BackupWait::ReportedSince(2000));
        assert!(erasure.waits_for_backup(1999 + BACKUP_TIMEOUT_MS, 9));
        assert!(!erasure.waits_for_backup(2000 + BACKUP_TIMEOUT_MS, 9) && erasure.ignores_backup());
        erasure.erased(3000 + BACKUP_TIMEOUT_MS, 10);
        assert!(!erasure.ignores_backup());
    }

    /// Deletions in a row are erased together, some time after the first, and none of them waits for those that follow.
    #[test]
    fn in_a_row() {
        let mut erasure = Purge::default();
        for deletion in [10, 12, 14] {
            erasure.note(deletion * 100, deletion);
        }
        assert_eq!(erasure.due_at, 1000 + MOMENT_MS);
        assert!(!erasure.wants(14, 10) && erasure.wants(14, 11));
        erasure.is_asked = true;
        assert!(erasure.wants(11, 1) && !erasure.wants(9, 1));
        erasure.begun();
        assert!(!erasure.wants(11, 1));
        erasure.erased(3000, 13);
        assert_eq!(erasure.deletions, Some((14, 14)));
        assert_eq!(erasure.due_at, 3000 + LONG_PAUSE_MS);
        erasure.note(3100, 20);
        assert_eq!(erasure.deletions, Some((14, 20)));
        erasure.erased(8000, 20);
        assert_eq!(erasure.deletions, None);
        erasure.note(8100, 30);
        assert_eq!(erasure.due_at, 8000 + LONG_PAUSE_MS);
    }
}
