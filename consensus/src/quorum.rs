//! Quorum calculations.
//!
//! A quorum is a majority of the voters or, in a joint configuration (paper §6), a majority of each voter set. Raft
//! needs two calculations: the result of an election ([`vote`]), and the greatest value that a quorum has reached
//! ([`reached`]). That value can be a log index, a heartbeat round or a time of last contact.
//!
//! The functions obtain each voter's value from a closure and do not allocate. They take O(n²) steps for n voters,
//! which is cheaper than sorting at realistic cluster sizes.

use crate::entry::NodeId;

/// The state of an election.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VoteResult {
    /// A quorum has granted its vote.
    Won,
    /// A quorum is no longer possible.
    Lost,
    /// The result depends on outstanding votes.
    Pending,
}

/// Returns the size of a majority of `voters` voters.
#[must_use]
pub const fn majority(voters: usize) -> usize {
    voters / 2 + 1
}

/// Tallies one voter set. `answer` returns a voter's vote, or `None` if the voter has not responded.
///
/// An empty set yields [`VoteResult::Won`], the identity for [`joint_vote`]. Both sets cannot be empty, because a
/// [`Configuration`](crate::Configuration) always has a voter.
pub fn vote(voters: &[NodeId], answer: impl Fn(NodeId) -> Option<bool>) -> VoteResult {
    if voters.is_empty() {
        return VoteResult::Won;
    }
    let needed = majority(voters.len());
    let mut yes = 0;
    let mut open = 0;
    for &voter in voters {
        match answer(voter) {
            Some(true) => yes += 1,
            Some(false) => {}
            None => open += 1,
        }
    }
    if yes >= needed {
        VoteResult::Won
    } else if yes + open >= needed {
        VoteResult::Pending
    } else {
        VoteResult::Lost
    }
}

/// Tallies both voter sets of a configuration. `outgoing` is empty unless the configuration is joint.
pub fn joint_vote(
    incoming: &[NodeId],
    outgoing: &[NodeId],
    answer: impl Fn(NodeId) -> Option<bool>,
) -> VoteResult {
    match (vote(incoming, &answer), vote(outgoing, &answer)) {
        (VoteResult::Lost, _) | (_, VoteResult::Lost) => VoteResult::Lost,
        (VoteResult::Won, VoteResult::Won) => VoteResult::Won,
        _ => VoteResult::Pending,
    }
}

/// Returns the greatest value that a majority has reached, given each voter's `value`.
///
/// An empty set yields `u64::MAX`, the identity for [`joint_reached`].
pub fn reached(voters: &[NodeId], value: impl Fn(NodeId) -> u64) -> u64 {
    if voters.is_empty() {
        return u64::MAX;
    }
    let needed = majority(voters.len());
    let mut best = 0;
    for &voter in voters {
        let candidate = value(voter);
        if candidate > best
            && voters
                .iter()
                .filter(|&&other| value(other) >= candidate)
                .count()
                >= needed
        {
            best = candidate;
        }
    }
    best
}

/// Returns the greatest value that a majority of each voter set has reached.
pub fn joint_reached(
    incoming: &[NodeId],
    outgoing: &[NodeId],
    value: impl Fn(NodeId) -> u64,
) -> u64 {
    reached(incoming, &value).min(reached(outgoing, &value))
}
