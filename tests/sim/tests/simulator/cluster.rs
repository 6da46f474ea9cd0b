//! A three-node cluster in virtual time, for tests that script their own faults.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use ferrolite_node::Options;
use ferrolite_node::simulation::{Network, Setup, SimClock, SimNode};
use ferrolite_wal::backend::FaultBackend;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::{JoinHandle, LocalSet, spawn_local};
use tokio::time::{Instant, sleep};

const DEFAULT_CAPACITY: u64 = 1 << 30;
/// The latency of a healthy disk.
const QUICK: Duration = Duration::from_millis(1);
/// Longer than any test runs.
const FOREVER: Duration = Duration::from_secs(1 << 20);
/// Several default election timeouts.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(10);

type Frame = (u64, u64, Bytes);

/// Its start, and the time at which it has stopped.
#[derive(Debug)]
struct Clock(Instant, OnceLock<Instant>);

impl SimClock for Clock {
    fn now_ms(&self) -> u64 {
        let now = self.1.get().copied().unwrap_or_else(Instant::now);
        u64::try_from((now - self.0).as_millis()).unwrap()
    }
}

struct Wire(u64, UnboundedSender<Frame>);

impl Network for Wire {
    fn send(&mut self, to: u64, frame: Bytes) {
        // The receiver lives as long as the nodes.
        let _ = self.1.send((self.0, to, frame));
    }
}

pub(crate) struct Machine {
    pub(crate) node: Rc<SimNode>,
    /// Distinguishes this run of the node from all others.
    life: u64,
    clock: Arc<Clock>,
    tasks: [JoinHandle<()>; 4],
    pub(crate) disk: FaultBackend,
    capacity: Arc<AtomicU64>,
    pub(crate) hangs: Rc<Cell<bool>>,
    /// The duration of a write to the log.
    pub(crate) latency: Rc<Cell<Duration>>,
    /// The duration of a job of the checkpointer.
    pub(crate) checkpoint_latency: Rc<Cell<Duration>>,
}

impl Machine {
    fn start(id: u64, life: u64, disk: FaultBackend, cluster: &Cluster) -> Self {
        let capacity = Arc::new(AtomicU64::new(DEFAULT_CAPACITY));
        let clock = Arc::new(Clock(Instant::now(), OnceLock::new()));
        let node = SimNode::start(Setup {
            id,
            address: format!("node-{id}"),
            options: cluster.options.clone(),
            disk: disk.clone(),
            capacity: Arc::clone(&capacity),
            life,
            clock: Arc::clone(&clock) as Arc<dyn SimClock>,
            seed: life,
            network: Box::new(Wire(id, cluster.wires.clone())),
            bucket: None,
            bootstrap: id == 1,
            leaves_role: cluster.assigns_roles,
        });
        let (node, hangs) = (Rc::new(node.unwrap()), Rc::new(Cell::new(false)));
        let latency = Rc::new(Cell::new(QUICK));
        let takes = {
            let (hangs, latency) = (Rc::clone(&hangs), Rc::clone(&latency));
            move || if hangs.get() { FOREVER } else { latency.get() }
        };
        let (replica, log, pages) = (Rc::clone(&node), Rc::clone(&node), Rc::clone(&node));
        let feed = Rc::clone(&node);
        let checkpoint_latency = Rc::new(Cell::new(QUICK));
        let job_takes = Rc::clone(&checkpoint_latency);
        let tasks = [
            spawn_local(async move { replica.run_replica().await }),
            spawn_local(async move { log.run_log(takes).await }),
            spawn_local(async move { pages.run_pages(|_| job_takes.get(), |_| {}).await }),
            spawn_local(async move { feed.run_feed(|| QUICK).await }),
        ];
        Self {
            node,
            life,
            clock,
            tasks,
            disk,
            capacity,
            hangs,
            latency,
            checkpoint_latency,
        }
    }

    /// Stops the monotonic clock, as a hypervisor does during a pause.
    pub(crate) fn stop_clock(&self) {
        self.clock.1.get_or_init(Instant::now);
    }

    /// Fills the disk until only `left` bytes are free.
    pub(crate) fn fill(&self, left: u64) {
        let capacity = self.disk.used() + left;
        self.disk.set_capacity(Some(capacity));
        self.capacity.store(capacity, Ordering::Relaxed);
    }
}

/// The running machines, by id.
type Machines = Rc<RefCell<BTreeMap<u64, Rc<Machine>>>>;

pub(crate) struct Cluster {
    machines: Machines,
    wires: UnboundedSender<Frame>,
    starts: Cell<u64>,
    options: Options,
    /// Whether the leader assigns the roles.
    assigns_roles: bool,
    /// The node whose frames are lost, in both directions.
    pub(crate) isolated: Rc<Cell<Option<u64>>>,
    /// Counts the queries for the leader's commit index.
    pub(crate) queries: Rc<Cell<u64>>,
}

