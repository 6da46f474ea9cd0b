//! Which role a member gets that leaves it to the cluster, and how a leader comes to know such members.
//!
//! A node that founds a cluster or joins one says whenever it connects that it leaves its role to the cluster. Only the leader
//! decides, by [one rule](rule) and one change at a time, so that nodes which come at the same time do not all find a place free.
//! A cluster of four is three voters and a standby; when a voter is removed, or has not answered for some seconds, the standby
//! takes its place. Who comes back finds it taken, and is a standby.
//!
//! What a person has assigned to a member without a vote stays: the configuration names the data directory of such a
//! member. Voters are named there in any case, a member that is given another role by hand is named with that change
//! ([`Change::SetIncarnation`]), and the rule names a member only when it makes it a voter. Older nodes read such
//! configurations as they read all others.
//!
//! A node that no leader contacts, because it is a spare or has moved, introduces itself to all others that it knows, again and
//! again until it hears from one. So the leader knows where it is, and that it lives. The others it asks for their
//! failure domains; their weights come with their answers to heartbeats.

mod rule;

use std::collections::{BTreeMap, BTreeSet};

use ferrolite_consensus::{Change, Configuration, Incarnation, Member, NodeId, Role};

use self::rule::{Known, wanted};
use crate::messages::{FreshnessMessage, PageMessage, PeerMessage};
use crate::options::Options;
use crate::replica::Replica;

/// A standby has to have answered for this long before a voter that is well gives way to it.
const STEADY_MS: u64 = 30_000;
/// Interval between checks whether a member should have another role.
const LOOK_MS: u64 = 100;
/// The most between two of them. Usually one comes with a heartbeat.
const LONGEST_LOOK_MS: u64 = 250;
/// How often a node introduces itself that hears from no leader, and a leader to spares of which it hears nothing.
const INTRODUCTION_MS: u64 = 1000;
/// How often a member is asked for its failure domain until it answers.
const QUESTION_MS: u64 = 1000;

/// How many members a leader gives a role by itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Targets {
    pub(crate) voters: usize,
    pub(crate) standbys: usize,
}

impl Targets {
    /// None if roles are what clients assign.
    fn of(options: &Options) -> Option<Self> {
        options.manage_roles.then(|| Self {
            voters: options.voters.max(1),
            standbys: options.standbys,
        })
    }
}

/// What a member has said of itself.
#[derive(Debug)]
struct Introduced {
    incarnation: Incarnation,
    leaves_role: bool,
    address: String,
    /// Where the configuration had it then: if that has changed since, it is newer than the node's own word.
    known: Option<String>,
    /// When it last said so.
    heard_at: u64,
}

/// The failure domain of a member.
#[derive(Debug, Default)]
struct Domain {
    said: Option<u64>,
    /// It is not asked again before. With each new connection it may have another.
    ask_at: u64,
}

/// See the [module](self).
#[derive(Debug, Default)]
pub(in crate::replica) struct Roles {
    pub(in crate::replica) targets: Option<Targets>,
    /// So long a member may say nothing, as far as the options have it.
    pub(in crate::replica) absence_ms: u64,
    /// Of this node.
    domain: u64,
    domains: BTreeMap<NodeId, Domain>,
    introduced: BTreeMap<NodeId, Introduced>,
    /// Whom this node is to introduce itself to, beside the voters that it knows.
    to_meet: BTreeSet<NodeId>,
    introduce_at: u64,
    look_at: u64,
    looked_at: u64,
    /// Since when this leader has looked without a long pause. While it stood still it can have heard nobody.
    awake_since: u64,
    /// Since when members have answered without a long pause.
    steady_since: BTreeMap<NodeId, u64>,
    /// Voters that this leader has put into a standby's place. They are named by their data directories until it has taken
    /// that back: nobody has assigned their role.
    replaced: BTreeSet<NodeId>,
}

impl Roles {
    pub(in crate::replica) fn new(options: &Options) -> Self {
        Self {
            targets: Targets::of(options),
            absence_ms: u64::try_from(options.absence.as_millis()).unwrap_or(u64::MAX),
            domain: options.failure_domain,
            ..Self::default()
        }
    }

