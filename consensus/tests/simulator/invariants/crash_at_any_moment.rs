//! The commit hint is correct after a crash at any moment.
//!
//! A restarted node trusts the commit hint in its hard state for whichever entries its log then holds. After every
//! event, this check assumes a crash that loses all pending log writes but keeps any one hard state write. The last
//! entry that the hint covers must be the committed one. Random crashes rarely fall between two writes, so every moment
//! is checked instead.

use super::super::history::History;
use super::{Check, Nodes, Observation};

pub fn check(nodes: &Nodes, history: &History, seen: &Observation<'_>) -> Check {
    let Observation::Stepped { node: id } = seen else {
        return Ok(());
    };
    let Some(disk) = nodes.get(id).map(|node| &node.disk) else {
        return Ok(());
    };
    for hint in disk.hints() {
        let at = hint.min(disk.durable.last().index);
        let Some(held) = disk.durable.get(at).map(|entry| entry.position()) else {
            continue;
        };
        let committed = history.committed(at).map(|committed| committed.position);
        if committed != Some(held) {
            return Err(format!(
                "after a crash n{id} would take {}@{} for committed by the hint {hint}; committed is {committed:?}",
                held.index, held.term
            ));
        }
    }
    Ok(())
}