impl Cluster {
    /// Starts three voters, with the first as leader.
    pub(crate) async fn start() -> Self {
        Self::with(|_| {}).await
    }

    /// Like [`start`](Self::start), with changed options.
    pub(crate) async fn with(configure: impl FnOnce(&mut Options)) -> Self {
        let cluster = Self::unjoined(false, configure).await;
        for id in [2, 3] {
            cluster.join(id).await;
            cluster.machine(1).node.promote(id).await.unwrap();
        }
        cluster.write("CREATE TABLE t(a)").await;
        cluster
    }

    /// Starts three nodes, of which the first is the leader and the only member.
    pub(crate) async fn unjoined(
        assigns_roles: bool,
        configure: impl FnOnce(&mut Options),
    ) -> Self {
        let mut options = Options::default();
        options.reserve_bytes = 1 << 20;
        configure(&mut options);
        let (wires, frames) = unbounded_channel();
        let cluster = Self {
            machines: Machines::default(),
            wires,
            starts: Cell::new(0),
            options,
            assigns_roles,
            isolated: Rc::default(),
            queries: Rc::default(),
        };
        for id in 1..=3 {
            cluster.power_on(id, FaultBackend::new());
        }
        spawn_local(carry(
            Rc::clone(&cluster.machines),
            Rc::clone(&cluster.isolated),
            Rc::clone(&cluster.queries),
            frames,
        ));
        cluster.leader_other_than(0).await;
        cluster
    }

    /// Adds a node as a spare.
    pub(crate) async fn join(&self, id: u64) {
        let leader = &self.machine(self.leader().unwrap()).node;
        leader.add(id, &format!("node-{id}")).await.unwrap();
        if self.assigns_roles {
            self.machine(id).node.meet(leader.id());
        }
    }

    pub(crate) fn machine(&self, id: u64) -> Rc<Machine> {
        Rc::clone(self.machines.borrow().get(&id).unwrap())
    }

    pub(crate) fn power_on(&self, id: u64, disk: FaultBackend) {
        self.starts.set(self.starts.get() + 1);
        let machine = Machine::start(id, self.starts.get(), disk, self);
        self.machines.borrow_mut().insert(id, Rc::new(machine));
    }

    /// Cuts a machine's power, and returns its disk.
    pub(crate) fn power_off(&self, id: u64) -> FaultBackend {
        let machine = self.machines.borrow_mut().remove(&id).unwrap();
        machine.node.cut();
        machine.tasks.iter().for_each(JoinHandle::abort);
        machine.disk.crash(|_| true);
        machine.disk.fork()
    }

    pub(crate) fn leader(&self) -> Option<u64> {
        let machines = self.machines.borrow();
        let serving = machines.values().map(|machine| &machine.node);
        let serving = serving.filter(|node| node.status().serves);
        let newest = serving.max_by_key(|node| node.status().term);
        newest.map(|node| node.id())
    }

    /// Waits until a node other than `id` is the serving leader.
    pub(crate) async fn leader_other_than(&self, id: u64) -> u64 {
        let begun = Instant::now();
        loop {
            if let Some(leader) = self.leader().filter(|leader| *leader != id) {
                return leader;
            }
            assert!(
                begun.elapsed() < TIMEOUT,
                "node {id} is still the leader, or there is none"
            );
            sleep(Duration::from_millis(10)).await;
        }
    }

    pub(crate) async fn write(&self, sql: &str) {
        let node = &self.machine(self.leader().unwrap()).node;
        let mut session = node.open("main").await.unwrap();
        session.execute(sql, Vec::new()).await.unwrap();
    }
}

async fn carry(
    machines: Machines,
    isolated: Rc<Cell<Option<u64>>>,
    queries: Rc<Cell<u64>>,
    mut frames: UnboundedReceiver<Frame>,
) {
    let mut met = BTreeSet::new();
    while let Some((from, to, frame)) = frames.recv().await {
        if isolated.get().is_some_and(|id| id == from || id == to) {
            continue;
        }
        // The highest number requests a failure domain.
        let number = frame.strip_prefix(b"F\x01\x00");
        let is_query = number.is_some_and(|number| number != [0xff; 8]);
        queries.set(queries.get() + u64::from(is_query));
        let machines = machines.borrow();
        let (Some(sender), Some(receiver)) = (machines.get(&from), machines.get(&to)) else {
            continue;
        };
        if met.insert((sender.life, receiver.life)) {
            assert!(receiver.node.greet(&sender.node.greeting()));
        }
        assert!(receiver.node.deliver(from, frame));
    }
}

pub(crate) fn simulate(scene: impl Future<Output = ()>) {
    let executor = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build();
    LocalSet::new().block_on(&executor.unwrap(), scene);
}
