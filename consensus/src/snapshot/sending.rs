//! The leader side of a snapshot transfer: reading, sending and retransmitting chunks.

use alloc::collections::VecDeque;
use bytes::Bytes;

use crate::action::Action;
use crate::entry::{Index, NodeId};
use crate::message::{Body, SnapshotMeta};
use crate::options::Options;
use crate::raft::Raft;
use crate::replication::progress::{Mode, Progress};

/// Number of maximum election timeouts without a response after which a peer's stream is closed. An open stream pins
/// the snapshot's data.
const STREAM_IDLE_TIMEOUTS: u64 = 10;

/// The state of a snapshot transfer to one peer.
///
/// ```text
///   0           offset            next
///   ├─── acked ───┼─── in flight ───┼── to be read ──►
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OutgoingSnapshot {
    /// The stream ID and the snapshot's log index, known once the first chunk has been read.
    stream: Option<(u64, Index)>,
    /// The peer has acknowledged all bytes before this offset.
    offset: u64,
    /// All bytes before this offset have been sent. Never less than `offset`.
    next: u64,
    /// End offsets of the in-flight chunks, ascending and all greater than `offset`.
    ends: VecDeque<u64>,
    /// Token of the pending chunk read.
    reading: Option<u64>,
    /// Whether the result of the pending read must be discarded.
    stale: bool,
    /// Whether the final chunk was read or sent. If so, nothing more is read while chunks are in flight.
    ending: bool,
    /// Current window size, between one and `Options::snapshot_window_chunks`.
    window_chunks: usize,
    /// The offset of the last retransmission.
    resumed_at: Option<u64>,
    /// When a chunk was last sent, reported in transit or acknowledged. `None` if the in-flight chunks may be lost.
    last_progress_at: Option<u64>,
}

/// The metadata of a chunk that the driver has read.
#[derive(Debug)]
struct Chunk {
    stream: (u64, Index),
    offset: u64,
    len: u64,
    done: bool,
}

/// What to do with a chunk that was read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ChunkAction {
    Send,
    /// The chunk is stale. Read the one that is needed now.
    ReadAnother,
    /// Discard the chunk. Another is read later.
    Drop,
}

impl OutgoingSnapshot {
    pub(crate) const fn new() -> Self {
        Self {
            stream: None,
            offset: 0,
            next: 0,
            ends: VecDeque::new(),
            reading: None,
            stale: false,
            ending: false,
            window_chunks: 1,
            resumed_at: None,
            last_progress_at: None,
        }
    }

    /// Returns the ID of the open stream.
    pub(crate) fn stream_id(&self) -> Option<u64> {
        self.stream.map(|(id, _)| id)
    }

    /// Returns the snapshot's log index.
    pub(crate) fn index(&self) -> Option<Index> {
        self.stream.map(|(_, index)| index)
    }

    /// Returns the number of bytes that the peer has acknowledged.
    pub(crate) const fn arrived(&self) -> u64 {
        self.offset
    }

    /// Returns the number of in-flight chunks.
    pub(crate) fn inflight_chunks(&self) -> usize {
        self.ends.len()
    }

    /// Records that the in-flight chunks may be lost.
    pub(crate) const fn mark_possibly_lost(&mut self) {
        self.last_progress_at = None;
    }

    /// Records that chunks are still on their way, unless they may be lost.
    pub(crate) fn note_in_transit(&mut self, now: u64) {
        self.last_progress_at = self.last_progress_at.map(|_| now);
    }

    /// Returns whether the next chunk should be read now.
    fn should_read_chunk(&self, options: &Options) -> bool {
        if self.reading.is_some() || self.ends.is_empty() {
            return self.reading.is_none();
        }
        let bytes = self.next.saturating_sub(self.offset);
        !self.ending
            && self.ends.len() < self.window_chunks
            && bytes.saturating_add(options.snapshot_chunk_bytes) <= options.snapshot_window_bytes
    }

    /// Completes the pending read and decides what to do with the chunk.
    fn classify(&mut self, chunk: &Chunk, is_usable: bool) -> ChunkAction {
        self.reading = None;
        if core::mem::take(&mut self.stale) {
            return ChunkAction::ReadAnother;
        }
        if !is_usable || self.stream != Some(chunk.stream) || self.next != chunk.offset {
            *self = Self::new();
            if !is_usable || chunk.offset != 0 {
                return ChunkAction::Drop;
            }
            // The requested stream no longer exists, or a new one was requested.
            self.stream = Some(chunk.stream);
        }
        if chunk.done && !self.ends.is_empty() {
            self.ending = true;
            return ChunkAction::Drop;
        }
        match chunk.len {
            // An empty non-final chunk would never advance the stream.
            0 if !chunk.done => ChunkAction::Drop,
            _ => ChunkAction::Send,
        }
    }

