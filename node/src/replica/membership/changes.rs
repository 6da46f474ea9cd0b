//! Changes of the members, each in as many steps as it takes.
//!
//! What a client asks for in one request may be several changes to the consensus: a spare that is being promoted to voter
//! gets the log as a standby first, and becomes a voter when it has caught up. A request is answered when
//! the last of its steps is committed, when the consensus refuses one for good, or when time is up.
//!
//! The consensus makes one change at a time. A request whose next step cannot be made yet, because a node has not caught up,
//! lets later ones go first, so that a node which never comes up delays no other. It is given up when that node has not
//! answered for some seconds, when its client has left, and when the same node is removed or given another role.
//!
//! When no request is pending, the leader checks whether a member should have another [role](super::roles).

use ferrolite_consensus::{
    Change, Configuration, Error as Refusal, Incarnation, Index, Member, NodeId, Role,
};

use crate::error::Error;
use crate::replica::{Answer, Replica, reply};

/// How long a change may take; a node that is to catch up may need most of it.
const CHANGE_TIMEOUT_MS: u64 = 600_000;
/// Maximum changes in the queue.
const MAX_CHANGES: usize = 256;

#[derive(Debug)]
pub(in crate::replica) struct PendingChange {
    goal: Change,
    /// `None` if the node itself wants the change.
    answer: Option<Answer>,
    deadline_ms: u64,
    /// The entry of the step under way.
    waits_for: Option<Index>,
    /// A step has been made: what the goal names may be gone already.
    begun: bool,
    /// Set once a change that ends this leadership [drains](crate::replica::drain) the sessions.
    pub(in crate::replica) draining_since: Option<u64>,
}

impl PendingChange {
    fn end(self, result: Result<(), Error>) {
        match (self.answer, result) {
            (Some(answer), result) => reply(answer, result),
            (None, Ok(())) => {}
            (None, Err(error)) => {
                log::warn!(change:? = self.goal, error:%; "what the node wanted is not changed")
            }
        }
    }

    /// Whether it takes the vote of `leader`, which then hands over.
    fn deposes(&self, leader: NodeId) -> bool {
        match self.goal {
            Change::Remove { id } => id == leader,
            Change::SetRole { id, role } => id == leader && role != Role::Voter,
            _ => false,
        }
    }

    /// Whether its client has stopped waiting.
    fn is_abandoned(&self) -> bool {
        self.answer.as_ref().is_some_and(Answer::is_closed)
    }

    /// Whether `later`, which came after this, makes it pointless.
    fn is_overtaken_by(&self, later: &Change) -> bool {
        match (&self.goal, later) {
            (
                Change::SetRole { id, .. } | Change::SetAddress { id, .. },
                Change::Remove { id: removed },
            ) => id == removed,
            (
                Change::SetRole { id, role },
                Change::SetRole {
                    id: other,
                    role: wanted,
                },
            ) => id == other && role != wanted,
            (Change::SetAddress { id, .. }, Change::SetAddress { id: other, .. }) => id == other,
            _ => false,
        }
    }
}

impl Replica {
    pub(in crate::replica) fn queue_change(
        &mut self,
        now: u64,
        goal: Change,
        answer: Option<Answer>,
    ) {
        if answer.is_none() && self.requests.changes.iter().any(|known| known.goal == goal) {
            return;
        }
        let change = PendingChange {
            goal,
            answer,
            deadline_ms: now.saturating_add(CHANGE_TIMEOUT_MS),
            waits_for: None,
            begun: false,
            draining_since: None,
        };
        for known in std::mem::take(&mut self.requests.changes) {
            if known.is_overtaken_by(&change.goal) {
                let why = "the node was removed, or something else was asked for it, meanwhile";
                known.end(Err(Refusal::InvalidChange(why).into()));
            } else {
                self.requests.changes.push_back(known);
            }
        }
        if self.requests.changes.len() >= MAX_CHANGES {
            change.end(Err(Refusal::ChangeInProgress.into()));
            return;
        }
        self.requests.changes.push_back(change);
    }

