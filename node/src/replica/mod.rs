//! The replica: it tells the consensus what happens, and does what the consensus asks for.
//!
//! It owns the Raft core, and is run by one thread at a time ([`driver`]). Around the core it keeps what the core must not know:
//!
//! | | |
//! |---|---|
//! | [`Leadership`] | what only a leader has: which proposal belongs to which transaction, and the imports that are under way |
//! | [`Requests`] | what somebody waits for: proof that this node leads, changes of the members, transfers of leadership |
//! | [`Files`] | how far the database files are, and how much log is kept |
//!
//! # A node's states
//!
//! ```text
//!            elected                    files complete                    leadership gone
//! following ─────────► taking over ───────────────────► serving ──────────────────────────► following
//!  (redo now and then)  (redo of everything committed)   (engines open, they checkpoint)
//! ```
//!
//! - *Following.* No engine is open, except for [stale reads](crate::databases::follower_reads). Committed entries stay in the log until there
//!   are enough of them to be worth writing into the files.
//! - *Taking over.* The no-op of the new term is committed, so everything that any leader ever acknowledged
//!   is in this node's log. All of it goes into the files; then engines may open.
//! - *Serving.* Engines run ahead of the quorum; answers wait for it. What the engines have in memory and the
//!   quorum does not hold is worth nothing when leadership goes: the databases are closed and forgotten, and
//!   the files are again what the log says.
//!
//! An engine that panicked cannot be trusted any more, which ends the serving state as well: the node closes all databases, waits
//! until what was submitted is committed (*settling*), and takes over from itself.

mod actions;
mod apply;
mod connections;
mod deletion;
mod disk;
mod divergence;
pub(crate) mod drain;
mod driver;
pub(crate) mod event;
mod files;
pub(crate) mod handle;
mod leadership;
pub(crate) mod lease;
mod membership;
pub(crate) mod node_state;
mod propose;
mod purge_deleted;
mod reopening;
mod requests;
mod retention;
mod stale_reads;
mod status;
pub(crate) mod transport;
pub(crate) mod work_queue;

use std::sync::Arc;

use ferrolite_consensus::{ClusterId, Index, NodeId, Raft, Term};
use tokio::sync::{oneshot, watch};

use self::connections::Connections;
use self::disk::Health;
use self::divergence::fence::Fence;
use self::divergence::history::History;
use self::divergence::terms::Terms;
use self::files::Files;
use self::leadership::{Leadership, Phase};
use self::membership::roles::Roles;
use self::purge_deleted::Purge;
use self::requests::Requests;
use crate::databases::checkpoint::Job;
use crate::error::Error;
use crate::messages::PeerMessage;
use crate::options::Options;
use crate::replica::event::Status;
use crate::replica::node_state::NodeState;
use crate::replica::work_queue::WorkQueue;
use crate::storage::initial_state::InitialState;
use crate::storage::log_writer::Work;
use crate::storage::store::Store;

pub(crate) use driver::Driver;
pub(crate) use membership::bootstrap::Bootstrap;
pub(crate) use membership::roles::Targets;

/// Entries kept after all members in touch have them, as far as [`log_bytes`](Options::log_bytes) allows: for a node that was away
/// for some seconds. Most entries are small.
const TRAILING_ENTRIES: u64 = 32_768;

type Answer = oneshot::Sender<Result<(), Error>>;

/// Maximum difference between the rates of two nodes' clocks: one part in a hundred, ten times the error of any computer's clock.
const LEASE_DRIFT_PPM: u64 = 10_000;

/// Arguments of [`Replica::new`].
pub(crate) struct Parts<'a> {
    pub(crate) node: Arc<NodeState>,
    pub(crate) address: String,
    pub(crate) options: &'a Options,
    pub(crate) past: InitialState,
    pub(crate) bootstrap: Bootstrap,
    pub(crate) published: watch::Sender<Status>,
    pub(crate) cluster: watch::Sender<ClusterId>,
    pub(crate) writes: WorkQueue<Work>,
    pub(crate) jobs: WorkQueue<Job>,
}

