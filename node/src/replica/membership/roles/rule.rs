//! The rule by which members get roles: from what a leader knows of them, the changes that the cluster needs, the most wanted first.
//!
//! 1. With fewer voters than [wanted](Targets), a standby becomes one.
//! 2. A voter that is gone and a standby change places, in one change, so that there are never fewer voters.
//! 3. With fewer standbys than wanted, or none where a voter is needed, a spare becomes one. If a standby is gone, the two change places.
//! 4. A voter whose failure domain has others and a standby from one with fewer change places, if that evens them out.
//! 5. With more standbys than wanted that live, one becomes a spare.
//!
//! Among several, those come first whose failure domain has the fewest voters, then those that were not away lately, then those of
//! the lowest weight. Each step brings the cluster nearer to what is wanted, and none is taken back by a later one, so that roles
//! come to rest. Voters beyond those that are wanted are somebody's wish, and stay.

use ferrolite_consensus::{Change, NodeId, Role};

use super::Targets;

/// A member, as the leader knows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Known {
    pub(super) id: NodeId,
    pub(super) role: Role,
    /// It leaves its role to the cluster.
    pub(super) is_free: bool,
    /// It has answered lately.
    pub(super) lives: bool,
    /// It has for a while, so that it is expected to stay.
    pub(super) is_steady: bool,
    pub(super) leads: bool,
    /// Its failure domain, if it has said so.
    pub(super) domain: Option<u64>,
    pub(super) weight: u32,
}

