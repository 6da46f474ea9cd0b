//! The role assignment rule: maps the leader's view of the members to the changes that the cluster needs, in order of
//! priority.
//!
//! 1. With fewer voters than the [target](Targets), a standby is promoted.
//! 2. A failed voter and a standby swap roles in one change, so that the number of voters never drops.
//! 3. With fewer standbys than the target, or none when a voter is needed, a spare is promoted. A failed standby swaps
//!    roles with it.
//! 4. A voter that shares its failure domain swaps roles with a standby from a domain with fewer voters, if that
//!    balances the domains.
//! 5. With more standbys than the target, and enough live ones, one is demoted to spare.
//!
//! A spare's copy of the data becomes outdated, and may have been the last that could repair a corrupt page. No member
//! is therefore [demoted to spare](may_drop) during a repair, or before a member that replaces it has the data. It
//! remains a standby until then, and its replacement is promoted all the same.
//!
//! Candidates are ordered by the number of voters in their failure domain, then by whether they were recently offline,
//! then by weight. Each step brings the cluster closer to the targets, and no later step undoes it, so the roles
//! converge. Voters beyond the target were assigned deliberately, and are kept.

use ferrolite_consensus::{Change, NodeId, Role};

use super::Targets;

/// A member, as the leader knows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct MemberView {
    pub(super) id: NodeId,
    pub(super) role: Role,
    /// Whether its role may be assigned automatically.
    pub(super) is_automatic: bool,
    /// Whether it has responded recently.
    pub(super) is_alive: bool,
    /// Whether it has been responsive for a while, and is therefore expected to stay.
    pub(super) is_steady: bool,
    /// Whether it has nearly all committed entries.
    pub(super) is_caught_up: bool,
    /// Whether it has recently requested a copy of a corrupt page.
    pub(super) needs_repair: bool,
    pub(super) leads: bool,
    /// Its failure domain, if it has reported one.
    pub(super) domain: Option<u64>,
    pub(super) weight: u32,
}

/// The changes that the cluster needs, in order of priority. Each inner list is applied atomically.
pub(super) fn wanted(targets: Targets, members: &[MemberView]) -> Vec<Vec<Change>> {
    let of = |role| members.iter().filter(move |member| member.role == role);
    let free = |role| of(role).filter(|member| member.is_automatic);
    let (voters, standbys) = (of(Role::Voter).count(), of(Role::Standby).count());
    let gone = free(Role::Voter).find(|member| !member.is_alive);
    let needs_voter = voters < targets.voters || gone.is_some();

    // The number of other live voters in a member's failure domain.
    let voters_in_domain = |member: &MemberView| {
        let living = of(Role::Voter).filter(|other| other.is_alive && other.id != member.id);
        living.filter(|other| other.domain == member.domain).count()
    };
    let ranked = |role| -> Vec<&MemberView> {
        let mut candidates: Vec<&MemberView> =
            free(role).filter(|member| member.is_alive).collect();
        candidates.sort_by_key(|member| {
            (
                voters_in_domain(member),
                !member.is_steady,
                member.weight,
                member.id,
            )
        });
        candidates
    };
    let set = |member: &MemberView, role| Change::SetRole {
        id: member.id,
        role,
    };
    // The role of a demoted voter.
    let retired = |gone: &MemberView| match targets.standbys == 0 && may_drop(members, gone, false)
    {
        true => Role::Spare,
        false => Role::Standby,
    };

    let mut wanted = Vec::new();
    let successors = ranked(Role::Standby);
    if voters < targets.voters {
        wanted.extend(successors.iter().map(|next| vec![set(next, Role::Voter)]));
    } else if let Some(gone) = gone {
        let instead = |next: &&MemberView| vec![set(gone, retired(gone)), set(next, Role::Voter)];
        wanted.extend(successors.iter().map(instead));
    }
    let living = of(Role::Standby).filter(|member| member.is_alive).count();
    if living < targets.standbys || (needs_voter && successors.is_empty()) {
        let gone = free(Role::Standby).find(|member| !member.is_alive);
        let gone =
            gone.filter(|gone| standbys >= targets.standbys && may_drop(members, gone, true));
        let instead = |next: &MemberView| {
            let leaves = gone.map(|gone| set(gone, Role::Spare));
            let comes = set(next, Role::Standby);
            leaves.into_iter().chain([comes]).collect()
        };
        wanted.extend(ranked(Role::Spare).into_iter().map(instead));
    }
    if needs_voter || !wanted.is_empty() {
        return wanted;
    }
    wanted.extend(
        spread(members, &successors, voters_in_domain)
            .map(|(leaves, comes)| vec![set(leaves, Role::Standby), set(comes, Role::Voter)]),
    );
    if standbys > targets.standbys && living >= targets.standbys {
        let dead = free(Role::Standby).filter(|member| !member.is_alive);
        let live = successors.into_iter().rev();
        let mut surplus = dead.chain(live.filter(|_| living > targets.standbys));
        let leaves = surplus.find(|member| may_drop(members, member, false));
        wanted.extend(leaves.map(|leaves| vec![set(leaves, Role::Spare)]));
    }
    wanted
}