    /// Records an outgoing chunk.
    fn sent(&mut self, chunk: &Chunk, now: u64) {
        self.next = chunk.offset.saturating_add(chunk.len);
        self.ends.push_back(self.next);
        self.ending = chunk.done;
        self.last_progress_at = Some(now);
    }

    /// Records an acknowledgement up to `to`, which is greater than the previous one.
    fn advance(&mut self, to: u64, now: u64, options: &Options) {
        self.offset = to;
        let mut arrived = 0_usize;
        while self.ends.pop_front_if(|end| *end <= to).is_some() {
            arrived = arrived.saturating_add(1);
        }
        if to > self.next {
            // The peer is past `next`, so the retransmission was unnecessary.
            self.continue_from(to);
        }
        let window = self.window_chunks.saturating_add(arrived);
        self.window_chunks = window.min(options.snapshot_window_chunks);
        self.last_progress_at = Some(now);
    }

    /// Discards the in-flight state and continues sending at `offset`.
    fn continue_from(&mut self, offset: u64) {
        self.next = offset;
        self.ends.clear();
        self.stale = self.reading.is_some();
        self.ending = false;
    }

    /// Rewinds to the last acknowledged offset and shrinks the window.
    fn resume(&mut self) {
        self.continue_from(self.offset);
        self.window_chunks = 1;
        self.resumed_at = Some(self.offset);
    }

    /// Abandons the stream so that a new one is opened. Returns the ID of the stream to close.
    fn restart(&mut self) -> Option<u64> {
        let before = core::mem::replace(self, Self::new());
        // Keep waiting for the pending read, so that no peer can cause more than one read at a time.
        self.reading = before.reading;
        self.stale = before.reading.is_some();
        before.stream_id()
    }
}

impl Raft {
    /// Starts a snapshot transfer to the peer at position `at` in the progress list.
    pub(crate) fn begin_snapshot(&mut self, at: usize) {
        let Some(progress) = self.progress.get_mut(at) else {
            return;
        };
        progress.begin_snapshot();
        let peer = progress.id;
        self.metrics.snapshots_begun = self.metrics.snapshots_begun.saturating_add(1);
        self.request_chunk(peer);
    }

    /// Requests the peer's next chunk from the driver, if the window allows. Nothing is read for an inactive peer; its
    /// next heartbeat response triggers another attempt.
    fn request_chunk(&mut self, peer: NodeId) {
        let token = self.next_token;
        if !self
            .progress_of(peer)
            .is_some_and(|progress| self.is_recently_active(progress))
        {
            return;
        }
        let Some((progress, options)) = self.sending_to(peer) else {
            return;
        };
        let (peer_applied, max_bytes) = (progress.applied, options.snapshot_chunk_bytes);
        let Mode::Snapshot(send) = &mut progress.mode else {
            return;
        };
        if !send.should_read_chunk(options) {
            return;
        }
        send.reading = Some(token);
        let (id, offset) = (send.stream_id(), send.next);
        self.next_token = token.wrapping_add(1);
        self.actions.push(Action::ReadSnapshot {
            token,
            peer,
            id,
            offset,
            max_bytes,
            peer_applied,
        });
    }

    fn sending_to(&mut self, peer: NodeId) -> Option<(&mut Progress, &Options)> {
        let at = self.progress_index(peer)?;
        Some((self.progress.get_mut(at)?, &self.options))
    }

    /// Returns the transfer to a peer that is receiving a snapshot.
    pub(crate) fn snapshot_to(&mut self, peer: NodeId) -> Option<&mut OutgoingSnapshot> {
        match &mut self.progress_mut(peer)?.mode {
            Mode::Snapshot(send) => Some(send),
            _ => None,
        }
    }

    fn reader_of(&mut self, token: u64) -> Option<(NodeId, &mut OutgoingSnapshot)> {
        self.progress
            .iter_mut()
            .find_map(|progress| match &mut progress.mode {
                Mode::Snapshot(send) if send.reading == Some(token) => Some((progress.id, send)),
                _ => None,
            })
    }