/// See the [module](self).
pub(crate) struct Replica {
    node: Arc<NodeState>,
    address: String,
    raft: Raft,
    published: watch::Sender<Status>,
    cluster: watch::Sender<ClusterId>,
    writes: WorkQueue<Work>,
    jobs: WorkQueue<Job>,

    term: Term,
    leader: Option<NodeId>,
    applied: Index,
    committed: Index,
    halted: Option<String>,
    stopping: bool,

    leadership: Option<Leadership>,
    requests: Requests,
    files: Files,
    roles: Roles,
    connections: Connections,
    history: History,
    bootstrap: Bootstrap,
    health: Health,
    erasure: Purge,

    /// Messages to peers besides those of the consensus.
    messages: Vec<(NodeId, PeerMessage)>,
    /// What clients may have read here while this node led.
    read_through: Index,
    /// When it was last certain that this node leads.
    confirmed_at: Option<u64>,
}

impl Replica {
    /// A replica that goes on from `past`.
    pub(crate) fn new(parts: Parts<'_>) -> Result<Self, Error> {
        let Parts {
            node,
            address,
            options,
            past,
            bootstrap,
            published,
            cluster,
            writes,
            jobs,
        } = parts;
        Fence::check(&node.store, node.id)?;
        let terms = Terms::load(node.store.directory(), past.cluster());
        let mut recovered = past.recovered;
        if recovered.damaged_from.is_none() && recovered.hard_state.claim.is_none() {
            // The database files may hold pages of entries up to the mark's target, and only committed entries get there.
            let written = node.store.mark.target().min(recovered.last_index);
            recovered.hard_state.commit = recovered.hard_state.commit.max(written);
        }
        let mut configurations: Vec<_> = recovered.configuration.iter().cloned().collect();
        configurations.extend(recovered.configurations.iter().cloned());
        let applied = recovered.applied;
        let raft = Raft::new(
            0,
            raft_options(node.id, options, &node.store),
            recovered,
            node.store.process_id(),
        )?;
        let mut replica = Self {
            node,
            address,
            raft,
            published,
            cluster,
            writes,
            jobs,
            term: 0,
            leader: None,
            applied,
            committed: applied,
            halted: None,
            stopping: false,
            leadership: None,
            requests: Requests::default(),
            files: Files::new(options, configurations),
            roles: Roles::new(options),
            connections: Connections::default(),
            history: History::new(terms),
            bootstrap,
            health: Health::new(options.weight),
            erasure: Purge::new(past.deletion),
            messages: Vec::new(),
            read_through: 0,
            confirmed_at: None,
        };
        replica.node.following.admit();
        // Before the last stop more log may have been kept than is needed, and on a full disk no checkpoint comes before there is room.
        replica.send_job(Job::Retain);
        // For those who ask before the replica is run.
        replica.publish();
        Ok(replica)
    }
}

fn raft_options(id: NodeId, options: &Options, store: &Store) -> ferrolite_consensus::Options {
    let ms =
        |duration: std::time::Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    let (least, most) = options.election_timeout();
    let mut raft = ferrolite_consensus::Options::new(id, store.incarnation());
    raft.heartbeat_ms = ms(options.heartbeat());
    raft.election_timeout_min_ms = ms(least);
    raft.election_timeout_max_ms = ms(most);
    raft.max_uncommitted_bytes = options.max_transaction_bytes.saturating_mul(2);
    raft.weight = options.weight;
    raft.transfer_timeout_ms = ms(most).saturating_mul(2);
    raft.lease = options.read_lease.then_some(ferrolite_consensus::Lease {
        drift_ppm: LEASE_DRIFT_PPM,
        jump_ms: raft.heartbeat_ms / 2,
    });
    raft.trailing_entries = TRAILING_ENTRIES;
    raft
}

/// Answers a request. If its sender does not wait any more, the answer is dropped.
fn reply(answer: Answer, result: Result<(), Error>) {
    let _ = answer.send(result);
}
