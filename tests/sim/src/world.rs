//! A cluster in its world: machines, the network between them, and everything that is counted.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use ferrolite_backup::{Bucket, Faults, Time};
use ferrolite_node::simulation::{Setup, SimClock, SimNode, backup_settings, database_file};
use ferrolite_node::{Error, Options};
use ferrolite_wal::backend::FaultBackend;
use tokio::sync::mpsc::UnboundedSender;
use tokio::time::Instant;

use crate::bucket::{BucketHandle, SharedBucket};
use crate::logging::LogContext;
use crate::machine::{Machine, Suspension, up_to};
use crate::network::{Frame, NetworkState, Outbox};
use crate::plan::{Fault, Plan};
use crate::trace::{Source, Trace};

/// The machine whose disk rots.
pub(crate) const CORRUPT_NODE: u64 = 1;
/// How a node says that its log is damaged: a record, something in one that it has already ("malformed page in the log: …"), or a
/// page that the engine asked for.
const CORRUPTION_MESSAGES: [&str; 3] = [
    ".log is damaged at offset",
    " in the log: ",
    "read of a page from the log",
];

/// Of a page of the database that clients use.
pub(crate) const PAGE_BYTES: u64 = 4096;

/// The database that clients use.
pub(crate) const DATABASE: &str = "app";
/// One that is [deleted](crate::deletions) now and then.
pub(crate) const SCRATCH: &str = "scratch";

/// What was counted.
#[derive(Debug, Clone, Default)]
pub struct Counts {
    /// Messages between nodes.
    pub messages: u64,
    /// Of those, lost.
    pub lost: u64,
    /// Mishaps, by kind.
    pub faults: BTreeMap<Fault, u64>,
    /// Statements of clients.
    pub statements: u64,
    /// Of those, answered with success.
    pub successes: u64,
    /// Operations that checkers judged, or transactions that were replayed.
    pub checked: u64,
    /// Entries of the log at the end.
    pub entries: u64,
    /// Database files that were held against that of another node at the same entry.
    pub compared: u64,
    /// Moments that were restored from the backup.
    pub restored: u64,
    /// Elections that were won.
    pub elections: u64,
    /// Answers that the engine has found the database damaged. Whether it is shows at the end.
    pub corrupt: u64,
    /// Panics of the SQL engine, which the nodes have survived.
    pub engine_panics: u64,
    /// How many statements each client had.
    pub asked: BTreeMap<u64, u64>,
}

/// After which entry the database was as it was at a time, by the leader's clock.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PastState {
    pub(crate) time: Time,
    pub(crate) index: u64,
    /// The leader's.
    pub(crate) term: u64,
}

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct World {
    pub(crate) plan: Plan,
    pub(crate) trace: Trace,
    pub(crate) counts: RefCell<Counts>,
    pub(crate) network: NetworkState,
    machines: RefCell<BTreeMap<u64, Machine>>,
    queue: UnboundedSender<Frame>,
    failure: RefCell<Option<String>>,
    /// Every statement is said.
    statements: bool,
    start: Instant,
    /// Nothing goes wrong any more from here on.
    healed: Cell<bool>,
    /// Who had the database file first as it is at an entry, and its checksum.
    files: RefCell<BTreeMap<u64, (u64, u32)>>,
    /// What the database was at some times.
    pub(crate) past: RefCell<Vec<PastState>>,
    /// Where the backup goes, if there is one.
    pub(crate) bucket: Arc<SharedBucket>,
    /// The database as the backup had it at the end.
    pub(crate) restored: RefCell<Option<Vec<u8>>>,
    /// What was in a database that was deleted, and is to be nowhere at the end.
    pub(crate) secret: Cell<Option<[u8; 8]>>,
    /// Nodes may stop with an error, and differ at one log index. The [disaster](crate::disasters) has its own checks.
    has_disaster: bool,
}

