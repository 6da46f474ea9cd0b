//! A leader that cannot write transfers leadership to a node that can, if there is one. These tests run in virtual
//! time.
#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use ferrolite_node::Options;
use ferrolite_node::simulation::{Network, Setup, SimClock, SimNode};
use ferrolite_wal::backend::FaultBackend;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::{LocalSet, spawn_local};
use tokio::time::{Instant, sleep};

const DEFAULT_CAPACITY: u64 = 1 << 30;
/// The latency of a healthy disk.
const QUICK: Duration = Duration::from_millis(1);
/// Longer than any test runs.
const FOREVER: Duration = Duration::from_secs(1 << 20);
/// Several default election timeouts.
const TIMEOUT: Duration = Duration::from_secs(10);

type Frame = (u64, u64, Bytes);

#[derive(Debug)]
struct Clock(Instant);

impl SimClock for Clock {
    fn now_ms(&self) -> u64 {
        u64::try_from(self.0.elapsed().as_millis()).unwrap()
    }
}

struct Wire(u64, UnboundedSender<Frame>);

impl Network for Wire {
    fn send(&mut self, to: u64, frame: Bytes) {
        // The receiver lives as long as the nodes.
        let _ = self.1.send((self.0, to, frame));
    }
}

struct Machine {
    node: Rc<SimNode>,
    disk: FaultBackend,
    capacity: Arc<AtomicU64>,
    hangs: Rc<Cell<bool>>,
}

impl Machine {
    fn start(id: u64, wires: &UnboundedSender<Frame>) -> Self {
        let (disk, capacity) = (
            FaultBackend::new(),
            Arc::new(AtomicU64::new(DEFAULT_CAPACITY)),
        );
        let mut options = Options::default();
        options.reserve_bytes = 1 << 20;
        let node = SimNode::start(Setup {
            id,
            address: format!("node-{id}"),
            options,
            disk: disk.clone(),
            capacity: Arc::clone(&capacity),
            life: 1,
            clock: Arc::new(Clock(Instant::now())),
            seed: id,
            network: Box::new(Wire(id, wires.clone())),
            bucket: None,
            bootstrap: id == 1,
            leaves_role: false,
        });
        let (node, hangs) = (Rc::new(node.unwrap()), Rc::new(Cell::new(false)));
        let takes = {
            let hangs = Rc::clone(&hangs);
            move || if hangs.get() { FOREVER } else { QUICK }
        };
        let (replica, log, pages) = (Rc::clone(&node), Rc::clone(&node), Rc::clone(&node));
        spawn_local(async move { replica.run_replica().await });
        spawn_local(async move { log.run_log(takes).await });
        spawn_local(async move { pages.run_pages(|_| QUICK, |_| {}).await });
        Self {
            node,
            disk,
            capacity,
            hangs,
        }
    }

    /// Fills the disk until only `left` bytes are free.
    fn fill(&self, left: u64) {
        let capacity = self.disk.used() + left;
        self.disk.set_capacity(Some(capacity));
        self.capacity.store(capacity, Ordering::Relaxed);
    }
}

struct Cluster(Rc<BTreeMap<u64, Machine>>);

impl Cluster {
    /// Starts three voters, with the first as leader.
    async fn start() -> Self {
        let (wires, frames) = unbounded_channel();
        let machines: BTreeMap<_, _> = (1..=3).map(|id| (id, Machine::start(id, &wires))).collect();
        let cluster = Self(Rc::new(machines));
        spawn_local(carry(Rc::clone(&cluster.0), frames));
        let first = cluster.leader_other_than(0).await;
        for id in [2, 3] {
            let node = &cluster.0[&first].node;
            node.add(id, &format!("node-{id}")).await.unwrap();
            node.promote(id).await.unwrap();
        }
        cluster.write("CREATE TABLE t(a)").await;
        cluster
    }

    fn leader(&self) -> Option<u64> {
        let serving = self.0.values().map(|machine| &machine.node);
        let serving = serving.filter(|node| node.status().serves);
        let newest = serving.max_by_key(|node| node.status().term);
        newest.map(|node| node.id())
    }

    /// Waits until a node other than `id` is the serving leader.
    async fn leader_other_than(&self, id: u64) -> u64 {
        let begun = Instant::now();
        loop {
            if let Some(leader) = self.leader().filter(|leader| *leader != id) {
                return leader;
            }
            assert!(begun.elapsed() < TIMEOUT, "node {id} goes on leading");
            sleep(Duration::from_millis(10)).await;
        }
    }

    async fn write(&self, sql: &str) {
        let node = &self.0[&self.leader().unwrap()].node;
        let mut session = node.open("main").await.unwrap();
        session.execute(sql, Vec::new()).await.unwrap();
    }
}

async fn carry(machines: Rc<BTreeMap<u64, Machine>>, mut frames: UnboundedReceiver<Frame>) {
    let mut met = std::collections::BTreeSet::new();
    while let Some((from, to, frame)) = frames.recv().await {
        let receiver = &machines[&to].node;
        if met.insert((from, to)) {
            assert!(receiver.greet(&machines[&from].node.greeting()));
        }
        assert!(receiver.deliver(from, frame));
    }
}

fn simulate(scene: impl Future<Output = ()>) {
    let executor = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build();
    LocalSet::new().block_on(&executor.unwrap(), scene);
}

/// Cloud disks occasionally hang. The leader's heartbeats would otherwise prevent an election for as long as that
/// lasts.
#[test]
fn a_leader_whose_disk_hangs_hands_over() {
    simulate(async {
        let cluster = Cluster::start().await;
        let first = cluster.leader().unwrap();
        cluster.0[&first].hangs.set(true);
        // The followers store the entry and form a quorum.
        cluster.write("INSERT INTO t VALUES (1)").await;
        cluster.leader_other_than(first).await;
        cluster.write("INSERT INTO t VALUES (2)").await;
    });
}

/// A leader hands over if only its own disk is full. If all disks are full, another leader would not help.
#[test]
fn a_leader_whose_disk_is_full_hands_over() {
    simulate(async {
        let cluster = Cluster::start().await;
        let first = cluster.leader().unwrap();
        cluster.0[&first].fill(100_000);
        let second = cluster.leader_other_than(first).await;
        cluster.write("INSERT INTO t VALUES (1)").await;
        for (id, machine) in &*cluster.0 {
            if *id != first {
                machine.fill(100_000);
            }
        }
        let term = cluster.0[&second].node.status().term;
        sleep(TIMEOUT).await;
        assert_eq!(cluster.leader(), Some(second));
        assert_eq!(cluster.0[&second].node.status().term, term);
    });
}
