//! Automatic role assignment, and the leader's discovery of the members that allow it.
//!
//! A node that bootstraps or joins a cluster announces on every connection that its role may be assigned automatically.
//! Only the leader decides, by [one rule](rule) and one change at a time, so that nodes that join concurrently do not
//! all fill the same vacancy. A cluster of four has three voters and a standby. When a voter is removed, or has not
//! responded for a few seconds, the standby replaces it. If that voter returns, it is a standby.
//!
//! A role that an operator has assigned to a non-voter is kept. The configuration marks such a member by recording its
//! incarnation. Voters always have their incarnation recorded, a manual role change records it
//! ([`Change::SetIncarnation`]), and the rule records it only when it promotes a member to voter.
//!
//! A node that no leader contacts, because it is a spare or has moved, repeatedly introduces itself to all nodes that
//! it knows until it hears from a leader. The leader thus learns its address and that it is alive. The leader queries
//! the other members for their failure domains; their weights come with their heartbeat responses.

mod rule;

use std::collections::{BTreeMap, BTreeSet};
use std::task::Poll;

use ferrolite_consensus::{Change, Configuration, Incarnation, Index, Member, NodeId, Role};

use self::rule::{MemberView, wanted};
use super::majority::Probe;
use crate::messages::{FreshnessMessage, PageMessage, PeerMessage};
use crate::options::Options;
use crate::replica::Replica;

