//! What somebody waits for, whether or not this node leads.

use std::collections::{BTreeMap, VecDeque};

use ferrolite_consensus::{Error as Refusal, Event as Input, Index, NodeId};

use super::membership::changes::PendingChange;
use super::membership::leader_transfer::WantedTransfer;
use super::{Answer, Replica, reply};
use crate::error::Error;

/// See the [module](self).
#[derive(Debug, Default)]
pub(super) struct Requests {
    last_token: u64,
    /// Reads that wait for proof that this node leads, by their tokens.
    confirms: BTreeMap<u64, Answer>,
    /// Peers that ask how far the cluster is, which takes the same proof: who, and the number of the question.
    questions: BTreeMap<u64, (NodeId, u64)>,
    /// Changes of the members.
    pub(super) changes: VecDeque<PendingChange>,
    /// Transfers of leadership that have not begun, and those that have.
    pub(super) wanted_transfers: Vec<WantedTransfer>,
    pub(super) transfers: Vec<(NodeId, Answer)>,
    /// A transfer or a change is [draining](super::drain) the sessions.
    pub(super) is_draining: bool,
}

impl Requests {
    /// A number that nothing else under way has.
    pub(super) fn token(&mut self) -> u64 {
        self.last_token += 1;
        self.last_token
    }

    /// No read can be confirmed any more. Peers ask `leader` themselves.
    pub(super) fn fail_reads(&mut self, leader: Option<NodeId>) {
        for answer in std::mem::take(&mut self.confirms).into_values() {
            reply(answer, Err(Refusal::NotLeader { leader }.into()));
        }
        self.questions.clear();
    }
}

impl Replica {
    /// A read asks whether this node still leads.
    pub(super) fn confirm(&mut self, now: u64, answer: Answer) {
        let token = self.requests.token();
        self.requests.confirms.insert(token, answer);
        self.step(now, Input::Read { token });
    }

    /// A peer asks how far the cluster is. To answer that takes what a read here takes: to be certain that this node leads.
    pub(super) fn question(&mut self, now: u64, from: NodeId, number: u64) {
        let token = self.requests.token();
        self.requests.questions.insert(token, (from, number));
        self.step(now, Input::Read { token });
    }

    /// This node certainly led at a moment after the read with this token came, when `commit` was committed; or it did not.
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
