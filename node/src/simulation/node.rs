//! A simulated node; see the [module](super).

use std::cell::{Cell, RefCell};
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use ferrolite_backup::Bucket;
use ferrolite_consensus::{Change, Configuration, Member, NodeId, Role};
use ferrolite_wal::backend::FaultBackend;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use super::disk::SimDisk;
use super::session::{Refused, Session as SimSession};
use super::world::{EngineWorld, NodeClock, SeededRandom, SimClock};
use crate::backup::progress::Progress;
use crate::backup::shipper::Shipper;
use crate::databases::checkpoint::{Checkpointer, Job};
use crate::environment::{Engine, Environment, Random, Workers};
use crate::error::Error;
use crate::liveness::Redial;
use crate::messages::{PeerMessage, SUPPORTS_FRESHNESS, SUPPORTS_HISTORY_CHECK, SUPPORTS_USERS};
use crate::node::core::{self, NodeCore};
use crate::options::Options;
use crate::replica::event::{Claim, Connection, Event};
use crate::replica::handle::Handle;
use crate::replica::transport::Transport;
use crate::replica::work_queue::WorkQueue;
use crate::sessions::export;
use crate::sessions::failure::Failure;
use crate::storage::Next;
use crate::storage::log_writer::LogWriter;

/// What a node has to say to others leaves here.
pub trait Network: Send {
    /// A frame for the node `to`.
    fn send(&mut self, to: NodeId, frame: Bytes);

    /// The node abandons its connection to `to`, if it has one, and dials again. Frames from now on are for the new connection.
    ///
    /// A node finds a connection [silent](Redial::Silent) only after it has been [reported](SimNode::connected).
    fn redial(&mut self, _to: NodeId, _cause: Redial) {}
}

/// What a node is made of.
pub struct Setup {
    /// The node's number.
    pub id: NodeId,
    /// By which others know it.
    pub address: String,
    /// Settings.
    pub options: Options,
    /// The disk, which outlives the node.
    pub disk: FaultBackend,
    /// Bytes that the disk has, for the node to see.
    pub capacity: Arc<AtomicU64>,
    /// How often the node was started on this disk: engines of different lives are different engines.
    pub life: u64,
    /// The clock.
    pub clock: Arc<dyn SimClock>,
    /// A seed for all that the node decides by chance.
    pub seed: u64,
    /// Where frames go.
    pub network: Box<dyn Network>,
    /// Where the backup goes that the settings ask for.
    pub bucket: Option<Arc<dyn Bucket>>,
    /// Founds a cluster if the disk belongs to none.
    pub bootstrap: bool,
    /// Leaves its role to the cluster.
    pub leaves_role: bool,
}

impl fmt::Debug for Setup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Setup")
            .field("id", &self.id)
            .finish_non_exhaustive()
    }
}

/// What a node says of itself when it connects to another.
#[derive(Debug, Clone)]
pub struct Greeting {
    id: NodeId,
    incarnation: u64,
    address: String,
    files_done: u64,
    cluster: u128,
    leaves_role: bool,
    /// A real node learns these by calling back.
    members: Option<Configuration>,
}

/// What a node says about its state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SimStatus {
    /// The term.
    pub term: u64,
    /// The leader that it knows.
    pub leader: Option<NodeId>,
    /// Whether it leads and answers clients.
    pub serves: bool,
    /// The last committed index.
    pub committed: u64,
    /// The last applied index.
    pub applied: u64,
    /// The last index.
    pub last: u64,
    /// Why it takes no part any more, if it does not.
    pub halted: Option<String>,
    /// The members that it knows, and whether they keep the data.
    pub members: Vec<(NodeId, bool)>,
    /// Those of them that vote.
    pub voters: Vec<NodeId>,
}

/// See the [module](super).
pub struct SimNode {
    id: NodeId,
    address: String,
    handle: Handle,
    bells: Bells,
    log_writer: RefCell<LogWriter>,
    checkpointer: RefCell<Checkpointer>,
    backup: Option<Arc<Progress>>,
    shipper: Cell<Option<Shipper>>,
    busy_timeout: Duration,
    cluster: watch::Receiver<u128>,
    leaves_role: bool,
    wakes: Cell<u64>,
}

#[derive(Debug, Clone, Default)]
struct Bells {
    replica: Arc<Notify>,
    writes: Arc<Notify>,
    jobs: Arc<Notify>,
}

impl fmt::Debug for SimNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SimNode")
            .field("id", &self.id)
            .finish_non_exhaustive()
    }
}

