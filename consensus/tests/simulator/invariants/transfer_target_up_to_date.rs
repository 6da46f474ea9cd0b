//! Leadership is transferred only to a node that holds all committed entries (dissertation §3.10).

use ferrolite_consensus::{Body, Position};

use super::{Check, Nodes, Observation};

pub fn check(nodes: &Nodes, seen: &Observation<'_>) -> Check {
    let Observation::Sent { node, message } = seen else {
        return Ok(());
    };
    if message.body != Body::TimeoutNow {
        return Ok(());
    }
    let Some(raft) = nodes.get(node).and_then(|node| node.raft.as_ref()) else {
        return Ok(());
    };
    let target = nodes.get(&message.to);
    let meant = |target: &&super::super::node::Node| {
        raft.configuration()
            .is_some_and(|c| target.matches_incarnation(c))
    };
    let Some(target) = target.filter(meant) else {
        return Ok(());
    };
    let committed = raft.commit();
    match raft.term_at(committed) {
        Some(term) if !target.disk.vouches_for(Position::new(committed, term)) => Err(format!(
            "n{node} hands over to n{}, which lacks {committed}@{term}",
            message.to
        )),
        _ => Ok(()),
    }
}