    /// A member says that its address is `address`: if the cluster knows another one, that is changed. Only the data directory
    /// that the cluster knows under that number may say so; but a member without a vote has promised nothing, and may have
    /// started over with an empty one.
    pub(in crate::replica) fn readdress(
        &mut self,
        now: u64,
        id: NodeId,
        incarnation: Incarnation,
        address: String,
    ) {
        let configuration = self.raft.configuration().filter(|_| self.raft.is_leader());
        let Some(member) = configuration.and_then(|members| members.member(id)) else {
            return;
        };
        let is_known = member.accepts(incarnation);
        let has_moved = member.address != address;
        if !is_known && member.role == Role::Voter {
            return;
        }
        if !is_known {
            log::warn!(node = id; "a node without a vote has begun anew with another data directory");
            self.queue_change(now, Change::SetIncarnation { id, incarnation }, None);
        }
        if has_moved {
            log::info!(node = id, address:%; "a node has moved");
            self.queue_change(now, Change::SetAddress { id, address }, None);
        }
    }

    /// Makes the next steps of all changes, as far as the consensus takes them now.
    pub(in crate::replica) fn pursue_changes(&mut self, now: u64) {
        if !self.raft.is_leader() {
            self.fail_changes();
            return;
        }
        let mut at = 0;
        while self.is_settled() {
            let Some(change) = self.requests.changes.get(at) else {
                self.pursue_roles(now);
                return;
            };
            if change.is_abandoned() {
                // Its client may have asked for something else since.
                drop(self.requests.changes.remove(at));
                continue;
            }
            let known = |id| self.roles.incarnation(id);
            let step = next_step(self.raft.configuration(), &change.goal, change.begun, known);
            let (goal, deadline_ms) = (change.goal.clone(), change.deadline_ms);
            let result = match step {
                Ok(steps) if steps.is_empty() => Ok(()),
                Ok(_) if !self.drain_for_change(now, at) => return,
                Ok(steps) => match self.raft.change_membership(now, &steps) {
                    Ok(position) => {
                        if let Some(change) = self.requests.changes.get_mut(at) {
                            change.waits_for = Some(position.index);
                            change.begun = true;
                        }
                        return;
                    }
                    Err(refusal) => {
                        let is_late = now >= deadline_ms;
                        match (refusal, self.silent(now, &goal)) {
                            (Refusal::NotCaughtUp { .. }, Some(silent)) => Err(silent),
                            (Refusal::NotCaughtUp { .. }, None) if !is_late => {
                                at += 1;
                                continue;
                            }
                            (refusal, _) if refusal.is_retryable() && !is_late => return,
                            (refusal, _) => Err(refusal.into()),
                        }
                    }
                },
                Err(refusal) => Err(refusal.into()),
            };
            if let Some(change) = self.requests.changes.remove(at) {
                if let (Change::SetRole { id, .. }, Ok(())) = (&change.goal, &result) {
                    self.roles.note_assigned(*id);
                }
                change.end(result);
            }
        }
    }

    /// Lets open transactions finish before a change that ends this leadership. Returns whether the change may proceed.
    fn drain_for_change(&mut self, now: u64, at: usize) -> bool {
        let change = self.requests.changes.get_mut(at);
        let Some(change) = change.filter(|change| change.deposes(self.node.id)) else {
            return true;
        };
        let since = *change.draining_since.get_or_insert(now);
        self.drain(now, since)
    }

    /// Whether the last change of the members is complete.
    fn is_settled(&self) -> bool {
        let configuration = self.raft.configuration();
        self.raft.configuration_index() <= self.raft.commit()
            && !configuration.is_some_and(Configuration::is_joint)
            && self
                .requests
                .changes
                .iter()
                .all(|change| change.waits_for.is_none())
    }

    /// For how long a member may say nothing before it is taken for gone: it is given no vote, and what it has is given to another.
    pub(in crate::replica) fn patience_ms(&self) -> u64 {
        let timeout_ms = self.raft.options().election_timeout_max_ms;
        timeout_ms.saturating_mul(2).max(self.roles.absence_ms)
    }

