//! Automatic role assignment, and the leader's discovery of the members that allow it.
//!
//! A node that bootstraps or joins a cluster announces on every connection that its role may be assigned automatically.
//! Only the leader decides, by [one rule](rule) and one change at a time, so that nodes that join concurrently do not
//! all fill the same vacancy. A cluster of four has three voters and a standby. When a voter is removed, or has not
//! responded for a few seconds, the standby replaces it. If that voter returns, it is a standby.
//!
//! A role that an operator has assigned to a non-voter is kept. The configuration marks such a member by recording its
//! incarnation. Voters always have their incarnation recorded, a manual role change records it
//! ([`Change::SetIncarnation`]), and the rule records it only when it promotes a member to voter. Older nodes read such
//! configurations like any other.
//!
//! A node that no leader contacts, because it is a spare or has moved, repeatedly introduces itself to all nodes that
//! it knows until it hears from a leader. The leader thus learns its address and that it is alive. The leader queries
//! the other members for their failure domains; their weights come with their heartbeat responses.

mod rule;

use std::collections::{BTreeMap, BTreeSet};

use ferrolite_consensus::{Change, Configuration, Incarnation, Member, NodeId, Role};

use self::rule::{Known, wanted};
use crate::messages::{FreshnessMessage, PageMessage, PeerMessage};
use crate::options::Options;
use crate::replica::Replica;

/// A standby must have been responsive for this long before it replaces a healthy voter.
const STEADY_MS: u64 = 30_000;
/// Interval between checks whether a member should have another role.
const LOOK_MS: u64 = 100;
/// The maximum interval between two checks. Usually a check comes with a heartbeat.
const LONGEST_LOOK_MS: u64 = 250;
/// Interval between introductions: by a node that hears from no leader, and by a leader to silent spares.
const INTRODUCTION_MS: u64 = 1000;
/// Interval between queries for a member's failure domain, until it responds.
const QUESTION_MS: u64 = 1000;

/// The numbers of voters and standbys that a leader maintains.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Targets {
    pub(crate) voters: usize,
    pub(crate) standbys: usize,
}

impl Targets {
    /// `None` if clients assign roles.
    fn of(options: &Options) -> Option<Self> {
        options.manage_roles.then(|| Self {
            voters: options.voters.max(1),
            standbys: options.standbys,
        })
    }
}

/// What a member has announced about itself.
#[derive(Debug)]
struct Introduced {
    incarnation: Incarnation,
    leaves_role: bool,
    address: String,
    /// Its configured address at that time. If that has changed since, the configuration is newer than the
    /// announcement.
    known: Option<String>,
    /// When it was last heard from.
    heard_at: u64,
}

/// The failure domain of a member.
#[derive(Debug, Default)]
struct Domain {
    said: Option<u64>,
    /// The earliest time for the next query. The domain may change with each new connection.
    ask_at: u64,
}

/// See the [module](self).
#[derive(Debug, Default)]
pub(in crate::replica) struct Roles {
    pub(in crate::replica) targets: Option<Targets>,
    /// The configured time after which a silent member is replaced.
    pub(in crate::replica) absence_ms: u64,
    /// This node's failure domain.
    domain: u64,
    domains: BTreeMap<NodeId, Domain>,
    introduced: BTreeMap<NodeId, Introduced>,
    /// The nodes to which this node introduces itself, besides the known voters.
    to_meet: BTreeSet<NodeId>,
    introduce_at: u64,
    look_at: u64,
    looked_at: u64,
    /// Since when this leader has run checks without a long pause. While it was stalled, it could not hear from any
    /// member.
    awake_since: u64,
    /// Since when each member has responded without a long pause.
    steady_since: BTreeMap<NodeId, u64>,
    /// Voters that this leader has demoted automatically. Their incarnations stay in the configuration until the leader
    /// clears them, although no operator assigned their role.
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

    /// The current incarnation of a node's data directory, if the node has announced it.
    pub(in crate::replica) fn incarnation(&self, id: NodeId) -> Option<Incarnation> {
        Some(self.introduced.get(&id)?.incarnation)
    }

    /// Whether the rule may give this member another role.
    fn leaves_role(&self, member: &Member) -> bool {
        match self.introduced.get(&member.id) {
            Some(said) => {
                said.leaves_role && (member.role == Role::Voter || member.incarnation == 0)
            }
            // It failed before this node started. Replacing it is better than leaving the vacancy.
            None => member.role == Role::Voter,
        }
    }