impl World {
    pub(crate) fn new(plan: Plan, queue: UnboundedSender<Frame>, statements: bool) -> Self {
        Self {
            network: NetworkState::new(&plan),
            plan,
            trace: Trace::default(),
            counts: RefCell::default(),
            machines: RefCell::default(),
            queue,
            failure: RefCell::default(),
            statements,
            start: Instant::now(),
            healed: Cell::new(false),
            files: RefCell::default(),
            past: RefCell::default(),
            bucket: Arc::default(),
            restored: RefCell::default(),
            secret: Cell::default(),
            has_disaster: false,
        }
    }

    pub(crate) fn after_disaster(
        plan: Plan,
        queue: UnboundedSender<Frame>,
        bucket: Arc<SharedBucket>,
    ) -> Self {
        Self {
            bucket,
            has_disaster: true,
            ..Self::new(plan, queue, false)
        }
    }

    pub(crate) fn now(&self) -> Duration {
        self.start.elapsed()
    }

    /// A statement was answered.
    pub(crate) fn answered(&self, client: u64, what: impl FnOnce() -> String) {
        if self.statements {
            self.record(Source::Client(client), what());
        }
    }

    /// Counts a statement of a client. Says whether it is to be sent.
    pub(crate) fn is_sent(&self, client: u64) -> bool {
        let mut counts = self.counts.borrow_mut();
        counts.statements += 1;
        let asked = counts.asked.entry(client).or_default();
        *asked += 1;
        // The plan leaves out none of those that read what is judged.
        !self.plan.omitted.contains(&(client, *asked)) || self.is_healed()
    }

    pub(crate) fn record(&self, source: Source, what: impl Into<String>) {
        self.trace.record(self.now(), source, what);
    }

    /// Something is wrong with the database. Only the first thing counts.
    pub(crate) fn fail(&self, what: impl Into<String>) {
        let what = what.into();
        if self.failure.borrow().is_none() {
            self.record(Source::World, format!("WRONG: {what}"));
            *self.failure.borrow_mut() = Some(what);
        }
    }

    pub(crate) fn failure(&self) -> Option<String> {
        self.failure.borrow().clone()
    }

    pub(crate) fn count(&self, fault: Fault) {
        *self.counts.borrow_mut().faults.entry(fault).or_default() += 1;
    }

    /// Whether clients and faults are to go on.
    pub(crate) fn is_running(&self) -> bool {
        self.now() < self.plan.time && self.failure.borrow().is_none()
    }

    pub(crate) fn is_healed(&self) -> bool {
        self.healed.get()
    }

    // ---- machines ----

    /// A new machine, with a number that none had before.
    pub(crate) fn add_machine(&self) -> u64 {
        let id = self.machines.borrow().keys().max().map_or(1, |id| id + 1);
        let mut rng = self.plan.rng_for("clock", id);
        // Of two clocks one in a hundred at most, which is what leases trust in.
        let most = if self.plan.lease { 4_000 } else { 200_000 };
        let drift = rng.i64(-most..=most);
        let drift = if self.plan.has(Fault::Drift) {
            drift
        } else {
            0
        };
        let machine = Machine::new(
            id,
            drift,
            self.plan.sync_ms,
            self.plan.rng_for("suspension", id),
        );
        self.machines.borrow_mut().insert(id, machine);
        id
    }

    /// A machine whose disk has been through `life` starts of a node.
    pub(crate) fn add_used_machine(&self, id: u64, disk: FaultBackend, life: u64) {
        let machine = Machine::new(
            id,
            0,
            self.plan.sync_ms,
            self.plan.rng_for("suspension", id),
        );
        let machine = Machine {
            disk,
            life,
            ..machine
        };
        self.machines.borrow_mut().insert(id, machine);
    }

    /// All machines that are to have a node.
    pub(crate) fn machines(&self) -> Vec<u64> {
        let machines = self.machines.borrow();
        let here = machines.values().filter(|machine| !machine.is_gone);
        here.map(|machine| machine.id).collect()
    }

    pub(crate) fn with<T>(&self, id: u64, look: impl FnOnce(&mut Machine) -> T) -> Option<T> {
        self.machines.borrow_mut().get_mut(&id).map(look)
    }