    /// The data directory that a node has now, if it has said so.
    pub(in crate::replica) fn incarnation(&self, id: NodeId) -> Option<Incarnation> {
        Some(self.introduced.get(&id)?.incarnation)
    }

    /// Whether the rule may give this member another role.
    fn leaves_role(&self, member: &Member) -> bool {
        match self.introduced.get(&member.id) {
            Some(said) => {
                said.leaves_role && (member.role == Role::Voter || member.incarnation == 0)
            }
            // It was gone before this node has started. Better that its place is taken than that it stays empty.
            None => member.role == Role::Voter,
        }
    }

    /// A member has said in which failure domain it is.
    pub(in crate::replica) fn note_domain(&mut self, id: NodeId, domain: u64) {
        let domain = Domain {
            said: Some(domain),
            ask_at: u64::MAX,
        };
        self.domains.insert(id, domain);
    }

    /// What this node answers to the same question.
    pub(in crate::replica) fn own_domain(&self) -> FreshnessMessage {
        FreshnessMessage::Domain(self.domain)
    }

    /// A member without data, to which nobody speaks, has said that it is there.
    pub(in crate::replica) fn note_heard(&mut self, now: u64, id: NodeId) {
        if let Some(said) = self.introduced.get_mut(&id) {
            said.heard_at = now;
        }
    }

    /// Somebody has given a member its role. That is to stay.
    pub(in crate::replica) fn note_assigned(&mut self, id: NodeId) {
        self.replaced.remove(&id);
    }

    /// This leader looks at the members; `pause` is a long one between two looks.
    fn note_look(&mut self, now: u64, pause: u64) {
        if now > self.looked_at.saturating_add(pause) {
            self.awake_since = now;
        }
        self.looked_at = now;
        self.look_at = now.saturating_add(LOOK_MS);
    }

    /// Takes account of who lives now.
    fn note_steady(&mut self, now: u64, members: &mut [Known]) {
        for member in members {
            if member.lives {
                let since = *self.steady_since.entry(member.id).or_insert(now);
                member.is_steady = now >= since.saturating_add(STEADY_MS);
            } else {
                self.steady_since.remove(&member.id);
            }
        }
    }
}

impl Replica {
    /// A node has connected and said who and where it is.
    pub(in crate::replica) fn introduced(
        &mut self,
        now: u64,
        id: NodeId,
        incarnation: Incarnation,
        address: String,
        leaves_role: bool,
    ) {
        let members = self.raft.configuration();
        let known = members.and_then(|members| members.member(id));
        let introduced = Introduced {
            incarnation,
            leaves_role,
            address: address.clone(),
            known: known.map(|member| member.address.clone()),
            heard_at: now,
        };
        self.roles.domains.entry(id).or_default().ask_at = 0;
        self.roles.introduced.insert(id, introduced);
        self.roles.look_at = 0;
        self.readdress(now, id, incarnation, address);
    }

    /// This node leads now, and tells the cluster the addresses that members have told it before.
    pub(in crate::replica) fn readdress_all(&mut self, now: u64) {
        let (incarnation, address) = (self.node.store.incarnation(), self.address.clone());
        self.readdress(now, self.node.id, incarnation, address);
        let Some(members) = self.raft.configuration() else {
            return;
        };
        let is_news = |(id, said): &(&NodeId, &Introduced)| {
            let known = members.member(**id).map(|member| &member.address);
            known.is_some() && known == said.known.as_ref() && known != Some(&said.address)
        };
        let moved = self.roles.introduced.iter().filter(is_news);
        let moved: Vec<_> = moved
            .map(|(id, said)| (*id, said.incarnation, said.address.clone()))
            .collect();
        for (id, incarnation, address) in moved {
            self.readdress(now, id, incarnation, address);
        }
    }