impl SimNode {
    /// Starts a node on its disk.
    ///
    /// # Errors
    /// As a real node: when the data directory is another's, or damaged, or the disk fails.
    pub fn start(setup: Setup) -> Result<Self, Error> {
        let Setup {
            id,
            address,
            options,
            disk,
            capacity,
            life,
            clock,
            seed,
            network,
            bucket,
            bootstrap: founds,
            leaves_role,
        } = setup;
        let random = Arc::new(SeededRandom::new(seed));
        let environment = Environment {
            // The engine knows databases by their paths.
            disk: Arc::new(SimDisk::new(
                PathBuf::from(format!("/node-{id}/life-{life}")),
                disk,
                capacity,
            )),
            clock: Arc::new(NodeClock(Arc::clone(&clock))),
            random: Arc::clone(&random) as Arc<dyn Random>,
            engine: Some(Engine(Arc::new(EngineWorld {
                random,
                start: Instant::now(),
                clock,
            }))),
            workers: Workers::Caller,
        };
        let bells = Bells::default();
        let (writes, to_write) = WorkQueue::with_bell(Arc::clone(&bells.writes));
        let (jobs, to_do) = WorkQueue::with_bell(Arc::clone(&bells.jobs));
        let NodeCore {
            handle,
            cluster,
            replica,
        } = NodeCore::new(core::Parts {
            id,
            address: &address,
            options: &options,
            environment,
            founds,
            asks_first: false,
            writes,
            jobs,
        })?;
        let checkpointer = Checkpointer::new(
            Arc::clone(&handle.store),
            Arc::clone(&handle.following),
            Arc::clone(&handle.registry),
            to_do,
        );
        let log_writer = LogWriter::new(Arc::clone(&handle.store), to_write);
        let backup = options.backup.zip(bucket);
        let shipper = backup.map(|(config, bucket)| Shipper::new(handle.clone(), config, bucket));
        // Few simulations take longer.
        handle.driver.rest_after(Duration::from_millis(300));
        handle.driver.attend(Arc::clone(&bells.replica));
        handle.driver.start(replica, Box::new(Posted(network)));
        Ok(Self {
            id,
            address,
            handle,
            bells,
            log_writer: RefCell::new(log_writer),
            checkpointer: RefCell::new(checkpointer),
            backup: shipper.as_ref().map(Shipper::progress),
            shipper: Cell::new(shipper),
            busy_timeout: options.busy_timeout,
            cluster,
            leaves_role,
            wakes: Cell::new(0),
        })
    }

    /// How often one of the node's threads had to wake so far, for the time or for a frame of another node.
    #[must_use]
    pub fn wakes(&self) -> u64 {
        self.wakes.get()
    }

    fn wake(&self) {
        self.wakes.set(self.wakes.get() + 1);
    }

    /// The node's number.
    #[must_use]
    pub fn id(&self) -> NodeId {
        self.id
    }

    /// Gives the replica the time, until it is stopped.
    pub async fn run_replica(&self) {
        loop {
            self.wake();
            self.handle.driver.look();
            self.handle.driver.drive();
            let Some(due) = self.handle.driver.due_in() else {
                return;
            };
            tokio::select! {
                biased;
                () = self.bells.replica.notified() => {}
                () = tokio::time::sleep(due) => {}
            }
        }
    }

    /// Writes the log. Every batch takes the time that `takes` says.
    pub async fn run_log(&self, mut takes: impl FnMut() -> Duration) {
        loop {
            self.bells.writes.notified().await;
            tokio::time::sleep(takes()).await;
            if !work_off(|| self.write_log()).await {
                return;
            }
        }
    }

    fn write_log(&self) -> Next {
        self.log_writer.borrow_mut().step(&*self.handle.driver)
    }

    /// Runs the checkpointer. Every job takes the time that `takes` says, which is told whether it is
    /// a leader's checkpoint. After each, `done` is called, while nobody changes the files.
    pub async fn run_pages(
        &self,
        mut takes: impl FnMut(bool) -> Duration,
        mut done: impl FnMut(&Self),
    ) {
        loop {
            let maintenance_due_in = self.checkpointer.borrow().maintenance_due_in();
            tokio::select! {
                biased;
                () = self.bells.jobs.notified() => {}
                () = tokio::time::sleep(maintenance_due_in.max(Duration::from_millis(1))) => {}
            }
            self.wake();
            while let Some(is_checkpoint) = self.next_job() {
                tokio::time::sleep(takes(is_checkpoint)).await;
                if !work_off(|| self.write_pages()).await {
                    return;
                }
                done(self);
            }
            if !work_off(|| self.write_pages()).await {
                return;
            }
        }
    }

    /// Whether the next job for the database files is a leader's checkpoint, if there is one.
    fn next_job(&self) -> Option<bool> {
        let mut checkpointer = self.checkpointer.borrow_mut();
        let job = checkpointer.next_job()?;
        Some(matches!(job, Job::Checkpoint { .. }))
    }