    pub(crate) fn on_snapshot_read(
        &mut self,
        token: u64,
        meta: SnapshotMeta,
        offset: u64,
        data: Bytes,
        done: bool,
    ) {
        let now = self.now;
        let position = meta.position;
        // A snapshot older than the log's boundary is useless, because replication could not continue from it.
        let is_usable =
            self.log.term(position.index) == Some(position.term) && position.index <= self.commit;
        let Some((peer, send)) = self.reader_of(token) else {
            // No peer is waiting for this read, or for a stream that it opened.
            self.close_unless_open(meta.id);
            return;
        };
        let before = send.stream_id();
        let chunk = Chunk {
            stream: (meta.id, position.index),
            offset,
            len: data.len() as u64,
            done,
        };
        let verdict = send.classify(&chunk, is_usable);
        if verdict == ChunkAction::Send {
            send.sent(&chunk, now);
        }
        for id in before.into_iter().chain([meta.id]) {
            self.close_unless_open(id);
        }
        if verdict == ChunkAction::Send {
            self.metrics.snapshot_chunks_sent = self.metrics.snapshot_chunks_sent.saturating_add(1);
            self.send(
                peer,
                Body::Snapshot {
                    meta,
                    offset,
                    data,
                    done,
                },
            );
        }
        if verdict != ChunkAction::Drop {
            self.request_chunk(peer);
        }
    }

    pub(crate) fn on_snapshot_unavailable(&mut self, token: u64) {
        if let Some((_, send)) = self.reader_of(token) {
            send.reading = None;
            send.stale = false;
        }
    }

    pub(crate) fn on_snapshot_response(
        &mut self,
        from: NodeId,
        id: u64,
        next: u64,
        installed: bool,
    ) {
        let (now, next_seq, order) = (self.now, self.next_seq, self.metrics.messages_received);
        let Some((progress, options)) = self.sending_to(from) else {
            return;
        };
        progress.contact_at = now;
        let Mode::Snapshot(send) = &mut progress.mode else {
            return;
        };
        let Some((_, index)) = send.stream.filter(|(stream, _)| *stream == id) else {
            return;
        };
        if installed {
            let stream = progress.open_stream();
            progress.accepted(index, order);
            progress.probe(progress.matched.saturating_add(1), next_seq);
            self.close_stream(stream);
            self.advance_commit();
        } else if next > send.offset {
            send.advance(next, now, options);
            self.request_chunk(from);
        } else if next == send.offset {
            if !send.ends.is_empty() && send.resumed_at != Some(next) {
                self.resume_snapshot(from);
            }
        } else if next == 0 || send.resumed_at == Some(send.offset) {
            let stream = send.restart();
            self.close_stream(stream);
            self.request_chunk(from);
        }
    }

    /// Retransmits from the peer's last acknowledged offset.
    fn resume_snapshot(&mut self, peer: NodeId) {
        if let Some(send) = self.snapshot_to(peer) {
            send.resume();
            self.metrics.snapshots_resumed = self.metrics.snapshots_resumed.saturating_add(1);
            self.request_chunk(peer);
        }
    }

    /// Retries a stalled transfer to a responsive peer, after chunks were lost or a read failed.
    pub(crate) fn retry_snapshot(&mut self, peer: NodeId) {
        let (now, timeout) = (self.now, self.options.election_timeout_max_ms);
        let Some(send) = self.snapshot_to(peer) else {
            return;
        };
        let overdue = send
            .last_progress_at
            .is_none_or(|at| now > at.saturating_add(timeout));
        if send.ends.is_empty() {
            self.request_chunk(peer);
        } else if overdue && send.reading.is_none() {
            self.resume_snapshot(peer);
        }
    }

    /// Closes the streams of peers that have been unresponsive for too long. A peer that returns gets a new stream.
    pub(crate) fn close_idle_snapshots(&mut self) {
        let timeout = self
            .options
            .election_timeout_max_ms
            .saturating_mul(STREAM_IDLE_TIMEOUTS);
        for progress in &mut self.progress {
            if let Mode::Snapshot(send) = &mut progress.mode
                && self.now > progress.contact_at.saturating_add(timeout)
                && let Some(id) = send.restart()
            {
                self.actions.push(Action::CloseSnapshot { id });
            }
        }
    }

    /// Emits `CloseSnapshot` for the stream, if there is one.
    pub(crate) fn close_stream(&mut self, stream: Option<u64>) {
        if let Some(id) = stream {
            self.actions.push(Action::CloseSnapshot { id });
        }
    }

    fn close_unless_open(&mut self, id: u64) {
        if self
            .progress
            .iter()
            .all(|progress| progress.open_stream() != Some(id))
        {
            self.close_stream(Some(id));
        }
    }
}