/// A standby must have been responsive for this long before it replaces a healthy voter.
const STEADY_MS: u64 = 30_000;
/// A member needs a repair for this long after its last request for a page. It repeats such requests every few seconds.
const REPAIR_MS: u64 = 10_000;
/// Interval between checks whether a member should have another role.
const CHECK_INTERVAL_MS: u64 = 100;
/// The maximum interval between two checks. Usually a check comes with a heartbeat.
pub(super) const MAX_CHECK_INTERVAL_MS: u64 = 250;
/// Interval between introductions: by a node that hears from no leader, and by a leader to silent spares.
const INTRODUCTION_INTERVAL_MS: u64 = 1000;
/// Interval between queries for a member's failure domain, until it responds.
const DOMAIN_QUERY_INTERVAL_MS: u64 = 1000;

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
    announced: Option<u64>,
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
    check_at: u64,
    checked_at: u64,
    /// Since when this leader has run checks without a long pause. While it was stalled, it could not hear from any
    /// member.
    awake_since: u64,
    /// Since when each member has responded without a long pause.
    steady_since: BTreeMap<NodeId, u64>,
    /// The commit index at the previous check.
    earlier_commit: Index,
    /// When each member last requested a copy of a corrupt page.
    repair_requested_at: BTreeMap<NodeId, u64>,
    /// Voters that this leader has demoted automatically. Their incarnations stay in the configuration until the leader
    /// clears them, although no operator assigned their role.
    replaced: BTreeSet<NodeId>,
    /// Non-voters whose role was assigned manually before they had announced their incarnation.
    unmarked: BTreeSet<NodeId>,
    probe: Probe,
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
            Some(announced) => {
                announced.leaves_role && (member.role == Role::Voter || member.incarnation == 0)
            }
            // It failed before this node started. Replacing it is better than leaving the vacancy.
            None => member.role == Role::Voter,
        }
    }

    /// Records the failure domain that a member has reported.
    pub(in crate::replica) fn note_domain(&mut self, id: NodeId, domain: u64) {
        let domain = Domain {
            announced: Some(domain),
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
        if let Some(announced) = self.introduced.get_mut(&id) {
            announced.heard_at = now;
        }
    }

    /// Records that a member, which may be this node, has requested a copy of a corrupt page.
    pub(in crate::replica) fn note_repair(&mut self, now: u64, id: NodeId) {
        self.repair_requested_at.insert(id, now);
    }

    /// Records that a member's role was assigned manually and must be kept.
    pub(in crate::replica) fn note_assigned(&mut self, id: NodeId, role: Role) {
        self.replaced.remove(&id);
        if role == Role::Voter || self.introduced.contains_key(&id) {
            self.unmarked.remove(&id);
        } else {
            self.unmarked.insert(id);
        }
    }

    /// Records a check of the members. A gap longer than `pause` means that this leader was stalled.
    fn note_check(&mut self, now: u64, pause: u64) {
        if now > self.checked_at.saturating_add(pause) {
            self.awake_since = now;
        }
        self.checked_at = now;
        self.check_at = now.saturating_add(CHECK_INTERVAL_MS);
    }

    /// Updates which members count as steadily alive.
    fn note_steady(&mut self, now: u64, members: &mut [MemberView]) {
        for member in members {
            if member.is_alive {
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
        self.roles.check_at = 0;
        if leaves_role && self.roles.unmarked.remove(&id) {
            self.queue_change(now, Change::SetIncarnation { id, incarnation }, None);
        }
        self.readdress(now, id, incarnation, address);
    }

    /// On becoming the leader, proposes the addresses that members have announced earlier.
    pub(in crate::replica) fn readdress_all(&mut self, now: u64) {
        let (incarnation, address) = (self.node.store.incarnation(), self.address.clone());
        self.readdress(now, self.node.id, incarnation, address);
        let Some(members) = self.raft.configuration() else {
            return;
        };
        let is_news = |(id, announced): &(&NodeId, &Introduced)| {
            let known = members.member(**id).map(|member| &member.address);
            known.is_some()
                && known == announced.known.as_ref()
                && known != Some(&announced.address)
        };
        let moved = self.roles.introduced.iter().filter(is_news);
        let moved: Vec<_> = moved
            .map(|(id, announced)| (*id, announced.incarnation, announced.address.clone()))
            .collect();
        for (id, incarnation, address) in moved {
            self.readdress(now, id, incarnation, address);
        }
    }

    /// Changes a member's role if the rule requires it. No other membership change is in progress.
    pub(in crate::replica) fn advance_roles(&mut self, now: u64) {
        let Some(targets) = self.roles.targets.filter(|_| now >= self.roles.check_at) else {
            return;
        };
        self.roles.note_check(now, self.failure_timeout_ms() / 2);
        let members = self.raft.configuration().map(Configuration::members);
        let members = members.unwrap_or_default();
        // An id that is added again may be another node.
        let is_member = |id: &NodeId| members.iter().any(|member| member.id == *id);
        self.roles.introduced.retain(|id, _| is_member(id));
        self.roles.domains.retain(|id, _| is_member(id));
        self.roles.steady_since.retain(|id, _| is_member(id));
        self.roles.unmarked.retain(is_member);
        self.roles.replaced.retain(is_member);
        let is_recent = |_: &NodeId, at: &mut u64| now <= at.saturating_add(REPAIR_MS);
        self.roles.repair_requested_at.retain(is_recent);
        let mut members = self.known_members(now);
        self.roles.earlier_commit = self.raft.commit();
        if !members
            .iter()
            .any(|member| member.is_automatic && !member.leads)
        {
            return;
        }
        self.ask_domains(now);
        self.contact_spares(now, &members);
        self.roles.note_steady(now, &mut members);
        let mut steps = wanted(targets, &members);
        if let Some(&id) = self.roles.replaced.first() {
            steps.insert(0, vec![Change::SetIncarnation { id, incarnation: 0 }]);
        }
        // If a candidate has not caught up or does not respond, try the next.
        let mut made = None;
        for step in steps {
            match self.roles.probe.poll(&mut self.raft, now, &step) {
                Poll::Pending => return,
                Poll::Ready(Ok(())) if self.raft.change_membership(now, &step).is_ok() => {
                    made = Some(step);
                    break;
                }
                Poll::Ready(_) => {}
            }
        }
        self.roles.probe = Probe::default();
        if let Some(step) = made {
            log::info!(step:?; "adjusting node roles");
            self.note_replaced(&members, &step);
            // A replaced voter still has its incarnation recorded, as if its role were manual. Check again immediately.
            self.roles.check_at = now;
        }
    }

    /// The members, as input for the rule.
    fn known_members(&self, now: u64) -> Vec<MemberView> {
        let timeout_ms = self.failure_timeout_ms();
        // Under load, a follower rarely has the latest commit. The first check in a term has no earlier one.
        let recent_commit = match self.roles.earlier_commit {
            0 => self.raft.commit(),
            earlier => earlier,
        };
        let members = self.raft.configuration().map(Configuration::members);
        let members = members.unwrap_or_default().iter();
        let known = members.map(|member| {
            let id = member.id;
            let leads = id == self.node.id;
            let peer = self.raft.peers().find(|peer| peer.id == id);
            let heard_at = match &peer {
                Some(peer) => Some(peer.contact_at.max(self.roles.awake_since)),
                // A spare receives no messages, so it reports by itself that it is alive.
                None => self
                    .roles
                    .introduced
                    .get(&id)
                    .map(|announced| announced.heard_at),
            };
            let domain = self
                .roles
                .domains
                .get(&id)
                .and_then(|domain| domain.announced);
            MemberView {
                id,
                role: member.role,
                is_automatic: self.roles.leaves_role(member),
                is_alive: leads || heard_at.is_some_and(|at| now <= at.saturating_add(timeout_ms)),
                is_steady: false,
                is_caught_up: peer
                    .as_ref()
                    .is_some_and(|peer| peer.matched >= recent_commit),
                needs_repair: self.roles.repair_requested_at.contains_key(&id),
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
            if now >= domain.ask_at {
                domain.ask_at = now.saturating_add(DOMAIN_QUERY_INTERVAL_MS);
                let question = PeerMessage::Freshness(FreshnessMessage::WhichDomain);
                self.messages.push((peer.id, question));
            }
        }
    }

    /// Records the members whose role was not assigned manually, although the configuration has their incarnation.
    fn note_replaced(&mut self, members: &[MemberView], step: &[Change]) {
        for change in step {
            match change {
                Change::SetRole { id, role } if *role != Role::Voter => {
                    let had_vote =
                        |member: &MemberView| member.id == *id && member.role == Role::Voter;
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
        self.roles.earlier_commit = 0;
        self.roles.probe = Probe::default();
        self.roles.replaced.clear();
        self.roles.unmarked.clear();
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
            let checked_at = self.roles.targets.map(|_| self.roles.checked_at);
            return checked_at.map(|at| at.saturating_add(MAX_CHECK_INTERVAL_MS));
        }
        self.leader.is_none().then_some(self.roles.introduce_at)
    }

    /// Introduces this node to all known nodes if it knows no leader. It may have lost its vote without knowing.
    pub(in crate::replica) fn introduce(&mut self, now: u64) {
        if self.leader.is_some() || now < self.roles.introduce_at || self.halted.is_some() {
            return;
        }
        let known = self.spare_view().map(|view| &view.members);
        let known = known.or(self.raft.configuration());
        let voters = known.map_or(&[][..], Configuration::voter_ids).iter();
        let heard = self
            .roles
            .to_meet
            .iter()
            .chain(self.roles.introduced.keys());
        let others: BTreeSet<NodeId> = voters.chain(heard).copied().collect();
        self.contact(now, others);
    }

    /// Contacts silent spares. They may know none of the current voters, and they introduce themselves to any node that
    /// has contacted them.
    fn contact_spares(&mut self, now: u64, members: &[MemberView]) {
        if now < self.roles.introduce_at {
            return;
        }
        let silent = members
            .iter()
            .filter(|member| member.role == Role::Spare && !member.is_alive);
        self.contact(now, silent.map(|member| member.id).collect());
    }

    /// Sends a message to each node, from which it learns this node's identity and address.
    fn contact(&mut self, now: u64, others: BTreeSet<NodeId>) {
        self.roles.introduce_at = now.saturating_add(INTRODUCTION_INTERVAL_MS);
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
    fn manual_roles_are_kept() {
        let announced = |leaves_role| Introduced {
            incarnation: 7,
            leaves_role,
            address: "n".to_owned(),
            known: None,
            heard_at: 0,
        };
        let mut roles = Roles::new(&Options::default());
        roles.introduced = BTreeMap::from([(1, announced(true)), (2, announced(false))]);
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
    fn only_a_stalled_leader_extends_timeouts() {
        let mut roles = Roles::default();
        for now in (0..60_000).step_by(1000) {
            roles.check_at = 0;
            roles.note_check(now, 2500);
        }
        assert_eq!(roles.awake_since, 0);
        roles.note_check(62_000, 2500);
        assert_eq!(roles.awake_since, 62_000);
    }

    /// Programs that assign roles themselves can turn automatic assignment off.
    #[test]
    fn role_management_can_be_disabled() {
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
