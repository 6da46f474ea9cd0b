//! The follower side of a snapshot transfer: accepting chunks and installing the snapshot.

use bytes::Bytes;

use crate::action::{Action, State};
use crate::entry::{Index, NodeId};
use crate::message::{Body, SnapshotMeta};
use crate::raft::Raft;

/// A snapshot that is being received.
#[derive(Debug)]
pub(crate) struct IncomingSnapshot {
    from: NodeId,
    meta: SnapshotMeta,
    /// Writes with this token or a later one belong to the current attempt at this stream.
    since: u64,
    /// All bytes before this offset have been emitted for writing.
    next: u64,
    /// Whether chunks were dropped. The leader is notified once all pending writes have completed.
    has_missed: bool,
    /// The final chunk, held until no other write is pending.
    last: Option<Bytes>,
}

/// A pending chunk write.
#[derive(Debug)]
pub(crate) struct ChunkWrite {
    token: u64,
    /// The offset just after the chunk.
    end: u64,
    bytes: u64,
    done: bool,
}

impl Raft {
    /// Returns whether a snapshot is about to replace the state machine and the log.
    pub(crate) fn is_installing(&self) -> bool {
        let is_held = |incoming: &IncomingSnapshot| incoming.last.is_some();
        self.incoming.as_ref().is_some_and(is_held)
            || self.chunk_writes.back().is_some_and(|write| write.done)
    }

    /// Returns whether a correct leader of this term could have sent the snapshot.
    const fn is_valid_snapshot(&self, meta: &SnapshotMeta) -> bool {
        meta.position.term <= self.hard.term
            && meta.position.index < Index::MAX
            && meta.configuration_index <= meta.position.index
    }

    pub(crate) fn on_snapshot(
        &mut self,
        from: NodeId,
        meta: SnapshotMeta,
        offset: u64,
        data: Bytes,
        done: bool,
    ) {
        if !self.is_valid_snapshot(&meta) {
            self.violation();
            return;
        }
        if !self.record_leader_contact(from) || !self.may_write_log() {
            return;
        }
        self.metrics.snapshot_chunks_received =
            self.metrics.snapshot_chunks_received.saturating_add(1);
        let position = meta.position;
        if !self.verify_committed(&[position]) {
            return;
        }
        let confirmed_index = self.confirmed_index();
        if position.index <= confirmed_index || self.log.term(position.index) == Some(position.term)
        {
            // The log already contains everything in the snapshot.
            self.leader_match = self.leader_match.max(position.index);
            self.commit_to(position.index);
            if position.index <= self.log.durable() {
                self.respond_to_chunk(from, meta.id, 0, true);
            }
            return;
        }
        if position.index <= self.leader_match {
            // The leader has already confirmed a different entry at that index.
            self.violation();
            return;
        }
        let has_capacity = self.window_has_capacity(data.len() as u64);
        let is_idle = self.chunk_writes.is_empty();
        let is_other = |incoming: &mut IncomingSnapshot| incoming.meta != meta;
        drop(self.incoming.take_if(is_other));
        let since = self.next_token;
        let incoming = self.incoming.get_or_insert_with(|| IncomingSnapshot {
            from,
            meta,
            since,
            next: 0,
            has_missed: false,
            last: None,
        });
        incoming.from = from;
        if offset == incoming.next && done {
            incoming.last = Some(data);
        } else if offset == incoming.next && has_capacity {
            self.write_chunk(data, false);
        } else if is_idle {
            let (id, next) = (incoming.meta.id, incoming.next);
            self.respond_to_chunk(from, id, next, false);
        } else if offset >= incoming.next {
            incoming.has_missed = true;
        }
        // Otherwise the chunk is a duplicate of one that is pending, and is acknowledged when that write completes.
    }

