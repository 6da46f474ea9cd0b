//! The replica's next deadline: when it must be ticked if no event arrives.
//!
//! Work that waits for an event needs no deadline, because every event comes with a tick, and may mark a
//! [review](super::review). A thread whose event creates a deadline before the replica's thread wakes must
//! [wake](crate::replica::Driver) that thread.

use crate::replica::Replica;

/// Retry interval for work that is due but cannot be done yet.
const RETRY_MS: u64 = 50;
/// Heartbeats at this interval or longer are not slowed down at rest: they are cheap enough, and keep the lease.
const FREQUENT_MS: u64 = 150;

impl Replica {
    /// Sets whether this node has been idle for a while.
    pub(in crate::replica) fn set_at_rest(&mut self, now: u64, rests: bool) {
        let is_frequent = self.raft.options().heartbeat_ms < FREQUENT_MS;
        // A node that is short of space soon needs to know which others have some, and heartbeat responses report that.
        let rests = rests && is_frequent && !self.health.is_short();
        self.raft.set_idle(now, rests);
    }

    pub(in crate::replica) fn due_at(&self, now: u64) -> u64 {
        let retry = now.saturating_add(RETRY_MS);
        let is_retried =
            !self.requests.changes.is_empty() || !self.requests.queued_transfers.is_empty();
        let timer = [
            is_retried.then_some(retry),
            self.roles_due_at(),
            self.disk_due_at(),
            self.connections.due_at(),
            self.pending_purge.due_at(),
            self.files.prompt_at(),
        ];
        let timer = timer.into_iter().flatten().min().map(|due| due.max(retry));
        // A halted node has no timers of its own.
        let timer = timer.filter(|_| self.halted.is_none());
        self.raft.deadline().min(timer.unwrap_or(u64::MAX))
    }
}
