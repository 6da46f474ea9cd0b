//! Fault injection for nodes, links and disks under load, driven by a seed.
//!
//! The three classes of faults are scheduled independently. Each class has at most one active fault, followed by a
//! pause, so a partition may hit a cluster in which one node was just killed and another has a full disk. No quorum is
//! kept alive: the invariants must also hold without one. All faults are healed at the end.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;
use std::rc::Rc;
use std::time::{Duration, Instant};

use fastrand::Rng;
use ferrolite_harness::{Cluster, Result};
use tokio::time::sleep_until;

use crate::network::{CLIENTS, Direction};
use crate::site::Site;

/// The interval between state changes of a flapping link, in milliseconds.
const FLAPPING_MS: Range<u64> = 20..300;
/// The pause before each fault of a class, in milliseconds.
const PAUSE_MS: Range<u64> = 500..4_000;

/// A kind of fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    /// A node is killed and restarted.
    Kill,
    /// All nodes are killed at once and restarted.
    KillAll,
    /// A node receives SIGTERM and is restarted.
    Stop,
    /// A node is suspended and resumed.
    Suspend,
    /// Two groups of nodes cannot reach each other.
    Partition,
    /// Some nodes cannot reach the others, but the opposite direction works.
    OneWay,
    /// Some pairs of nodes cannot reach each other, while other nodes reach both.
    Partial,
    /// Clients and a node are partitioned, in one direction or both.
    ClientsCut,
    /// A node's network interface is down, which the node can detect.
    LinkDown,
    /// A node is disconnected and reconnected several times a second.
    Flapping,
    /// A node's link is slow and loses packets.
    Slow,
    /// A node's disk is full.
    FullDisk,
    /// All nodes' disks are full.
    FullDisks,
}

impl Kind {
    /// The classes, with the weight of each kind.
    const CLASSES: [&'static [(Self, u32)]; 3] = [
        &[
            (Self::Kill, 10),
            (Self::Suspend, 8),
            (Self::Stop, 3),
            (Self::KillAll, 1),
        ],
        &[
            (Self::Partition, 6),
            (Self::OneWay, 6),
            (Self::Partial, 6),
            (Self::ClientsCut, 3),
            (Self::LinkDown, 3),
            (Self::Flapping, 3),
            (Self::Slow, 5),
        ],
        &[(Self::FullDisk, 5), (Self::FullDisks, 1)],
    ];

    fn name(self) -> &'static str {
        match self {
            Self::Kill => "kill",
            Self::KillAll => "kill all",
            Self::Stop => "stop",
            Self::Suspend => "suspend",
            Self::Partition => "partition",
            Self::OneWay => "one-way partition",
            Self::Partial => "partial partition",
            Self::ClientsCut => "clients cut off",
            Self::LinkDown => "link down",
            Self::Flapping => "flapping link",
            Self::Slow => "slow link",
            Self::FullDisk => "full disk",
            Self::FullDisks => "all disks full",
        }
    }

    /// Returns the range of the fault's duration, in milliseconds.
    fn lasts_ms(self) -> Range<u64> {
        match self {
            Self::Kill | Self::KillAll | Self::Stop => 0..3_000,
            Self::Suspend => 200..6_000,
            Self::FullDisk | Self::FullDisks => 1_000..5_000,
            _ => 500..8_000,
        }
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

/// A shared record of past and active faults, for reporting.
#[derive(Debug, Clone, Default)]
pub(crate) struct Record {
    shared: Rc<RefCell<Shared>>,
}

#[derive(Debug, Default)]
struct Shared {
    counts: BTreeMap<Kind, u64>,
    active: BTreeMap<Kind, Vec<u64>>,
    log: Vec<String>,
    ended: Vec<String>,
}

impl Record {
    /// Returns the number of faults of each kind.
    pub(crate) fn counts(&self) -> BTreeMap<Kind, u64> {
        self.shared.borrow().counts.clone()
    }

    /// Describes the active faults.
    pub(crate) fn active(&self) -> String {
        let shared = self.shared.borrow();
        let words: Vec<String> = shared.active.iter().map(words).collect();
        words.join(", ")
    }

    /// Returns the fault log, with one line per event.
    pub(crate) fn log(&self) -> String {
        self.shared.borrow().log.join("\n") + "\n"
    }

    /// Returns a description of each unexpected exit of a node.
    pub(crate) fn unexpected_exits(&self) -> Vec<String> {
        self.shared.borrow().ended.clone()
    }

    /// Records nodes that have exited unexpectedly and restarts them, as a supervisor would.
    ///
    /// # Errors
    /// Returns an error if a process cannot be queried or started.
    pub(crate) fn restart_ended(&self, at: Duration, cluster: &mut Cluster) -> Result<()> {
        let mut shared = self.shared.borrow_mut();
        for node in cluster.nodes_mut().filter(|node| !node.is_ending()) {
            if let Some(status) = node.exited()? {
                let (at, id, log) = (at.as_secs_f64(), node.id, node.log());
                let last = log.lines().last().unwrap_or_default();
                let line = format!("{at:8.3} s  node {id} ended by itself with {status}: {last}");
                shared.log.push(line.clone());
                shared.ended.push(line.trim_start().to_owned());
                node.spawn(&[])?;
            }
        }
        Ok(())
    }

    fn begin(&self, at: Duration, kind: Kind, targets: Vec<u64>) {
        let mut shared = self.shared.borrow_mut();
        *shared.counts.entry(kind).or_default() += 1;
        let line = format!("{:8.3} s  {}", at.as_secs_f64(), words((&kind, &targets)));
        shared.log.push(line);
        shared.active.insert(kind, targets);
    }

    fn end(&self, at: Duration, kind: Kind) {
        let mut shared = self.shared.borrow_mut();
        shared.active.remove(&kind);
        let line = format!("{:8.3} s  end of {kind}", at.as_secs_f64());
        shared.log.push(line);
    }
}

fn words((kind, targets): (&Kind, &Vec<u64>)) -> String {
    let targets: Vec<String> = targets.iter().map(u64::to_string).collect();
    format!("{kind} {}", targets.join(" "))
}

/// The next action of a class of faults.
#[derive(Debug, Clone)]
enum Next {
    /// Start a fault.
    Begin,
    /// Toggle the links of these nodes until the deadline. The flag is whether they are currently cut.
    Flap(Vec<u64>, Instant, bool),
    /// End a fault.
    End(Kind, Vec<u64>),
}

/// The fault injector.
#[derive(Debug)]
pub(crate) struct Faults<'a> {
    pub(crate) site: &'a mut Site,
    pub(crate) rng: Rng,
    pub(crate) record: Record,
    pub(crate) begun: Instant,
}

