//! Index ordering: purged ≤ snapshot ≤ applied ≤ committed ≤ last, and durable ≤ last. Also, no node in a cluster of
//! correct nodes sees a protocol violation.
//!
//! A node that has lost entries to corruption can have a commit index beyond its log, so it is exempt from committed ≤
//! last.

use super::{Check, Nodes, Observation};

pub fn check(nodes: &Nodes, seen: &Observation<'_>) -> Check {
    let Observation::Stepped { node: id } = seen else {
        return Ok(());
    };
    let Some(node) = nodes.get(id) else {
        return Ok(());
    };
    let Some(raft) = node.raft.as_ref() else {
        return Ok(());
    };
    let purged = raft.first_index() - 1;
    let (applied, commit, durable, last) = (
        raft.applied(),
        raft.commit(),
        raft.durable(),
        raft.last_index(),
    );
    let whole = purged <= applied && applied <= commit && durable <= last;
    if !whole || (commit > last && !raft.is_damaged()) {
        return Err(format!(
            "n{id}: purged {purged}, applied {applied}, committed {commit}, durable {durable}, last {last}"
        ));
    }
    // The state machine may be ahead of the applied index that it has reported.
    let (snapshot, reached) = (node.disk.checkpoint.index, node.app.index);
    if purged > snapshot || snapshot > reached || applied > reached || reached > commit {
        return Err(format!(
            "n{id}: purged {purged}, snapshot {snapshot}, applied {reached} (reported {applied}), committed {commit}"
        ));
    }
    // The core's durable index must not exceed the disk's.
    if durable > node.disk.durable.last().index {
        return Err(format!(
            "n{id} takes {durable} for durable; the disk holds {}",
            node.disk.durable.last().index
        ));
    }
    if raft.metrics().violations > 0 {
        return Err(format!(
            "n{id} has seen a message or an event that no correct peer or driver sends"
        ));
    }
    Ok(())
}
