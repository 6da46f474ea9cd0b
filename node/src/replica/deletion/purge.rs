//! Purges the pages of [deleted databases](crate::storage::deletion) from the log promptly.
//!
//! Normally the log drops old entries only when there are too many, which may never happen with few writes. Every node
//! that has applied a deletion therefore checkpoints shortly afterwards. It then drops the log before the deletion
//! [as far as](crate::replica::retention) it is not needed: the database files contain it, no transaction or reader refers to
//! it, no snapshot in transfer needs it, and all reachable members have it. An offline member receives a snapshot when
//! it returns. Other stale data in the log's files is erased too
//! ([`Log::erase_prefix`](ferrolite_wal::Log::erase_prefix)), and so is a partly received snapshot.
//!
//! With a backup, the purge also waits until the deletion is [uploaded](crate::storage::backup_hold), so that the last
//! state of the database can be restored. A backup that stays unavailable is reported, and after an hour the log is
//! purged without it.
//!
//! Each node purges independently, without any messages. A purge costs a new segment, so consecutive deletions share
//! one.

use ferrolite_consensus::Index;

use crate::databases::checkpoint::Job;
use crate::replica::{Phase, Replica};

/// Delay after a deletion, so that followers that are about to fetch the same entries can still get them from the log.
const INITIAL_DELAY_MS: u64 = 1000;
/// Interval between two attempts.
const RETRY_INTERVAL_MS: u64 = 2000;
/// Interval between a successful purge and the next.
const MIN_INTERVAL_MS: u64 = 5000;
/// How long a purge waits for the backup before it logs a warning.
const BACKUP_WARNING_MS: u64 = 30_000;
/// How long a purge waits for the backup at most.
const BACKUP_TIMEOUT_MS: u64 = 3_600_000;

/// The state of a purge that waits for the backup.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum BackupWait {
    #[default]
    None,
    Since(u64),
    ReportedSince(u64),
    TimedOut,
}

/// The pending purge.
#[derive(Debug, Default)]
pub(in crate::replica) struct Purge {
    /// The first and the last deletion entry that may be preceded by data of the deleted database.
    deletions: Option<(Index, Index)>,
    /// The earliest time for the next attempt.
    due_at: u64,
    /// Whether a checkpoint was requested, after which the log is purged.
    is_requested: bool,
    backup: BackupWait,
}

impl Purge {
    /// `deletion` is the last deletion in the log that was applied before this process started, if data may precede it.
    pub(in crate::replica) fn new(deletion: Option<Index>) -> Self {
        Self {
            deletions: deletion.map(|index| (index, index)),
            ..Self::default()
        }
    }

    /// When the next attempt is due, if there is anything to purge.
    pub(in crate::replica) fn due_at(&self) -> Option<u64> {
        self.deletions.map(|_| self.due_at)
    }

    /// Records an applied deletion.
    pub(in crate::replica) fn note(&mut self, now: u64, deletion: Index) {
        let first = self.deletions.map_or(deletion, |(first, _)| first);
        if self.deletions.is_none() {
            self.due_at = self.due_at.max(now.saturating_add(INITIAL_DELAY_MS));
        }
        self.deletions = Some((first, deletion));
    }

    /// Whether to erase the log's prefix, given that the log could begin at entry `can` and will begin at entry `will`
    /// in any case. After a crash, only the deletion entry shows that there is something to erase.
    pub(in crate::replica) fn wants(&self, can: Index, will: Index) -> bool {
        let first = self.deletions.map(|(first, _)| first);
        first.is_some_and(|first| self.is_requested && first <= can || first < will)
    }

    /// Whether the backup was unavailable for so long that the purge proceeds without it.
    pub(in crate::replica) fn ignores_backup(&self) -> bool {
        self.backup == BackupWait::TimedOut
    }

    /// Whether the purge must wait for a backup that has the log up to `through`.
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