    /// The node of a machine, if it is up.
    pub(crate) fn node(&self, id: u64) -> Option<Rc<SimNode>> {
        let machines = self.machines.borrow();
        let machine = machines.get(&id)?;
        if machine.disk.has_stopped() {
            // Its power is gone, and it will be cut in a moment.
            return None;
        }
        machine.node.clone()
    }

    pub(crate) fn nodes(&self) -> Vec<Rc<SimNode>> {
        let ids = self.machines();
        ids.into_iter().filter_map(|id| self.node(id)).collect()
    }

    pub(crate) fn life(&self, id: u64) -> u64 {
        self.machines
            .borrow()
            .get(&id)
            .map_or(0, |machine| machine.life)
    }

    /// Whether and how the process of a machine is suspended.
    pub(crate) fn suspension(&self, id: u64) -> Rc<Suspension> {
        self.with(id, |machine| Rc::clone(&machine.suspension))
            .unwrap_or_default()
    }

    /// Whether a machine is still in this life, and has power.
    pub(crate) fn is_alive(&self, id: u64, life: u64) -> bool {
        self.life(id) == life && self.node(id).is_some()
    }

    /// The node that serves, as far as it knows itself; of several the one with the highest term.
    pub(crate) fn leader(&self) -> Option<Rc<SimNode>> {
        let nodes = self.nodes().into_iter();
        let serving = nodes.filter(|node| node.status().serves);
        serving.max_by_key(|node| node.status().term)
    }

    /// Has the cluster take in a node that keeps data: at once as a voter, or in the role that it finds for it.
    pub(crate) async fn join(&self, leader: &SimNode, id: u64) -> Result<(), Error> {
        leader.add(id, &format!("node-{id}")).await?;
        if !self.plan.has(Fault::Roles) {
            return leader.promote(id).await;
        }
        if let Some(node) = self.node(id) {
            let others = self.machines().into_iter().filter(|other| *other != id);
            others.for_each(|other| node.meet(other));
        }
        Ok(())
    }

    fn options(&self, id: u64) -> Options {
        let mut options = Options::default();
        options.failure_domain = id % self.plan.racks.max(1);
        options.manage_roles = self.plan.has(Fault::Roles);
        options.absence = self.plan.absence;
        options.standbys = self.plan.standbys;
        options.latency = Duration::from_millis(self.plan.latency_ms.1.max(1));
        options.busy_timeout = Duration::from_secs(2);
        options.tiny_thresholds = self.plan.tiny_thresholds;
        options.read_lease = self.plan.lease;
        options.log_bytes = self.plan.log_bytes;
        options.checkpoint_bytes = self.plan.checkpoint_bytes;
        options.reserve_bytes = 64 << 10;
        options.max_transaction_bytes = 16 << 20;
        options.backup = self.plan.has(Fault::Bucket).then(|| {
            let mut backup = backup_settings();
            backup.delay = Duration::from_secs(1);
            backup.keep = self.plan.keep;
            backup.snapshot_log_bytes = self.plan.snapshot_log_bytes;
            backup
        });
        options
    }

    /// Starts the node of a machine. A start that fails because the machine stops again is none.
    pub(crate) fn start_node(self: &Rc<Self>, id: u64, bootstrap: bool) -> bool {
        let Some(setup) = self.with(id, |machine| {
            machine.life += 1;
            // A process that cannot start is started again; that shows nothing.
            machine.disk.take_back();
            Setup {
                id,
                address: format!("node-{id}"),
                options: self.options(id),
                disk: machine.disk.clone(),
                capacity: Arc::clone(&machine.capacity),
                life: machine.life,
                clock: Arc::clone(&machine.clock) as Arc<dyn SimClock>,
                seed: self.plan.rng_for("node", id << 32 | machine.life).u64(..),
                network: Box::new(Outbox {
                    from: id,
                    life: machine.life,
                    queue: self.queue.clone(),
                    connections: self.network.connections.clone(),
                }),
                bucket: Some(self.bucket_handle(id)),
                bootstrap,
                leaves_role: self.plan.has(Fault::Roles),
            }
        }) else {
            return false;
        };
        let life = setup.life;
        match SimNode::start(setup) {
            Ok(node) => {
                self.record(Source::Node(id), format!("starts, for the {life}. time"));
                let node = Rc::new(node);
                let tasks = self.spawn_tasks(&node, life);
                self.with(id, |machine| {
                    machine.node = Some(node);
                    machine.tasks = tasks;
                });
                true
            }
            Err(error) => {
                let stopped = self.with(id, |machine| {
                    machine.disk.has_stopped()
                        || machine.capacity.load(Ordering::Relaxed)
                            < crate::machine::DEFAULT_CAPACITY
                });
                if stopped == Some(true) {
                    self.record(Source::Node(id), format!("cannot start: {error}"));
                } else {
                    self.fail(format!("node {id} cannot start: {error}"));
                }
                false
            }
        }
    }