    /// Returns whether the window allows another chunk of this size.
    fn window_has_capacity(&self, bytes: u64) -> bool {
        let waiting: u64 = self.chunk_writes.iter().map(|write| write.bytes).sum();
        self.chunk_writes.is_empty()
            || self.chunk_writes.len() < self.options.snapshot_window_chunks
                && waiting.saturating_add(bytes) <= self.options.snapshot_window_bytes
    }

    /// Emits a write for the next chunk of the incoming snapshot.
    fn write_chunk(&mut self, data: Bytes, done: bool) {
        let token = self.next_token;
        let Some(incoming) = self.incoming.as_mut() else {
            return;
        };
        self.next_token = token.wrapping_add(1);
        let (offset, bytes) = (incoming.next, data.len() as u64);
        incoming.next = offset.saturating_add(bytes);
        self.chunk_writes.push_back(ChunkWrite {
            token,
            end: incoming.next,
            bytes,
            done,
        });
        self.actions.push(Action::WriteSnapshot {
            token,
            from: incoming.from,
            meta: incoming.meta.clone(),
            offset,
            data,
            done,
        });
    }

    /// Emits the final chunk once no other write is pending.
    pub(crate) fn flush_snapshot(&mut self) {
        if !self.log.is_fully_persisted() || !self.chunk_writes.is_empty() {
            return;
        }
        if let Some(data) = self.incoming.as_mut().and_then(|it| it.last.take()) {
            self.write_chunk(data, true);
        }
    }

    /// Completes all writes up to `token`. Returns the write with that token, or `None` if it is not pending.
    fn end_write(&mut self, token: u64) -> Option<ChunkWrite> {
        let at = self
            .chunk_writes
            .iter()
            .position(|write| write.token == token)?;
        self.chunk_writes.drain(..=at).next_back()
    }

    pub(crate) fn on_snapshot_written(&mut self, token: u64) {
        let Some(write) = self.end_write(token) else {
            return;
        };
        if write.done {
            if let Some(incoming) = self.incoming.take() {
                self.installed(incoming.meta, write.end);
            }
            return;
        }
        let is_idle = self.chunk_writes.is_empty();
        let Some(incoming) = self.incoming.as_mut() else {
            return;
        };
        let (from, id, next) = (incoming.from, incoming.meta.id, incoming.next);
        let is_repeat = is_idle && core::mem::take(&mut incoming.has_missed);
        if write.token >= incoming.since {
            self.respond_to_chunk(from, id, write.end, false);
        }
        if is_repeat {
            self.respond_to_chunk(from, id, next, false);
        }
    }

    pub(crate) fn on_snapshot_refused(&mut self, token: u64) {
        let Some(write) = self.end_write(token) else {
            return;
        };
        let is_same_stream = |incoming: &mut IncomingSnapshot| write.token >= incoming.since;
        if let Some(incoming) = self.incoming.take_if(is_same_stream) {
            self.respond_to_chunk(incoming.from, incoming.meta.id, 0, false);
        }
    }

    fn respond_to_chunk(&mut self, to: NodeId, id: u64, next: u64, installed: bool) {
        self.send(
            to,
            Body::SnapshotResponse {
                id,
                next,
                installed,
            },
        );
    }

    /// Updates the node after the driver has installed the snapshot.
    fn installed(&mut self, meta: SnapshotMeta, next: u64) {
        self.metrics.snapshots_installed = self.metrics.snapshots_installed.saturating_add(1);
        let index: Index = meta.position.index;
        self.log.reset(meta.position);
        self.configurations
            .reset(meta.configuration_index, meta.configuration);
        self.configuration_changed();
        self.apply_sent = index;
        self.applied = index;
        self.commit_announced = self.commit_announced.max(index);
        self.commit = self.commit.max(index);
        self.check_claim();
        let Some(leader) = self.leader.filter(|_| self.state == State::Follower) else {
            return;
        };
        self.leader_match = self.leader_match.max(index);
        self.respond_to_chunk(leader, meta.id, next, true);
    }
}