    /// Records the failure domain that a member has reported.
    pub(in crate::replica) fn note_domain(&mut self, id: NodeId, domain: u64) {
        let domain = Domain {
            said: Some(domain),
            ask_at: u64::MAX,
        };
        self.domains.insert(id, domain);
    }

    /// This node's response to a failure domain query.
    pub(in crate::replica) fn own_domain(&self) -> FreshnessMessage {
        FreshnessMessage::Domain(self.domain)
    }

    /// Records that a member without data, which receives no messages, has reported that it is alive.
    pub(in crate::replica) fn note_heard(&mut self, now: u64, id: NodeId) {
        if let Some(said) = self.introduced.get_mut(&id) {
            said.heard_at = now;
        }
    }

    /// Records that a member's role was assigned manually and must be kept.
    pub(in crate::replica) fn note_assigned(&mut self, id: NodeId) {
        self.replaced.remove(&id);
    }

    /// Records a check of the members. A gap longer than `pause` means that this leader was stalled.
    fn note_look(&mut self, now: u64, pause: u64) {
        if now > self.looked_at.saturating_add(pause) {
            self.awake_since = now;
        }
        self.looked_at = now;
        self.look_at = now.saturating_add(LOOK_MS);
    }

    /// Updates which members count as steadily alive.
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
    /// Handles a node's announcement of its identity and address.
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

    /// On becoming the leader, proposes the addresses that members have announced earlier.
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

    /// Changes a member's role if the rule requires it. No other membership change is in progress.
    pub(in crate::replica) fn pursue_roles(&mut self, now: u64) {
        let Some(targets) = self.roles.targets.filter(|_| now >= self.roles.look_at) else {
            return;
        };
        self.roles.note_look(now, self.patience_ms() / 2);
        let members = self.raft.configuration().map(Configuration::members);
        let members = members.unwrap_or_default();
        // An id that is added again may be another node.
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
        // If a candidate has not caught up or does not respond, try the next.
        let made = steps
            .into_iter()
            .find(|step| self.raft.change_membership(now, step).is_ok());
        if let Some(step) = made {
            log::info!(step:?; "nodes get the roles that the cluster needs");
            self.note_replaced(&members, &step);
            // A replaced voter still has its incarnation recorded, as if its role were manual. Check again immediately.
            self.roles.look_at = now;
        }
    }

    /// The members, as input for the rule.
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
                // A spare receives no messages, so it reports by itself that it is alive.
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

    /// Queries the members that hold data for their failure domains, unless they are known.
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

    /// Records the members whose role was not assigned manually, although the configuration has their incarnation.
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

    /// Forgets the role state, which is now another leader's responsibility.
    pub(in crate::replica) fn forget_roles(&mut self) {
        self.roles.replaced.clear();
        self.roles.steady_since.clear();
    }

    /// Schedules an introduction of this node to another.
    pub(in crate::replica) fn meet(&mut self, id: NodeId) {
        self.roles.to_meet.insert(id);
        self.roles.introduce_at = 0;
    }

    /// When the members must be checked again, or this node must introduce itself.
    pub(in crate::replica) fn roles_due_at(&self) -> Option<u64> {
        if self.raft.is_leader() {
            let looked_at = self.roles.targets.map(|_| self.roles.looked_at);
            return looked_at.map(|at| at.saturating_add(LONGEST_LOOK_MS));
        }
        self.leader.is_none().then_some(self.roles.introduce_at)
    }

    /// Introduces this node to all known nodes if it knows no leader. It may have lost its vote without knowing.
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

    /// Contacts silent spares. They may know none of the current voters, and they introduce themselves to any node that
    /// has contacted them.
    fn look_for_spares(&mut self, now: u64, members: &[Known]) {
        if now < self.roles.introduce_at {
            return;
        }
        let silent = members
            .iter()
            .filter(|member| member.role == Role::Spare && !member.lives);
        self.speak_to(now, silent.map(|member| member.id).collect());
    }

    /// Sends a message to each node, from which it learns this node's identity and address.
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

    /// Manually assigned roles are kept, as are those of manually added nodes that never requested a role.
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

    /// A dead voter is detected. Only a leader that was stalled gives the others extra time to respond; repeated
    /// introductions by members do not have that effect.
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

    /// Programs that assign roles themselves can turn automatic assignment off.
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