    fn spawn_tasks(
        self: &Rc<Self>,
        node: &Rc<SimNode>,
        life: u64,
    ) -> Vec<tokio::task::JoinHandle<()>> {
        let id = node.id();
        let takes = |part: &str| {
            let mut rng = self.plan.rng_for(part, id << 32 | life);
            let sync_ms = self.with(id, |machine| Arc::clone(&machine.sync_ms));
            move || {
                let most = sync_ms
                    .as_ref()
                    .map_or(0, |most| most.load(Ordering::Relaxed));
                up_to(&mut rng, most)
            }
        };
        let (log, mut pages) = (takes("log"), takes("pages"));
        let stall = self.with(id, |machine| Rc::clone(&machine.stall));
        let stall = stall.unwrap_or_default();
        let pages = move |is_checkpoint: bool| {
            let longer = is_checkpoint.then(|| stall.begins());
            pages() + longer.unwrap_or_default()
        };
        let (replica, writer, checkpointer) = (Rc::clone(node), Rc::clone(node), Rc::clone(node));
        let shipper = Rc::clone(node);
        let (world, watched) = (Rc::clone(self), Rc::clone(node));
        let world_of_files = Rc::clone(self);
        let compare = move |node: &SimNode| world_of_files.compare_files(node);
        let log_context = LogContext { id, life };
        let pauses = || self.suspension(id);
        let (one, two, three, four) = (pauses(), pauses(), pauses(), pauses());
        let replica = async move { one.gate(replica.run_replica()).await };
        let writer = async move { two.gate(writer.run_log(log)).await };
        let checkpointer = async move { three.gate(checkpointer.run_pages(pages, compare)).await };
        let shipper = async move { four.gate(shipper.run_backup()).await };
        vec![
            tokio::task::spawn_local(log_context.scope(shipper)),
            tokio::task::spawn_local(log_context.scope(replica)),
            tokio::task::spawn_local(log_context.scope(writer)),
            tokio::task::spawn_local(log_context.scope(checkpointer)),
            tokio::task::spawn_local(async move { world.watch(&watched).await }),
        ]
    }

    /// The way of a node to the bucket.
    pub(crate) fn bucket_handle(&self, node: u64) -> Arc<dyn Bucket> {
        let to = Arc::clone(&self.bucket);
        Arc::new(BucketHandle { node, to })
    }

    /// The entries after which it is known what the database was.
    pub(crate) fn known_entries(&self) -> Vec<u64> {
        self.files.borrow().keys().copied().collect()
    }

    /// The checksum of the database as it was after an entry.
    pub(crate) fn known_file(&self, index: u64) -> Option<u32> {
        self.files.borrow().get(&index).map(|(_, sum)| *sum)
    }

    /// Holds a database file against those of other nodes at the same entry.
    fn compare_files(&self, node: &SimNode) {
        let id = node.id();
        let Some(at) = node
            .files_at()
            .filter(|_| !self.is_corruptible(id) && !self.has_disaster)
        else {
            return;
        };
        let file = self.with(id, |machine| database_file(&machine.disk, DATABASE));
        if let Some(bytes) = file.flatten() {
            self.compare_with_others(id, at, &bytes);
        }
    }

