//! Failovers, and measurement of how long writes are unavailable after each.
//!
//! Three kinds alternate. The leader is *killed* and restarted immediately. It is *suspended* for a few seconds, and
//! resumes after the cluster has elected another leader. Or it *transfers* leadership, as it does before a planned
//! shutdown.
//!
//! Suspension is the case that can produce stale reads, so it is made as adversarial as possible. Before the leader is
//! suspended, clients connect to it and stay connected. Once a new leader has acknowledged writes, they send reads to
//! the old one, which receives them on resuming, together with everything else that was in flight when it was
//! suspended.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ferrolite_client::{Client, Session};
use ferrolite_harness::{Cluster, Result, eventually};
use tokio::task::JoinSet;
use tokio::time::{sleep, sleep_until, timeout};

use crate::ledger::{Ledger, REGISTERS};
use crate::{readers, unexpected_exits};

/// The number of clients that stay connected to a suspended leader.
const PROBES: usize = 12;
/// The duration of a suspension, in milliseconds.
const SUSPENDED_MS: std::ops::Range<u64> = 2_000..6_000;
/// How long before the node resumes the reads are sent, so that they are already queued.
const SENT_BEFORE: Duration = Duration::from_millis(300);
/// A longer write outage is a failure: an election takes one second, and writers abandon a silent leader after two.
const LONGEST_PAUSE: Duration = Duration::from_secs(15);
/// The maximum number of attempts at a leadership transfer, which may be refused.
const HANDOVERS: usize = 5;
const BETWEEN_HANDOVERS: Duration = Duration::from_millis(500);

/// A kind of failover.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Killed,
    Suspended,
    HandedOver,
}

/// The order in which the kinds repeat.
pub(crate) const KINDS: [Kind; 3] = [Kind::Killed, Kind::Suspended, Kind::HandedOver];

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Killed => "killed",
            Self::Suspended => "suspended",
            Self::HandedOver => "handed over",
        })
    }
}

/// The record of a failover.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Failover {
    pub(crate) kind: Kind,
    /// The time since the load started.
    pub(crate) at: Duration,
    pub(crate) leader: u64,
    /// The longest time without an acknowledged row before the next failover.
    pub(crate) pause: Duration,
}

/// The failover injector.
pub(crate) struct Failovers<'a> {
    pub(crate) cluster: &'a mut Cluster,
    pub(crate) ledger: &'a Arc<Ledger>,
    pub(crate) client: &'a Client,
    pub(crate) period: Duration,
    pub(crate) random: fastrand::Rng,
    pub(crate) begun: Instant,
    pub(crate) done: &'a mut Vec<Failover>,
}

impl Failovers<'_> {
    /// Causes one failover per period, until the future is dropped.
    ///
    /// # Errors
    /// Returns an error if a node does not start or the cluster does not recover.
    pub(crate) async fn run(&mut self) -> Result<()> {
        let mut due = self.begun;
        for kind in KINDS.into_iter().cycle() {
            due = (due + self.period).max(Instant::now());
            sleep_until(due.into()).await;
            if let Some(wrong) = unexpected_exits(self.cluster)?.first() {
                return Err(wrong.clone().into());
            }
            let leader = self.cluster.leader().await?.id;
            self.note_pause();
            self.done.push(Failover {
                kind,
                at: self.begun.elapsed(),
                leader,
                pause: Duration::ZERO,
            });
            match kind {
                Kind::Killed => self.kill(leader).await?,
                Kind::Suspended => self.suspend(leader).await?,
                Kind::HandedOver => self.hand_over(leader).await?,
            }
            let rows = self.ledger.acknowledged_rows();
            eventually(
                &format!("rows are acknowledged after the leader was {kind}"),
                async || Ok((self.ledger.acknowledged_rows() > rows).then_some(())),
            )
            .await?;
        }
        Ok(())
    }

    /// Records the longest write outage since the last failover.
    pub(crate) fn note_pause(&mut self) {
        let pause = self.ledger.take_longest_pause();
        if let Some(last) = self.done.last_mut() {
            last.pause = last.pause.max(pause);
        }
        if pause > LONGEST_PAUSE {
            let seconds = pause.as_secs_f64();
            self.ledger
                .report(format!("for {seconds:.1} s no row was acknowledged"));
        }
    }

    async fn kill(&mut self, leader: u64) -> Result<()> {
        let node = self.cluster.node(leader)?;
        node.kill()?;
        node.spawn(&[])?;
        node.ready().await.map(drop)
    }

    async fn suspend(&mut self, leader: u64) -> Result<()> {
        let sleeps = Duration::from_millis(self.random.u64(SUSPENDED_MS));
        let address = self.cluster.node(leader)?.address.clone();
        let mut sessions = Vec::new();
        for _ in 0..PROBES {
            let mut session = self.client.session().await?;
            // Open the session's database now, so that later reads are answered immediately.
            readers::probe(&mut session, self.ledger, 0).await;
            if session.address() == address {
                sessions.push(session);
            }
        }
        self.cluster.node(leader)?.suspend().await?;
        let suspended = Instant::now();
        let known = self.known();
        self.cluster.leader_among(&self.others(leader)).await?;
        eventually("a register is written to the next leader", async || {
            Ok((self.known() > known).then_some(()))
        })
        .await?;
        sleep_until((suspended + sleeps).into()).await;
        let mut probes = JoinSet::new();
        for (nth, session) in sessions.into_iter().enumerate() {
            let ledger = Arc::clone(self.ledger);
            probes.spawn(probe(session, ledger, nth % REGISTERS));
        }
        sleep(SENT_BEFORE).await;
        self.cluster.node(leader)?.resume()?;
        // The probes end within the client's response timeout.
        while let Some(ended) = probes.join_next().await {
            ended?;
        }
        Ok(())
    }

    fn others(&self, leader: u64) -> Vec<u64> {
        let ids = self.cluster.nodes().map(|node| node.id);
        ids.filter(|id| *id != leader).collect()
    }

    /// Returns the sum of the registers' known values, which grows when a new value is written or read.
    fn known(&self) -> i64 {
        self.ledger.registers.iter().map(|one| one.known()).sum()
    }

    async fn hand_over(&mut self, leader: u64) -> Result<()> {
        let to = self.random.choice(self.others(leader)).unwrap_or_default();
        for _ in 0..HANDOVERS {
            let asked = timeout(Duration::from_secs(10), self.client.transfer(to)).await;
            // A transfer that returned an error may still have succeeded.
            if matches!(asked, Ok(Ok(()))) || self.cluster.leader().await?.id == to {
                return Ok(());
            }
            sleep(BETWEEN_HANDOVERS).await;
        }
        Err(format!("leadership was not handed over to node {to}, asked {HANDOVERS} times").into())
    }
}

async fn probe(mut session: Session, ledger: Arc<Ledger>, register: usize) {
    for _ in 0..20 {
        readers::probe(&mut session, &ledger, register).await;
        if session.is_closed() {
            return;
        }
    }
}
