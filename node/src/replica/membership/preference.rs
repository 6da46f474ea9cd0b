//! [Yielding leadership](crate::Options::yield_leadership) to a voter with a lower weight.
//!
//! Weights fall with every such transfer, so leadership returns only if the successor fails. The successor must therefore have kept
//! up with the log for a while, and for longer after each transfer.

use std::collections::BTreeMap;

use ferrolite_consensus::{Index, NodeId};
use tokio::sync::oneshot;

use crate::options::Options;
use crate::replica::Replica;
use crate::replica::health::Backoff;
use crate::settings::ledger::Ledger;

const CHECK_INTERVAL_MS: u64 = 1000;

/// See the [module](self).
#[derive(Debug, Default)]
pub(in crate::replica) struct Preference {
    is_enabled: bool,
    check_at: u64,
    /// The commit index at the previous check.
    earlier_commit: Index,
    /// Since when each voter has been a candidate at every check.
    steady_since: BTreeMap<NodeId, u64>,
    backoff: Backoff,
}

impl Preference {
    pub(in crate::replica) fn new(options: &Options) -> Self {
        Self {
            is_enabled: options.yield_leadership,
            ..Self::default()
        }
    }

    /// Returns the successor, if a transfer is due. Each candidate is a weight and an ID.
    fn choose(&mut self, now: u64, candidates: &[(u32, NodeId)]) -> Option<NodeId> {
        let since = |id| self.steady_since.get(&id).copied().unwrap_or(now);
        let wait_ms = self.backoff.wait_ms(now);
        let steady = candidates
            .iter()
            .filter(|(_, id)| now >= since(*id) + wait_ms);
        let chosen = steady.min().map(|(_, id)| *id);
        self.steady_since = candidates.iter().map(|(_, id)| (*id, since(*id))).collect();
        if chosen.is_some() {
            self.backoff.note(now);
            self.steady_since.clear();
        }
        chosen
    }
}

impl Replica {
    /// Transfers leadership if a preferred voter is ready for it. `weight` is this node's configured one.
    pub(in crate::replica) fn yield_leadership(&mut self, now: u64, weight: u32) {
        if !self.preference.is_enabled || now < self.preference.check_at {
            return;
        }
        self.preference.check_at = now.saturating_add(CHECK_INTERVAL_MS);
        let commit = std::mem::replace(&mut self.preference.earlier_commit, self.raft.commit());
        // A leader without the backup would transfer leadership back.
        let ledger = Ledger::new(self.raft.configuration());
        let keeps_backup = |id| ledger.has_backup(id) || !ledger.has_backup(self.node.id);
        let candidates: Vec<_> = self
            .healthy_voters(now)
            .filter(|peer| peer.weight < weight && peer.matched >= commit && keeps_backup(peer.id))
            .filter(|_| self.requests.changes.is_empty() && !self.is_transferring())
            .map(|peer| (peer.weight, peer.id))
            .collect();
        if let Some(to) = self.preference.choose(now, &candidates) {
            log::info!(to; "transferring leadership to a voter with a lower weight");
            self.queue_transfer(now, Some(to), oneshot::channel().0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn transfers(is_up: impl Fn(u64) -> bool) -> Vec<u64> {
        let mut preference = Preference::default();
        let is_due = |second: &u64| {
            let candidates = Vec::from_iter(is_up(*second).then_some((0, 2)));
            preference.choose(second * 1000, &candidates).is_some()
        };
        (0..3000).filter(is_due).collect()
    }

    #[test]
    fn leadership_does_not_flap() {
        assert!(transfers(|second| second % 10 != 0).is_empty());
        let returning = transfers(|second| !(1000..2980).contains(&second));
        assert_eq!(returning, [10, 31, 72, 153, 314, 635, 956, 2990]);
    }
}
