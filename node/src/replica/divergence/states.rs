//! State check: a follower accepts a transaction only if it builds on the state that the follower has.
//!
//! A mismatch does not show which side is wrong, so the majority decides. The follower accepts no further entry from that
//! leader, and reports the entry to it. If a majority of the voters does so, the entry can never commit, and the leader
//! stops. If it commits, the follower stops. Until one of the two happens, nothing after the entry is committed.

use std::collections::BTreeSet;

use ferrolite_consensus::{Body, Entry, Event as Input, Index, Message, NodeId, Term};

use super::fence::Fence;
use crate::messages::PeerMessage;
use crate::messages::history::{HistoryBody, HistoryMessage};
use crate::replica::Replica;
use crate::storage::proof::chain::Link;

/// The mismatches of one term.
#[derive(Debug, Default)]
pub(in crate::replica) struct Dispute {
    term: Term,
    /// On a follower, the entry that it has rejected.
    rejected: Option<Index>,
    /// On the leader, the followers that have rejected an entry, with its index.
    objections: BTreeSet<(Index, NodeId)>,
}

impl Dispute {
    fn of(&mut self, term: Term) -> &mut Self {
        if self.term != term {
            *self = Self {
                term,
                ..Self::default()
            };
        }
        self
    }
}

impl Replica {
    /// Passes a message to Raft, without the entries from the first that builds on another state.
    pub(in crate::replica) fn step_checked(&mut self, now: u64, mut message: Message) {
        let (leader, term) = (message.from, message.term);
        let is_current = message.cluster == self.raft.cluster() || self.raft.cluster() == 0;
        let (
            Body::Append {
                prev,
                commit,
                entries,
                ..
            },
            true,
        ) = (&mut message.body, is_current && term >= self.raft.term())
        else {
            return self.step(now, Input::Message(message));
        };
        if let Some(index) = self.dispute.of(term).rejected {
            return self.object(now, leader, term, index, *commit);
        }
        let holds =
            |index, term| index < self.raft.first_index() || self.raft.term_at(index) == Some(term);
        let known = entries
            .iter()
            .take_while(|it| holds(it.index, it.term))
            .count();
        let new = entries
            .iter()
            .skip(known)
            .filter(|_| holds(prev.index, prev.term));
        let mut links: Vec<Link> = new.map(Link::of).collect();
        let checked = self.node.store.proof.chain.lock().check(&links, |_| true);
        if let Err(mismatch) = checked {
            log::error!(leader, mismatch:%; "rejected a transaction that builds on another state");
            self.node.store.counters.note_mismatch();
            entries.retain(|it| it.index < mismatch.index);
            links.retain(|it| it.position.index < mismatch.index);
            self.dispute.rejected = Some(mismatch.index);
            self.object(now, leader, term, mismatch.index, *commit);
        }
        self.step(now, Input::Message(message));
        // The next message can arrive before Raft emits these entries.
        links.retain(|it| self.raft.term_at(it.position.index) == Some(it.position.term));
        let mut chain = self.node.store.proof.chain.lock();
        links.into_iter().for_each(|link| chain.append(link));
    }

    /// Adds the entries that Raft appends to the chain, unless they were added when they were checked.
    pub(in crate::replica) fn note_appended(&self, entries: &[Entry]) {
        let mut chain = self.node.store.proof.chain.lock();
        if entries
            .last()
            .is_some_and(|last| last.position() != chain.end)
        {
            entries
                .iter()
                .for_each(|entry| chain.append(Link::of(entry)));
        }
    }

    /// Reports the rejected entry `index` to a leader that has committed up to `commit`.
    fn object(&mut self, now: u64, leader: NodeId, term: Term, index: Index, commit: Index) {
        let message = HistoryMessage {
            cluster: self.raft.cluster(),
            term,
            matched: index,
            body: HistoryBody::Mismatch,
        };
        self.messages.push((leader, PeerMessage::History(message)));
        if commit >= index {
            self.fence(now, Fence::OtherState { index });
        }
    }

    /// Handles a follower's report that it has rejected the entry `index` of this leader.
    pub(super) fn objected(&mut self, now: u64, follower: NodeId, index: Index) {
        let objections = &mut self.dispute.of(self.raft.term()).objections;
        if !objections.insert((index, follower)) {
            return;
        }
        log::error!(follower, index; "a follower has rejected a transaction that builds on another state than it has");
        self.node.store.counters.note_mismatch();
        let voters = self
            .raft
            .configuration()
            .map_or(&[][..], |it| it.voter_ids());
        let against = voters
            .iter()
            .filter(|id| objections.contains(&(index, **id)));
        if against.count() > voters.len() / 2 {
            self.fence(now, Fence::OtherState { index });
        }
    }

    /// Whether a rejected entry keeps this node from making progress.
    pub(in crate::replica) fn is_disputing(&self) -> bool {
        let Dispute {
            term,
            rejected,
            objections,
        } = &self.dispute;
        let is_open = |(index, _): &(Index, NodeId)| *index > self.raft.commit();
        *term == self.raft.term() && (rejected.is_some() || objections.iter().any(is_open))
    }
}
