//! What the replica is told, and what it publishes.

use std::sync::Arc;

use bytes::Bytes;
use ferrolite_consensus::{Change, ClusterId, Configuration, Metrics, NodeId, PeerStatus};
use tokio::sync::oneshot;

use crate::databases::checkpoint::Outcome;
use crate::databases::follower_reads::{Attached, Unopened};
use crate::databases::live::LiveDatabase;
use crate::error::Error;
use crate::messages::PeerMessage;
use crate::replica::Targets;
use crate::storage::disk_space::Look;
use crate::storage::log_writer::Stored;
use crate::storage::pages::{Encoded, SmallTransaction};
use crate::storage::snapshot;

/// What happens to the replica.
#[derive(Debug)]
pub(crate) enum Event {
    /// A message of a peer.
    Peer { from: NodeId, message: PeerMessage },
    /// Ask the leader how far the cluster is, with a question of this number.
    AskFreshness(u64),
    /// Open a database for stale reads.
    Follow {
        name: String,
        reply_to: oneshot::Sender<Result<Attached, Unopened>>,
    },
    /// Read a chunk of the databases for the backup.
    CopySnapshot(snapshot::CopyChunk),
    /// The backup needs no more of a snapshot.
    CloseSnapshot(u64),
    /// A peer has connected, and said where it is to be found, and whether it leaves its role to the cluster.
    PeerAt {
        id: NodeId,
        incarnation: u64,
        address: String,
        leaves_role: bool,
    },
    /// This node is to introduce itself to another, whose address is known.
    Meet(NodeId),
    /// The connection to a peer broke.
    Unreachable(NodeId),
    /// Something else has happened to a connection with a peer.
    Connection(NodeId, Connection),
    /// Create a cluster, unless this node has one by now. The answer is `false` if it had.
    Bootstrap(oneshot::Sender<bool>),
    /// A member of another cluster has called this node.
    Claimed(Claim),
    /// A transaction of a session.
    Submit(Submission),
    /// A part of an import.
    Import(ImportPart),
    /// Delete a database, which need not be open. Answered once it is committed, and gone from this node.
    Delete {
        name: String,
        /// Who does that, for those who are to be told.
        user: Option<Arc<str>>,
        answer: oneshot::Sender<Result<(), Error>>,
    },
    /// A read asks whether this node still leads.
    Confirm(oneshot::Sender<Result<(), Error>>),
    /// A change of the members.
    Change(Change, oneshot::Sender<Result<(), Error>>),
    /// Hand leadership to a node, or to the best one.
    Transfer(Option<NodeId>, oneshot::Sender<Result<(), Error>>),
    /// The last session that a planned handover waited for has finished.
    Drained,
    /// The node's wish not to lead has changed.
    Weight(u32),
    /// Too many databases are open.
    Evict,
    /// The data directory was looked at.
    Disk(Look),
    /// The log writer has finished something.
    Stored(Stored),
    /// The checkpointer has finished something.
    Checkpointed(Outcome),
    /// The engine of a database cannot be trusted any more, and has to be [replaced](super::reopening).
    EngineFailed {
        database: Arc<LiveDatabase>,
        reason: String,
    },
    /// Stop.
    Stop,
}

/// What has happened to a connection with a peer.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Connection {
    /// The peer has accepted this node's connection.
    Established,
    /// The peer has opened a new connection on its own initiative.
    Greeted,
    /// A large message from the peer is arriving slowly.
    Receiving,
}

/// How another cluster lists the member that has this node's id.
#[derive(Debug)]
pub(crate) struct Claim {
    pub(crate) cluster: ClusterId,
    pub(crate) address: String,
    pub(crate) is_voter: bool,
}

/// What the replica publishes about itself.
#[derive(Debug, Clone, Default)]
pub(crate) struct Status {
    /// The cluster's id, or 0 if the node has none yet.
    pub(crate) cluster: ClusterId,
    /// Identifies this process while it waits to bootstrap a cluster.
    pub(crate) bootstrap_token: Option<u32>,
    /// Whether a [`Claim`] could stop this node.
    pub(crate) is_new_cluster: bool,
    /// The current term.
    pub(crate) term: u64,
    /// The leader that this node knows, and its address.
    pub(crate) leader: Option<(NodeId, String)>,
    /// Whether this node is the leader.
    pub(crate) leads: bool,
    /// Whether it is the leader and answers clients.
    pub(crate) serves: bool,
    /// The members, as far as this node knows.
    pub(crate) configuration: Option<Configuration>,
    /// The last committed log index.
    pub(crate) committed: u64,
    /// The last applied log index.
    pub(crate) applied: u64,
    /// The last log index.
    pub(crate) last: u64,
    /// Bytes of entries that were proposed here and are not committed.
    pub(crate) behind_bytes: u64,
    /// What the consensus counts.
    pub(crate) metrics: Metrics,
    /// What a leader knows about its peers.
    pub(crate) peers: Vec<PeerStatus>,
    /// How many members it gives which role when it leads; none if it leaves that to clients.
    pub(crate) roles: Option<Targets>,
    /// Why the node has stopped taking part, if it has.
    pub(crate) halted: Option<String>,
}

/// A transaction, or the next entries of a large one, on its way into the log.
#[derive(Debug)]
pub(crate) struct Submission {
    pub(crate) database: Arc<LiveDatabase>,
    pub(crate) content: Content,
    pub(crate) then: Then,
}

/// The pages of a [`Submission`].
#[derive(Debug)]
pub(crate) enum Content {
    /// All of a small transaction.
    Small(SmallTransaction),
    /// Entries of a large one.
    Entries(Encoded),
}

/// What comes after some entries of a transaction.
#[derive(Debug)]
pub(crate) enum Then {
    /// More of it. Answered once these are committed.
    More(oneshot::Sender<()>),
    /// Nothing: with these the transaction commits.
    Commit {
        number: u64,
        last_frame: u64,
        db_size: u32,
    },
}

/// One part of an import on its way into the log.
#[derive(Debug)]
pub(crate) struct ImportPart {
    /// The database that is replaced, whose write lock the import has.
    pub(crate) database: Arc<LiveDatabase>,
    pub(crate) payload: Bytes,
    pub(crate) last: bool,
    /// Answered once the part is committed; for the last part, once the database can be opened.
    pub(crate) done: oneshot::Sender<Result<(), Error>>,
}
