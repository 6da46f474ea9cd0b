//! Transfers of leadership to another node.
//!
//! They outlive the leadership that they end: a transfer is answered when this node knows who leads next.

use ferrolite_consensus::{Error as Refusal, NodeId};
use tokio::sync::oneshot;

use crate::error::Error;
use crate::replica::{Answer, Replica, reply};

/// A transfer of leadership that has not begun.
#[derive(Debug)]
pub(in crate::replica) struct WantedTransfer {
    target: Option<NodeId>,
    answer: Answer,
    deadline_ms: u64,
    /// An operator or a shutdown has asked for it, so open transactions may finish first.
    is_planned: bool,
    pub(in crate::replica) draining_since: Option<u64>,
}

impl Replica {
    /// A node that has just come back may not have answered yet: a transfer to it waits a moment for that.
    pub(in crate::replica) fn queue_transfer(
        &mut self,
        now: u64,
        target: Option<NodeId>,
        answer: Answer,
    ) {
        let wanted = WantedTransfer {
            is_planned: true,
            ..self.urgent_transfer(now, target, answer)
        };
        self.requests.wanted_transfers.push(wanted);
    }

    fn urgent_transfer(&self, now: u64, target: Option<NodeId>, answer: Answer) -> WantedTransfer {
        WantedTransfer {
            target,
            answer,
            deadline_ms: now.saturating_add(self.raft.options().transfer_timeout_ms),
            is_planned: false,
            draining_since: None,
        }
    }

    /// Has another node lead, if one can, because this one cannot do all that a leader does.
    pub(in crate::replica) fn hand_over(&mut self, now: u64) {
        if self.requests.wanted_transfers.is_empty() && self.requests.transfers.is_empty() {
            // No client waits for it; the outcome is logged.
            let (answer, _) = oneshot::channel();
            let wanted = self.urgent_transfer(now, None, answer);
            self.requests.wanted_transfers.push(wanted);
        }
    }

    /// Whether the consensus can find a successor. Clients are not held for a transfer that cannot begin.
    fn has_successor(&self, now: u64, target: Option<NodeId>) -> bool {
        let timeout_ms = self.raft.options().election_timeout_max_ms;
        let members = self.raft.configuration();
        self.raft.peers().any(|peer| {
            target.is_none_or(|id| id == peer.id)
                && members.is_some_and(|members| members.is_voter(peer.id))
                && now <= peer.contact_at.saturating_add(timeout_ms)
        })
    }

    pub(in crate::replica) fn pursue_transfers(&mut self, now: u64) {
        for mut wanted in std::mem::take(&mut self.requests.wanted_transfers) {
            if wanted.is_planned
                && self.has_successor(now, wanted.target)
                && !self.drain(now, *wanted.draining_since.get_or_insert(now))
            {
                self.requests.wanted_transfers.push(wanted);
                continue;
            }
            match self.raft.transfer(now, wanted.target) {
                Ok(target) => {
                    self.requests.transfers.push((target, wanted.answer));
                    // The core takes no proposals from here on, so the engines must not commit any: what is
                    // submitted is still answered, and nothing comes after it.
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
                        self.requests.wanted_transfers.push(wanted);
                    } else {
                        reply(wanted.answer, Err(refusal.into()));
                    }
                }
            }
        }
    }

    /// The consensus has handed leadership over, or has given up. A transfer that succeeded is answered once
    /// this node knows the target as the leader, so that clients which ask it next are sent there.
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

    /// Answers the transfers whose outcome shows in who leads.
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