    /// Gives a member another role if the rule asks for it; no other change of the members is under way.
    pub(in crate::replica) fn pursue_roles(&mut self, now: u64) {
        let Some(targets) = self.roles.targets.filter(|_| now >= self.roles.look_at) else {
            return;
        };
        self.roles.note_look(now, self.patience_ms() / 2);
        let members = self.raft.configuration().map(Configuration::members);
        let members = members.unwrap_or_default();
        // A number that is added again may be another node.
        let is_member = |id: &NodeId| members.iter().any(|member| member.id == *id);
        self.roles.introduced.retain(|id, _| is_member(id));
        self.roles.domains.retain(|id, _| is_member(id));
        self.roles.steady_since.retain(|id, _| is_member(id));
        self.roles.replaced.retain(is_member);
        let mut members = self.known_members(now);
        if !members.iter().any(|member| member.is_free && !member.leads) {
            return;
        }
        self.ask_domains(now);
        self.look_for_spares(now, &members);
        self.roles.note_steady(now, &mut members);
        let mut steps = wanted(targets, &members);
        if let Some(&id) = self.roles.replaced.first() {
            steps.insert(0, vec![Change::SetIncarnation { id, incarnation: 0 }]);
        }
        // One that has not caught up, or does not answer, is no reason to pass over the next.
        let made = steps
            .into_iter()
            .find(|step| self.raft.change_membership(now, step).is_ok());
        if let Some(step) = made {
            log::info!(step:?; "nodes get the roles that the cluster needs");
            self.note_replaced(&members, &step);
            // Who was replaced is still named, as one whose role was assigned.
            self.roles.look_at = now;
        }
    }

    /// The members, as far as the rule has to know them.
    fn known_members(&self, now: u64) -> Vec<Known> {
        let patience = self.patience_ms();
        let members = self.raft.configuration().map(Configuration::members);
        let members = members.unwrap_or_default().iter();
        let known = members.map(|member| {
            let id = member.id;
            let leads = id == self.node.id;
            let peer = self.raft.peers().find(|peer| peer.id == id);
            let heard_at = match &peer {
                Some(peer) => Some(peer.contact_at.max(self.roles.awake_since)),
                // Nobody speaks to a spare; it says by itself that it is there.
                None => self.roles.introduced.get(&id).map(|said| said.heard_at),
            };
            let domain = self.roles.domains.get(&id).and_then(|domain| domain.said);
            Known {
                id,
                role: member.role,
                is_free: self.roles.leaves_role(member),
                lives: leads || heard_at.is_some_and(|at| now <= at.saturating_add(patience)),
                is_steady: false,
                leads,
                domain: if leads {
                    Some(self.roles.domain)
                } else {
                    domain
                },
                weight: peer.map_or(0, |peer| peer.weight),
            }
        });
        known.collect()
    }

    /// Asks the members that keep data for their failure domains, as far as they have not said them.
    fn ask_domains(&mut self, now: u64) {
        for peer in self.raft.peers() {
            let domain = self.roles.domains.entry(peer.id).or_default();
            if now >= domain.ask_at && self.node.freshness.can_ask(peer.id) {
                domain.ask_at = now.saturating_add(QUESTION_MS);
                let question = PeerMessage::Freshness(FreshnessMessage::WhichDomain);
                self.messages.push((peer.id, question));
            }
        }
    }

    /// Remembers whose role nobody has assigned, though the configuration names it.
    fn note_replaced(&mut self, members: &[Known], step: &[Change]) {
        for change in step {
            match change {
                Change::SetRole { id, role } if *role != Role::Voter => {
                    let had_vote = |member: &Known| member.id == *id && member.role == Role::Voter;
                    if members.iter().any(had_vote) {
                        self.roles.replaced.insert(*id);
                    }
                }
                Change::SetRole { id, .. } | Change::SetIncarnation { id, .. } => {
                    self.roles.replaced.remove(id);
                }
                _ => {}
            }
        }
    }

    /// What this node wanted of the members is another leader's matter now.
    pub(in crate::replica) fn forget_roles(&mut self) {
        self.roles.replaced.clear();
        self.roles.steady_since.clear();
    }

    /// This node is to introduce itself to another.
    pub(in crate::replica) fn meet(&mut self, id: NodeId) {
        self.roles.to_meet.insert(id);
        self.roles.introduce_at = 0;
    }

