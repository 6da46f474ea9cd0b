//! Snapshot chunks reach a follower's driver in order, without gaps and within the window. The final chunk arrives when
//! no other chunk or log write is pending. It was also read after all earlier chunks, however often those were re-read,
//! so that it describes the bytes that arrived.

use super::super::snapshots::versions;
use super::{Check, Nodes, Observation};

pub fn check(nodes: &Nodes, seen: &Observation<'_>) -> Check {
    match seen {
        Observation::Writing { node: id, chunk } => {
            let Some(node) = nodes.get(id) else {
                return Ok(());
            };
            let (stream, offset) = (chunk.meta.id, chunk.offset);
            let receiver = &node.receiver;
            let follows = receiver.handed == Some((stream, offset));
            if offset != 0 && !follows {
                return Err(format!(
                    "n{id} is to write snapshot {stream} at {offset}, but was last given {:?}",
                    receiver.handed
                ));
            }
            let waiting: u64 = receiver.writes.iter().map(|c| c.data.len() as u64).sum();
            let is_beyond = receiver.writes.len() >= node.options.snapshot_window_chunks
                || waiting + chunk.data.len() as u64 > node.options.snapshot_window_bytes;
            if !receiver.writes.is_empty() && is_beyond {
                return Err(format!(
                    "n{id} is to write {} chunks of {waiting} bytes and another",
                    receiver.writes.len()
                ));
            }
            if chunk.done && (!receiver.writes.is_empty() || node.disk.is_writing()) {
                return Err(format!(
                    "n{id} is to install snapshot {stream} while something else is being written"
                ));
            }
            Ok(())
        }
        Observation::Installed { node, bytes, .. } => {
            let versions = versions(bytes);
            let end = versions.last().copied().unwrap_or(0);
            match versions.iter().position(|version| *version > end) {
                Some(at) => Err(format!(
                    "n{node} installs a snapshot whose end was read before byte {at} of its filler: {versions:?}"
                )),
                None => Ok(()),
            }
        }
        _ => Ok(()),
    }
}
