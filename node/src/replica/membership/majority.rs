//! The check that a membership change leaves a reachable majority.
//!
//! Raft uses a configuration as soon as it is in the log, so a change whose voters have no quorum can neither commit nor be undone.
//! Recent contact is no evidence, because a script may stop one node and remove another within milliseconds. The voters must
//! acknowledge a heartbeat that is sent for the change.

use std::task::Poll;

use ferrolite_consensus::{Change, Configuration, Raft, Role};

use super::roles::MAX_CHECK_INTERVAL_MS;
use crate::error::Error;

/// The round of that heartbeat and its deadline, once it is sent. It is valid in one term.
#[derive(Debug, Default)]
pub(super) struct Probe(Option<(u64, u64)>);

impl Probe {
    /// Whether a majority of the voters after `steps` responds.
    pub(super) fn poll(
        &mut self,
        raft: &mut Raft,
        now: u64,
        steps: &[Change],
    ) -> Poll<Result<(), Error>> {
        let before = raft
            .configuration()
            .map_or(&[][..], Configuration::voter_ids);
        let mut voters = before.to_vec();
        for step in steps {
            match step {
                Change::SetRole {
                    id,
                    role: Role::Voter,
                } => voters.push(*id),
                Change::SetRole { id, .. } | Change::Remove { id } => voters.retain(|it| it != id),
                _ => {}
            }
        }
        // Raft itself refuses to remove the last voter.
        if voters == before || voters.is_empty() {
            return Poll::Ready(Ok(()));
        }
        // The responses must still be valid at the next check of the roles, however short the election timeout is.
        let timeout_ms = raft.options().election_timeout_max_ms;
        let deadline = now.saturating_add(timeout_ms.max(2 * MAX_CHECK_INTERVAL_MS));
        let (round, deadline) = *self
            .0
            .get_or_insert_with(|| (raft.probe_peers(now), deadline));
        let mut unreachable = voters.clone();
        unreachable.retain(|id| !raft.has_acknowledged(*id, round));
        match (unreachable.len() * 2 < voters.len(), now > deadline) {
            (true, false) => Poll::Ready(Ok(())),
            (false, false) => Poll::Pending,
            (false, true) => Poll::Ready(Err(Error::NoMajority {
                voters,
                unreachable,
            })),
            // The change has waited for something else, and the responses are outdated.
            (true, true) => {
                self.0 = None;
                self.poll(raft, now, steps)
            }
        }
    }
}