    fn write_pages(&self) -> Next {
        self.checkpointer.borrow_mut().step(&*self.handle.driver)
    }

    /// Backs the cluster up whenever this node leads, if the settings ask for it.
    pub async fn run_backup(&self) {
        if let Some(shipper) = self.shipper.take() {
            let mut shipping = std::pin::pin!(shipper.run(self.cluster.clone()));
            let counted = std::future::poll_fn(|context| {
                self.wake();
                shipping.as_mut().poll(context)
            });
            counted.await;
        }
    }

    /// Whether this node leads, and the backup has all that is committed.
    #[must_use]
    pub fn is_backed_up(&self) -> bool {
        let committed = self.handle.committed();
        let doing = self.backup.as_ref().map(|backup| backup.doing());
        doing.is_some_and(|doing| doing.ships && doing.is_whole && doing.through >= committed)
    }

    /// A frame of the peer `from` arrives. Says whether it made sense; if not, the connection is to be closed.
    #[must_use]
    pub fn deliver(&self, from: NodeId, frame: Bytes) -> bool {
        self.wake();
        match PeerMessage::decode(from, frame) {
            Ok(message) => {
                self.handle.send(Event::Peer { from, message });
                true
            }
            Err(_) => false,
        }
    }

    /// What this node says when it connects to another.
    #[must_use]
    pub fn greeting(&self) -> Greeting {
        Greeting {
            id: self.id,
            incarnation: self.handle.store.incarnation(),
            address: self.address.clone(),
            files_done: self.handle.store.mark.done(),
            cluster: *self.cluster.borrow(),
            leaves_role: self.leaves_role,
            members: self.handle.status.borrow().configuration.clone(),
        }
    }

    /// A peer has connected. Says whether it is welcome.
    #[must_use]
    pub fn greet(&self, peer: &Greeting) -> bool {
        let own = *self.cluster.borrow();
        if own != 0 && peer.cluster != 0 && own != peer.cluster {
            if let Some(member) = peer.members.as_ref().and_then(|all| all.member(self.id)) {
                self.handle.send(Event::Claimed(Claim {
                    cluster: peer.cluster,
                    address: member.address.clone(),
                    is_voter: member.role == Role::Voter,
                }));
            }
            return false;
        }
        self.handle.store.note_peer(peer.id, peer.files_done);
        // Of the abilities, names would change what the engine writes.
        let capabilities = SUPPORTS_FRESHNESS | SUPPORTS_USERS | SUPPORTS_HISTORY_CHECK;
        self.handle.freshness.note_peer(peer.id, capabilities);
        self.handle.send(Event::PeerAt {
            id: peer.id,
            incarnation: peer.incarnation,
            address: peer.address.clone(),
            leaves_role: peer.leaves_role,
        });
        true
    }

    /// This node introduces itself to another until it hears from a leader, as one does that joins.
    pub fn meet(&self, id: NodeId) {
        self.handle.send(Event::Meet(id));
    }

    /// A peer has accepted this node's connection.
    pub fn connected(&self, peer: NodeId) {
        self.handle
            .send(Event::Connection(peer, Connection::Established));
    }

    /// A peer has opened a connection, [greeted](Self::greet) this node, and did not dial for the cause [`Redial::Greeted`].
    pub fn reconnected_by(&self, peer: NodeId) {
        self.handle
            .send(Event::Connection(peer, Connection::Greeted));
    }

    /// The connection to a peer broke.
    pub fn unreachable(&self, peer: NodeId) {
        self.handle.send(Event::Unreachable(peer));
    }

    /// Opens a database for a client.
    ///
    /// # Errors
    /// What the client would be answered.
    pub async fn open(&self, database: &str) -> Result<SimSession, Refused> {
        SimSession::open(self.handle.clone(), database, self.busy_timeout).await
    }

    /// Adds a member, as one that gets the data and does not vote yet.
    ///
    /// # Errors
    /// As a real node.
    pub async fn add(&self, id: NodeId, address: &str) -> Result<(), Error> {
        let member = Member::new(id, Role::Spare, address);
        self.handle.change(Change::Add(member)).await
    }

    /// Makes a member a voter.
    ///
    /// # Errors
    /// As a real node.
    pub async fn promote(&self, id: NodeId) -> Result<(), Error> {
        let role = Role::Voter;
        self.handle.change(Change::SetRole { id, role }).await
    }

    /// Removes a member.
    ///
    /// # Errors
    /// As a real node.
    pub async fn remove(&self, id: NodeId) -> Result<(), Error> {
        self.handle.change(Change::Remove { id }).await
    }

