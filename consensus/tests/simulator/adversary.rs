//! An adversary that times faults for the worst effect.
//!
//! Some bugs need several faults within a few milliseconds, which random injection produces about once in 100,000 runs.
//! In some runs, an adversary that can see the nodes' timers combines them deliberately. It causes only faults that a
//! network, a clock or an operator could cause, and merely chooses the moment.
//!
//! - **Rival.** One voter is cut off from the leader. Just before it campaigns, the others are cut off too, and then
//!   either their clocks jump by the maximum or their processes restart. If that defeats leader stickiness, there are
//!   two leaders, and clients keep reading from the old one. Then either an operator asks the old leader to replace all
//!   other voters with a wiped one, or the network heals and leadership is transferred while the old leader's log is
//!   being overwritten on a slow disk.
//! - **Successor.** A leader that has just started a heartbeat round is asked to transfer leadership. From then on all
//!   messages to it are delayed, including the responses to that round and those that reveal the new leader. Clients
//!   keep reading from it.
//! - **Self-removal.** A leader is asked to remove itself, and power fails on all nodes before that entry reaches
//!   another disk. The other nodes have high weights, so the removed node is likely to be elected again and must
//!   transfer leadership.

use ferrolite_consensus::{Change, Configuration, Member, NodeId, Raft, Role};

use super::Violation;
use super::profile::JUMP_MS;
use super::world::{Pending, World};

/// An attack in progress and its targets.
#[derive(Clone, Copy, Debug)]
pub struct Attack {
    pub leader: NodeId,
    rival: NodeId,
    kind: Kind,
    /// Whether the operator has already requested the replacement of the voters.
    replaced: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Clocks,
    Restarts,
    SelfRemoval,
    Successor,
}

/// The stages of an attack.
#[derive(Clone, Copy, Debug)]
pub enum Stage {
    /// The leader's messages reach no other node.
    Silence,
    /// Clocks jump, or processes restart.
    Strike,
    /// The network heals, and the old leader's log writes become slow.
    Heal,
    /// Leadership is transferred.
    HandOver,
    /// Power fails on all nodes and returns.
    Outage,
    /// The attack ends.
    Over,
}

impl World {
    /// Starts an attack if there is a leader and no attack is in progress.
    pub fn plan_attack(&mut self) -> Result<(), Violation> {
        let leader = self.leader_excluding(&self.banned);
        let Some(leader) = leader.filter(|_| self.attack.is_none()) else {
            return Ok(());
        };
        let Some(configuration) = self.configuration_of(leader) else {
            return Ok(());
        };
        let others: Vec<NodeId> = (configuration.voter_ids().iter().copied())
            .filter(|&id| id != leader && self.timer_us(id).is_some())
            .collect();
        let Some(rival) = self.tape.pick(&others) else {
            return Ok(());
        };
        let kind = match self.tape.below(4) {
            0 => Kind::Clocks,
            1 => Kind::Restarts,
            2 => Kind::SelfRemoval,
            _ => Kind::Successor,
        };
        self.attack = Some(Attack {
            leader,
            rival,
            kind,
            replaced: false,
        });
        self.note(|| format!("---- an ambush: {kind:?}, leader n{leader}, rival n{rival} ----"));
        if kind == Kind::SelfRemoval {
            self.report.hit("ambushes: a farewell");
            self.plan(1_000_000, Stage::Over);
            let changes = [Change::Remove { id: leader }];
            let asked = self.with(leader, |raft, now| raft.change_membership(now, &changes))?;
            self.note(|| format!("n{leader} is to remove itself: {asked:?}"));
            return Ok(());
        }
        if kind == Kind::Successor {
            self.report.hit("ambushes: a successor");
            self.plan(600_000, Stage::Over);
            self.slow.extend(others.iter().map(|&from| (from, leader)));
            self.read_at(leader)?;
            let asked = self.with(leader, |raft, now| raft.transfer(now, Some(rival)))?;
            self.note(|| format!("n{leader} is to hand over to n{rival}: {asked:?}"));
            return Ok(());
        }
        self.report.hit("ambushes: a rival");
        self.cut.extend([(leader, rival), (rival, leader)]);
        let left_us = self
            .timer_us(rival)
            .unwrap_or(0)
            .saturating_sub(self.now_us);
        let lead_us = 1000 * (150 + self.tape.below(60));
        if kind == Kind::Clocks {
            self.plan(left_us.saturating_sub(lead_us), Stage::Silence);
        }
        self.plan(left_us.saturating_sub(100), Stage::Strike);
        let heal_us = left_us + 1000 * (50 + self.tape.below(300));
        self.plan(heal_us, Stage::Heal);
        let hand_over_us = heal_us + 1000 * self.tape.below(160);
        self.plan(hand_over_us, Stage::HandOver);
        if self.tape.chance(80) {
            self.plan(hand_over_us + 10_000, Stage::Outage);
        }
        self.plan(hand_over_us + 400_000, Stage::Over);
        Ok(())
    }