impl Faults<'_> {
    /// Injects faults until the future is dropped.
    ///
    /// # Errors
    /// Returns an error if a system command fails or a node does not start.
    pub(crate) async fn run(&mut self) -> Result<()> {
        let now = Instant::now();
        let mut plan = Vec::new();
        for class in Kind::CLASSES {
            let pause = Duration::from_millis(self.rng.u64(PAUSE_MS));
            plan.push((now + pause, class, Next::Begin));
        }
        loop {
            let Some((due, class, next)) = plan.iter_mut().min_by_key(|(due, ..)| *due) else {
                return Ok(());
            };
            sleep_until((*due).into()).await;
            self.record
                .restart_ended(self.begun.elapsed(), &mut self.site.cluster)?;
            let (after, then) = match next.clone() {
                Next::Begin => self.begin(class).await?,
                Next::Flap(nodes, until, cut) => self.flap(nodes, until, cut).await?,
                Next::End(kind, targets) => self.end(kind, &targets).await?,
            };
            (*due, *next) = (Instant::now() + after, then);
        }
    }

    fn draw(&mut self, class: &[(Kind, u32)]) -> Kind {
        let mut at = self
            .rng
            .u32(0..class.iter().map(|(_, weight)| weight).sum());
        for (kind, weight) in class {
            if at < *weight {
                return *kind;
            }
            at -= weight;
        }
        Kind::Kill
    }

    fn all(&self) -> Vec<u64> {
        self.site.cluster.nodes().map(|node| node.id).collect()
    }

    /// Picks the leader half of the time, and otherwise a random node.
    async fn victim(&mut self) -> u64 {
        let any = self.rng.choice(self.all()).unwrap_or(1);
        match self.rng.bool() {
            true => self
                .site
                .cluster
                .leader_now()
                .await
                .map_or(any, |leader| leader.id),
            false => any,
        }
    }

    /// Picks some nodes, but not all.
    fn some(&mut self) -> Vec<u64> {
        let mut nodes = self.all();
        self.rng.shuffle(&mut nodes);
        nodes.truncate(self.rng.usize(1..nodes.len().max(2)));
        nodes
    }

    async fn begin(&mut self, class: &[(Kind, u32)]) -> Result<(Duration, Next)> {
        let kind = self.draw(class);
        let lasts = Duration::from_millis(self.rng.u64(kind.lasts_ms()));
        let targets = match kind {
            Kind::KillAll | Kind::FullDisks => self.all(),
            Kind::Partition | Kind::OneWay => self.some(),
            Kind::Partial => Vec::new(),
            _ => vec![self.victim().await],
        };
        self.record
            .begin(self.begun.elapsed(), kind, targets.clone());
        match kind {
            Kind::Partition | Kind::OneWay | Kind::Partial | Kind::ClientsCut => {
                let blocked = self.directions(kind, &targets);
                self.site.network.block(blocked).await?;
            }
            Kind::Flapping => {
                let until = Instant::now() + lasts;
                return Ok((Duration::ZERO, Next::Flap(targets, until, false)));
            }
            _ => {}
        }
        for target in &targets {
            match kind {
                Kind::Kill | Kind::KillAll => self.site.cluster.node(*target)?.kill()?,
                Kind::Stop => self.site.cluster.node(*target)?.terminate()?,
                Kind::Suspend => self.site.cluster.node(*target)?.suspend().await?,
                Kind::LinkDown => self.site.network.link_down(*target).await?,
                Kind::Slow => {
                    let severity = self.rng.f64();
                    self.site.network.slow_down(*target, severity).await?;
                }
                Kind::FullDisk | Kind::FullDisks => self.site.disk(*target)?.fill().await?,
                _ => {}
            }
        }
        Ok((lasts, Next::End(kind, targets)))
    }

    /// Returns the directions to block.
    fn directions(&mut self, kind: Kind, some: &[u64]) -> BTreeSet<Direction> {
        let mut blocked = BTreeSet::new();
        let others = self.all().into_iter().filter(|node| !some.contains(node));
        let others: Vec<u64> = others.collect();
        match kind {
            Kind::ClientsCut => {
                let (there, back) = self
                    .rng
                    .choice([(true, true), (true, false), (false, true)])
                    .unwrap_or((true, true));
                for node in some {
                    blocked.extend(there.then_some((CLIENTS, *node)));
                    blocked.extend(back.then_some((*node, CLIENTS)));
                }
            }
            Kind::Partial => {
                let all = self.all();
                for (place, one) in all.iter().enumerate() {
                    for other in all.iter().skip(place + 1) {
                        if self.rng.u8(0..5) < 2 {
                            blocked.extend([(*one, *other), (*other, *one)]);
                        }
                    }
                }
            }
            _ => {
                // Clients reach either one side or both.
                let clients_cut = self.rng.u8(0..3) == 0;
                for node in some {
                    for other in others.iter().copied().chain(clients_cut.then_some(CLIENTS)) {
                        blocked.insert((*node, other));
                        if kind == Kind::Partition {
                            blocked.insert((other, *node));
                        }
                    }
                }
            }
        }
        blocked
    }

    async fn flap(
        &mut self,
        nodes: Vec<u64>,
        until: Instant,
        cut: bool,
    ) -> Result<(Duration, Next)> {
        let now = Instant::now();
        if now >= until {
            return Ok((Duration::ZERO, Next::End(Kind::Flapping, nodes)));
        }
        let mut blocked = BTreeSet::new();
        if !cut {
            for node in &nodes {
                let others = self.all().into_iter().chain([CLIENTS]);
                for other in others.filter(|other| other != node) {
                    blocked.extend([(*node, other), (other, *node)]);
                }
            }
        }
        self.site.network.block(blocked).await?;
        let after = Duration::from_millis(self.rng.u64(FLAPPING_MS));
        Ok((after.min(until - now), Next::Flap(nodes, until, !cut)))
    }

    async fn end(&mut self, kind: Kind, targets: &[u64]) -> Result<(Duration, Next)> {
        match kind {
            Kind::Partition | Kind::OneWay | Kind::Partial | Kind::ClientsCut | Kind::Flapping => {
                self.site.network.block(BTreeSet::new()).await?;
            }
            _ => {}
        }
        for target in targets {
            match kind {
                Kind::Kill | Kind::KillAll | Kind::Stop => {
                    let node = self.site.cluster.node(*target)?;
                    if node.exited()?.is_none() {
                        // The node has not exited after SIGTERM yet. Kill it instead of waiting.
                        node.kill()?;
                    }
                    node.spawn(&[])?;
                }
                Kind::Suspend => self.site.cluster.node(*target)?.resume()?,
                Kind::LinkDown => self.site.network.link_up(*target).await?,
                Kind::Slow => self.site.network.speed_up(*target).await?,
                Kind::FullDisk | Kind::FullDisks => self.site.disk(*target)?.free(),
                _ => {}
            }
        }
        self.record.end(self.begun.elapsed(), kind);
        let pause = Duration::from_millis(self.rng.u64(PAUSE_MS));
        Ok((pause, Next::Begin))
    }
}