/// Whether the cluster can do without a member's copy of the data. That requires a complete copy besides the leader's,
/// unless no other member is meant to have one. `is_replaced` is whether a spare is promoted at the same time.
fn may_drop(members: &[MemberView], leaves: &MemberView, is_replaced: bool) -> bool {
    let stays = |it: &&MemberView| it.role != Role::Spare && !it.leads && it.id != leaves.id;
    let mut others = members.iter().filter(stays).peekable();
    let is_last = others.peek().is_none() && !is_replaced;
    !members.iter().any(|member| member.needs_repair)
        && (is_last || others.any(|other| other.is_alive && other.is_caught_up))
}

/// The voter and the standby that should swap roles so that fewer voters share a failure domain.
fn spread<'a>(
    members: &'a [MemberView],
    successors: &[&'a MemberView],
    voters_in_domain: impl Fn(&MemberView) -> usize,
) -> Option<(&'a MemberView, &'a MemberView)> {
    let voters = || members.iter().filter(|member| member.role == Role::Voter);
    if voters().any(|voter| voter.domain.is_none()) {
        return None;
    }
    let comes = successors
        .iter()
        .find(|next| next.is_steady && next.domain.is_some())?;
    let may_leave = voters().filter(|voter| voter.is_automatic && !voter.leads);
    let leaves = may_leave.max_by_key(|voter| (voters_in_domain(voter), voter.weight, voter.id))?;
    // With a smaller difference, the swap would only reverse the imbalance.
    (voters_in_domain(leaves) > voters_in_domain(comes)).then_some((leaves, comes))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::indexing_slicing, clippy::cast_possible_truncation)]
    use Role::{Spare, Standby, Voter};

    use super::*;

    const TARGETS: Targets = Targets {
        voters: 3,
        standbys: 3,
    };

    /// Members with ids from 1, of which the first is the leader. All are healthy and in one failure domain.
    fn members(roles: &[Role]) -> Vec<MemberView> {
        let member = |(id, role): (u64, &Role)| MemberView {
            id,
            role: *role,
            is_automatic: true,
            is_alive: true,
            is_steady: true,
            is_caught_up: true,
            needs_repair: false,
            leads: id == 1,
            domain: Some(0),
            weight: 0,
        };
        (1..).zip(roles).map(member).collect()
    }

    /// The same members, with `change` applied to those in `ids`.
    fn but(roles: &[Role], ids: &[NodeId], change: impl Fn(&mut MemberView)) -> Vec<MemberView> {
        let mut members = members(roles);
        let chosen = members.iter_mut().filter(|member| ids.contains(&member.id));
        chosen.for_each(change);
        members
    }

    fn without(roles: &[Role], dead: &[NodeId]) -> Vec<MemberView> {
        but(roles, dead, |member| member.is_alive = false)
    }

    fn in_domains(roles: &[Role], domains: &[u64]) -> Vec<MemberView> {
        let mut members = members(roles);
        for (member, domain) in members.iter_mut().zip(domains) {
            member.domain = Some(*domain);
        }
        members
    }

    fn rule_for(targets: Targets, members: &[MemberView]) -> Vec<Vec<(NodeId, Role)>> {
        let role = |change| match change {
            Change::SetRole { id, role } => (id, role),
            other => panic!("{other:?}"),
        };
        let steps = wanted(targets, members).into_iter();
        steps
            .map(|step| step.into_iter().map(role).collect())
            .collect()
    }

    fn rule(members: &[MemberView]) -> Vec<Vec<(NodeId, Role)>> {
        rule_for(TARGETS, members)
    }

    const NOTHING: [[(NodeId, Role); 0]; 0] = [];

    /// The target numbers of voters and standbys are reached if there are enough nodes.
    #[test]
    fn voters_and_standbys() {
        assert_eq!(rule(&members(&[Voter, Spare])), [[(2, Standby)]]);
        assert_eq!(rule(&members(&[Voter, Standby])), [[(2, Voter)]]);
        let two_at_once = members(&[Voter, Voter, Standby, Standby]);
        assert_eq!(
            rule(&two_at_once),
            [[(3, Voter)], [(4, Voter)]],
            "one of them"
        );
        assert_eq!(rule(&members(&[Voter, Voter, Voter, Standby])), NOTHING);
        let spare = members(&[Voter, Voter, Voter, Spare]);
        assert_eq!(rule(&spare), [[(4, Standby)]]);
        let full = members(&[Voter, Voter, Voter, Standby, Standby, Standby, Spare]);
        assert_eq!(rule(&full), NOTHING);
        // Additional voters were assigned deliberately.
        assert_eq!(rule(&members(&[Voter; 5])), NOTHING);
        let by_hand = [Voter, Standby, Standby, Standby, Spare];
        let by_hand = but(&by_hand, &[2, 3, 4], |member| member.is_automatic = false);
        assert_eq!(rule(&by_hand), [[(5, Standby)]]);

        let targets = Targets {
            voters: 5,
            standbys: 0,
        };
        let four = members(&[Voter, Voter, Voter, Standby]);
        assert_eq!(rule_for(targets, &four), [[(4, Voter)]]);
    }

    /// A dead voter and a standby swap roles atomically, without an operator, so that the number of voters never drops.
    #[test]
    fn a_dead_voter_is_replaced() {
        let four = [Voter, Voter, Voter, Standby];
        assert_eq!(rule(&without(&four, &[2])), [[(2, Standby), (4, Voter)]]);
        assert_eq!(rule(&without(&[Voter; 3], &[2])), NOTHING);
        assert_eq!(rule(&without(&four, &[4])), NOTHING, "only the standby");
        assert_eq!(rule(&without(&four, &[2, 4])), NOTHING, "both");
        let mut by_hand = without(&four, &[2]);
        by_hand[1].is_automatic = false;
        assert_eq!(rule(&by_hand), NOTHING);
        // The voter is also replaced when there are five.
        let six = [Voter, Voter, Voter, Voter, Voter, Standby];
        assert_eq!(rule(&without(&six, &[3])), [[(3, Standby), (6, Voter)]]);
    }

    /// Without standbys, a spare receives the data once a voter fails, and does not keep it if that turns out to be
    /// unnecessary.
    #[test]
    fn a_spare_takes_the_place_of_a_dead_voter() {
        let none = Targets {
            voters: 3,
            standbys: 0,
        };
        let four = [Voter, Voter, Voter, Spare];
        assert_eq!(rule_for(none, &members(&four)), NOTHING);
        assert_eq!(rule_for(none, &without(&four, &[2])), [[(4, Standby)]]);
        assert_eq!(rule_for(none, &without(&four, &[2, 4])), NOTHING);
        let four = [Voter, Voter, Voter, Standby];
        let change = [[(2, Spare), (4, Voter)]];
        assert_eq!(rule_for(none, &without(&four, &[2])), change);
        // The voter has come back before the spare had the data.
        assert_eq!(rule_for(none, &members(&four)), [[(4, Spare)]]);
    }

    /// A live spare replaces a dead standby, so that a copy of the data exists besides the voters.
    #[test]
    fn a_dead_standby_is_replaced() {
        let one = Targets {
            voters: 3,
            standbys: 1,
        };
        let five = [Voter, Voter, Voter, Standby, Spare];
        assert_eq!(rule_for(one, &members(&five)), NOTHING);
        let change = [[(4, Spare), (5, Standby)]];
        assert_eq!(rule_for(one, &without(&five, &[4])), change);
        assert_eq!(rule_for(one, &without(&five, &[4, 5])), NOTHING);
        assert_eq!(
            rule(&without(&five, &[4])),
            [[(5, Standby)]],
            "room for both"
        );
        // The live standby replaces the dead voter first; the spare's promotion can wait.
        let change = [vec![(2, Standby), (4, Voter)]];
        assert_eq!(rule_for(one, &without(&five, &[2])), change);
    }

    /// Promotions do not wait for a repair or for a replacement to catch up, but demotions to spare do.
    #[test]
    fn the_last_intact_copy_is_kept() {
        let targets = |voters, standbys| Targets { voters, standbys };
        let dead = without(&[Voter, Standby, Spare], &[2]);
        assert_eq!(rule_for(targets(1, 1), &dead), [[(3, Standby)]]);
        let mut replaced = without(&[Voter, Standby, Standby], &[2]);
        assert_eq!(rule_for(targets(1, 1), &replaced), [[(2, Spare)]]);
        replaced[2].is_caught_up = false;
        assert_eq!(rule_for(targets(1, 1), &replaced), NOTHING);

        let surplus = but(&[Voter, Standby, Standby], &[2], |it| {
            it.is_caught_up = false
        });
        assert_eq!(rule_for(targets(1, 1), &surplus), [[(2, Spare)]]);
        let mut only = members(&[Voter, Standby]);
        assert_eq!(rule_for(targets(1, 0), &only), [[(2, Spare)]]);
        only[0].needs_repair = true;
        assert_eq!(rule_for(targets(1, 0), &only), NOTHING);

        let mut four = without(&[Voter, Voter, Voter, Standby], &[2]);
        four[2].needs_repair = true;
        assert_eq!(rule_for(targets(3, 0), &four), [[(2, Standby), (4, Voter)]]);
    }

    /// Voters are chosen and moved across failure domains, so that losing one rack does not lose the quorum.
    #[test]
    fn voters_are_spread() {
        let five = [Voter, Voter, Standby, Standby, Standby];
        let chosen = rule(&in_domains(&five, &[1, 2, 1, 2, 3]));
        assert_eq!(chosen, [[(5, Voter)], [(3, Voter)], [(4, Voter)]]);
        let mut dead = in_domains(&[Voter, Voter, Voter, Standby, Standby], &[1, 2, 3, 1, 3]);
        dead[2].is_alive = false;
        let chosen = [[(3, Standby), (5, Voter)], [(3, Standby), (4, Voter)]];
        assert_eq!(rule(&dead), chosen);

        let four = [Voter, Voter, Voter, Standby];
        let change = [[(2, Standby), (4, Voter)]];
        assert_eq!(
            rule(&in_domains(&four, &[1, 1, 2, 3])),
            change,
            "not the leader"
        );
        assert_eq!(rule(&in_domains(&four, &[1, 2, 3, 4])), NOTHING);
        assert_eq!(rule(&in_domains(&four, &[1, 1, 2, 2])), NOTHING);
        let mut new = in_domains(&four, &[1, 1, 2, 3]);
        new[3].is_steady = false;
        assert_eq!(rule(&new), NOTHING, "it may be gone again in a moment");
        new[3].is_steady = true;
        new[2].domain = None;
        assert_eq!(rule(&new), NOTHING, "a node has not announced its domain");
    }

    /// Among equal candidates the lower weight wins, but weight alone causes no swap.
    #[test]
    fn the_lower_weight_wins() {
        let four = [Voter, Voter, Standby, Standby];
        let heavy = but(&four, &[3], |member| member.weight = 5);
        assert_eq!(rule(&heavy), [[(4, Voter)], [(3, Voter)]]);
        let four = [Voter, Voter, Voter, Standby];
        let heavy = but(&four, &[2], |member| member.weight = 5);
        assert_eq!(rule(&heavy), NOTHING);
    }

    /// A flapping node is the last choice for a voter.
    #[test]
    fn flapping_nodes_come_last() {
        let five = [Voter, Voter, Standby, Standby, Standby];
        let restless = but(&five, &[3, 4], |member| member.is_steady = false);
        assert_eq!(rule(&restless), [[(5, Voter)], [(3, Voter)], [(4, Voter)]]);
    }

    /// For any members, and whichever changes fail, the roles converge after a few steps. The targets are then met as
    /// far as there are enough members.
    #[test]
    fn roles_converge() {
        let mut dice = 1_u64;
        let mut roll = |sides: u64| {
            dice = dice.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (dice >> 33) % sides
        };
        for _ in 0..20_000 {
            let mut members: Vec<MemberView> = (1..=2 + roll(7))
                .map(|id| MemberView {
                    id,
                    role: [Voter, Standby, Spare][roll(3) as usize],
                    is_automatic: roll(5) > 0,
                    is_alive: roll(4) > 0,
                    is_steady: roll(4) > 0,
                    is_caught_up: roll(4) > 0,
                    needs_repair: roll(20) == 0,
                    leads: false,
                    domain: (roll(9) > 0).then(|| roll(3)),
                    weight: roll(3) as u32,
                })
                .collect();
            members[0] = MemberView {
                role: Voter,
                is_alive: true,
                leads: true,
                ..members[0]
            };
            let targets = Targets {
                voters: 1 + roll(5) as usize,
                standbys: roll(4) as usize,
            };
            let voters = |members: &[MemberView]| {
                let voters = members.iter().filter(|member| member.role == Voter);
                voters.count()
            };
            let (begin, mut steps) = (members.clone(), 0);
            loop {
                let mut wanted = wanted(targets, &members);
                if wanted.is_empty() {
                    break;
                }
                let step = wanted.swap_remove(roll(wanted.len() as u64) as usize);
                let before = voters(&members);
                for change in step {
                    let Change::SetRole { id, role } = change else {
                        panic!("{change:?}");
                    };
                    let member = &mut members[id as usize - 1];
                    assert!(member.is_automatic && !member.leads, "{begin:?}");
                    assert!(role != Voter || (member.role == Standby && member.is_alive));
                    member.role = role;
                }
                assert!(voters(&members) >= before, "{begin:?}");
                steps += 1;
                assert!(steps < 30, "{targets:?} {begin:?} {members:?}");
            }
            let count = |role, is_alive| {
                let free = members.iter().filter(|member| member.is_automatic);
                let found =
                    free.filter(|member| member.role == role && member.is_alive == is_alive);
                found.count()
            };
            let data = members
                .iter()
                .filter(|member| member.role == Standby && member.is_alive);
            let lacks_voter = count(Voter, false) > 0 || voters(&members) < targets.voters;
            let lacks_standby = data.count() < targets.standbys;
            assert!(!lacks_voter || count(Standby, true) + count(Spare, true) == 0);
            assert!(!lacks_standby || count(Spare, true) == 0);
        }
    }
}
