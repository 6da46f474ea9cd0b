//! When the replica needs to be given the time again, if nothing else happens to it.
//!
//! What waits for an event is not among that: the event comes with the time. Who gives the replica an event that makes something due
//! earlier than its own thread wakes has to [wake](crate::replica::Driver) that.

use crate::replica::Replica;

/// What is due and cannot be done yet is tried again after so long.
const RETRY_MS: u64 = 50;
/// Heartbeats that come less often than this are few enough, and keep the lease.
const FREQUENT_MS: u64 = 150;

impl Replica {
    /// Nobody has wanted anything of this node for a while, or somebody does again.
    pub(in crate::replica) fn set_at_rest(&mut self, now: u64, rests: bool) {
        let is_frequent = self.raft.options().heartbeat_ms < FREQUENT_MS;
        // With little room it matters soon who else has some, which stands in the answers to heartbeats.
        let rests = rests && is_frequent && !self.health.is_short();
        self.raft.set_at_rest(now, rests);
    }

    pub(in crate::replica) fn due_at(&self, now: u64) -> u64 {
        let retry = now.saturating_add(RETRY_MS);
        let is_retried =
            !self.requests.changes.is_empty() || !self.requests.wanted_transfers.is_empty();
        let own = [
            is_retried.then_some(retry),
            self.roles_due_at(),
            self.disk_due_at(),
            self.connections.due_at(),
            self.erasure.due_at(),
        ];
        let own = own.into_iter().flatten().min().map(|due| due.max(retry));
        // With a failed disk nothing is done any more.
        let own = own.filter(|_| self.halted.is_none());
        self.raft.deadline().min(own.unwrap_or(u64::MAX))
    }
}