    /// When the members are to be looked at again, or this node is to introduce itself.
    pub(in crate::replica) fn roles_due_at(&self) -> Option<u64> {
        if self.raft.is_leader() {
            let looked_at = self.roles.targets.map(|_| self.roles.looked_at);
            return looked_at.map(|at| at.saturating_add(LONGEST_LOOK_MS));
        }
        self.leader.is_none().then_some(self.roles.introduce_at)
    }

    /// Introduces this node to all others that it knows, if it knows no leader. It may have lost its vote, and not know that.
    pub(in crate::replica) fn introduce(&mut self, now: u64) {
        if self.leader.is_some() || now < self.roles.introduce_at || self.halted.is_some() {
            return;
        }
        let known = self.raft.configuration();
        let voters = known.map_or(&[][..], Configuration::voter_ids).iter();
        let heard = self
            .roles
            .to_meet
            .iter()
            .chain(self.roles.introduced.keys());
        let others: BTreeSet<NodeId> = voters.chain(heard).copied().collect();
        self.speak_to(now, others);
    }

    /// Speaks to spares of which this leader hears nothing. They may know none of those that vote now, and introduce themselves to
    /// whoever has spoken to them.
    fn look_for_spares(&mut self, now: u64, members: &[Known]) {
        if now < self.roles.introduce_at {
            return;
        }
        let silent = members
            .iter()
            .filter(|member| member.role == Role::Spare && !member.lives);
        self.speak_to(now, silent.map(|member| member.id).collect());
    }

    /// Whoever is spoken to learns who and where this node is.
    fn speak_to(&mut self, now: u64, others: BTreeSet<NodeId>) {
        self.roles.introduce_at = now.saturating_add(INTRODUCTION_MS);
        let word = PeerMessage::Page(PageMessage::Progress(self.node.store.mark.done()));
        let others = others.into_iter().filter(|id| *id != self.node.id);
        self.messages.extend(others.map(|id| (id, word.clone())));
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// Protects: what a person has assigned, and nodes that were added by hand and never asked for a role.
    #[test]
    fn what_is_assigned_stays() {
        let said = |leaves_role| Introduced {
            incarnation: 7,
            leaves_role,
            address: "n".to_owned(),
            known: None,
            heard_at: 0,
        };
        let mut roles = Roles::new(&Options::default());
        roles.introduced = BTreeMap::from([(1, said(true)), (2, said(false))]);
        let leaves = |id, role, incarnation| {
            roles.leaves_role(&Member::new(id, role, "n").with_incarnation(incarnation))
        };
        assert!(
            leaves(1, Role::Voter, 7) && leaves(1, Role::Standby, 0) && leaves(1, Role::Spare, 0)
        );
        assert!(
            !leaves(1, Role::Standby, 7) && !leaves(1, Role::Spare, 7),
            "assigned"
        );
        assert!(
            !leaves(2, Role::Voter, 7) && !leaves(2, Role::Standby, 0),
            "by hand"
        );
        assert!(leaves(3, Role::Voter, 7), "never seen, and not coming");
        assert!(!leaves(3, Role::Standby, 0) && !leaves(3, Role::Spare, 0));
    }

    /// Protects: that a dead voter is found out. Only a leader that has stood still gives the others time to answer, not one to
    /// whom members introduce themselves again and again.
    #[test]
    fn standing_still() {
        let mut roles = Roles::default();
        for now in (0..60_000).step_by(1000) {
            roles.look_at = 0;
            roles.note_look(now, 2500);
        }
        assert_eq!(roles.awake_since, 0);
        roles.note_look(62_000, 2500);
        assert_eq!(roles.awake_since, 62_000);
    }

    /// Protects: programs that give roles by themselves.
    #[test]
    fn roles_may_be_the_clients_matter() {
        let mut options = Options::default();
        let defaults = Targets {
            voters: 3,
            standbys: 3,
        };
        assert_eq!(Targets::of(&options), Some(defaults));
        options.manage_roles = false;
        assert_eq!(Targets::of(&options), None);
    }
}