    /// Executes the next stage of the attack.
    pub fn advance_attack(&mut self, stage: Stage) -> Result<(), Violation> {
        let Some(attack) = self.attack else {
            return Ok(());
        };
        self.note(|| format!("---- {stage:?} ----"));
        let ids: Vec<NodeId> = self.nodes.keys().copied().collect();
        let bystanders = |id: &NodeId| *id != attack.leader && *id != attack.rival;
        match stage {
            Stage::Silence => self.silence(attack.leader),
            Stage::Strike => {
                self.silence(attack.leader);
                for id in ids.into_iter().filter(bystanders) {
                    match attack.kind {
                        Kind::Clocks => self.jump_far(id),
                        _ => self.crash_and_restart(id)?,
                    }
                }
            }
            Stage::Heal => {
                self.cut.clear();
                self.slow.clear();
                self.slow_log = Some(attack.leader);
            }
            Stage::HandOver => {
                if let Some(leader) = self.leader_excluding(&self.banned) {
                    let done = self.with(leader, |raft, now| raft.transfer(now, None))?;
                    self.note(|| format!("n{leader} hands over: {done:?}"));
                }
            }
            Stage::Outage => {
                self.report.hit("ambushes: the power fails everywhere");
                self.cut.clear();
                for id in ids {
                    self.crash_and_restart(id)?;
                    if attack.kind == Kind::SelfRemoval && id != attack.leader {
                        let weight = if id == attack.rival { 7 } else { 8 };
                        self.with(id, |raft, _| raft.set_weight(weight))?;
                    }
                }
            }
            Stage::Over => {
                self.cut.clear();
                self.slow.clear();
                self.slow_log = None;
                self.attack = None;
            }
        }
        Ok(())
    }

    /// Sends reads, proposals and a harmful membership change to a leader that does not know it is deposed.
    pub fn exploit(&mut self, deposed: NodeId) -> Result<(), Violation> {
        self.read_at(deposed)?;
        if self.tape.chance(30) {
            self.propose_at(deposed, 1)?;
        }
        let Some(attack) = self.attack.filter(|attack| !attack.replaced) else {
            return Ok(());
        };
        let behind = (self.nodes.get(&deposed))
            .and_then(|node| node.raft.as_ref())
            .is_some_and(|raft| raft.commit() < self.history.last_committed());
        if attack.leader != deposed || !behind || !self.tape.chance(20) {
            return Ok(());
        }
        self.attack = Some(Attack {
            replaced: true,
            ..attack
        });
        self.replace_voters_with_wiped_node(deposed, attack.rival)
    }

    /// Requests one change that removes all other voters and re-adds one of them, wiped, as a standby.
    fn replace_voters_with_wiped_node(
        &mut self,
        deposed: NodeId,
        rival: NodeId,
    ) -> Result<(), Violation> {
        let Some(configuration) = self.configuration_of(deposed) else {
            return Ok(());
        };
        let others = (configuration.voter_ids().iter().copied()).filter(|&id| id != deposed);
        let others: Vec<NodeId> = others.collect();
        let victims: Vec<NodeId> = others.iter().copied().filter(|&id| id != rival).collect();
        let Some(victim) = self.tape.pick(&victims).filter(|&id| self.may_lose(id)) else {
            return Ok(());
        };
        self.report
            .hit("ambushes: a wiped voter in place of all others");
        self.cut.extend([(rival, victim), (victim, rival)]);
        for link in [(deposed, victim), (victim, deposed)] {
            self.cut.remove(&link);
            self.slow.remove(&link);
        }
        self.lose_disk(victim)?;
        self.restart(victim)?;
        let mut changes: Vec<Change> = others.iter().map(|&id| Change::Remove { id }).collect();
        let again = Member::new(victim, Role::Standby, format!("n{victim}"));
        changes.push(Change::Add(again));
        let asked = self.with(deposed, |raft, now| raft.change_membership(now, &changes))?;
        self.note(|| format!("n{deposed} change {changes:?}: {asked:?}"));
        Ok(())
    }

    /// Handles a configuration change on the leader. If the leader has removed itself, isolates it until the power
    /// failure.
    pub fn watch_self_removal(&mut self, id: NodeId, configuration: &Configuration) {
        let leaves = self
            .attack
            .is_some_and(|attack| attack.kind == Kind::SelfRemoval && attack.leader == id);
        if leaves && !configuration.is_joint() && !configuration.is_voter(id) {
            self.silence(id);
            self.plan(3_000, Stage::Outage);
        }
    }

    fn plan(&mut self, delay_us: u64, stage: Stage) {
        self.schedule(delay_us, Pending::Attack(stage));
    }

    fn silence(&mut self, leader: NodeId) {
        let ids: Vec<NodeId> = self.nodes.keys().copied().collect();
        self.cut.extend(ids.into_iter().map(|to| (leader, to)));
    }

    /// Advances the node's clock by the maximum jump, unless it has jumped recently.
    fn jump_far(&mut self, id: NodeId) {
        let now_us = self.now_us;
        if let Some(node) = self.nodes.get_mut(&id)
            && now_us > node.clock.jumped_at_us + 1_000_000
        {
            node.clock.ahead_us += JUMP_MS * 1000;
            node.clock.jumped_at_us = now_us;
        }
    }

    fn crash_and_restart(&mut self, id: NodeId) -> Result<(), Violation> {
        self.crash(id);
        self.restart(id)
    }

    fn configuration_of(&self, id: NodeId) -> Option<Configuration> {
        let raft = self.nodes.get(&id)?.raft.as_ref()?;
        raft.configuration().cloned()
    }

    /// Returns the real time of a running node's next deadline.
    fn timer_us(&self, id: NodeId) -> Option<u64> {
        let node = self.nodes.get(&id)?;
        let raft = node
            .raft
            .as_ref()
            .filter(|raft: &&Raft| !raft.is_halted())?;
        Some(node.clock.real_us(raft.deadline()))
    }
}
