//! Divergence detection: compares this node's history with the leader's, and fences the node if the two differ.

pub(super) mod fence;
pub(super) mod history;
pub(super) mod probation;
pub(super) mod states;
pub(super) mod terms;