/// The changes that the cluster needs, the most wanted first. What is in one list is to happen at once.
pub(super) fn wanted(targets: Targets, members: &[Known]) -> Vec<Vec<Change>> {
    let of = |role| members.iter().filter(move |member| member.role == role);
    let free = |role| of(role).filter(|member| member.is_free);
    let (voters, standbys) = (of(Role::Voter).count(), of(Role::Standby).count());
    let gone = free(Role::Voter).find(|member| !member.lives);
    let needs_voter = voters < targets.voters || gone.is_some();

    // Beside how many voters a member would stand or fall.
    let company = |member: &Known| {
        let living = of(Role::Voter).filter(|other| other.lives && other.id != member.id);
        living.filter(|other| other.domain == member.domain).count()
    };
    let ranked = |role| -> Vec<&Known> {
        let mut candidates: Vec<&Known> = free(role).filter(|member| member.lives).collect();
        candidates
            .sort_by_key(|member| (company(member), !member.is_steady, member.weight, member.id));
        candidates
    };
    let set = |member: &Known, role| Change::SetRole {
        id: member.id,
        role,
    };
    // One that has no vote any more.
    let retired = if targets.standbys == 0 {
        Role::Spare
    } else {
        Role::Standby
    };

    let mut wanted = Vec::new();
    let successors = ranked(Role::Standby);
    if voters < targets.voters {
        wanted.extend(successors.iter().map(|next| vec![set(next, Role::Voter)]));
    } else if let Some(gone) = gone {
        let instead = |next: &&Known| vec![set(gone, retired), set(next, Role::Voter)];
        wanted.extend(successors.iter().map(instead));
    }
    let living = of(Role::Standby).filter(|member| member.lives).count();
    if living < targets.standbys || (needs_voter && successors.is_empty()) {
        let gone = free(Role::Standby).find(|member| !member.lives);
        let gone = gone.filter(|_| standbys >= targets.standbys);
        let instead = |next: &Known| {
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
        spread(members, &successors, company)
            .map(|(leaves, comes)| vec![set(leaves, Role::Standby), set(comes, Role::Voter)]),
    );
    if living > targets.standbys {
        let last = successors.last();
        wanted.extend(last.map(|last| vec![set(last, Role::Spare)]));
    }
    wanted
}

/// The voter and the standby that are to change places so that fewer voters fail together.
fn spread<'a>(
    members: &'a [Known],
    successors: &[&'a Known],
    company: impl Fn(&Known) -> usize,
) -> Option<(&'a Known, &'a Known)> {
    let voters = || members.iter().filter(|member| member.role == Role::Voter);
    if voters().any(|voter| voter.domain.is_none()) {
        return None;
    }
    let comes = successors
        .iter()
        .find(|next| next.is_steady && next.domain.is_some())?;
    let may_leave = voters().filter(|voter| voter.is_free && !voter.leads);
    let leaves = may_leave.max_by_key(|voter| (company(voter), voter.weight, voter.id))?;
    // With less of a difference the two domains would only change places.
    (company(leaves) > company(comes)).then_some((leaves, comes))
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

    /// Members from 1 on, of which the first leads: all well, in one failure domain.
    fn members(roles: &[Role]) -> Vec<Known> {
        let member = |(id, role): (u64, &Role)| Known {
            id,
            role: *role,
            is_free: true,
            lives: true,
            is_steady: true,
            leads: id == 1,
            domain: Some(0),
            weight: 0,
        };
        (1..).zip(roles).map(member).collect()
    }

    /// The same members, but for some.
    fn but(roles: &[Role], ids: &[NodeId], change: impl Fn(&mut Known)) -> Vec<Known> {
        let mut members = members(roles);
        let chosen = members.iter_mut().filter(|member| ids.contains(&member.id));
        chosen.for_each(change);
        members
    }

    fn without(roles: &[Role], dead: &[NodeId]) -> Vec<Known> {
        but(roles, dead, |member| member.lives = false)
    }

    fn in_domains(roles: &[Role], domains: &[u64]) -> Vec<Known> {
        let mut members = members(roles);
        for (member, domain) in members.iter_mut().zip(domains) {
            member.domain = Some(*domain);
        }
        members
    }

    fn rule_for(targets: Targets, members: &[Known]) -> Vec<Vec<(NodeId, Role)>> {
        let role = |change| match change {
            Change::SetRole { id, role } => (id, role),
            other => panic!("{other:?}"),
        };
        let steps = wanted(targets, members).into_iter();
        steps
            .map(|step| step.into_iter().map(role).collect())
            .collect()
    }

    fn rule(members: &[Known]) -> Vec<Vec<(NodeId, Role)>> {
        rule_for(TARGETS, members)
    }

    const NOTHING: [[(NodeId, Role); 0]; 0] = [];

    /// Protects: as many voters as are wanted, as long as there are nodes for them, and standbys beside them.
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
        // More voters than that are somebody's wish.
        assert_eq!(rule(&members(&[Voter; 5])), NOTHING);
        let by_hand = [Voter, Standby, Standby, Standby, Spare];
        let by_hand = but(&by_hand, &[2, 3, 4], |member| member.is_free = false);
        assert_eq!(rule(&by_hand), [[(5, Standby)]]);

        let targets = Targets {
            voters: 5,
            standbys: 0,
        };
        let four = members(&[Voter, Voter, Voter, Standby]);
        assert_eq!(rule_for(targets, &four), [[(4, Voter)]]);
    }

    /// Protects: a cluster that nobody watches. A dead voter and a standby change places at once, so that there are never
    /// fewer voters.
    #[test]
    fn a_dead_voter_is_replaced() {
        let four = [Voter, Voter, Voter, Standby];
        assert_eq!(rule(&without(&four, &[2])), [[(2, Standby), (4, Voter)]]);
        assert_eq!(rule(&without(&[Voter; 3], &[2])), NOTHING);
        assert_eq!(rule(&without(&four, &[4])), NOTHING, "only the standby");
        assert_eq!(rule(&without(&four, &[2, 4])), NOTHING, "both");
        let mut by_hand = without(&four, &[2]);
        by_hand[1].is_free = false;
        assert_eq!(rule(&by_hand), NOTHING);
        // With five, the place is taken all the same.
        let six = [Voter, Voter, Voter, Voter, Voter, Standby];
        assert_eq!(rule(&without(&six, &[3])), [[(3, Standby), (6, Voter)]]);
    }

    /// Protects: a cluster without standbys. A spare gets the data once a voter is gone, and nobody keeps them in vain.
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

    /// Protects: data beside the voters. A standby that is gone makes room for a spare that lives.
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
        // The dead voter's place has the standby that lives, and the spare can wait for its own.
        let change = [vec![(2, Standby), (4, Voter)]];
        assert_eq!(rule_for(one, &without(&five, &[2])), change);
    }

    /// Protects: a cluster from losing a quorum with one rack. Who is chosen, and that voters move where they are needed more.
    #[test]
    fn voters_are_spread() {
        let five = [Voter, Voter, Standby, Standby, Standby];
        let chosen = rule(&in_domains(&five, &[1, 2, 1, 2, 3]));
        assert_eq!(chosen, [[(5, Voter)], [(3, Voter)], [(4, Voter)]]);
        let mut dead = in_domains(&[Voter, Voter, Voter, Standby, Standby], &[1, 2, 3, 1, 3]);
        dead[2].lives = false;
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
        assert_eq!(
            rule(&new),
            NOTHING,
            "a node of an older version has not said"
        );
    }

    /// Protects: nodes that are not to lead. Among equals the lower weight wins, and nobody changes places for it.
    #[test]
    fn the_lower_weight_wins() {
        let four = [Voter, Voter, Standby, Standby];
        let heavy = but(&four, &[3], |member| member.weight = 5);
        assert_eq!(rule(&heavy), [[(4, Voter)], [(3, Voter)]]);
        let four = [Voter, Voter, Voter, Standby];
        let heavy = but(&four, &[2], |member| member.weight = 5);
        assert_eq!(rule(&heavy), NOTHING);
    }

    /// Protects: a vote from a node that comes and goes.
    #[test]
    fn who_was_away_comes_last() {
        let five = [Voter, Voter, Standby, Standby, Standby];
        let restless = but(&five, &[3, 4], |member| member.is_steady = false);
        assert_eq!(rule(&restless), [[(5, Voter)], [(3, Voter)], [(4, Voter)]]);
    }

    /// Protects: the peace. Whatever the members are, and whichever of the changes cannot be made, their roles come to rest after few
    /// of them. Then as many vote and have the data as are wanted, as far as there are members for it.
    #[test]
    fn roles_come_to_rest() {
        let mut dice = 1_u64;
        let mut roll = |sides: u64| {
            dice = dice.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (dice >> 33) % sides
        };
        for _ in 0..20_000 {
            let mut members: Vec<Known> = (1..=2 + roll(7))
                .map(|id| Known {
                    id,
                    role: [Voter, Standby, Spare][roll(3) as usize],
                    is_free: roll(5) > 0,
                    lives: roll(4) > 0,
                    is_steady: roll(4) > 0,
                    leads: false,
                    domain: (roll(9) > 0).then(|| roll(3)),
                    weight: roll(3) as u32,
                })
                .collect();
            members[0] = Known {
                role: Voter,
                lives: true,
                leads: true,
                ..members[0]
            };
            let targets = Targets {
                voters: 1 + roll(5) as usize,
                standbys: roll(4) as usize,
            };
            let voters = |members: &[Known]| {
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
                    assert!(member.is_free && !member.leads, "{begin:?}");
                    assert!(role != Voter || (member.role == Standby && member.lives));
                    member.role = role;
                }
                assert!(voters(&members) >= before, "{begin:?}");
                steps += 1;
                assert!(steps < 30, "{targets:?} {begin:?} {members:?}");
            }
            let count = |role, lives| {
                let free = members.iter().filter(|member| member.is_free);
                let found = free.filter(|member| member.role == role && member.lives == lives);
                found.count()
            };
            let data = members
                .iter()
                .filter(|member| member.role == Standby && member.lives);
            let lacks_voter = count(Voter, false) > 0 || voters(&members) < targets.voters;
            let lacks_standby = data.count() < targets.standbys;
            assert!(!lacks_voter || count(Standby, true) + count(Spare, true) == 0);
            assert!(!lacks_standby || count(Spare, true) == 0);
        }
    }
}