    /// Whether database files of this machine rot.
    pub(crate) fn is_corruptible(&self, id: u64) -> bool {
        id == CORRUPT_NODE
            && (self.plan.has(Fault::Corruption) || self.plan.has(Fault::Misdirected))
    }

    /// Holds the database as a node has it after an entry against what others had.
    pub(crate) fn compare_with_others(&self, id: u64, at: u64, bytes: &[u8]) {
        // Before its first transaction a database is empty on one node and not there on another.
        if bytes.len() as u64 <= PAGE_BYTES {
            return;
        }
        let sum = crc32fast::hash(bytes);
        let (other, same) = *self.files.borrow_mut().entry(at).or_insert((id, sum));
        if other != id {
            self.counts.borrow_mut().compared += 1;
        }
        if same != sum {
            self.fail(format!(
                "at entry {at} the databases of nodes {other} and {id} differ"
            ));
        }
    }

    /// Notes what becomes of a node.
    async fn watch(self: &Rc<Self>, node: &SimNode) {
        let mut before = node.status();
        loop {
            tokio::time::sleep(Duration::from_millis(20)).await;
            let status = node.status();
            let id = Source::Node(node.id());
            if status.serves && !before.serves {
                self.counts.borrow_mut().elections += 1;
                self.record(id, format!("leads in term {}", status.term));
            }
            if !status.serves && before.serves {
                self.record(id, format!("leads no more, in term {}", status.term));
            }
            let stopped = self.with(node.id(), |machine| machine.disk.has_stopped());
            if let Some(reason) = &status.halted
                && stopped == Some(false)
            {
                if self.has_disaster {
                    self.record(id, format!("stops: {reason}"));
                    return;
                }
                let is_damage = CORRUPTION_MESSAGES
                    .iter()
                    .any(|words| reason.contains(words));
                if self.plan.has(Fault::LogCorruption) && node.id() == CORRUPT_NODE && is_damage {
                    // That is what it is to do. Once it is started again it knows what is lost, and fetches it.
                    self.record(id, format!("gives up: {reason}"));
                    self.start_again(node.id());
                    return;
                }
                self.fail(format!(
                    "node {} takes no further part: {reason}",
                    node.id()
                ));
                return;
            }
            before = status;
        }
    }

    /// Does what a supervisor does with a process that has ended by itself.
    fn start_again(self: &Rc<Self>, id: u64) {
        let (world, life) = (Rc::clone(self), self.life(id));
        tokio::task::spawn_local(async move {
            tokio::time::sleep(Duration::from_millis(100)).await;
            if world.life(id) == life && world.machines().contains(&id) {
                world.power_off(id);
                world.start_node(id, false);
            }
        });
    }

    /// The power of a machine goes.
    pub(crate) fn power_off(&self, id: u64) {
        let lost_in = self.plan.lost_in;
        let mut rng = self.plan.rng_for("power", id << 32 | self.life(id));
        self.with(id, |machine| {
            machine.power_off(|_| match lost_in {
                0 => true,
                1 => false,
                one_in => rng.u64(..one_in) != 0,
            });
        });
    }

    /// Nothing goes wrong any more.
    pub(crate) fn heal(self: &Rc<Self>) {
        self.healed.set(true);
        self.bucket.cancel();
        self.bucket.objects.fail(Faults::default());
        self.network.clear();
        for id in self.machines() {
            self.suspension(id).end();
            let sync_ms = i64::try_from(self.plan.sync_ms).unwrap_or(0);
            self.with(id, |machine| {
                machine.disk.take_back();
                machine.disk.set_capacity(None);
                machine
                    .capacity
                    .store(crate::machine::DEFAULT_CAPACITY, Ordering::Relaxed);
                machine.sync_ms.store(sync_ms, Ordering::Relaxed);
            });
            if self.with(id, |machine| machine.disk.has_stopped()) == Some(true) {
                self.power_off(id);
            }
            self.with(id, |machine| machine.disk.stop_after(u64::MAX));
            if self.node(id).is_none() {
                self.start_node(id, false);
            }
        }
        self.record(Source::World, "nothing goes wrong any more");
    }
}