    /// The error that ends a promotion if the node does not answer.
    fn silent(&self, now: u64, goal: &Change) -> Option<Error> {
        let Change::SetRole { id, .. } = goal else {
            return None;
        };
        let peer = self.raft.peers().find(|peer| peer.id == *id)?;
        let address = &self.raft.configuration()?.member(*id)?.address;
        (now > peer.contact_at.saturating_add(self.patience_ms())).then(|| Error::Silent {
            id: *id,
            address: address.clone(),
        })
    }

    /// The configuration of entry `index` is committed.
    pub(in crate::replica) fn configuration_committed(&mut self, index: Index) {
        if self
            .raft
            .configuration()
            .is_some_and(Configuration::is_joint)
        {
            // The second half of the change is still to come.
            return;
        }
        for change in &mut self.requests.changes {
            change.waits_for = change.waits_for.filter(|waits_for| *waits_for > index);
        }
    }

    /// Leadership is gone: what was asked for but not begun goes to the new leader, what was begun is open. What has been reached is
    /// done: a leader that is to lose its own vote, or to leave, leads until then.
    pub(in crate::replica) fn fail_changes(&mut self) {
        let is_settled = self.is_settled();
        for change in std::mem::take(&mut self.requests.changes) {
            let result = match change.waits_for {
                _ if is_settled && self.is_reached(&change) => Ok(()),
                Some(_) => Err(Error::LeadershipLost),
                None => Err(Refusal::NotLeader { leader: None }.into()),
            };
            if change.answer.is_some() {
                change.end(result);
            }
        }
        self.forget_roles();
    }

    fn is_reached(&self, change: &PendingChange) -> bool {
        let known = |id| self.roles.incarnation(id);
        let step = next_step(self.raft.configuration(), &change.goal, change.begun, known);
        change.begun && step.is_ok_and(|steps| steps.is_empty())
    }
}

/// What has to be changed next on the way to `goal`, all at once; nothing if it is reached. `incarnation` tells the data
/// directory that a node is known to have.
fn next_step(
    now: Option<&Configuration>,
    goal: &Change,
    begun: bool,
    incarnation: impl Fn(NodeId) -> Option<Incarnation>,
) -> Result<Vec<Change>, Refusal> {
    let member = |id: NodeId| now.and_then(|now| now.member(id));
    let known = |id: NodeId| member(id).ok_or(Refusal::UnknownMember(id));
    let is_missing = match goal {
        Change::Add(new) => match member(new.id) {
            // Asked again, after an answer that was lost.
            Some(known) if known.address == new.address => false,
            Some(_) => return Err(Refusal::InvalidChange("another node has this id")),
            None if now
                .is_some_and(|now| now.members().iter().any(|m| m.address == new.address)) =>
            {
                return Err(Refusal::InvalidChange("another node has this address"));
            }
            None => true,
        },
        Change::SetRole { id, role } => {
            let known = known(*id)?;
            return Ok(role_steps(known, *role, incarnation(*id)));
        }
        Change::SetAddress { id, address } => known(*id)?.address != *address,
        Change::SetIncarnation {
            id,
            incarnation: new,
        } => {
            let known = known(*id)?;
            known.role != Role::Voter && known.incarnation != *new
        }
        Change::Remove { id } if begun => member(*id).is_some(),
        Change::Remove { id } => known(*id).map(|_| true)?,
        _ => true,
    };
    Ok(if is_missing {
        vec![goal.clone()]
    } else {
        Vec::new()
    })
}

/// The next step of a member on its way to a role that a person gives it. Without a vote it is named with its data directory,
/// which tells that the role is not the cluster's choice.
fn role_steps(member: &Member, wanted: Role, incarnation: Option<Incarnation>) -> Vec<Change> {
    let id = member.id;
    let set = |role| Change::SetRole { id, role };
    match (member.role, wanted) {
        (Role::Voter, Role::Voter) => Vec::new(),
        (Role::Spare, Role::Voter) => vec![set(Role::Standby)],
        (_, Role::Voter) => vec![set(Role::Voter)],
        (is, wanted) => {
            let name = incarnation.filter(|_| is != Role::Voter && member.incarnation == 0);
            let name = name.map(|incarnation| Change::SetIncarnation { id, incarnation });
            let role = (is != wanted).then(|| set(wanted));
            role.into_iter().chain(name).collect()
        }
    }
}
