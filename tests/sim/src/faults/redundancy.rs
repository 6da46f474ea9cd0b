//! Tracks which members have a copy of the corruptible node's data.
//!
//! No system can recover from the corruption of a sole copy. Faults therefore neither corrupt data that no other member
//! has, nor remove the last member that can repair earlier corruption. Spares do not count, because their copies are
//! missing or outdated.
//!
//! A node with a corrupt log cannot be elected, and refuses its vote to a shorter log. It thus counts as a failed voter, of which
//! two voters tolerate none. So no removal leaves a corrupted node with a single other voter.

use std::collections::BTreeMap;

use ferrolite_node::simulation::SimStatus;

use crate::world::CORRUPT_NODE;

/// The progress of all nodes, including those that are down.
#[derive(Debug, Default)]
pub(crate) struct Redundancy {
    /// The highest index that each node has applied.
    applied: BTreeMap<u64, u64>,
    /// The last status of the corruptible node that listed members.
    corruptible: Option<SimStatus>,
    /// The index that the corruptible node had applied when it was last corrupted.
    corrupted: Option<u64>,
    /// The last index that the corruptible node had while it was the only voter.
    unreplicated: u64,
}

impl Redundancy {
    pub(crate) fn observe(&mut self, id: u64, status: &SimStatus) {
        let applied = self.applied.entry(id).or_default();
        *applied = status.applied.max(*applied);
        if id == CORRUPT_NODE && !status.members.is_empty() {
            self.corruptible = Some(status.clone());
            if status.voters == [CORRUPT_NODE] {
                self.unreplicated = status.last;
            }
        }
    }

    /// Returns whether the corruptible node may be corrupted now. If so, the corruption is recorded.
    pub(crate) fn admit_corruption(&mut self) -> bool {
        let Some(status) = &self.corruptible else {
            return false;
        };
        let index = self.applied(CORRUPT_NODE);
        // Later entries were committed by a quorum that includes another node.
        let needed = index.min(self.unreplicated);
        let is_replicated = self.replicas(status, needed).next().is_some();
        if is_replicated {
            self.corrupted = Some(index);
        }
        is_replicated
    }

    /// Returns whether all corruption so far remains repairable if `id` leaves the members in the leader's `status`.
    pub(crate) fn allows_removal(&self, status: &SimStatus, id: u64) -> bool {
        let is_member = status.members.iter().any(|(id, _)| *id == CORRUPT_NODE);
        match self.corrupted {
            Some(index) if is_member && id != CORRUPT_NODE => {
                let voters = || status.voters.iter().filter(|voter| **voter != id);
                let is_pair = voters().count() == 2 && voters().any(|it| *it == CORRUPT_NODE);
                !is_pair && self.replicas(status, index).any(|other| other != id)
            }
            _ => true,
        }
    }

    fn applied(&self, id: u64) -> u64 {
        self.applied.get(&id).copied().unwrap_or(0)
    }

    /// Returns the other members that store data and have applied `index`.
    fn replicas(&self, status: &SimStatus, index: u64) -> impl Iterator<Item = u64> {
        let members = status.members.iter().filter(|(_, stores)| *stores);
        let ids = members.map(|(id, _)| *id);
        ids.filter(move |id| *id != CORRUPT_NODE && self.applied(*id) >= index)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a status in a cluster in which nodes 1 to 3 store data and node 4 is a spare.
    fn status(voters: &[u64], applied: u64) -> SimStatus {
        SimStatus {
            term: 2,
            leader: Some(1),
            serves: false,
            committed: applied,
            applied,
            last: applied,
            halted: None,
            members: vec![(1, true), (2, true), (3, true), (4, false)],
            voters: voters.to_vec(),
        }
    }

    fn observed(voters: &[u64], applied: [u64; 4]) -> Redundancy {
        let mut redundancy = Redundancy::default();
        for (id, applied) in (1..).zip(applied) {
            redundancy.observe(id, &status(voters, applied));
        }
        redundancy
    }

    #[test]
    fn only_replicated_data_is_corrupted() {
        assert!(observed(&[1, 2, 3], [9, 0, 0, 0]).admit_corruption());
        assert!(observed(&[1], [9, 0, 9, 0]).admit_corruption());
        assert!(!observed(&[1], [9, 8, 0, 9]).admit_corruption());
    }

    #[test]
    fn a_new_voter_that_lags_is_no_copy() {
        let mut redundancy = observed(&[1], [9, 8, 0, 0]);
        redundancy.observe(1, &status(&[1, 2], 10));
        assert!(!redundancy.admit_corruption());
        redundancy.observe(2, &status(&[1, 2], 9));
        assert!(redundancy.admit_corruption());
    }

    #[test]
    fn a_corrupted_node_is_not_left_with_one_other_voter() {
        let (mut redundancy, leader) = (observed(&[1, 2, 3], [9; 4]), status(&[1, 2, 3], 9));
        assert!(redundancy.allows_removal(&leader, 3));
        assert!(redundancy.admit_corruption());
        let allowed = [1, 2, 3, 4].map(|id| redundancy.allows_removal(&leader, id));
        assert_eq!(allowed, [true, false, false, true]);
    }

    #[test]
    fn the_last_replica_of_corrupted_data_is_not_removed() {
        let (mut redundancy, leader) = (observed(&[1], [9, 9, 0, 9]), status(&[1], 9));
        assert!(redundancy.allows_removal(&leader, 2));
        assert!(redundancy.admit_corruption());
        let allowed = [1, 2, 3, 4].map(|id| redundancy.allows_removal(&leader, id));
        assert_eq!(allowed, [true, false, true, true]);
        redundancy.observe(3, &status(&[1], 9));
        // A restarted node reports a lower index at first.
        redundancy.observe(3, &status(&[1], 0));
        assert!(redundancy.allows_removal(&leader, 2));
    }
}
