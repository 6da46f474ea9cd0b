//! Leadership transfer.
//!
//! A transfer outlives the leadership that it ends: it is answered when this node knows the next leader.

use ferrolite_consensus::{Error as Refusal, NodeId};
use tokio::sync::oneshot;

use crate::error::Error;
use crate::replica::{Answer, Replica, reply};

/// A leadership transfer that has not begun.
#[derive(Debug)]
pub(in crate::replica) struct QueuedTransfer {
    target: Option<NodeId>,
    answer: Answer,
    deadline_ms: u64,
    /// Whether an operator or a shutdown requested it, so that open transactions may finish first.
    is_planned: bool,
    pub(in crate::replica) draining_since: Option<u64>,
}

impl Replica {
    /// Queues a planned transfer. A node that has just come back may not have responded yet, so a transfer to it waits
    /// briefly.
    pub(in crate::replica) fn queue_transfer(
        &mut self,
        now: u64,
        target: Option<NodeId>,
        answer: Answer,
    ) {
        let wanted = QueuedTransfer {
            is_planned: true,
            ..self.urgent_transfer(now, target, answer)
        };
        self.requests.queued_transfers.push(wanted);
    }

    fn urgent_transfer(&self, now: u64, target: Option<NodeId>, answer: Answer) -> QueuedTransfer {
        QueuedTransfer {
            target,
            answer,
            deadline_ms: now.saturating_add(self.raft.options().transfer_timeout_ms),
            is_planned: false,
            draining_since: None,
        }
    }

    /// Transfers leadership to another node, if possible, because this node cannot do all of a leader's work.
    pub(in crate::replica) fn hand_over(&mut self, now: u64) {
        self.hand_over_to(now, None);
    }

    pub(in crate::replica) fn is_transferring(&self) -> bool {
        !self.requests.queued_transfers.is_empty() || !self.requests.transfers.is_empty()
    }

    pub(in crate::replica) fn hand_over_to(&mut self, now: u64, target: Option<NodeId>) {
        if !self.is_transferring() {
            // No client waits for it; the outcome is logged.
            let (answer, _) = oneshot::channel();
            let wanted = self.urgent_transfer(now, target, answer);
            self.requests.queued_transfers.push(wanted);
        }
    }

    /// Whether Raft can find a successor. Clients are not held for a transfer that cannot begin.
    fn has_successor(&self, now: u64, target: Option<NodeId>) -> bool {
        let timeout_ms = self.raft.options().election_timeout_max_ms;
        let members = self.raft.configuration();
        self.raft.peers().any(|peer| {
            target.is_none_or(|id| id == peer.id)
                && members.is_some_and(|members| members.is_voter(peer.id))
                && now <= peer.contact_at.saturating_add(timeout_ms)
        })
    }

    pub(in crate::replica) fn advance_transfers(&mut self, now: u64) {
        for mut wanted in std::mem::take(&mut self.requests.queued_transfers) {
            if wanted.is_planned
                && self.has_successor(now, wanted.target)
                && !self.drain(now, *wanted.draining_since.get_or_insert(now))
            {
                self.requests.queued_transfers.push(wanted);
                continue;
            }
            match self.raft.transfer(now, wanted.target) {
                Ok(target) => {
                    self.requests.transfers.push((target, wanted.answer));
                    // The core accepts no proposals from here on, so the engines must not commit any. Submitted
                    // transactions are still answered, and none follow them.
                    self.stop_serving();
                }
                Err(refusal) => {
                    let known = wanted.target.is_none_or(|id| {
                        self.raft
                            .configuration()
                            .is_some_and(|members| members.is_voter(id))
                    });
                    let later =
                        refusal.is_retryable() || matches!(refusal, Refusal::InvalidTarget(_));
                    if known && later && now < wanted.deadline_ms {
                        self.requests.queued_transfers.push(wanted);
                    } else {
                        reply(wanted.answer, Err(refusal.into()));
                    }
                }
            }
        }
    }

    /// Handles the end of a transfer in Raft. A successful transfer is answered only once this node knows the target as
    /// the leader, so that it redirects subsequent clients there.
    pub(in crate::replica) fn transfer_ended(&mut self, target: NodeId, done: bool) {
        if !done {
            for (_, answer) in self
                .requests
                .transfers
                .extract_if(.., |(to, _)| *to == target)
            {
                reply(answer, Err(Error::TransferFailed));
            }
        }
    }

    /// Answers the transfers whose outcome is evident from the current leader.
    pub(in crate::replica) fn answer_transfers(&mut self) {
        let Some(leader) = self.leader else { return };
        if self.raft.is_leader() {
            return;
        }
        for (target, answer) in self.requests.transfers.drain(..) {
            let arrived = target == leader;
            reply(
                answer,
                if arrived {
                    Ok(())
                } else {
                    Err(Error::TransferFailed)
                },
            );
        }
    }
}