    /// Records that the request was sent to the log writer.
    pub(in crate::replica) fn begun(&mut self) {
        self.is_requested = false;
    }

    /// Records that everything before `first` is erased.
    pub(in crate::replica) fn erased(&mut self, now: u64, first: Index) {
        let left = self.deletions.filter(|(_, last)| *last > first);
        // The deletions between the first and the last are not tracked individually.
        self.deletions = left.map(|(_, last)| (last, last));
        self.due_at = now.saturating_add(MIN_INTERVAL_MS);
        if self.deletions.is_none() {
            self.backup = BackupWait::None;
        }
    }
}

impl Replica {
    /// Requests a checkpoint if a purge is pending. The log is [purged](Self::purge) after it.
    pub(in crate::replica) fn advance_purge(&mut self, now: u64) {
        let Some((_, last)) = self.pending_purge.deletions else {
            return;
        };
        let hold = &self.node.store.backup_hold;
        let ignores_backup = self.pending_purge.ignores_backup();
        hold.set_awaited(if ignores_backup { 0 } else { last });
        let is_at_rest = matches!(self.phase(), None | Some(Phase::Serving));
        if now < self.pending_purge.due_at
            || self.files.is_checkpointing()
            || !is_at_rest
            || self.halted.is_some()
        {
            return;
        }
        if self.pending_purge.waits_for_backup(now, hold.through()) {
            self.pending_purge.due_at = now.saturating_add(INITIAL_DELAY_MS);
            return;
        }
        self.pending_purge.due_at = now.saturating_add(RETRY_INTERVAL_MS);
        self.pending_purge.is_requested = true;
        self.send_job(Job::ForgetSnapshot { before: last });
        self.checkpoint();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A purge waits for the backup, but not indefinitely.
    #[test]
    fn waits_for_the_backup() {
        let mut pending_purge = Purge::new(Some(10));
        assert!(pending_purge.waits_for_backup(0, 9));
        assert!(!pending_purge.waits_for_backup(1000, 10) && !pending_purge.ignores_backup());
        assert!(pending_purge.waits_for_backup(2000, 9));
        assert!(pending_purge.waits_for_backup(2000 + BACKUP_WARNING_MS, 9));
        assert_eq!(pending_purge.backup, BackupWait::ReportedSince(2000));
        assert!(pending_purge.waits_for_backup(1999 + BACKUP_TIMEOUT_MS, 9));
        assert!(
            !pending_purge.waits_for_backup(2000 + BACKUP_TIMEOUT_MS, 9)
                && pending_purge.ignores_backup()
        );
        pending_purge.erased(3000 + BACKUP_TIMEOUT_MS, 10);
        assert!(!pending_purge.ignores_backup());
    }

    /// Consecutive deletions are purged together, shortly after the first, and later ones do not delay it.
    #[test]
    fn consecutive_deletions_share_a_purge() {
        let mut pending_purge = Purge::default();
        for deletion in [10, 12, 14] {
            pending_purge.note(deletion * 100, deletion);
        }
        assert_eq!(pending_purge.due_at, 1000 + INITIAL_DELAY_MS);
        assert!(!pending_purge.wants(14, 10) && pending_purge.wants(14, 11));
        pending_purge.is_requested = true;
        assert!(pending_purge.wants(11, 1) && !pending_purge.wants(9, 1));
        pending_purge.begun();
        assert!(!pending_purge.wants(11, 1));
        pending_purge.erased(3000, 13);
        assert_eq!(pending_purge.deletions, Some((14, 14)));
        assert_eq!(pending_purge.due_at, 3000 + MIN_INTERVAL_MS);
        pending_purge.note(3100, 20);
        assert_eq!(pending_purge.deletions, Some((14, 20)));
        pending_purge.erased(8000, 20);
        assert_eq!(pending_purge.deletions, None);
        pending_purge.note(8100, 30);
        assert_eq!(pending_purge.due_at, 8000 + MIN_INTERVAL_MS);
    }
}
