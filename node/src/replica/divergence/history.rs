//! History check: verifies once per leader that this node shares the leader's history.
//!
//! Raft detects most contradictions of committed entries by itself. It cannot detect two:
//!
//! - The leader's log has dropped the point where the histories diverge, so that it sends a snapshot. Each node
//!   therefore keeps the [`Terms`] of its committed entries, and a follower accepts no snapshot before it has compared
//!   the leader's terms with its own log.
//! - A voter with a restored disk has voted twice in one term, so that different entries have the same index and term.
//!   The follower therefore sends checksums of entries, which the leader compares with its own.

use ferrolite_consensus::{Body, EntryKind, Index, Message, NodeId, Position, Term};
use ferrolite_wal::Record;

use super::fence::Fence;
use super::terms::{self, Terms};
use crate::messages::history::{HistoryBody, HistoryMessage, Sample};
use crate::messages::{PeerMessage, SUPPORTS_HISTORY_CHECK};
use crate::replica::Replica;
use crate::storage::log_writer::Work;

/// How many entries are searched for one that holds a transaction. Other entries can be equal in different histories.
const SEARCH_ENTRIES: usize = 16;

/// See the [module](self).
#[derive(Debug)]
pub(in crate::replica) struct History {
    terms: Terms,
    check: Option<Check>,
}

/// The check of one leader.
#[derive(Debug)]
struct Check {
    leader: NodeId,
    term: Term,
    samples: Vec<Sample>,
    /// When to repeat the request; `None` once a report has covered the leader's own term.
    ask_at: Option<u64>,
    is_answered: bool,
}

impl History {
    pub(in crate::replica) const fn new(terms: Terms) -> Self {
        Self { terms, check: None }
    }
}

impl Replica {
    /// Records the committed terms whenever there is a new one.
    pub(in crate::replica) fn record_terms(&mut self) {
        let term = self.raft.term_at(self.raft.commit()).unwrap_or(0);
        if term > self.history.terms.last().term
            && !self.raft.is_damaged()
            && self.history.terms.extend(self.raft.committed_terms())
        {
            let bytes = self.history.terms.encode(self.raft.cluster());
            self.send_work(Work::Hint {
                file: terms::FILE,
                bytes,
            });
        }
    }

    /// Whether there is something to check against this leader, and it supports the check.
    fn checks(&self, leader: NodeId) -> bool {
        self.raft.last_index() > 0
            && self
                .node
                .freshness
                .has_capability(leader, SUPPORTS_HISTORY_CHECK)
    }

    /// Whether a message is part of a snapshot whose sender has not been checked yet. The leader sends it again.
    pub(in crate::replica) fn is_unchecked_snapshot(&self, message: &Message) -> bool {
        let is_checked = |check: &Check| {
            (check.leader, check.term) == (message.from, message.term) && check.is_answered
        };
        matches!(message.body, Body::Snapshot { .. })
            && self.checks(message.from)
            && !self.history.check.as_ref().is_some_and(is_checked)
    }

    /// Requests the leader's report if that is due. Called after each consensus message, before its entries are
    /// written.
    pub(in crate::replica) fn check_history(&mut self, now: u64, from: NodeId) {
        if self.raft.leader() != Some(from) {
            return;
        }
        let term = self.raft.term();
        let known = self.history.check.as_ref();
        if known.is_none_or(|check| (check.leader, check.term) != (from, term)) {
            if !self.checks(from) {
                return;
            }
            let ends = [self.applied_in_log(), self.node.store.log.last_index()];
            let mut samples: Vec<_> = ends
                .into_iter()
                .filter_map(|end| self.sample(end))
                .collect();
            samples.dedup();
            self.history.check = Some(Check {
                leader: from,
                term,
                samples,
                ask_at: Some(now),
                is_answered: false,
            });
        }
        let is_due = |check: &&mut Check| check.ask_at.is_some_and(|at| at <= now);
        if let Some(check) = self.history.check.as_mut().filter(is_due) {
            check.ask_at = Some(now.saturating_add(self.raft.options().heartbeat_ms));
            let body = HistoryBody::Check(check.samples.clone());
            self.send_history(from, body);
        }
    }

    fn send_history(&mut self, to: NodeId, body: HistoryBody) {
        let (cluster, term) = (self.raft.cluster(), self.raft.term());
        let message = HistoryMessage {
            cluster,
            term,
            body,
        };
        self.messages.push((to, PeerMessage::History(message)));
    }

    fn record(&self, index: Index) -> Option<Record> {
        self.node
            .store
            .log
            .read(index, index.checked_add(1)?, 1)
            .ok()?
            .pop()
    }

    /// The last entry with a transaction, up to `end`.
    fn sample(&self, end: Index) -> Option<Sample> {
        let indexes = (1..=end).rev().take(SEARCH_ENTRIES);
        let mut records = indexes.map_while(|index| self.record(index));
        let record = records.find(|record| record.kind == EntryKind::Normal.to_byte())?;
        Some(Sample {
            position: Position::new(record.index, record.term),
            checksum: crc32fast::hash(&record.payload),
        })
    }

    /// Whether a follower's entry cannot stem from this leader's history.
    fn is_foreign(&self, sample: &Sample) -> bool {
        let Position { index, term } = sample.position;
        // A leader holds every entry of its own term.
        let is_missing = term == self.raft.term()
            && index >= self.raft.first_index()
            && self.raft.term_at(index) != Some(term);
        is_missing
            || self.record(index).is_some_and(|own| {
                own.term == term && crc32fast::hash(&own.payload) != sample.checksum
            })
    }

    pub(in crate::replica) fn peer_history(
        &mut self,
        now: u64,
        from: NodeId,
        message: HistoryMessage,
    ) {
        if (message.cluster, message.term) != (self.raft.cluster(), self.raft.term()) {
            return;
        }
        match message.body {
            HistoryBody::Check(samples) if self.raft.is_leader() => {
                let foreign = samples.iter().find(|sample| self.is_foreign(sample));
                let fork = foreign.map(|sample| sample.position.index);
                let mut terms = self.history.terms.clone();
                terms.extend(self.raft.committed_terms());
                let committed = terms.into_positions();
                self.send_history(from, HistoryBody::Report { fork, committed });
            }
            HistoryBody::Report { fork, committed } if self.raft.leader() == Some(from) => {
                if let Some(index) = fork {
                    self.fence(now, Fence::Diverged { index });
                } else if self.raft.verify_committed(&committed)
                    && let Some(check) = &mut self.history.check
                    && check.term == message.term
                {
                    check.is_answered = true;
                    if committed.last().is_some_and(|last| last.term == check.term) {
                        check.ask_at = None;
                    }
                }
            }
            HistoryBody::Check(_) | HistoryBody::Report { .. } => {}
        }
    }
}
