//! Pending requests, which exist whether or not this node is the leader.

use std::collections::{BTreeMap, VecDeque};

use ferrolite_consensus::{Error as Refusal, Event as Input, Index, NodeId};
use tokio::sync::oneshot;

use super::membership::changes::PendingChange;
use super::membership::leader_transfer::QueuedTransfer;
use super::{Answer, Replica, reply};
use crate::error::Error;

/// See the [module](self).
#[derive(Debug, Default)]
pub(super) struct Requests {
    last_token: u64,
    /// Reads that wait for confirmation of this node's leadership, by token.
    confirms: BTreeMap<u64, Answer>,
    /// Freshness queries, which need the same confirmation: the peer and the query number, by token.
    questions: BTreeMap<u64, (NodeId, u64)>,
    /// The commit indexes that were sent in response to followers that did not have those entries yet.
    pub(super) awaited_commits: BTreeMap<NodeId, Index>,
    /// Membership changes.
    pub(super) changes: VecDeque<PendingChange>,
    /// Responses that wait for the next status, because their receivers expect it to show the outcome.
    pub(super) ended_changes: Vec<(Answer, Result<(), Error>)>,
    pub(super) ended_bootstraps: Vec<(oneshot::Sender<bool>, bool)>,
    /// Leadership transfers that have not begun, and those that have.
    pub(super) queued_transfers: Vec<QueuedTransfer>,
    pub(super) transfers: Vec<(NodeId, Answer)>,
    /// Whether a transfer or a change is [draining](super::drain) the sessions.
    pub(super) is_draining: bool,
}

impl Requests {
    /// Returns a token that no pending request uses.
    pub(super) fn token(&mut self) -> u64 {
        self.last_token += 1;
        self.last_token
    }

    /// Sends the responses that have waited for the status to be published.
    pub(super) fn send_responses(&mut self) {
        for (answer, result) in self.ended_changes.drain(..) {
            reply(answer, result);
        }
        for (answer, has_tried) in self.ended_bootstraps.drain(..) {
            let _ = answer.send(has_tried);
        }
    }

    /// Fails all pending confirmations. Peers will query `leader` themselves.
    pub(super) fn fail_reads(&mut self, leader: Option<NodeId>) {
        for answer in std::mem::take(&mut self.confirms).into_values() {
            reply(answer, Err(Refusal::NotLeader { leader }.into()));
        }
        self.questions.clear();
        self.awaited_commits.clear();
    }
}

impl Replica {
    /// Starts confirming for a read that this node is still the leader.
    pub(super) fn confirm(&mut self, now: u64, answer: Answer) {
        let token = self.requests.token();
        self.requests.confirms.insert(token, answer);
        self.step(now, Input::Read { token });
    }

    /// Handles a peer's freshness query. Like a local read, it needs confirmation that this node is the leader.
    pub(super) fn question(&mut self, now: u64, from: NodeId, number: u64) {
        let token = self.requests.token();
        self.requests.questions.insert(token, (from, number));
        self.step(now, Input::Read { token });
    }

    /// Completes the read with this token. `commit` is the commit index at a time after the read arrived at which this
    /// node was certainly the leader, or `None` if leadership was not confirmed.
    pub(super) fn read_ended(&mut self, token: u64, commit: Option<Index>) {
        if let Some((to, number)) = self.requests.questions.remove(&token)
            && let Some(commit) = commit
        {
            self.answer_question(to, number, commit);
        }
        if let Some(answer) = self.requests.confirms.remove(&token) {
            let not_leader = || Error::from(Refusal::NotLeader { leader: None });
            reply(answer, commit.map(|_| ()).ok_or_else(not_leader));
        }
    }
}
