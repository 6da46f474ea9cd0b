//! Committed entries are on a quorum and never change (paper §5.4).
//!
//! When a leader first commits an entry, a quorum of its active configuration must hold that entry durably, and the
//! entry must extend the committed history. A node with a corrupt log counts while its claim covers the entry. Only a
//! leader may be the first to commit an entry.

use std::collections::HashMap;

use ferrolite_consensus::{Configuration, Index, NodeId, Position, VoteResult};

use super::super::history::History;
use super::{Check, Nodes, Observation};

#[derive(Default)]
pub struct CommittedOnQuorum {
    /// Each node's active configuration before the current step, since a commit can itself activate the next one.
    in_effect: HashMap<NodeId, (u64, Index, Configuration)>,
}

impl CommittedOnQuorum {
    pub fn check(&mut self, nodes: &Nodes, history: &mut History, seen: &Observation<'_>) -> Check {
        match seen {
            Observation::Stepped { node } => {
                if let Some(machine) = nodes.get(node)
                    && let Some(raft) = machine.raft.as_ref()
                    && let Some(configuration) = raft.configuration()
                {
                    let now = (machine.boot, raft.configuration_index());
                    if self
                        .in_effect
                        .get(node)
                        .is_none_or(|(boot, index, _)| (*boot, *index) != now)
                    {
                        self.in_effect
                            .insert(*node, (now.0, now.1, configuration.clone()));
                    }
                }
                Ok(())
            }
            Observation::Committed { node, index } => self.committed(nodes, history, *node, *index),
            _ => Ok(()),
        }
    }

    fn committed(&self, nodes: &Nodes, history: &mut History, node: NodeId, index: Index) -> Check {
        let Some(raft) = nodes.get(&node).and_then(|node| node.raft.as_ref()) else {
            return Ok(());
        };
        // Previously committed entries must match this log, as far as it still has them.
        for at in raft.first_index()..=(index).min(history.last_committed()) {
            let expected = history
                .committed(at)
                .map(|committed| committed.position.term);
            let found = raft.term_at(at);
            if found.is_some() && found != expected {
                return Err(format!(
                    "n{node} calls {at}@{found:?} committed; committed is {at}@{expected:?}"
                ));
            }
        }
        if index <= history.last_committed() {
            return Ok(());
        }
        // A leader that commits its own removal steps down in the same step, and still counts as the leader here.
        let leads = raft.is_leader() || raft.configuration().is_some_and(|c| !c.is_voter(node));
        if !leads {
            return Err(format!(
                "follower n{node} commits {index}, which no leader has committed"
            ));
        }
        for at in history.last_committed() + 1..=index {
            let Some(term) = raft.term_at(at) else {
                return Err(format!("n{node} commits {at}, which it does not hold"));
            };
            history.commit(Position::new(at, term), raft.term());
        }
        let Some(last) = history.committed(index).map(|committed| committed.position) else {
            return Ok(());
        };
        let Some((_, _, configuration)) = self.in_effect.get(&node) else {
            return Err(format!("n{node} commits without a configuration"));
        };
        let holds = |id| {
            let incarnation = configuration
                .member(id)
                .map_or(0, |member| member.incarnation);
            let disk = nodes
                .get(&id)
                .map(|node| match node.lost.get(&incarnation) {
                    Some(lost) => lost,
                    None => &node.disk,
                });
            Some(disk.is_some_and(|disk| disk.vouches_for(last)))
        };
        if configuration.vote_result(holds) != VoteResult::Won {
            let holders: Vec<u64> = nodes
                .keys()
                .copied()
                .filter(|&id| holds(id) == Some(true))
                .collect();
            return Err(format!(
                "n{node} commits {}@{}, held only by {holders:?}",
                last.index, last.term
            ));
        }
        Ok(())
    }
}