    /// Hands leadership over.
    ///
    /// # Errors
    /// As a real node.
    pub async fn transfer(&self, to: Option<NodeId>) -> Result<(), Error> {
        self.handle.transfer(to).await
    }

    /// What the node says about itself.
    #[must_use]
    pub fn status(&self) -> SimStatus {
        let status = self.handle.status.borrow();
        let all = status.configuration.as_ref().map(Configuration::members);
        let all = all.unwrap_or_default().iter();
        SimStatus {
            term: status.term,
            leader: status.leader.as_ref().map(|(id, _)| *id),
            serves: status.serves,
            committed: status.committed,
            applied: status.applied,
            last: status.last,
            halted: status.halted.clone(),
            members: all.clone().map(|m| (m.id, m.role != Role::Spare)).collect(),
            voters: all
                .filter(|m| m.role == Role::Voter)
                .map(|m| m.id)
                .collect(),
        }
    }

    /// The entry at which the database files are: they hold it and all before it, and nothing of those that follow. `None`
    /// where they may hold something of these, or a checkpoint is not finished.
    #[must_use]
    pub fn files_at(&self) -> Option<u64> {
        let mark = &self.handle.store.mark;
        let done = mark.done();
        (done == mark.target() && !mark.is_interrupted()).then_some(done)
    }

    /// The file of a database as a client of this node would get it, and the entry after which the database is so. `None` where no client
    /// would be answered at once: the node does not serve, nobody has opened the database, or no quorum has its last transaction yet.
    ///
    /// # Errors
    /// When a page cannot be read.
    pub fn copy(&self, database: &str) -> Result<Option<(u64, Vec<u8>)>, Refused> {
        let status = self.handle.status.borrow().clone();
        let open = self.handle.registry.all();
        let open = open.iter().find(|open| open.name == database);
        let Some(open) = open.filter(|open| status.serves && open.is_settled()) else {
            return Ok(None);
        };
        let copied = open.sql.copy().and_then(|copy| {
            let pages = export::read_whole(&copy, self.handle.store.page_size)?;
            Ok((status.committed, pages))
        });
        Ok(Some(copied.map_err(Failure::from)?))
    }

    /// Treats the engine of a database as if it had panicked. Returns whether the database is open on this node.
    pub fn fail_engine(&self, database: &str) -> bool {
        let mut open = self.handle.registry.all().into_iter();
        let found = open.find(|open| open.name == database);
        found
            .map(|found| self.handle.engine_failed(&found, "a simulated panic"))
            .is_some()
    }

    /// Has all pages looked at for rot from now on.
    pub fn begin_scrub(&self) {
        self.checkpointer.borrow_mut().rounds().0.begin_round();
    }

    /// Whether all pages have been looked at, and those that have rotted are put back.
    #[must_use]
    pub fn is_scrubbed(&self) -> bool {
        let mut checkpointer = self.checkpointer.borrow_mut();
        let (scrub, store) = checkpointer.rounds();
        scrub.is_done(store)
    }

    /// The machine has lost its power. What the node had in memory is gone; what it had asked of the disk is in the disk.
    pub fn cut(&self) {
        self.handle.driver.cut();
        // Those who wait for the node learn that it is gone.
        for database in self.handle.registry.close_all() {
            database.commits.lose_from(0);
        }
        self.handle.following.close_all();
    }

    /// Stops as a program that is asked to stop: everything applied is in the database files on return.
    ///
    /// # Errors
    /// When the disk fails or is full; the next start recovers.
    pub fn stop(&self) -> Result<(), Error> {
        self.handle.send(Event::Stop);
        let mut is_done = self.write_log() == Next::Wait;
        while is_done && self.next_job().is_some() {
            is_done = self.write_pages() == Next::Wait;
        }
        if is_done { Ok(()) } else { Err(Error::Stopped) }
    }
}

/// [`Next::work_off`] for a task.
async fn work_off(mut step: impl FnMut() -> Next) -> bool {
    loop {
        match step() {
            Next::Wait => return true,
            Next::Retry(pause) => tokio::time::sleep(pause).await,
            Next::End => return false,
        }
    }
}

/// Frames to others, on the simulated network.
struct Posted(Box<dyn Network>);

impl Transport for Posted {
    fn send(&mut self, to: NodeId, message: &PeerMessage) {
        let (head, data) = message.encode();
        let mut frame = BytesMut::from(&head[..]);
        frame.extend_from_slice(&data);
        self.0.send(to, frame.freeze());
    }

    fn redial(&mut self, to: NodeId, cause: Redial) {
        self.0.redial(to, cause);
    }

    fn flush(&mut self) {}
}
